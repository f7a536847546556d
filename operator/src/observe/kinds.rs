//! The watched kinds, and how each is stored in the cache.

use std::collections::BTreeMap;
use std::time::Duration;

use hatrack_api::cluster_node::{NodeLease, check_name};
use hatrack_api::hat_binding::Phase;
use hatrack_api::{
    ClusterNode, HAT_LABEL, Hat, HatBinding, HatBindingSpec, HatBindingStatus, HatPolicy, HatSwap, hat_policy,
};
use hatrack_client::Unreadable;
use hatrack_hats::World;
use hatrack_hats::world::ObjectKey;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::Resource;
use kube::core::ObjectMeta;
use kube::runtime::watcher::Event;

use super::cache::{Cache, ClusterState};
use super::grants;
use crate::clock;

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

/// What a list and its watch bring.
pub enum Delivery<'a, K> {
    ListBegins,
    Object(&'a K),
    Deletion(&'a K),
    ListEnds,
}

impl<'a, K> From<&'a Event<K>> for Delivery<'a, K> {
    fn from(event: &'a Event<K>) -> Self {
        match event {
            Event::Init => Self::ListBegins,
            Event::InitApply(object) | Event::Apply(object) => Self::Object(object),
            Event::Delete(object) => Self::Deletion(object),
            Event::InitDone => Self::ListEnds,
        }
    }
}

/// A kind that is cached.
pub trait Cached: Resource + Sized {
    /// Name of the kind in messages.
    const KIND: &'static str;

    /// Whether the operator works without this kind.
    const IS_OPTIONAL: bool = false;

    /// Key of an object in the cache.
    fn key_of(metadata: &ObjectMeta) -> String {
        metadata.name.clone().unwrap_or_default()
    }

    fn key(&self) -> String {
        Self::key_of(self.meta())
    }

    /// Key under which the rules are told that an object cannot be read.
    fn object_key(_: &ObjectMeta) -> Option<ObjectKey> {
        None
    }

    /// Stores the object. Returns whether that may affect a decision.
    fn observe(self, state: &mut ClusterState, now: Duration) -> bool;

    /// Stores what is kept of an object that cannot be read: by default, nothing.
    fn observe_rest(object: Unreadable<Self>, state: &mut ClusterState, _: Duration) -> bool {
        Self::forget(state, &Self::key_of(&object.metadata))
    }

    /// Removes an object. Returns whether that may affect a decision.
    fn forget(state: &mut ClusterState, key: &str) -> bool;

    /// The `resourceVersion` of an object in the cache, for kinds that the operator changes.
    fn cached_version(_: &ObjectMeta, _: &World) -> Option<u64> {
        None
    }

    /// Whether the cache has a later version: the watch can be faster than the answer to an older write.
    fn is_older_than_cached(&self, world: &World) -> bool {
        Self::cached_version(self.meta(), world) > version(self)
    }

    /// The cached objects with their `resourceVersion`: 0 if it is unknown, [`GONE`] for objects that can never be listed again.
    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64>;

    /// Called before an event of the list or the watch is stored. Returns whether that may affect a decision.
    fn expect(_: Delivery<'_, Self>, _: &mut ClusterState) -> bool {
        false
    }

    /// The watch did not work for this long.
    fn was_unwatched(_: &mut ClusterState, _: Duration, _: Duration) {}

    /// The watch has reached this `resourceVersion`.
    fn watch_reached(_: &Cache, _: u64) {}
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

impl Cached for Hat {
    const KIND: &'static str = "hats";

    fn object_key(metadata: &ObjectMeta) -> Option<ObjectKey> {
        Some(ObjectKey::Hat(Self::key_of(metadata)))
    }

    fn cached_version(metadata: &ObjectMeta, world: &World) -> Option<u64> {
        version(world.hat(&Self::key_of(metadata))?)
    }

    fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
        state.world.observe_hat(self)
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

    fn object_key(metadata: &ObjectMeta) -> Option<ObjectKey> {
        (Self::key_of(metadata) == hat_policy::NAME).then_some(ObjectKey::Policy)
    }

    fn cached_version(metadata: &ObjectMeta, world: &World) -> Option<u64> {
        version(world.policy().filter(|policy| policy.metadata.name == metadata.name)?)
    }

    fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
        state.world.observe_policy(self)
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        key == hat_policy::NAME && state.world.forget_policy()
    }

    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        versions(state.world.policy().into_iter())
    }
}

impl Cached for HatBinding {
    const KIND: &'static str = "bindings";

