//! Reads a cluster for people: as it is, or as it last was while the API server is away.

use k8s_openapi::jiff::Timestamp;

use crate::args::Format;
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::copies::Copies;
use crate::cluster::kind::Kind;
use crate::cluster::kubernetes::{self, Kubernetes};
use crate::cluster::snapshot::Snapshot;
use crate::view::age;
use crate::view::last_known::LastKnown;

/// What a command accepts.
#[derive(Debug, Clone, Copy)]
pub struct Wish {
    /// The user wants the last known state.
    pub last_known: bool,
    pub format: Format,
}

#[derive(Debug)]
pub enum Answer<T> {
    /// The cluster as it is.
    Live(T),
    /// The cluster as it was, and why it is not known as it is. The reason is absent if the user has asked for this state.
    LastKnown(LastKnown<T>, Option<NotLive>),
}

/// The reason why the output is missing or not up to date.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct NotLive {
    #[source]
    reason: kubernetes::Error,
    pub hint: Option<String>,
}

/// There is no copy of the last known state.
#[derive(Debug, thiserror::Error)]
#[error("the last known state of this cluster is not available")]
pub struct NotKept;

impl NotKept {
    pub const HINT: &str =
        "`hatrack` keeps each complete list for 7 days; run the command without `--last-known` to make one";
}

/// What the copies of the last lists can stand in for.
pub trait Recall: Sized {
    fn is_kept(copies: &Copies) -> bool;
    fn recall(copies: &Copies, now: Timestamp) -> Option<LastKnown<Self>>;
}

impl<K: Kind> Recall for Vec<K> {
    fn is_kept(copies: &Copies) -> bool {
        copies.has::<K>()
    }

    fn recall(copies: &Copies, now: Timestamp) -> Option<LastKnown<Self>> {
        copies.recall(now)
    }
}

impl Recall for Snapshot {
    fn is_kept(copies: &Copies) -> bool {
        copies.has_snapshot()
    }

    fn recall(copies: &Copies, now: Timestamp) -> Option<LastKnown<Self>> {
        copies.recall_snapshot(now)
    }
}

/// Asks the cluster with `ask`. While the API server is away, returns the last known state instead, but to programs only if they want it.
pub async fn read<T: Recall>(
    cluster: &Cluster,
    wish: Wish,
    ask: impl AsyncFnOnce(&Cluster) -> anyhow::Result<T>,
) -> anyhow::Result<Answer<T>> {
    match cluster {
        // A folder can always be read.
        Cluster::Folder(_) if wish.last_known => {
            let now = clock::now();
            Ok(Answer::LastKnown(LastKnown::new(ask(cluster).await?, now), None))
        }
        Cluster::Folder(_) => Ok(Answer::Live(ask(cluster).await?)),
        Cluster::Kubernetes(kubernetes) if wish.last_known => {
            let known = T::recall(&kubernetes.copies, clock::now()).ok_or(NotKept)?;
            Ok(Answer::LastKnown(known, None))
        }
        Cluster::Kubernetes(kubernetes) => ask_server(cluster, kubernetes, wish.format, ask).await,
    }
}

async fn ask_server<T: Recall>(
    cluster: &Cluster,
    kubernetes: &Kubernetes,
    format: Format,
    ask: impl AsyncFnOnce(&Cluster) -> anyhow::Result<T>,
) -> anyhow::Result<Answer<T>> {
    let answer = if T::is_kept(&kubernetes.copies) {
        ask(&Cluster::Kubernetes(kubernetes.impatient()?.into())).await
    } else {
        ask(cluster).await
    };
    let reason = match answer.map_err(anyhow::Error::downcast::<kubernetes::Error>) {
        Ok(state) => return Ok(Answer::Live(state)),
        Err(Ok(reason)) if reason.is_away() => reason,
        Err(Ok(error)) => return Err(error.into()),
        Err(Err(error)) => return Err(error),
    };
    let now = clock::now();
    match T::recall(&kubernetes.copies, now) {
        None => Err(NotLive { hint: Some(without_copy(&reason)), reason }.into()),
        Some(known) if matches!(format, Format::Table | Format::Wide) => {
            let hint = reason.hint();
            Ok(Answer::LastKnown(known, Some(NotLive { reason, hint })))
        }
        Some(known) => {
            let hint = format!("use `--last-known` for the state of {}", age::ago(known.seen_at(), now));
            Err(NotLive { reason, hint: Some(hint) }.into())
        }
    }
}

fn without_copy(reason: &kubernetes::Error) -> String {
    const DISCOVER: &str = "`hatrack discover` shows this machine without a cluster";
    reason.hint().map_or_else(|| DISCOVER.to_owned(), |hint| format!("{hint}; {DISCOVER}"))
}
