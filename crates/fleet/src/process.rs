//! Other programs: nix, ssh, kubectl and sops.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::process::Command;

/// A machine that loses its power closes no connection. No question is asked, because several run at once.
const SSH_OPTIONS: &str = "-o BatchMode=yes -o ConnectTimeout=20 -o ServerAliveInterval=10 -o ServerAliveCountMax=3";

/// The exit status of ssh when the connection has failed, and not the command.
const SSH_FAILED: i32 = 255;

/// A program has reported a failure.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failed {
    pub status: Option<i32>,
    pub message: String,
}

/// Whether a command that went by ssh has certainly failed. Otherwise it may have run, or be running.
pub fn was_refused(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Failed>().and_then(|failed| failed.status).is_some_and(|status| status != SSH_FAILED)
}

/// A program that ends with its future. The last lines of its standard error become the message of its failure.
pub fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

/// Runs a [`command`] and returns its standard output.
pub async fn output(command: &mut Command) -> Result<String> {
    let program = command.as_std().get_program().to_string_lossy().into_owned();
    let output = command.spawn().with_context(|| format!("cannot start {program}"))?.wait_with_output().await?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    let lines: Vec<_> = errors.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let last = lines[lines.len().saturating_sub(3)..].join("; ").replace(":; ", ": ");
    let message = if last.is_empty() { format!("{program} ended with {}", output.status) } else { last };
    Err(Failed { status: output.status.code(), message }.into())
}

pub async fn within<T>(limit: Duration, work: impl Future<Output = Result<T>>) -> Result<T> {
    let done = tokio::time::timeout(limit, work).await;
    done.ok().with_context(|| format!("no answer within {} seconds", limit.as_secs()))?
}

pub fn nix() -> Command {
    let mut nix = command("nix");
    nix.args(["--extra-experimental-features", "nix-command flakes"]).env("NIX_SSHOPTS", ssh_options());
    nix
}

/// The user's options come first, because ssh takes the first value of each.
fn ssh_options() -> String {
    format!("{} {SSH_OPTIONS}", std::env::var("NIX_SSHOPTS").unwrap_or_default())
}

/// A command as root on a machine. It shares no connection: an open one would hide a broken sshd or firewall.
pub fn ssh(address: &str, options: &[&str], words: &[&str]) -> Result<Command> {
    let mut ssh = command("ssh");
    ssh.args(["-o", "ControlPath=none"]).args(options);
    ssh.args(shlex::split(&ssh_options()).context("NIX_SSHOPTS has a quote that is not closed")?);
    ssh.arg(format!("root@{address}")).arg(shlex::try_join(words.iter().copied())?);
    Ok(ssh)
}
