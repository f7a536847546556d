//! hatrack-agent: discovers the hardware of a machine, publishes it as a ClusterNode and wears hats.
//!
//! ```text
//!   kernel, NVML, adb ─> observe ──observations──┬──> publish ──> ClusterNode
//!                           ▲                    ├──> lease ────> Lease
//!             state file ───┘                    ├──> state ────> state file
//!                                                └──> serve ────> /metrics /healthz /readyz
//!   ClusterNode ─> node_store (list, watch) ──newest version──> publish, lease, observe, serve, wear
//!   wear (systemd) ──what is worn──> publish, lease, serve
//! ```
//!
//! Each box is a task. All tasks run on one thread and are connected by channels that hold only the newest value:
//!
//! | task | input | output |
//! |---|---|---|
//! | [`observe`] | hotplug events, NVML, the adb server, SIGHUP; once the state file | newest `Observation`, `Activity` |
//! | [`enroll`] | the stored certificate, the token file | certificate and key; `CertificateStatus` |
//! | [`node_store`] | list and watch of the machine's ClusterNode; answers to writes | newest version of the ClusterNode |
//! | [`publish`] | newest `Observation`, ClusterNode and `WearStatus` | writes to the ClusterNode; `PublishStatus` |
//! | [`lease`] | newest `Observation`, ClusterNode and `WearStatus` | writes to the Lease; `LeaseStatus` |
//! | [`state`] | newest `Observation` | the state file; `SaveStatus` |
//! | [`shares`] | newest `Observation` and ClusterNode; the used memory of cards | `Overused` |
//! | [`wear`] | newest `Observation`, ClusterNode, `LeaseStatus` and `Overused`; signals of systemd | files and targets of hats; `WearStatus` |
//! | [`serve`] | all outputs | HTTP |
//! | [`supervisor`] | all outputs | sd_notify |
//!
//! **A restart does not change the ClusterNode.** Device names come from the state file, otherwise from the ClusterNode, which the agent reads
//! before it writes. If the ClusterNode already shows this machine, the first write waits up to `discovery.settle` for NVML and the adb server.
//!
//! **Identity.** The agent writes only while `spec.hardwareID` is its own ([`ownership`]). If it is another machine's, the agent keeps running,
//! is not ready, and watches the ClusterNode: when a person clears the field, this machine takes the name. Stopped in that state, the agent exits
//! with status 3. A machine without a reliable hardware id writes nothing.
//!
//! **Time.** Periods use monotonic clocks. Timestamps use the API server's clock ([`clock`]).

mod agent;
mod arguments;
mod cleanup;
mod client;
mod clock;
mod config;
mod enroll;
mod files;
mod lease;
mod metrics;
mod node_store;
mod observe;
mod ownership;
mod publish;
#[cfg(test)]
mod reference;
mod serve;
mod shares;
mod state;
mod supervisor;
mod tunnel;
mod unit;
mod wear;

use std::io::{self, Write};
use std::process::ExitCode;

use clap::Parser;
use hatrack_client::install_tls;
use hatrack_discover::nvidia::probe;
use hatrack_service::untrusted::clean_lines;
use hatrack_service::{log, program};

use crate::arguments::{Arguments, Command, Enroll, Run, Tunnel};
use crate::config::{Config, ConfigError};
use crate::enroll::EnrollError;

fn main() -> ExitCode {
    let result = match Arguments::parse().command {
        Command::Run(run) => start(*run),
        Command::Enroll(enroll) => enroll_once(*enroll),
        Command::Check { file } => check(&file),
        Command::Unit { name } => name.print(),
        Command::Tunnel(Tunnel::Keys { config }) => tunnel::print_keys(&config),
        Command::Tunnel(Tunnel::Gate { config, key }) => tunnel::gate(&config, &key),
        Command::Probe { watch } => return probe::run(watch),
    };
    program::exit_code(result, hint)
}

fn hint(error: &anyhow::Error) -> Option<&'static str> {
    let of_config = error.downcast_ref::<ConfigError>().map(ConfigError::hint);
    of_config.or_else(|| error.downcast_ref::<EnrollError>().and_then(EnrollError::hint))
}

/// Starts the log, and reads the configuration.
fn prepare(run: Run) -> anyhow::Result<Config> {
    run.log.init();
    let config = run.configuration()?;
    if let Some(warning) = config.warning() {
        tracing::warn!("{warning}");
    }
    install_tls()?;
    Ok(config)
}

fn start(run: Run) -> anyhow::Result<ExitCode> {
    agent::run(prepare(run)?)
}

fn enroll_once(enroll: Enroll) -> anyhow::Result<ExitCode> {
    let Enroll { run, access, owner, wait } = enroll;
    let config = prepare(run)?;
    enroll::once::run(&config, &access, owner.as_deref(), wait.get())?;
    Ok(ExitCode::SUCCESS)
}

fn check(file: &std::path::Path) -> anyhow::Result<ExitCode> {
    let config = Config::read(Some(file))?.complete()?;
    for warning in config.warning().into_iter().chain(enroll::token::check(&config)?) {
        _ = writeln!(io::stderr(), "warning: {}", clean_lines(&warning));
    }
    program::print_config(&config)
}
