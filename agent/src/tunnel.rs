//! The commands that sshd runs for the tunnel. They are processes of their own, and share only files with the running agent.

use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use hatrack_tunnel::USER;
use hatrack_tunnel::access::{Access, active_keys};
use hatrack_tunnel::forced_command::{streams, word};

use crate::config::{Config, DEFAULT_ADB_SERVER};

/// Prints lines of an `authorized_keys` file (sshd(8)).
pub fn print_keys(file: &Path) -> anyhow::Result<ExitCode> {
    let config = read(file)?;
    let program = std::env::current_exe().context("failed to find this program")?;
    let gate = format!("exec {} tunnel gate --config {}", word(&program)?, word(&std::path::absolute(file)?)?);
    let folder = &config.wear.folder;
    for key in active_keys(folder).with_context(|| format!("failed to list the hats in `{}`", folder.display()))? {
        writeln!(io::stdout(), "restrict,command=\"{gate} '{key}'\" {key}").context("failed to print the keys")?;
    }
    Ok(ExitCode::SUCCESS)
}

pub fn gate(file: &Path, key: &str) -> anyhow::Result<ExitCode> {
    let config = read(file)?;
    let binding = std::env::var("SSH_ORIGINAL_COMMAND")
        .context("this login has no shell: it leads only to phones, by `hatrack wear` or `hatrack adb`")?;
    let access = Access::open(&config.wear.folder, &binding, key);
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let (input, output) = streams()?;
        hatrack_tunnel::gate::serve(input, output, access, config.adb.server.unwrap_or(DEFAULT_ADB_SERVER)).await;
        Ok(ExitCode::SUCCESS)
    })
}

fn read(file: &Path) -> anyhow::Result<Config> {
    let config =
        Config::read(Some(file)).with_context(|| format!("the user {USER} needs the configuration of the agent"))?;
    anyhow::ensure!(config.tunnel.is_some(), "this machine has no tunnel: `{}` lacks [tunnel]", file.display());
    Ok(config)
}
