//! The bindings of each wearer that have not ended. Most wearers have one, and a sweep has thousands.

use imbl::{OrdMap, OrdSet};
use jiff::Timestamp;

use super::id::{Id, Name};
use super::work_queue::QueueKey;

#[derive(Clone, Debug, Default)]
pub(crate) struct LiveBindings {
    keys: OrdSet<(Name, QueueKey)>,
    counts: OrdMap<Name, usize>,
}

impl LiveBindings {
    pub(super) fn insert(&mut self, wearer: &str, key: QueueKey) {
        let wearer = self.counts.get_key_value(wearer).map_or_else(|| wearer.into(), |(name, _)| Name::clone(name));

        if self.keys.insert((wearer.clone(), key)).is_none() {
            *self.counts.entry(wearer).or_default() += 1;
        }
    }

    pub(super) fn remove(&mut self, wearer: &str, key: QueueKey) {
        if self.keys.remove(&(wearer.into(), key)).is_none() {
            return;
        }

        match self.counts.get_mut(wearer) {
            Some(count) if *count > 1 => *count -= 1,
            _ => _ = self.counts.remove(wearer),
        }
    }

    pub fn count(&self, wearer: &str) -> usize {
        self.counts.get(wearer).copied().unwrap_or(0)
    }

    /// The bindings of a wearer, the oldest first.
    pub fn of(&self, wearer: &str) -> impl Iterator<Item = &QueueKey> + use<'_> {
        let from = |(name, count): (&Name, &usize)| {
            self.keys.range((name.clone(), (Timestamp::MIN, Id::FIRST))..).take(*count).map(|(_, key)| key)
        };

        self.counts.get_key_value(wearer).map(from).into_iter().flatten()
    }

    /// Each wearer, with its number of bindings.
    pub fn wearers(&self) -> impl Iterator<Item = (&str, usize)> {
        self.counts.iter().map(|(wearer, count)| (&**wearer, *count))
    }
}
