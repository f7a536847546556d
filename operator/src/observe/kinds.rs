//! The watched kinds, and how each is stored in the cache.

use std::collections::BTreeMap;
use std::time::Duration;

use hatrack_api::cluster_node::{NodeLease, check_name};
use hatrack_api::{ClusterNode, Hat, HatBinding, HatPolicy, HatSwap};
use hatrack_hats::World;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::Resource;

use super::cache::{Cache, ClusterState};
use super::grants::GrantPart;

/// The names of all watched kinds in messages.
pub const KINDS: [&str; 12] = [
    Hat::KIND,
    HatPolicy::KIND,
    HatBinding::KIND,
    HatSwap::KIND,
    ClusterNode::KIND,
    NodeLease::KIND,
    <Role as Cached>::KIND,
    <RoleBinding as Cached>::KIND,
    <ClusterRole as Cached>::KIND,
    <ClusterRoleBinding as Cached>::KIND,
    AGENTS,
    UMWELTS,
];

/// Kinds that a cluster lacks if its manifests are older than the operator, by their plural names.
pub const AGENTS: &str = "agents";
pub const UMWELTS: &str = "umwelts";

/// A kind that is cached. `managedFields` are dropped: they are a tenth of an object, and no rule reads them.
pub trait Cached: Resource + Sized {
    /// Name of the kind in messages.
    const KIND: &'static str;

    /// Whether the operator works without this kind.
    const IS_OPTIONAL: bool = false;

    /// Key of the object in the cache.
    fn key(&self) -> String {
        self.meta().name.clone().unwrap_or_default()
    }

    /// Stores the object. Returns whether that may affect a decision.
    fn observe(self, state: &mut ClusterState, now: Duration) -> bool;

    /// Removes an object. Returns whether that may affect a decision.
    fn forget(state: &mut ClusterState, key: &str) -> bool;

    /// The cached objects with their `resourceVersion`: 0 if it is unknown, [`GONE`] for objects that can never be listed again.
    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64>;

    /// The watch did not work for this long.
    fn was_unwatched(_: &mut ClusterState, _: Duration, _: Duration) {}

    /// The watch has reached this `resourceVersion`.
    fn watch_reached(_: &Cache, _: u64) {}
}

/// A kind of which the operator writes objects. Each answer has the object as it was stored.
pub trait Writable: Cached {
    /// The same object in the cache.
    fn cached<'a>(&self, world: &'a World) -> Option<&'a Self>;

    /// Whether the cache has a later version: the watch can be faster than the answer to an older write.
    fn is_older_than_cached(&self, world: &World) -> bool {
        self.cached(world).is_some_and(|known| version(known) > version(self))
    }
}

impl Writable for Hat {
    fn cached<'a>(&self, world: &'a World) -> Option<&'a Self> {
        world.hat(&self.key())
    }
}

impl Writable for HatPolicy {
    fn cached<'a>(&self, world: &'a World) -> Option<&'a Self> {
        world.policy()
    }
}

impl Writable for HatBinding {
    fn cached<'a>(&self, world: &'a World) -> Option<&'a Self> {
        world.binding(&self.key())
    }
}

impl Writable for ClusterNode {
    fn cached<'a>(&self, world: &'a World) -> Option<&'a Self> {
        world.node(&self.key()).map(|view| view.node.as_ref())
    }
}

/// Version of a deleted object: newer than any that can be listed.
const GONE: u64 = u64::MAX;

/// The `resourceVersion` of an object as a number.
pub fn version<K: Resource>(object: &K) -> Option<u64> {
    object.meta().resource_version.as_ref()?.parse().ok()
}

fn versions<'a, K: Cached + 'a>(objects: impl Iterator<Item = &'a K>) -> BTreeMap<String, u64> {
    objects.map(|object| (object.key(), version(object).unwrap_or_default())).collect()
}

fn without_managed_fields<K: Resource>(mut object: K) -> K {
    object.meta_mut().managed_fields = None;
    object
}

impl Cached for Hat {
    const KIND: &'static str = "hats";

    fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
        state.world.observe_hat(without_managed_fields(self))
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        state.world.forget_hat(key)
    }

    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        versions(state.world.hats())
    }
}

impl Cached for HatPolicy {
    const KIND: &'static str = "policies";

    fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
        state.world.observe_policy(without_managed_fields(self))
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        key == hatrack_api::hat_policy::NAME && state.world.forget_policy()
    }

    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        versions(state.world.policy().into_iter())
    }
}

impl Cached for HatBinding {
    const KIND: &'static str = "bindings";

    fn key(&self) -> String {
        self.metadata.uid.clone().unwrap_or_default()
    }

    fn observe(self, state: &mut ClusterState, now: Duration) -> bool {
        state.world.observe_binding(without_managed_fields(self), now)
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        state.world.forget_binding(key)
    }

    /// A deleted binding never returns under its UID.
    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        let gone = state.world.gone_bindings().map(|uid| (uid, GONE));
        versions(state.world.bindings().map(|(_, binding)| binding)).into_iter().chain(gone).collect()
    }
}

impl Cached for HatSwap {
    const KIND: &'static str = "records";

    fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
        state.world.observe_swap(without_managed_fields(self))
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        state.world.forget_swap(key)
    }

    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        versions(state.world.swaps().map(|(_, swap)| swap))
    }

    fn watch_reached(cache: &Cache, version: u64) {
        cache.set_records(version);
    }
}

impl Cached for ClusterNode {
    const KIND: &'static str = "nodes";

    /// Disks and network interfaces are dropped: no rule reads them.
    fn observe(mut self, state: &mut ClusterState, now: Duration) -> bool {
        if let Some(status) = &mut self.status {
            (status.storage, status.interfaces) = (None, None);
        }
        state.world.observe_node(without_managed_fields(self), now)
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        state.world.forget_node(key)
    }

    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        let registered = state.world.nodes().filter(|(_, node)| node.is_registered());
        versions(registered.map(|(_, view)| view.node.as_ref()))
    }
}

/// A deleted Lease counts as one that is not renewed, so the node stays.
impl Cached for NodeLease {
    const KIND: &'static str = "leases";

    /// Ignores Leases whose names cannot belong to a machine, such as the operator's own.
    fn observe(self, state: &mut ClusterState, now: Duration) -> bool {
        check_name(&self.key()).is_ok() && state.world.observe_lease(&self, now)
    }

    fn forget(_: &mut ClusterState, _: &str) -> bool {
        false
    }

    fn was_unwatched(state: &mut ClusterState, time: Duration, now: Duration) {
        state.world.extend_leases(time, now);
    }

    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        let versions =
            state.world.nodes().map(|(name, view)| (name, view.lease.as_ref().and_then(|lease| lease.version)));
        versions.filter_map(|(name, version)| Some((name.to_owned(), version?))).collect()
    }
}

macro_rules! grant_part {
    ($($kind:ty: $called:literal,)*) => {$(
        impl Cached for $kind {
            const KIND: &'static str = $called;

            fn key(&self) -> String {
                GrantPart::key(self)
            }

            fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
                state.grant_parts.insert(&self, &mut state.world)
            }

            fn forget(state: &mut ClusterState, key: &str) -> bool {
                state.grant_parts.remove::<Self>(key, &mut state.world)
            }

            fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
                state.grant_parts.keys::<Self>().into_iter().map(|key| (key, 0)).collect()
            }
        }
    )*};
}

grant_part! {
    Role: "roles",
    RoleBinding: "role bindings",
    ClusterRole: "cluster roles",
    ClusterRoleBinding: "cluster role bindings",
}
