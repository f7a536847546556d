//! hatrack-operator: watches the cluster, asks the rules in `crates/hats/` what to do, and does it.
//!
//! ```text
//!   watches ─> observe ──World──┬──> decide ──actions──> API server
//!                 ▲             ├──> readiness ────────> conditions of ClusterNodes
//!                 │             ├──> enroll, revocation ──> certificate requests, access of machines
//!                 └──answers────┤
//!                               └──> serve ──> /metrics /healthz /readyz
//!   Lease ──> leader ──leadership──> decide, readiness, announce, enroll, revocation, node_labels
//!   forbidden requests ──> canary ──status of the fence──> decide, enroll
//! ```
//!
//! | task | runs | input | output |
//! |---|---|---|---|
//! | [`observe`] | always | watches of every kind; answers to writes | [`observe::Cache`] |
//! | [`leader`] | always | the leader's Lease | [`leader::Leadership`] |
//! | [`canary`] | always | answers to forbidden requests | [`canary::FenceStatus`] |
//! | [`serve`] | always | all outputs | HTTP, sd_notify |
//! | [`decide`] | while leading | the cache, the time | writes |
//! | [`decide::Backstop`] | while leading | the cache, the time | deletions of grants that have lapsed |
//! | [`unreadable`] | while leading | objects that cannot be read | Events |
//! | [`announce`] | while leading | records | Events, log lines, NATS messages |
//! | [`enroll`] | while leading | certificate requests, the cache | approvals and denials; the access of new machines |
//! | [`revocation`] | while leading | `spec.revoked` of ClusterNodes | removal of access |
//! | [`node_labels`] | while leading | `status.hats` of ClusterNodes | labels of Kubernetes' Nodes |
//! | [`readiness`] | while leading | the cache, the time | the conditions `Ready` and `IdentityConflict` |
//! | [`mesh`] | while leading | reports of bridges on NATS | `status.mesh` of ClusterNodes |
//! | [`society`] | while leading | Umwelts, signals, proposals, the time | their statuses; deletions |
//!
//! [`workloads`], [`runs`] and [`registry`] are processes of their own, with other permissions.
//!
//! **Nothing is admitted or granted before every kind was listed.** An unknown hat would look like a deleted one. Ends do not wait.
//!
//! **One operator leads.** The others fill their caches too, so that they can take over at once. The leader checks before each write that it still
//! leads. If it is stopped between check and write, the `resourceVersion` makes the write fail, or the next leader reverts it.
//!
//! **Time.** Terms use the wall clock. Leases, leadership and delays use the monotonic clock ([`clock`]).

mod announce;
mod api_error;
mod arguments;
mod canary;
mod client;
mod clock;
mod config;
mod context;
mod controller;
mod decide;
mod enroll;
mod events;
mod health;
mod leader;
mod members;
mod mesh;
mod metrics;
mod node_labels;
mod observe;
mod operator;
mod readiness;
mod record_pages;
#[cfg(test)]
mod reference;
mod registry;
mod removal;
mod retention;
mod revocation;
mod runs;
mod serve;
mod society;
mod unreadable;
mod upkeep;
mod workloads;

use std::path::Path;
use std::process::ExitCode;

use clap::Parser;
use hatrack_api::run::Kind;
use hatrack_service::program;

use crate::arguments::{Arguments, Command, Run};
use crate::config::{Config, ConfigError};

fn main() -> ExitCode {
    let result = match Arguments::parse().command {
        Command::Run(run) => start(*run),
        Command::Workloads(options) => workloads::run(&options),
        Command::Runs(options) => runs::run(&options, Kind::Command),
        Command::Builds(options) => runs::run(&options, Kind::Build),
        Command::Tokens(options) => registry::run(&options),
        Command::Check { file } => check(&file),
    };
    program::exit_code(result, |error| error.downcast_ref::<ConfigError>().map(ConfigError::hint))
}

fn start(run: Run) -> anyhow::Result<ExitCode> {
    run.log.init();
    let config = run.configuration()?;
    hatrack_client::install_tls()?;
    operator::run(config)
}

fn check(file: &Path) -> anyhow::Result<ExitCode> {
    program::print_config(&Config::read(Some(file))?.complete()?)
}
