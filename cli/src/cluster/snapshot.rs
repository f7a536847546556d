//! All objects that the scheduler needs, as they were read from the cluster.
//!
//! In Kubernetes, a node is present if its condition `Ready` is True. In a folder, nobody watches Leases: a node is present while its manifest
//! exists, unless this condition is not True. Its hats are lost when the manifest is deleted, or when the scheduler has fenced it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hatrack_api::cluster_node::{HatAssignment, WornHat, WornState, condition, ready};
use hatrack_api::{Agent, ClusterNode, Hat, HatBinding, HatPolicy, HatSwap, Umwelt};
use hatrack_hats::world::STUCK_AFTER;
use hatrack_hats::{Action, Moment, World};
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, MicroTime, ObjectMeta, Time};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use super::kind::Kind;
use crate::clock;

/// The caveat of a prediction from a snapshot that lacks the Umwelts.
pub const WITHOUT_UMWELTS: &str =
    "you may not list Agents and Umwelts: an Umwelt may hold a request that would proceed otherwise";

/// Offset of the steady clock, so that it can represent times before now.
const EPOCH: Duration = Duration::from_hours(24 * 365);

#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    pub hats: Vec<Hat>,
    pub bindings: Vec<HatBinding>,
    pub swaps: Vec<HatSwap>,
    /// The policy `default`, if it exists.
    pub policies: Vec<HatPolicy>,
    pub nodes: Vec<ClusterNode>,
    /// In Kubernetes, only commands that predict decisions read these two.
    pub agents: Vec<Agent>,
    pub umwelts: Vec<Umwelt>,
    pub is_folder: bool,
    /// Whether the user may not list Agents and Umwelts.
    pub lacks_umwelts: bool,
}

