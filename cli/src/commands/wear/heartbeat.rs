//! Tells the operator that this program still runs. If it stops for the grace, the operator takes the hat off.

use std::time::Duration;

use hatrack_api::HatBinding;
use jiff::Timestamp;
use kube::ResourceExt;
use tokio::time::timeout;

use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors::{self, CommandError};
use crate::output::Printer;
use crate::view::age;

const DEFAULT_GRACE: Duration = Duration::from_mins(2);

/// Several beats can be lost.
const BEATS_PER_GRACE: u32 = 6;

/// Limits of the time between two beats. Times have whole seconds.
const PERIOD: (Duration, Duration) = (Duration::from_secs(1), Duration::from_mins(1));

/// A connection that has died without an error must not use up the grace.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);

/// Timeout of the query that only chooses the last words.
const LAST_QUERY: Duration = Duration::from_secs(2);

/// The grace of a new request, or `None` for one without a heartbeat. `is_local`: the command runs on the node, where nothing could take the
/// devices from it. Its hat therefore stays on for as long as it may be running.
pub async fn grace(
    cluster: &Cluster,
    namespace: &str,
    wanted: Option<Duration>,
    is_local: bool,
) -> anyhow::Result<Option<Duration>> {
    let (why_not, hint) = match cluster {
        Cluster::Folder(_) => ("a folder-based cluster has no operator", "leave it out"),
        Cluster::Kubernetes(_) if is_local => ("the command could keep the devices of this machine", "leave it out"),
        Cluster::Kubernetes(kubernetes) if kubernetes.may_beat(namespace).await? => {
            return Ok(Some(wanted.unwrap_or(DEFAULT_GRACE)));
        }
        Cluster::Kubernetes(_) => (
            "you may not patch bindings",
            "ask an administrator for this permission; `hatrack person add NAME` gives it to those who wear hats",
        ),
    };
    match wanted {
        Some(_) => Err(CommandError::refused(format!("`--grace` cannot apply: {why_not}"), hint).into()),
        None => Ok(None),
    }
}

/// Beats until the work is done.
pub async fn during<T>(cluster: &Cluster, binding: &HatBinding, work: impl Future<Output = T>, printer: &Printer) -> T {
    let grace = binding.spec.heartbeat.as_ref().and_then(|heartbeat| u64::try_from(heartbeat.grace_seconds).ok());
    let (Cluster::Kubernetes(kubernetes), Some(grace)) = (cluster, grace.map(Duration::from_secs)) else {
        return work.await;
    };
    let mut heard = clock::now();
    let beating = async {
        beat(kubernetes, binding, grace, &mut heard, printer).await;
        std::future::pending().await
    };
    let done = tokio::select! {
        done = work => done,
        never = beating => never,
    };
    let now = clock::now();
    // Only a binding that has gone shows that the silence had an effect.
    let is_gone = async || {
        let found =
            timeout(LAST_QUERY, cluster.binding(&binding.namespace().unwrap_or_default(), &binding.name_any())).await;
        matches!(found, Ok(Ok(found)) if found.as_ref().is_none_or(|found| found.metadata.deletion_timestamp.is_some()))
    };
    if heard.checked_add(grace).is_ok_and(|end| end < now) && is_gone().await {
        let silence = age::between(heard, now);
        printer.hint(&format!(
            "the cluster has not heard from this computer for {silence}; `--grace` allows a longer time"
        ));
    }
    done
}

/// Ends when the binding has no heartbeat any more. `heard` is the time of the last beat that arrived.
async fn beat(
    kubernetes: &Kubernetes,
    binding: &HatBinding,
    grace: Duration,
    heard: &mut Timestamp,
    printer: &Printer,
) {
    let (period, mut is_failing) = ((grace / BEATS_PER_GRACE).clamp(PERIOD.0, PERIOD.1), false);
    loop {
        let pause = if is_failing { PERIOD.0 } else { period };
        // The wall clock also runs during a suspend, and the other cannot be set back.
        _ = timeout(pause, clock::sleep_until(clock::now().checked_add(pause).unwrap_or(Timestamp::MAX))).await;
        let error: anyhow::Error = match timeout(ATTEMPT_TIMEOUT, kubernetes.beat(binding)).await {
            Ok(Ok(true)) => {
                (*heard, is_failing) = (clock::now(), false);
                continue;
            }
            Ok(Ok(false)) => return,
            Ok(Err(error)) => error.into(),
            Err(_) => CommandError::failed("failed to write the heartbeat: the cluster does not answer").into(),
        };
        if !std::mem::replace(&mut is_failing, true) {
            errors::report(&error, printer);
            printer.note(&format!("retrying; after {} s without a heartbeat, the hat is taken off", grace.as_secs()));
        }
    }
}
