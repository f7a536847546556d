//! What the optional controllers share. Each is a process of its own, with its own service account.

use std::process::ExitCode;

use anyhow::Context;
use futures::{Stream, StreamExt};
use hatrack_service::log::{self, FailureLog};
use kube::runtime::{controller, watcher};

use crate::api_error::ApiError;
use crate::operator::Signals;

/// Works until SIGTERM or SIGINT.
pub fn run(log: &log::Options, work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<ExitCode> {
    log.init();
    hatrack_client::install_tls()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("failed to start the event loop")?.block_on(async {
        let mut signals = Signals::new().context("failed to listen for signals")?;
        tokio::select! {
            () = signals.stop() => Ok(ExitCode::SUCCESS),
            ended = Box::pin(work) => ended.and_then(|()| anyhow::bail!("the watches have ended")),
        }
    })
}

/// Drives reconcilers by the stream of their errors, and logs those of the watches. Each reconciler logs its own.
pub async fn drive<E: 'static>(
    mut errors: impl Stream<Item = Option<controller::Error<E, watcher::Error>>> + Unpin,
    hint: impl Fn(&ApiError) -> Option<&'static str>,
) {
    let mut failures = FailureLog::default();
    while let Some(error) = errors.next().await {
        if let Some(controller::Error::QueueError(error)) = error {
            let error = ApiError::from(error);
            failures.log("failed to watch the cluster", &error, hint(&error));
        }
    }
}
