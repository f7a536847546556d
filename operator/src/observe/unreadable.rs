//! Objects that cannot be read, in the cache. Each kind says what is kept of them ([`Cached::observe_rest`]).

use std::collections::BTreeMap;
use std::time::Duration;

use hatrack_client::Decoded;
use hatrack_hats::World;
use kube::core::ObjectMeta;

use super::cache::{Cache, ClusterState};
use super::kinds::{Cached, Delivery, version};

impl<K: Cached> Cached for Decoded<K> {
    const KIND: &'static str = K::KIND;
    const IS_OPTIONAL: bool = K::IS_OPTIONAL;

    fn key_of(metadata: &ObjectMeta) -> String {
        K::key_of(metadata)
    }

    /// The answer to a write can be older than what the watch has brought, and must neither hide a flaw nor bring it back.
    fn observe(self, state: &mut ClusterState, now: Duration) -> bool {
        let (key, observed) = ((K::KIND, self.key()), version(&self).unwrap_or_default());
        if state.unreadable.get(&key).is_some_and(|(known, _)| *known > observed) {
            return false;
        }
        match self {
            Self::Whole(object) => clear(state, &key) | object.observe(state, now),
            Self::Unreadable(_) if self.is_older_than_cached(&state.world) => false,
            Self::Unreadable(object) => {
                let (in_world, why) = (K::object_key(&object.metadata), object.flaw.with_remedy());
                // The label of a record may have changed.
                if state.unreadable.get(&key).is_some_and(|(_, known)| *known != in_world) {
                    clear(state, &key);
                }
                let news = K::observe_rest(*object, state, now);
                let marked = in_world.as_ref().is_some_and(|object| state.world.set_unreadable(object, Some(&why)));
                state.unreadable.insert(key, (observed, in_world));
                news || marked
            }
        }
    }

    fn forget(state: &mut ClusterState, key: &str) -> bool {
        clear(state, &(K::KIND, key.to_owned())) | K::forget(state, key)
    }

    fn cached_version(metadata: &ObjectMeta, world: &World) -> Option<u64> {
        K::cached_version(metadata, world)
    }

    fn cached_versions(state: &ClusterState) -> BTreeMap<String, u64> {
        let unreadable = state.unreadable.iter().filter(|((kind, _), _)| *kind == K::KIND);
        let mut versions = K::cached_versions(state);
        for ((_, key), (version, _)) in unreadable {
            versions.entry(key.clone()).or_insert(*version);
        }
        versions
    }

    fn expect(delivery: Delivery<'_, Self>, state: &mut ClusterState) -> bool {
        let readable = match delivery {
            Delivery::ListBegins => Delivery::ListBegins,
            Delivery::Object(Self::Whole(object)) => Delivery::Object(object),
            Delivery::Deletion(Self::Whole(object)) => Delivery::Deletion(object),
            Delivery::ListEnds => Delivery::ListEnds,
            Delivery::Object(_) | Delivery::Deletion(_) => return false,
        };

        K::expect(readable, state)
    }

    fn was_unwatched(state: &mut ClusterState, time: Duration, now: Duration) {
        K::was_unwatched(state, time, now);
    }

    fn watch_reached(cache: &Cache, version: u64) {
        K::watch_reached(cache, version);
    }
}

/// Returns whether the rules knew of the flaw.
fn clear(state: &mut ClusterState, key: &(&'static str, String)) -> bool {
    let in_world = state.unreadable.remove(key).and_then(|(_, object)| object);
    in_world.is_some_and(|object| state.world.set_unreadable(&object, None))
}
