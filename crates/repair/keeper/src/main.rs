//! hatrack-keeper: repair from outside Kubernetes. Each of the first four commands is a service with a user of its own.
//!
//! | command | does | has |
//! |---|---|---|
//! | [`keep`] | judges requests by the policy, and signs | a key, and no state |
//! | [`apply`] | checks orders, records them and starts their units | the journal, and no key |
//! | [`ledger`] | collects the journals in git | the repository |
//! | [`bridge`] | stands in on NATS for machines behind a radio | copies of their journals, and no key |
//! | [`check`] | validates contract, policy, ledger or machine | |

mod agent;
mod apply;
mod arguments;
mod bridge;
mod check;
mod git;
mod keep;
mod ledger;
mod mesh;
#[cfg(test)]
mod reference;
mod results;
mod settings;
mod systemd;

use std::io::{self, Read, Write};
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use hatrack_ops::line::CorruptLine;
use hatrack_ops::redact::Redactor;
use hatrack_service::config::FileError;
use hatrack_service::program;

use crate::arguments::{Arguments, Command};

/// Largest input of `redact`, in bytes.
const MAX_TEXT: u64 = 64 << 20;

fn main() -> ExitCode {
    program::exit_code(run(Arguments::parse()), hint)
}

/// The services need no orderly end: they are made to be killed at any step.
fn run(Arguments { config, log, command }: Arguments) -> Result<ExitCode> {
    log.init();
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let never = match command {
            Command::Apply { mesh_socket } => {
                apply::run(settings::valid_config(&config)?, mesh_socket.as_deref()).await?
            }
            Command::Keep => keep::run(&settings::valid_config(&config)?).await?,
            Command::Ledger => ledger::run(&settings::valid_config(&config)?).await?,
            Command::Bridge(options) => bridge::run(&settings::valid_config(&config)?, &options).await?,
            Command::Check(options) => return check::run(&config, &options).await,
            Command::Redact => return redact(),
        };
        match never {}
    })
}

fn redact() -> Result<ExitCode> {
    let (mut text, mut input) = (Vec::new(), io::stdin().take(MAX_TEXT + 1));
    input.read_to_end(&mut text).context("failed to read standard input")?;
    ensure!(input.limit() > 0, "the input has more than {} MiB", MAX_TEXT >> 20);
    // No pattern would match UTF-16.
    let text = if text.iter().take(4).any(|byte| matches!(byte, 0 | 0xFE | 0xFF)) {
        hatrack_service::text::decode(&text)?.into_bytes()
    } else {
        text
    };
    io::stdout().write_all(&Redactor::new()?.redact(&text)).context("failed to write to standard output")?;
    Ok(ExitCode::SUCCESS)
}

fn hint(error: &anyhow::Error) -> Option<&'static str> {
    if error.is::<CorruptLine>() {
        Some(
            "keep it as evidence under another name: a journal then starts anew, and a ledger comes back from its remote",
        )
    } else {
        error.is::<FileError>().then_some("the options hatrack.ops.* write this file: see docs/repair.md")
    }
}
