//! `nix run .#update`, `.#netboot` and `.#power`. The program runs with the owner's keys, and ends when it is done.

mod cluster;
mod flake;
mod netboot;
mod power;
mod process;
#[cfg(test)]
mod reference;
mod terminal;
mod update;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use hatrack_service::program;

use crate::flake::Flake;

/// Updates, network installation and power for the hosts of a flake
///
/// `nix run .#update`, `.#netboot` and `.#power` start these commands.
///
/// Exit status: 0 if all was done, 1 if a machine failed, 2 if nothing was begun.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    /// The flake of the cluster
    #[arg(long, global = true, default_value = ".")]
    flake: String,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Update(update::Options),
    Netboot(netboot::Options),
    Power(power::Options),
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Arguments { flake, command } = Arguments::parse();
    _ = rustls::crypto::ring::default_provider().install_default();
    let done = async {
        let flake = Flake::read(flake).await?;
        match command {
            Command::Update(options) => Box::pin(update::run(&flake, &options)).await,
            Command::Netboot(options) => Box::pin(netboot::run(&flake, &options)).await,
            Command::Power(options) => Box::pin(power::run(&flake, &options)).await,
        }
    };
    program::exit_code(done.await, |_| None)
}
