//! Lists and watches this machine's ClusterNode and keeps the [`NodeStore`] current.

use std::sync::Arc;
use std::time::Duration;

use hatrack_api::{ClusterNode, GROUP, VERSION};
use hatrack_client::Decoded;
use hatrack_service::backoff::jittered;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ListMeta;
use kube::Resource;
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::time::{Instant, sleep, sleep_until};

use super::{NodeStore, parse_version, resource_version};
use crate::client::backoff::Backoff;
use crate::client::outcome::{Failure, Pace};
use crate::client::{ApiServer, Lines};
use crate::config::Config;
use crate::log::FailureLog;

/// A watch that stays open for this long works, even if no event has arrived.
const HEALTHY_AFTER: Duration = Duration::from_secs(5);

/// Keeps the store current. A new list and watch start when the watch ends, is silent for too long, or after the resync
/// period.
///
/// It lists with a field selector instead of using GET, because a list has a version to watch from even if the object
/// does not exist.
pub struct Reflector {
    store: NodeStore,
    server: Arc<ApiServer>,
    query: String,
    silence: Duration,
    resync: Duration,
    backoff: Backoff,
    trouble: FailureLog,
    /// Whether the agent requests its own certificate.
    enrolls: bool,
}

/// How a watch ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Watched {
    /// It delivered an event or stayed open.
    Healthy,
    /// It ended as soon as it was opened.
    EndedAtOnce,
}

#[derive(Deserialize)]
struct NodeList {
    metadata: ListMeta,
    items: Vec<Decoded<ClusterNode>>,
}

#[derive(Deserialize)]
struct Event<'a> {
    #[serde(rename = "type")]
    kind: &'a str,
    #[serde(borrow)]
    object: &'a RawValue,
}

impl Reflector {
    pub fn new(config: &Config, store: NodeStore, server: Arc<ApiServer>) -> Self {
        Self {
            store,
            server,
            query: format!("/apis/{GROUP}/{VERSION}/clusternodes?fieldSelector=metadata.name%3D{}", config.name),
            silence: config.api.watch_silence.get(),
            resync: config.api.resync.get(),
            backoff: Backoff::new(config.backoff),
            trouble: FailureLog::default(),
            enrolls: config.enrollment.is_some(),
        }
    }

    /// Runs until the task is dropped.
    pub async fn run(mut self) {
        loop {
            let pause = match self.list_and_watch().await {
                Ok(Watched::Healthy) => jittered(self.backoff.min()),
                Ok(Watched::EndedAtOnce) => self.backoff.again(Pace::Soon),
                Err(failure) => {
                    self.store.set_unreadable();
                    if !self.awaits_certificate(&failure) {
                        self.trouble.log("this machine's ClusterNode cannot be read", &failure, failure.hint());
                    }
                    self.backoff.after(&failure)
                }
            };
            tokio::select! {
                () = sleep(pause) => {}
                () = self.server.new_credentials() => self.backoff.reset(),
            }
        }
    }

    /// Whether only the first certificate is missing. The certificate manager logs problems with that.
    fn awaits_certificate(&self, failure: &Failure) -> bool {
        self.enrolls && matches!(failure, Failure::Credentials(error) if error.is_absence())
    }

    /// A successful list does not reset the back-off: a server that refuses every watch would be listed without a
    /// pause.
    async fn list_and_watch(&mut self) -> Result<Watched, Failure> {
        let known = self.store.get().version();
        let list: NodeList = self.server.read(&self.query).await?;
        let version = list.metadata.resource_version.unwrap_or_default();
        let listed = parse_version(Some(&version));
        let node = list.items.into_iter().next().map(|node| self.server.readable(node)).transpose()?;
        if was_restored(known, listed, node.as_ref()) {
            tracing::warn!(known, listed, "the API server was restored from a backup: using its current ClusterNode");
            self.store.reset(node, listed);
        } else {
            node.map_or_else(|| self.store.set_absent(listed), |node| self.store.update(node));
        }
        let end = jittered(self.resync).as_secs().max(1);
        let query = &self.query;
        let watch =
            format!("{query}&watch=true&allowWatchBookmarks=true&timeoutSeconds={end}&resourceVersion={version}");
        let lines = self.server.watch(&watch).await?;
        let mut watched = Watched::EndedAtOnce;
        match self.follow(lines, &mut watched).await {
            Ok(()) | Err(Failure::Gone | Failure::Broken(_)) => Ok(watched),
            Err(failure) => Err(failure),
        }
    }

    async fn follow(&mut self, mut lines: Lines, watched: &mut Watched) -> Result<(), Failure> {
        let opened = Instant::now();
        let healthy_at = opened + HEALTHY_AFTER.min(self.silence);
        let mut silent_at = opened + self.silence;
        loop {
            tokio::select! {
                line = lines.next() => {
                    let Some(line) = line? else { return Ok(()) };
                    self.apply_event(&line)?;
                    silent_at = Instant::now() + self.silence;
                }
                () = sleep_until(healthy_at), if *watched == Watched::EndedAtOnce => {}
                () = sleep_until(silent_at) => {
                    tracing::debug!("the watch is silent: starting a new one");
                    return Ok(());
                }
            }
            if *watched == Watched::EndedAtOnce {
                *watched = Watched::Healthy;
                self.backoff.reset();
                self.trouble.log_end("this machine's ClusterNode can be read again");
            }
        }
    }

    fn apply_event(&self, line: &[u8]) -> Result<(), Failure> {
        let event: Event = serde_json::from_slice(line).map_err(Failure::Unintelligible)?;
        let node = || serde_json::from_str::<Decoded<ClusterNode>>(event.object.get()).map_err(Failure::Unintelligible);
        match event.kind {
            "ADDED" | "MODIFIED" => self.store.update(self.server.readable(node()?)?),
            "DELETED" => self.store.set_absent(parse_version(node()?.meta().resource_version.as_deref())),
            "ERROR" => return Err(Failure::Gone),
            _ => {}
        }
        Ok(())
    }
}

/// Whether the API server was restored from a backup. Otherwise neither a list nor the object in it is older than a
/// version that was read before. The version of the list alone does not show it once enough other objects were written
/// after the restore.
fn was_restored(known: Option<u64>, listed: u64, node: Option<&ClusterNode>) -> bool {
    known.is_some_and(|known| listed < known || node.is_some_and(|node| resource_version(node) < known))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(version: &str) -> ClusterNode {
        let object = serde_json::json!({
            "apiVersion": "society.zeta.io/v1alpha1", "kind": "ClusterNode",
            "metadata": {"name": "a", "resourceVersion": version}, "spec": {"class": "worker"},
        });
        serde_json::from_value(object).unwrap()
    }

    #[test]
    fn older_list_or_object_reveals_a_restored_backup() {
        for (known, listed, object, restored) in [
            (None, 5, Some("4"), false),
            (Some(9), 9, Some("9"), false),
            (Some(9), 12, Some("11"), false),
            (Some(9), 12, None, false),
            (Some(9), 8, None, true),
            (Some(9), 8, Some("4"), true),
            (Some(9), 12, Some("4"), true),
        ] {
            let found = was_restored(known, listed, object.map(node).as_ref());
            assert_eq!(found, restored, "{known:?}, {listed}, {object:?}");
        }
    }
}
