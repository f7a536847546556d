//! Agents and Umwelts in the cache, as far as they limit hats.

use std::collections::BTreeMap;
use std::time::Duration;

use hatrack_api::{Agent, Umwelt};
use kube::core::ObjectMeta;
use kube::{Resource, ResourceExt};
use serde::Deserialize;

use super::cache::ClusterState;
use super::kinds::{AGENTS, Cached, UMWELTS};

/// An Agent without its template and status: neither may keep the operator from reading the list.
#[derive(Resource, Deserialize, Clone, Debug)]
#[resource(inherit = Agent)]
pub struct AgentUmwelt {
    metadata: ObjectMeta,
    spec: Spec,
}

#[derive(Deserialize, Clone, Debug)]
struct Spec {
    umwelt: Option<String>,
}

fn key(object: &impl ResourceExt) -> String {
    format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any())
}

impl Cached for AgentUmwelt {
    const KIND: &'static str = AGENTS;
    const IS_OPTIONAL: bool = true;

    fn key(&self) -> String {
        key(self)
    }

    fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
        state.world.observe_agent(&key(&self), self.spec.umwelt.as_deref())
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        state.world.observe_agent(key, None)
    }

    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        state.world.agents().map(|(key, _)| (key.to_owned(), 0)).collect()
    }
}

impl Cached for Umwelt {
    const KIND: &'static str = UMWELTS;
    const IS_OPTIONAL: bool = true;

    fn key(&self) -> String {
        key(self)
    }

    fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
        state.world.observe_umwelt(&key(&self), Some(self.spec.affordances))
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        state.world.observe_umwelt(key, None)
    }

    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        state.world.umwelts().map(|key| (key.to_owned(), 0)).collect()
    }
}
