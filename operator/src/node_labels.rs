//! Labels Kubernetes' Node of a machine with the hats that are Active there, so that pods can select it.
//!
//! The labels are `hat.node-restriction.kubernetes.io/HAT: Active`. The admission plugin NodeRestriction prevents kubelets from setting labels
//! with this prefix, so pods can rely on them. A machine without a Node gets no label. A Node whose labels are rejected, for example by a policy,
//! is skipped for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt;
use hatrack_api::ClusterNode;
use hatrack_api::hat_binding::Phase;
use hatrack_client::Decoded;
use hatrack_hats::World;
use hatrack_hats::world::NodeView;
use hatrack_service::log::{FailureLog, chain};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Patch, PatchParams};
use kube::core::PartialObjectMeta;
use kube::runtime::watcher::{self, Event};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use crate::api_error::{ApiError, Reason, with_timeout};
use crate::config::BackoffLimits;
use crate::context::Context;
use crate::observe::{Cache, ClusterState, list_and_watch, next_scan};

/// Prefix of the labels. No other program sets labels with this prefix.
pub const PREFIX: &str = "hat.node-restriction.kubernetes.io/";

type NodeMetadata = Decoded<PartialObjectMeta<Node>>;

/// The hats in the labels of each Node.
type Labels = BTreeMap<String, BTreeSet<String>>;

/// Updates the labels of all Nodes.
pub struct Labeller {
    nodes: Api<NodeMetadata>,
    cache: Cache,
    timeout: Duration,
    watch_timeout: u32,
    resync: Duration,
    backoff: BackoffLimits,
    skip_time: Duration,
    /// Nodes that are skipped because their labels were rejected.
    skipped: BTreeMap<String, Instant>,
    labels: Labels,
    /// Labels in the list that is being received.
    listed: Labels,
}

impl Labeller {
    pub fn new(context: &Context) -> Self {
        let config = &context.config;
        Self {
            nodes: Api::all(context.client.clone()),
            cache: context.cache.clone(),
            timeout: config.api.request_timeout.get(),
            watch_timeout: config.api.watch_seconds(),
            resync: config.api.resync.get(),
            backoff: config.backoff,
            skip_time: config.requests.set_aside.get(),
            skipped: BTreeMap::new(),
            labels: Labels::new(),
            listed: Labels::new(),
        }
    }

    /// Runs until it is aborted.
    pub async fn run(mut self) {
        let mut changes = self.cache.subscribe();
        let config = watcher::Config::default().timeout(self.watch_timeout);
        let mut events = list_and_watch(&self.cache, self.nodes.clone(), config, self.resync);
        let mut failures = FailureLog::default();
        let mut backoff = self.backoff.start();
        loop {
            if changes.wait_for(ClusterState::is_listed::<ClusterNode>).await.is_err() {
                return;
            }
            changes.mark_unchanged();
            let mut failure = self.update().await.err();
            if failure.is_none() {
                let next = self.skipped.values().min().copied();
                tokio::select! {
                    changed = next_scan(&mut changes) => if changed.is_err() { return },
                    event = events.next() => match event {
                        Some(Ok(event)) => self.apply(event),
                        Some(Err(error)) => failure = Some(error.into()),
                        None => return,
                    },
                    () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
                }
            }
            if let Some(failure) = failure {
                failures.log("failed to label Nodes", &failure, failure.hint());
                sleep(backoff.next_delay()).await;
            } else {
                failures.log_end("labelling Nodes again");
                backoff.reset();
            }
        }
    }

    fn apply(&mut self, event: Event<NodeMetadata>) {
        match event {
            Event::Init => self.listed.clear(),
            Event::InitApply(node) => _ = self.listed.insert(node.name_any(), hats_of(&node)),
            Event::InitDone => self.labels = std::mem::take(&mut self.listed),
            Event::Apply(node) => _ = self.labels.insert(node.name_any(), hats_of(&node)),
            Event::Delete(node) => _ = self.labels.remove(&node.name_any()),
        }
    }

    /// Writes the labels that have changed.
    async fn update(&mut self) -> Result<(), ApiError> {
        let world = self.cache.world();
        let now = Instant::now();
        self.skipped.retain(|_, until| *until > now);
        let known = self.labels.iter().filter(|(name, _)| !self.skipped.contains_key(*name));
        let wanted = known.map(|(name, known)| (name, known, active_hats(&world, name)));
        let different = wanted.filter(|(_, known, wanted)| *known != wanted);
        let changes: Vec<(String, Value, BTreeSet<String>)> =
            different.map(|(name, known, wanted)| (name.clone(), patch(known, &wanted), wanted)).collect();
        for (name, change, wanted) in changes {
            // Unlike an apply, a merge patch does not create a missing Node.
            let (params, change) = (PatchParams::default(), Patch::Merge(change));
            match with_timeout(self.timeout, self.nodes.patch(&name, &params, &change)).await {
                Ok(_) => _ = self.labels.insert(name, wanted),
                // The Node was deleted, which the watch will report.
                Err(failure) if failure.reason() == Reason::NotFound => _ = self.labels.remove(&name),
                Err(failure) if failure.affects_all_requests() => return Err(failure),
                Err(failure) => {
                    tracing::warn!(node = name, error = %chain(&failure), "the labels of a Node were rejected: skipping it for a while");
                    self.skipped.insert(name, now + self.skip_time);
                }
            }
        }
        Ok(())
    }
}

/// Names of the hats that are Active on a node.
fn active_hats(world: &World, name: &str) -> BTreeSet<String> {
    let hats = world.node(name).filter(|node| node.is_registered()).map(NodeView::hats).unwrap_or_default();
    hats.iter().filter(|hat| hat.phase == Phase::Active.as_str()).map(|hat| hat.name.clone()).collect()
}

fn hats_of(node: &NodeMetadata) -> BTreeSet<String> {
    node.labels().keys().filter_map(|key| key.strip_prefix(PREFIX)).map(str::to_owned).collect()
}

/// The merge patch that changes the labels.
fn patch(known: &BTreeSet<String>, wanted: &BTreeSet<String>) -> Value {
    let label = |hat: &String| format!("{PREFIX}{hat}");
    let gone = known.difference(wanted).map(|hat| (label(hat), Value::Null));
    let new = wanted.difference(known).map(|hat| (label(hat), json!(Phase::Active.as_str())));
    json!({"metadata": {"labels": gone.chain(new).collect::<BTreeMap<_, _>>()}})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_adds_new_and_removes_old_labels() {
        let set = |hats: &[&str]| hats.iter().map(|hat| (*hat).to_owned()).collect::<BTreeSet<_>>();
        assert_eq!(
            patch(&set(&["old", "both"]), &set(&["both", "new"])),
            json!({"metadata": {"labels": {
                "hat.node-restriction.kubernetes.io/old": null, "hat.node-restriction.kubernetes.io/new": "Active"
            }}})
        );
    }
}
