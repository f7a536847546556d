//! Removes the access of revoked machines by deleting their ClusterRoleBinding `hatrack:node:NAME`.
//!
//! A certificate cannot be revoked, but without the binding it gives no access. A binding that somebody creates while the node is revoked is
//! deleted too. The operator does not restore it when `spec.revoked` is cleared: the machine has to enroll again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt;
use hatrack_api::access::{self, node_role_name};
use hatrack_client::Decoded;
use hatrack_service::log::FailureLog;
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::{DeleteParams, Preconditions};
use kube::core::PartialObjectMeta;
use kube::runtime::watcher::{self, Event};
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::time::sleep;

use crate::api_error::{ApiError, Reason};
use crate::config::BackoffLimits;
use crate::context::Context;
use crate::leader::Leadership;
use crate::metrics::Revocations;
use crate::observe::{Cache, list_and_watch, next_scan};
use crate::removal::remove;

type Metadata = Decoded<PartialObjectMeta<ClusterRoleBinding>>;

/// UIDs of the nodes' ClusterRoleBindings, by name.
type Bindings = BTreeMap<String, String>;

/// Deletes the bindings of revoked nodes.
pub struct Revoker {
    api: Api<Decoded<ClusterRoleBinding>>,
    metadata: Api<Metadata>,
    cache: Cache,
    leadership: Leadership,
    revocations: Revocations,
    timeout: Duration,
    watch_timeout: u32,
    resync: Duration,
    backoff: BackoffLimits,
    bindings: Bindings,
    /// Bindings in the list that is being received.
    listed: Bindings,
    /// While the bindings cannot be listed, each is deleted once by its name. These were.
    deleted_unseen: Option<BTreeSet<String>>,
}

impl Revoker {
    pub fn new(context: &Context) -> Self {
        let config = &context.config;
        Self {
            api: Api::all(context.client.clone()),
            metadata: Api::all(context.client.clone()),
            cache: context.cache.clone(),
            leadership: context.leadership.clone(),
            revocations: context.metrics.revocations.clone(),
            timeout: config.api.request_timeout.get(),
            watch_timeout: config.api.watch_seconds(),
            resync: config.api.resync.get(),
            backoff: config.backoff,
            bindings: Bindings::new(),
            listed: Bindings::new(),
            deleted_unseen: None,
        }
    }

    /// Runs until it is aborted.
    pub async fn run(mut self) {
        let mut changes = self.cache.subscribe();
        let config = watcher::Config::default().timeout(self.watch_timeout);
        let mut events = list_and_watch(&self.cache, self.metadata.clone(), config, self.resync);
        let mut failures = FailureLog::default();
        let mut backoff = self.backoff.start();
        loop {
            changes.mark_unchanged();
            let mut failure = self.revoke().await.err();
            let again = failure.is_some().then(|| backoff.next_delay());
            tokio::select! {
                changed = next_scan(&mut changes) => if changed.is_err() { return },
                event = events.next() => match event {
                    Some(Ok(event)) => self.apply(event),
                    Some(Err(error)) => {
                        self.deleted_unseen.get_or_insert_default();
                        sleep(backoff.next_delay()).await;
                        failure = Some(error.into());
                    }
                    None => return,
                },
                () = sleep(again.unwrap_or_default()), if again.is_some() => {}
            }
            if let Some(failure) = failure {
                failures.log("failed to remove the access of revoked machines", &failure, failure.hint());
            } else {
                failures.log_end("removing the access of revoked machines again");
                backoff.reset();
            }
        }
    }

    fn apply(&mut self, event: Event<Metadata>) {
        let known = |binding: Metadata| {
            let is_of_a_node = binding.name_any().starts_with(&node_role_name(""));
            is_of_a_node.then(|| (binding.name_any(), binding.uid().unwrap_or_default()))
        };
        match event {
            Event::Init => self.listed.clear(),
            Event::InitApply(binding) => self.listed.extend(known(binding)),
            Event::InitDone => (self.bindings, self.deleted_unseen) = (std::mem::take(&mut self.listed), None),
            Event::Apply(binding) => self.bindings.extend(known(binding)),
            Event::Delete(binding) => _ = self.bindings.remove(&binding.name_any()),
        }
    }

    /// Deletes the bindings of revoked nodes. If one cannot be deleted, continues with the others.
    async fn revoke(&mut self) -> Result<(), ApiError> {
        let world = self.cache.world();
        let revoked = world.nodes().filter(|(_, node)| node.is_registered() && node.node.spec.revoked == Some(true));
        let unwanted: Vec<(String, String, Option<String>)> = revoked
            .filter_map(|(name, _)| {
                let binding = node_role_name(name);
                let uid = self.bindings.get(&binding).cloned();
                let may_exist = self.deleted_unseen.as_ref().is_some_and(|deleted| !deleted.contains(&binding));
                (uid.is_some() || may_exist).then(|| (name.to_owned(), binding, uid))
            })
            .collect();
        let mut failed = None;
        for (node, binding, uid) in unwanted {
            if !self.leadership.is_leader() {
                break;
            }
            let preconditions = Some(Preconditions { uid, resource_version: None });
            let params = DeleteParams { preconditions, ..DeleteParams::default() };
            let content = [("/subjects", json!(access::node(&node).1.subjects))];
            match remove(&self.api, &binding, &params, &content, self.timeout).await {
                Ok(true) => {
                    tracing::warn!(node, "the node is revoked: removed its access");
                    self.revocations.count();
                    self.forget(binding);
                }
                // The binding was deleted or replaced, which the watch will report.
                Ok(false) => self.forget(binding),
                Err(failure) if failure.reason() == Reason::Conflict => self.forget(binding),
                Err(failure) => failed = Some(failure),
            }
        }
        failed.map_or(Ok(()), Err)
    }

    fn forget(&mut self, binding: String) {
        self.bindings.remove(&binding);
        if let Some(deleted) = &mut self.deleted_unseen {
            deleted.insert(binding);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_matches_only_bindings_of_nodes() {
        assert!(node_role_name("gpu-1").starts_with(&node_role_name("")));
        assert!(!"hatrack:nodes".starts_with(&node_role_name("")));
    }
}
