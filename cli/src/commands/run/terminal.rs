//! Connects this terminal to the command of a run.

use std::io::{self, IsTerminal};
use std::time::Duration;

use anyhow::Context;
use futures::SinkExt;
use hatrack_api::run::container;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::api::{AttachedProcess, TerminalSize};
use ratatui::crossterm::terminal;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Stdin};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::job::{Job, State};
use super::log::{self, Cursor};
use crate::errors::{self, CommandError};

/// Time to connect, and for the pod to show an end that has closed the connection.
const TIMEOUT: Duration = Duration::from_secs(10);

pub fn must_exist() -> Result<(), CommandError> {
    if io::stdin().is_terminal() {
        return Ok(());
    }
    Err(CommandError::failed("`-it` needs a terminal, and stdin is none")
        .with_hint("leave it out; send input as a file"))
}

/// While it exists, each key goes to the command, also Ctrl-C.
pub struct RawMode;

impl RawMode {
    pub fn enter() -> anyhow::Result<Self> {
        terminal::enable_raw_mode().context("failed to take the terminal")?;
        Ok(Self)
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        _ = terminal::disable_raw_mode();
    }
}

/// Stays connected until the run ends, and connects again after a loss. Returns the last state.
pub async fn attach(job: &Job<'_>, mut state: State) -> anyhow::Result<State> {
    let (pod, mut stdin, mut was_attached) = (state.pod_name(), tokio::io::stdin(), false);
    while !state.is_over() && state.cause.is_none() {
        match timeout(TIMEOUT, job.kubernetes.terminal(&pod)).await {
            Ok(Ok(process)) => {
                // After the connection, so that no line is lost between the two.
                if !std::mem::replace(&mut was_attached, true) {
                    _ = log::show(job, &pod, &mut Cursor::default(), false).await?;
                }
                job.say("connected; press Enter if you see no prompt");
                let _raw = RawMode::enter()?;
                tokio::select! {
                    relayed = relay(job, process, &mut stdin) => drop(relayed?),
                    // Its machine may be cut off.
                    () = async { _ = job.until(|state| state.cause.is_some()).await; sleep(3 * TIMEOUT).await } => {}
                }
            }
            Ok(Err(error)) if !job.until(|_| true).await?.is_over() => _ = errors::report(&error.into(), job.printer),
            _ => {}
        }
        state = match timeout(TIMEOUT / 2, job.until(State::is_over)).await {
            Ok(over) => over?,
            Err(_) => job.until(|_| true).await?,
        };
    }
    if !was_attached && state.has_started(container::COMMAND) {
        return log::follow(job, state, None).await;
    }
    Ok(state)
}

/// Ends with the connection, and returns its last word. An error is one of this computer.
pub async fn relay(job: &Job<'_>, mut process: AttachedProcess, stdin: &mut Stdin) -> anyhow::Result<Option<Status>> {
    let (Some(mut keys), Some(mut screen), Some(mut sizes)) =
        (process.stdin(), process.stdout(), process.terminal_size())
    else {
        anyhow::bail!("the connection has no terminal");
    };
    let mut resized = signal(SignalKind::window_change())?;
    let input = async {
        let mut typed = [0; 4096];
        while let Ok(length @ 1..) = stdin.read(&mut typed).await {
            _ = keys.write_all(&typed[..length]).await;
        }
    };
    let resize = async {
        loop {
            if let Ok((width, height)) = terminal::size() {
                _ = sizes.send(TerminalSize { width, height }).await;
            }
            resized.recv().await;
        }
    };
    // The pipe stays open after an error of the connection, but the status then ends.
    let status = process.take_status().context("the connection has no status")?;
    let output = async {
        let (mut shown, mut status) = (vec![0; 1 << 16], std::pin::pin!(status));
        loop {
            tokio::select! {
                biased;
                Ok(length @ 1..) = screen.read(&mut shown) => job.relay(&shown[..length]).await?,
                status = &mut status => return Ok(status),
            }
        }
    };
    tokio::select! {
        ended = output => ended,
        ((), ()) = futures::future::join(input, resize) => Ok(None),
    }
}
