//! hatrack-dra: the kubelet plugin for runs. It needs no network and no credentials, because the agent's files say all that it has to know.
//!
//! ```text
//!   kubelet ──prepare──> runs ──> hold, CDI file ──> containerd starts the container with its devices
//!                         ▲ └──stop──> cri
//!   agent ──> file of the hat
//! ```
//!
//! | module | job |
//! |---|---|
//! | [`kubelet`] | registers the plugin, and answers the kubelet |
//! | [`runs`] | admits a run while its hat is Active, and stops it afterwards |
//! | [`hat_file`] | reads what the agent has written about a binding |
//! | [`holds`] | tells the agent that a run may still use its devices |
//! | [`cdi`] | describes the devices to the container runtime |
//! | [`cri`] | finds and stops containers |
//! | [`grpc`] | calls on Unix sockets |
//!
//! Whoever writes CDI files is root, because they can have hooks. That is why this is no part of the agent.

mod arguments;
mod cdi;
mod cri;
mod grpc;
mod hat_file;
mod holds;
mod kubelet;
mod runs;

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context;
use clap::Parser;
use hatrack_service::program;
use tokio::signal::unix::{SignalKind, signal};

use crate::arguments::Arguments;
use crate::runs::Runs;

fn main() -> ExitCode {
    program::exit_code(run(&Arguments::parse()), |_| None)
}

/// Containers and holds stay when it ends: an update must not end a run.
fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    arguments.log.init();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("failed to start the event loop")?.block_on(async {
        let mut terminated = signal(SignalKind::terminate()).context("failed to listen for signals")?;
        let runs = Arc::new(Runs::open(arguments)?);
        tokio::select! {
            _ = terminated.recv() => Ok(ExitCode::SUCCESS),
            failed = kubelet::serve(&arguments.kubelet, Arc::clone(&runs)) => failed.map(|never| match never {}),
            never = runs.stop_ended() => match never {},
        }
    })
}
