//! The commands that sshd runs for the tunnel. They are processes of their own, and share only files with the running agent.

use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use hatrack_tunnel::USER;
use hatrack_tunnel::access::{Access, active_keys};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use tokio::net::unix::pipe::{Receiver, Sender};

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
        // sshd gives pipes or sockets. tokio's own stdin would read on a thread, which nothing can interrupt.
        let input = Receiver::from_owned_fd_unchecked(non_blocking(io::stdin())?)?;
        let output = Sender::from_owned_fd_unchecked(non_blocking(io::stdout())?)?;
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

/// A path that needs no quotes, neither for sshd nor for the shell that runs its command.
fn word(path: &Path) -> anyhow::Result<&str> {
    let is_plain = |text: &&str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-+".contains(&byte));
    let failure =
        || format!("`{}` cannot be a part of sshd's command: use only letters, digits and `/._-+`", path.display());
    path.to_str().filter(is_plain).with_context(failure)
}

fn non_blocking(stream: impl AsFd) -> io::Result<OwnedFd> {
    fcntl(&stream, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
    stream.as_fd().try_clone_to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_that_would_need_quotes_is_refused() {
        assert!(word(Path::new("/nix/store/a1-hatrack-0.1.0/bin/hatrack-agent")).is_ok());
        for wrong in ["/my programs/agent", "/a\",pty,b=\"", "/$(a)", "/a\nb"] {
            assert!(word(Path::new(wrong)).is_err(), "{wrong}");
        }
    }
}
