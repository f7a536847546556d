//! A map for many keys with few values each.

use std::sync::Arc;

use imbl::OrdMap;

use super::id::Name;

/// Keeps a sorted slice for each key. Each change copies the slice of its key.
#[derive(Clone, Debug)]
pub(super) struct SmallMultimap<T>(OrdMap<Name, Arc<[T]>>);

impl<T> Default for SmallMultimap<T> {
    fn default() -> Self {
        Self(OrdMap::default())
    }
}

impl<T: Clone + Ord> SmallMultimap<T> {
    /// The values of a key, sorted.
    pub fn get(&self, key: &str) -> Option<&Arc<[T]>> {
        self.0.get(key)
    }

    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.0.values().flat_map(|values| values.iter())
    }

    pub fn insert(&mut self, key: &str, value: T) {
        let Some(values) = self.0.get_mut(key) else {
            self.0.insert(key.into(), Arc::new([value]));
            return;
        };
        if let Err(place) = values.binary_search(&value) {
            let (before, after) = values.split_at(place);
            *values = before.iter().cloned().chain([value]).chain(after.iter().cloned()).collect();
        }
    }

    pub fn remove(&mut self, key: &str, value: &T) {
        let Some(values) = self.0.get_mut(key) else { return };
        *values = values.iter().filter(|known| *known != value).cloned().collect();
        if values.is_empty() {
            self.0.remove(key);
        }
    }
}