/// The records that a snapshot must have. In a cluster with few records, it has all.
#[derive(Debug, Clone, Copy)]
pub enum Records<'a> {
    /// Those on which decisions about the bindings depend.
    ForDecisions,
    /// The newest ones of these hats.
    NewestOf(&'a [String]),
    /// All of one hat.
    AllOf(&'a str),
    /// Those in which one wearer succeeds another.
    Successions,
}

/// The current time on the clocks of a `World`.
pub fn now() -> Moment {
    Moment { wall: clock::now(), steady: EPOCH }
}

impl Snapshot {
    /// The input of the scheduler at a point in time.
    pub fn world(&self, now: Moment) -> World {
        let mut world = World::default();
        for hat in &self.hats {
            world.observe_hat(hat.clone());
        }
        for policy in &self.policies {
            world.observe_policy(policy.clone());
        }
        for agent in &self.agents {
            world.observe_agent(&agent.key(), agent.spec.umwelt.as_deref());
        }
        for umwelt in &self.umwelts {
            world.observe_umwelt(&umwelt.key(), Some(umwelt.spec.affordances.clone()));
        }
        for swap in &self.swaps {
            world.observe_swap(swap.clone());
        }
        for node in &self.nodes {
            world.observe_node(node.clone(), now.steady.saturating_sub(self.unchanged_for(node, now)));
        }
        for binding in &self.bindings {
            world.observe_binding(initialized(binding.clone()), now.steady);
        }
        world.assume_heartbeats();
        self.renew_leases(&mut world, now);
        if self.is_folder {
            self.fence_lost_nodes(&mut world, now);
        }
        world
    }

    /// Renews the Leases of all present nodes.
    pub fn renew_leases(&self, world: &mut World, now: Moment) {
        for node in self.nodes.iter().filter(|node| self.is_present(node)) {
            world.observe_lease(&renewed(&node.name_any(), now), now.steady);
        }
    }

    /// Whether a node reports a hat that it should have stopped. In a folder, the next decision writes these reports itself.
    pub fn is_stopping(&self, name: &str) -> bool {
        let node = self.nodes.iter().find(|node| node.metadata.name.as_deref() == Some(name));

        !self.is_folder && node.is_some_and(|node| stops(node).next().is_some())
    }

    /// By the UID of its binding, the node of each hat that has been stopping for so long that the scheduler no longer counts on it.
    pub fn stuck_hats(&self, now: Timestamp) -> BTreeMap<String, String> {
        let is_stuck = |since: &Time| now.duration_since(since.0).as_secs() >= STUCK_AFTER;
        let mut stuck = BTreeMap::new();

        for node in self.nodes.iter().filter(|node| !self.is_folder && self.is_present(node)) {
            let found = stops(node).filter(|(_, since)| since.is_some_and(is_stuck));
            stuck.extend(found.map(|(worn, _)| (worn.binding.clone(), node.name_any())));
        }
        stuck
    }

    fn is_present(&self, node: &ClusterNode) -> bool {
        ready_condition(node).map_or(self.is_folder, |ready| ready.status == "True")
    }

    /// How long a node has been present or absent. In a folder, nodes count as present for a long time.
    fn unchanged_for(&self, node: &ClusterNode, now: Moment) -> Duration {
        let ready = ready_condition(node).filter(|_| !self.is_present(node));
        match ready {
            Some(ready) => {
                Duration::try_from(now.wall.duration_since(ready.last_transition_time.0)).unwrap_or_default().min(EPOCH)
            }
            None if self.is_folder => EPOCH,
            None => Duration::ZERO,
        }
    }

    fn fence_lost_nodes(&self, world: &mut World, now: Moment) {
        let is_fenced =
            |node| ready_condition(node).is_some_and(|it| it.status != "True" && it.reason == ready::FENCED);
        let kept: BTreeSet<String> =
            self.nodes.iter().filter(|node| !is_fenced(node)).map(ResourceExt::name_any).collect();

        let used = self.bindings.iter().filter_map(|binding| binding.status.as_ref()?.node_name.clone());
        for node in used.collect::<BTreeSet<_>>().difference(&kept) {
            world.apply(&Action::Fence { node: node.clone(), transitions: 1 }, now.steady);
        }
    }

    /// The policy `default`.
    pub fn policy(&self) -> Option<&HatPolicy> {
        self.policies.iter().find(|policy| policy.name_any() == hatrack_api::hat_policy::NAME)
    }
}

/// The reports of the hats that a node should have stopped, each with the time since when, if that is known.
fn stops(node: &ClusterNode) -> impl Iterator<Item = (&WornHat, Option<&Time>)> {
    node.status.iter().flat_map(|status| {
        let running = status.worn.iter().flatten().filter(|worn| worn.state != WornState::Stopped);

        running.filter_map(|worn| {
            let assigned = status.hats.iter().flatten().find(|hat| hat.binding == worn.binding);
            let told = assigned.and_then(|hat| hat.stopping_since.as_ref());
            let reported = (worn.state == WornState::Stopping).then_some(&worn.since);
            (!assigned.is_some_and(HatAssignment::is_worn)).then_some((worn, told.or(reported)))
        })
    })
}

fn ready_condition(node: &ClusterNode) -> Option<&Condition> {
    let conditions = node.status.as_ref()?.conditions.as_deref()?;
    conditions.iter().find(|found| found.type_ == condition::READY)
}

/// Adds a UID and a creation time to a new manifest, as an API server does.
fn initialized(mut binding: HatBinding) -> HatBinding {
    let key = binding.key();
    binding.metadata.uid.get_or_insert(key);
    binding.metadata.creation_timestamp.get_or_insert_with(|| Time(clock::now()));
    binding
}

fn renewed(node: &str, now: Moment) -> Lease {
    let spec = LeaseSpec { renew_time: Some(MicroTime(now.wall)), ..LeaseSpec::default() };
    Lease { metadata: ObjectMeta { name: Some(node.to_owned()), ..ObjectMeta::default() }, spec: Some(spec) }
}

/// What the agent of a node would report about its hats if it stopped them immediately. Hats for which `is_running` returns `true` are still
/// stopping.
pub fn reported_hats(node: &ClusterNode, now: Timestamp, is_running: impl Fn(&str) -> bool) -> Vec<WornHat> {
    let status = node.status.as_ref();
    let assigned = status.and_then(|status| status.hats.as_deref()).unwrap_or_default();
    let before = status.and_then(|status| status.worn.as_deref()).unwrap_or_default();
    let report = |hat: &HatAssignment| {
        let state = match (hat.is_worn(), is_running(&hat.binding)) {
            (true, _) => WornState::Running,
            (false, true) => WornState::Stopping,
            (false, false) => WornState::Stopped,
        };
        let same = before.iter().find(|worn| worn.binding == hat.binding && worn.state == state);
        let new = || WornHat { binding: hat.binding.clone(), state, since: Time(now), message: String::new() };
        same.cloned().unwrap_or_else(new)
    };
    assigned.iter().map(report).collect()
}