    fn key_of(metadata: &ObjectMeta) -> String {
        metadata.uid.clone().unwrap_or_default()
    }

    fn object_key(metadata: &ObjectMeta) -> Option<ObjectKey> {
        Some(ObjectKey::Binding(Self::key_of(metadata)))
    }

    fn cached_version(metadata: &ObjectMeta, world: &World) -> Option<u64> {
        version(world.binding(&Self::key_of(metadata))?)
    }

    /// A part of a status could lack the end of the term, so the records restore all of it. A binding without hat or wearer can have no
    /// record: it counts as ended, which takes its grants, and its finalizer when it is deleted.
    fn observe_rest(object: Unreadable<Self>, state: &mut ClusterState, now: Duration) -> bool {
        let binding = match object.rest {
            Some(rest) if object.flaw.is_in_status() => Self { status: None, ..rest },
            Some(rest) => rest,
            None => {
                let status = HatBindingStatus { phase: Phase::Released, ..HatBindingStatus::default() };
                Self { metadata: object.metadata, spec: HatBindingSpec::default(), status: Some(status) }
            }
        };
        binding.observe(state, now)
    }

    fn observe(self, state: &mut ClusterState, now: Duration) -> bool {
        let uid = self.key();
        state.world.observe_binding(self, now) | state.grant_parts.choose(&uid, &mut state.world)
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        state.world.forget_binding(key)
    }

    fn was_unwatched(state: &mut ClusterState, _: Duration, now: Duration) {
        state.world.restart_heartbeats(now);
    }

    /// A deleted binding never returns under its UID.
    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        let gone = state.world.gone_bindings().map(|uid| (uid, GONE));
        versions(state.world.bindings().map(|(_, binding)| binding)).into_iter().chain(gone).collect()
    }
}

impl Cached for HatSwap {
    const KIND: &'static str = "records";

    fn object_key(metadata: &ObjectMeta) -> Option<ObjectKey> {
        let hat = metadata.labels.as_ref().and_then(|labels| labels.get(HAT_LABEL)).cloned().unwrap_or_default();
        Some(ObjectKey::Record { name: Self::key_of(metadata), hat })
    }

    fn expect(delivery: Delivery<'_, Self>, state: &mut ClusterState) -> bool {
        let listed = state.listed_kinds();
        let ClusterState { record_cache, world, .. } = state;

        match delivery {
            Delivery::ListBegins => record_cache.list_begins(world),
            Delivery::Object(swap) => record_cache.arrives(world, swap, listed, clock::now()),
            Delivery::Deletion(swap) => return record_cache.deleted(world, swap),
            Delivery::ListEnds => return record_cache.list_ends(world),
        }
        false
    }

    fn observe(self, state: &mut ClusterState, _: Duration) -> bool {
        state.world.observe_swap(self)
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

    fn object_key(metadata: &ObjectMeta) -> Option<ObjectKey> {
        Some(ObjectKey::Node(Self::key_of(metadata)))
    }

    fn cached_version(metadata: &ObjectMeta, world: &World) -> Option<u64> {
        version(world.node(&Self::key_of(metadata))?.node.as_ref())
    }

    /// A machine writes its own status, and must not escape revocation, the fence or the end of its hats by that.
    fn observe_rest(object: Unreadable<Self>, state: &mut ClusterState, now: Duration) -> bool {
        match object.rest {
            Some(rest) => rest.observe(state, now),
            None => Self::forget(state, &Self::key_of(&object.metadata)),
        }
    }

    /// Disks and network interfaces are dropped: no rule reads them.
    fn observe(mut self, state: &mut ClusterState, now: Duration) -> bool {
        if let Some(status) = &mut self.status {
            (status.storage, status.interfaces) = (None, None);
        }
        state.world.observe_node(self, now)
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

    /// It is no renewal, but has the number of the last fence.
    fn observe_rest(object: Unreadable<Self>, state: &mut ClusterState, now: Duration) -> bool {
        object.rest.is_some_and(|mut rest| {
            rest.spec.get_or_insert_default().renew_time = None;
            rest.observe(state, now)
        })
    }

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

            fn key_of(metadata: &ObjectMeta) -> String {
                grants::key(metadata)
            }

            /// Without the label it differs from every wanted one, so it is replaced or deleted.
            fn observe_rest(object: Unreadable<Self>, state: &mut ClusterState, now: Duration) -> bool {
                Self { metadata: ObjectMeta { labels: None, ..object.metadata }, ..Self::default() }.observe(state, now)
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
