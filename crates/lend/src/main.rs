//! hatrack-lend: runs jobs on idle computers that are no members of the cluster.
//!
//! | module | job |
//! |---|---|
//! | [`owner`] | `on`, `off` and `status` |
//! | [`lender`] | the owner's service, which takes jobs and runs them |
//! | [`sender`] | `run`: queues a job, follows it, and counts its failures |
//! | [`queue`] | the NATS server between them |
//! | [`protocol`] | what they say to each other |
//! | [`config`], [`account`] | the files of a user, and the connection |

mod account;
mod arguments;
mod config;
mod lender;
mod owner;
mod protocol;
mod queue;
mod sender;

use std::io::Write;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Parser;
use hatrack_service::program;

use crate::arguments::Command;
use crate::config::Home;

fn main() -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.context("failed to start the event loop").and_then(|runtime| {
        let result = runtime.block_on(run(Command::parse()));
        // A thread may still wait for a pipe or a name server.
        runtime.shutdown_background();
        result
    });
    program::exit_code(result, |_| None)
}

async fn run(command: Command) -> Result<ExitCode> {
    let answer = match command {
        Command::On => Box::pin(owner::on(&Home::find()?)).await?,
        Command::Off => owner::off(&Home::find()?).await?,
        Command::Status => Box::pin(owner::status(&Home::find()?)).await?,
        Command::Key { role } => account::create_key(&Home::find()?, role)?,
        Command::Unit => owner::unit()?,
        Command::Run(options) => return Box::pin(sender::run(&Home::find()?, &options)).await,
        Command::Serve(log) => {
            log.init();
            return Box::pin(lender::serve(&Home::find()?)).await.map(|()| ExitCode::SUCCESS);
        }
        Command::Queue(options) => return Box::pin(queue::serve(&options)).await.map(|()| ExitCode::SUCCESS),
    };
    writeln!(std::io::stdout(), "{}", answer.trim_end()).context("failed to print")?;
    Ok(ExitCode::SUCCESS)
}
