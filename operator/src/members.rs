//! Finds out from Kubernetes where a run can start, so that placement does not send it elsewhere.
//!
//! * Input: the Nodes of Kubernetes, and the claims that hats name as their volumes.
//! * Output: the condition `StartsPods` of each ClusterNode that takes runs, and [`World::observe_volume`].
//!
//! Both end up in statuses, where `hatrack why` finds them without the permission to read Nodes. Nothing is read until a machine takes runs.

mod member;
mod volumes;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use hatrack_api::cluster_node::condition::STARTS_PODS;
use hatrack_api::{ClusterNode, GROUP, VERSION};
use hatrack_client::Decoded;
use hatrack_hats::World;
use hatrack_hats::world::NodeView;
use hatrack_service::log::FailureLog;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::Patch;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use self::member::{Member, Members};
use self::volumes::Volumes;
use crate::api_error::{ApiError, Reason, with_timeout};
use crate::client::apply;
use crate::clock::now;
use crate::config::BackoffLimits;
use crate::context::Context;
use crate::observe::{Cache, Cached, ClusterState, list_and_watch, next_scan};

/// Field manager of the condition.
const FIELD_MANAGER: &str = "hatrack-operator-members";

pub struct Inspector {
    client: Client,
    cache: Cache,
    volumes: Volumes,
    timeout: Duration,
    watch_timeout: u32,
    resync: Duration,
    backoff: BackoffLimits,
    /// `None` until the Nodes have been listed.
    members: Option<Members>,
    /// The list that is being received.
    listed: Members,
}

impl Inspector {
    pub fn new(context: &Context) -> Self {
        let config = &context.config;

        Self {
            client: context.client.clone(),
            cache: context.cache.clone(),
            volumes: Volumes::new(context),
            timeout: config.api.request_timeout.get(),
            watch_timeout: config.api.watch_seconds(),
            resync: config.api.resync.get(),
            backoff: config.backoff,
            members: None,
            listed: BTreeMap::new(),
        }
    }

    /// Runs until it is aborted.
    pub async fn run(mut self) {
        let mut changes = self.cache.subscribe();
        while !is_needed(&self.cache.world()) {
            if next_scan(&mut changes).await.is_err() {
                return;
            }
        }

        let config = watcher::Config::default().timeout(self.watch_timeout);
        let mut events = list_and_watch(&self.cache, Api::all(self.client.clone()), config, self.resync);
        let mut failures = FailureLog::default();
        let mut backoff = self.backoff.start();
        let mut due = None;
        loop {
            let found = tokio::select! {
                changed = next_scan(&mut changes) => if changed.is_err() { return } else { Ok(true) },
                event = events.next() => match event {
                    Some(event) => event.map(|event| self.apply(event)).map_err(ApiError::from),
                    None => return,
                },
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => Ok(true),
            };
            let is_listed = ClusterState::is_listed::<ClusterNode>(&changes.borrow());

            let updated = match found {
                Ok(true) if is_listed => self.update().await,
                Ok(true) => Ok(None),
                Ok(false) => continue,
                Err(failure) => Err(failure),
            };
            match updated {
                Ok(next) => {
                    due = next;
                    failures.log_end("telling again where runs can start");
                    backoff.reset();
                }
                Err(failure) => {
                    failures.log("failed to tell where runs can start", &failure, failure.hint());
                    sleep(backoff.next_delay()).await;
                    due = Some(Instant::now());
                }
            }
        }
    }

    /// Returns whether the members have changed.
    fn apply(&mut self, event: Event<Decoded<Node>>) -> bool {
        let before = match (event, &mut self.members) {
            (Event::Init, _) => {
                self.listed.clear();
                return false;
            }
            (Event::InitApply(node), _) => {
                self.listed.insert(node.name_any(), Member::of(node));
                return false;
            }
            (Event::InitDone, members) => members.replace(std::mem::take(&mut self.listed)),
            (Event::Apply(node), Some(members)) => {
                let name = node.name_any();
                let member = Member::of(node);
                return members.insert(name, member.clone()) != Some(member);
            }
            (Event::Delete(node), Some(members)) => return members.remove(&node.name_any()).is_some(),
            (Event::Apply(_) | Event::Delete(_), None) => return false,
        };
        before != self.members
    }

    /// Returns when a volume has to be looked at again.
    async fn update(&mut self) -> Result<Option<Instant>, ApiError> {
        let Some(members) = &self.members else { return Ok(None) };
        let world = self.cache.world();

        // The volumes first: the condition opens a new machine to runs.
        let due = self.volumes.update(&world, members).await;

        let mut outcome = Ok(due);
        for (name, node) in world.nodes().filter(|(_, node)| node.is_registered()) {
            let known = written(node);
            let wanted = takes_runs(node).then(|| member::condition(members.get(name), known, now().wall));
            if wanted.as_ref() == known {
                continue;
            }

            match self.write(name, wanted).await {
                Err(failure) if failure.affects_all_requests() => return Err(failure),
                Err(failure) if failure.reason() != Reason::NotFound => outcome = Err(failure),
                _ => {}
            }
        }
        outcome
    }

    async fn write(&self, name: &str, wanted: Option<Condition>) -> Result<(), ApiError> {
        let object = json!({
            "apiVersion": format!("{GROUP}/{VERSION}"), "kind": "ClusterNode", "metadata": {"name": name},
            "status": {"conditions": wanted.as_slice()},
        });
        let nodes: Api<Decoded<ClusterNode>> = Api::all(self.client.clone());
        let node =
            with_timeout(self.timeout, nodes.patch_status(name, &apply(FIELD_MANAGER), &Patch::Apply(object))).await?;

        self.cache.update(|state| node.observe(state, now().steady));
        Ok(())
    }
}

fn is_needed(world: &World) -> bool {
    world.nodes().any(|(_, node)| takes_runs(node) || written(node).is_some())
}

fn takes_runs(node: &NodeView) -> bool {
    node.node.status.as_ref().is_some_and(|status| status.runs == Some(true))
}

fn written(node: &NodeView) -> Option<&Condition> {
    node.node.status.as_ref()?.conditions.as_ref()?.iter().find(|condition| condition.type_ == STARTS_PODS)
}
