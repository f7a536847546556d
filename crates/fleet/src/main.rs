//! `nix run .#check`, `.#update`, `.#netboot` and `.#power`. The program runs with the owner's keys, and ends when it is done.

mod check;
mod cluster;
mod flake;
mod netboot;
mod power;
mod process;
#[cfg(test)]
mod reference;
mod release;
mod terminal;
mod update;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use hatrack_service::program;

use crate::flake::Flake;

/// Checks, updates, network installation and power for the hosts of a flake
///
/// `nix run .#check`, `.#update`, `.#netboot` and `.#power` start these commands.
///
/// Exit status: 0 if all was done, 1 if a host or its machine failed, 2 if nothing was begun.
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
    Check(check::Options),
    Update(update::Options),
    Netboot(netboot::Options),
    Power(power::Options),
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Arguments { flake, command } = Arguments::parse();
    _ = rustls::crypto::ring::default_provider().install_default();
    let done = async {
        match command {
            Command::Check(options) => check::run(&flake, &options).await,
            Command::Update(options) => Box::pin(update::run(&Flake::read(flake).await?, &options)).await,
            Command::Netboot(options) => Box::pin(netboot::run(&Flake::read(flake).await?, &options)).await,
            Command::Power(options) => Box::pin(power::run(&Flake::read(flake).await?, &options)).await,
        }
    };
    program::exit_code(done.await, |_| None)
}
