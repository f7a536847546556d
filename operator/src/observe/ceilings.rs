//! Agents and Umwelts in the cache, as far as they limit hats.

use std::collections::BTreeMap;
use std::time::Duration;

use hatrack_api::{Agent, Umwelt};
use hatrack_hats::world::ObjectKey;
use kube::Resource;
use kube::core::ObjectMeta;
use serde::Deserialize;

use super::cache::ClusterState;
use super::kinds::{AGENTS, Cached, UMWELTS};

/// An Agent without its template and status: the rules need neither, so they are not parsed.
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

fn key(metadata: &ObjectMeta) -> String {
    format!("{}/{}", metadata.namespace.as_deref().unwrap_or_default(), metadata.name.as_deref().unwrap_or_default())
}

impl Cached for AgentUmwelt {
    const KIND: &'static str = AGENTS;
    const IS_OPTIONAL: bool = true;

    fn key_of(metadata: &ObjectMeta) -> String {
        key(metadata)
    }

    fn object_key(metadata: &ObjectMeta) -> Option<ObjectKey> {
        Some(ObjectKey::Agent(key(metadata)))
    }

    fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
        state.world.observe_agent(&self.key(), self.spec.umwelt.as_deref())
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

    fn key_of(metadata: &ObjectMeta) -> String {
        key(metadata)
    }

    fn object_key(metadata: &ObjectMeta) -> Option<ObjectKey> {
        Some(ObjectKey::Umwelt(key(metadata)))
    }

    fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
        state.world.observe_umwelt(&self.key(), Some(self.spec.affordances))
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        state.world.observe_umwelt(key, None)
    }

    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        state.world.umwelts().map(|key| (key.to_owned(), 0)).collect()
    }
}
