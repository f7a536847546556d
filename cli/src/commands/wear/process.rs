//! The command that runs while a hat is worn.

use std::env;
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::Context;
use futures::future::OptionFuture;
use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::process::{Child, Command};
use tokio::signal::unix::{Signal as Listener, SignalKind, signal};

use crate::errors::CommandError;

/// Added to the number of a signal for the exit code, as a shell does.
const SIGNAL_OFFSET: i32 = 128;

/// The exit code after SIGHUP, which a terminal sends when it closes.
pub const HUNG_UP: u8 = 129;

/// The signals that would end this process. While they are handled here, they do not.
pub struct Signals {
    interrupt: Listener,
    terminate: Listener,
    /// `None` under `nohup`.
    hang_up: Option<Listener>,
}

impl Signals {
    pub fn open() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hang_up: (!ignores_hang_up()).then(|| signal(SignalKind::hangup())).transpose()?,
        })
    }

    /// Waits for a signal, and returns its exit code.
    pub async fn next(&mut self) -> u8 {
        truncate(SIGNAL_OFFSET + self.signal().await as i32)
    }

    async fn signal(&mut self) -> Signal {
        tokio::select! {
            _ = self.interrupt.recv() => Signal::SIGINT,
            _ = self.terminate.recv() => Signal::SIGTERM,
            Some(_) = OptionFuture::from(self.hang_up.as_mut().map(Listener::recv)) => Signal::SIGHUP,
        }
    }
}

#[expect(unsafe_code, reason = "nix cannot read the action of a signal without setting it")]
fn ignores_hang_up() -> bool {
    // SAFETY: all zeros are a valid `sigaction`, and without a new action the call only writes to that.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut action) == 0 && action.sa_sigaction == libc::SIG_IGN
    }
}

pub struct Process {
    child: Child,
}

/// Fails if the program of a command does not exist. Without `PATH`, the C library searches folders of its own, and the start has to tell.
pub fn must_exist(command: &[String]) -> Result<(), CommandError> {
    let Some(program) = command.first() else { return Ok(()) };
    let is_executable =
        |path: &Path| path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0);
    let (exists, reason, hint) = if program.contains('/') {
        (
            is_executable(Path::new(program)),
            "it is not an executable file",
            "correct the path, or run `chmod +x` on the file",
        )
    } else {
        let is_in = |folders: OsString| env::split_paths(&folders).any(|folder| is_executable(&folder.join(program)));
        (
            env::var_os("PATH").is_none_or(is_in),
            "there is no such program in PATH",
            "correct the name, or give its path",
        )
    };
    if exists {
        return Ok(());
    }
    Err(CommandError::failed(format!("failed to start `{program}`: {reason}")).with_hint(hint))
}

/// The variables that a command must not inherit, because they could name other devices than those of its hat. The names of phones begin
/// with their class.
fn withheld(environment: &[(&str, String)]) -> &'static [&'static str] {
    let has_phone = |names: &str| names.split(' ').any(|name| name.starts_with("phone-"));
    let has_phones = environment.iter().any(|(name, value)| *name == "HATRACK_DEVICES" && has_phone(value));
    if has_phones { &["ANDROID_SERIAL", "HATRACK_ANDROID_SERIALS"] } else { &[] }
}

impl Process {
    /// Starts a command with additional environment variables, and with another kubeconfig than that of this process if one is given.
    pub fn start(
        command: &[String],
        environment: Vec<(&'static str, String)>,
        kubeconfig: Option<&Path>,
    ) -> anyhow::Result<Self> {
        let (program, arguments) = command.split_first().context("the command is empty")?;
        let kubeconfig = kubeconfig.map(|path| ("KUBECONFIG", path));
        let mut command = Command::new(program);
        for name in withheld(&environment) {
            command.env_remove(name);
        }
        let child = command.args(arguments).envs(environment).envs(kubeconfig).spawn();
        Ok(Self { child: child.with_context(|| format!("failed to start `{program}`"))? })
    }

    /// Waits until the command ends, and passes signals on. On a terminal, the command gets SIGINT from the terminal.
    pub async fn wait(&mut self, signals: &mut Signals) -> anyhow::Result<u8> {
        loop {
            tokio::select! {
                status = self.child.wait() => return Ok(exit_code(status?)),
                signal = signals.signal() => {
                    if signal != Signal::SIGINT || !io::stdin().is_terminal() {
                        self.send(signal);
                    }
                }
            }
        }
    }

    /// Sends SIGTERM, and SIGKILL after the timeout.
    pub async fn stop(&mut self, timeout: Duration) -> anyhow::Result<u8> {
        self.send(Signal::SIGTERM);
        match tokio::time::timeout(timeout, self.child.wait()).await {
            Ok(status) => Ok(exit_code(status?)),
            Err(_elapsed) => {
                self.send(Signal::SIGKILL);
                Ok(exit_code(self.child.wait().await?))
            }
        }
    }

    /// Sends a signal, unless the command has ended.
    fn send(&self, signal: Signal) {
        if let Some(id) = self.child.id().and_then(|id| i32::try_from(id).ok()) {
            _ = kill(Pid::from_raw(id), signal);
        }
    }
}

/// The exit code as a shell reports it.
fn exit_code(status: ExitStatus) -> u8 {
    truncate(status.code().or_else(|| Some(SIGNAL_OFFSET + status.signal()?)).unwrap_or(1))
}

fn truncate(code: i32) -> u8 {
    u8::try_from(code).unwrap_or(u8::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_hat_with_phones_withholds_the_phone_of_the_caller() {
        let with = |devices: &str| withheld(&[("HATRACK_DEVICES", devices.to_owned())]).contains(&"ANDROID_SERIAL");
        assert!(with("gpu-0 phone-a phone-b") && !with("gpu-0") && withheld(&[]).is_empty());
    }
}
