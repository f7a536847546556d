//! Runs the programs of the system.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;
use tokio::time::timeout;

pub const TIME: Duration = Duration::from_mins(5);

/// The PATH of a service can lack the programs of NixOS. Its wrappers must come before the programs that they wrap.
pub fn path() -> String {
    let own = std::env::var("PATH").unwrap_or_else(|_| "/usr/bin".to_owned());
    format!("/run/wrappers/bin:{own}:/run/current-system/sw/bin")
}

pub async fn output(program: &str, arguments: &[&str]) -> Result<String> {
    let output = output_of(Command::new(program).args(arguments).env("PATH", path()), TIME).await;
    output.with_context(|| format!("`{program} {}` has failed", arguments.join(" ")))
}

/// Returns stdout. The error has the last line of stderr.
pub async fn output_of(command: &mut Command, limit: Duration) -> Result<String> {
    let output = timeout(limit, command.stdin(Stdio::null()).kill_on_drop(true).output()).await;
    let output = output.with_context(|| format!("it has not ended within {limit:?}"))??;
    let (status, said) = (output.status.to_string(), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{}", said.trim_end().lines().last().unwrap_or(&status));
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
