//! Delays the end by Ctrl-C or SIGTERM until the sessions are closed. A BMC has only a few, and keeps them for up to an hour.

use anyhow::{Context as _, Result, bail};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

pub struct Interrupt(watch::Receiver<bool>);

impl Interrupt {
    /// A signal ends the program when the value is gone, or at the next signal. The handlers cannot be removed, so their task stays.
    pub fn watch() -> Result<Self> {
        let handle = |kind| signal(kind).context("cannot handle signals");
        let (mut interrupt, mut terminate) = (handle(SignalKind::interrupt())?, handle(SignalKind::terminate())?);
        let (sender, receiver) = watch::channel(false);
        tokio::spawn(async move {
            let status = tokio::select! {
                _ = interrupt.recv() => 130,
                _ = terminate.recv() => 143,
            };
            sender.send_replace(true);
            tokio::select! {
                () = sender.closed() => {}
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
            std::process::exit(status);
        });
        Ok(Self(receiver))
    }

    #[cfg(test)]
    pub fn never() -> Self {
        Self(watch::channel(false).1)
    }

    /// Does the work until a signal comes.
    pub async fn ends<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut receiver = self.0.clone();
        tokio::select! {
            biased;
            Ok(_) = receiver.wait_for(|has_come| *has_come) => bail!("interrupted; its state is unknown"),
            done = work => done,
        }
    }

    /// Does not return if a signal has come.
    pub async fn release(self) {
        let has_come = *self.0.borrow();
        drop(self);
        if has_come {
            std::future::pending::<()>().await;
        }
    }
}
