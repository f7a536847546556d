//! Exit codes.

use std::process::ExitCode;

use tokio::signal::unix::{SignalKind, signal};

/// How a command ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded. If it was a question, the answer is yes.
    Success,
    /// The answer is no: an object does not exist, or a rule refuses the request.
    No,
    Error,
    /// The exit code of a command that `hatrack wear` has run.
    Code(u8),
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        match exit {
            Exit::Success => Self::SUCCESS,
            Exit::No => Self::from(1),
            Exit::Error => Self::from(2),
            Exit::Code(code) => Self::from(code),
        }
    }
}

/// Runs a command until SIGTERM. The first process of a container ignores that signal unless it has a handler.
pub async fn until_terminated(command: impl Future<Output = anyhow::Result<Exit>>) -> anyhow::Result<Exit> {
    let mut terminated = signal(SignalKind::terminate())?;
    tokio::select! {
        exit = Box::pin(command) => exit,
        _ = terminated.recv() => Ok(Exit::Success),
    }
}
