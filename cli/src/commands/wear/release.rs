//! Takes the hat off when the command has ended. Otherwise the hat would stay worn until its term ends, or forever without a term.

use std::time::Duration;

use hatrack_api::HatBinding;
use tokio::time::{Instant, sleep, timeout};

use super::process::Signals;
use crate::cluster::{Cluster, kubernetes};
use crate::errors;
use crate::output::{Printer, style};

/// Time for all attempts, which is enough for a restart of the API server.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(30);

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause after the first attempt. It doubles after each attempt.
const FIRST_PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
enum ReleaseError {
    #[error("the cluster does not answer")]
    NoAnswer,
    #[error("interrupted by a second signal")]
    Interrupted,
}

/// Takes the hat off, and retries while the cluster is unreachable. A second signal stops that.
pub async fn release(
    cluster: &Cluster,
    binding: &HatBinding,
    signals: &mut Signals,
    printer: &Printer,
) -> anyhow::Result<()> {
    let interrupted = async {
        signals.next().await;
        printer.labelled(style::HINT, "wear:", "taking the hat off; send another signal to give up");
        signals.next().await;
    };
    tokio::select! {
        done = take_off(cluster, binding, printer) => done,
        () = interrupted => Err(ReleaseError::Interrupted.into()),
    }
}

/// The same without signals.
pub async fn take_off(cluster: &Cluster, binding: &HatBinding, printer: &Printer) -> anyhow::Result<()> {
    let end = Instant::now() + TOTAL_TIMEOUT;
    let (mut pause, mut is_reported) = (FIRST_PAUSE, false);
    loop {
        let Err(error) = attempt(cluster, binding).await else { return Ok(()) };
        if !is_transient(&error) || Instant::now() + pause > end {
            return Err(error);
        }
        if !std::mem::replace(&mut is_reported, true) {
            printer.note(&format!("failed to take the hat off, retrying for {} s", TOTAL_TIMEOUT.as_secs()));
            errors::report(&error, printer);
        }
        sleep(pause).await;
        pause *= 2;
    }
}

async fn attempt(cluster: &Cluster, binding: &HatBinding) -> anyhow::Result<()> {
    timeout(ATTEMPT_TIMEOUT, cluster.release(binding)).await.unwrap_or_else(|_| Err(ReleaseError::NoAnswer.into()))?;
    cluster.schedule().map(drop)
}

fn is_transient(error: &anyhow::Error) -> bool {
    error.is::<ReleaseError>() || error.downcast_ref().is_some_and(kubernetes::Error::is_transient)
}
