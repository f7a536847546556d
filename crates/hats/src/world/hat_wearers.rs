//! The wearers of a hat.

use imbl::OrdMap;

use super::id::Name;

/// Counts the worn bindings of a hat.
#[derive(Clone, Debug, Default)]
pub(crate) struct HatWearers {
    bindings: usize,
    /// Number of bindings of each identity.
    identities: OrdMap<Name, usize>,
    /// Number of bindings that are Active by a quorum.
    by_quorum: usize,
}

impl HatWearers {
    pub(super) fn add(&mut self, wearer: &str, is_by_quorum: bool) {
        self.bindings += 1;
        self.by_quorum += usize::from(is_by_quorum);
        match self.identities.get_mut(wearer) {
            Some(count) => *count += 1,
            None => _ = self.identities.insert(wearer.into(), 1),
        }
    }

    pub(super) fn remove(&mut self, wearer: &str, was_by_quorum: bool) {
        self.bindings -= 1;
        self.by_quorum -= usize::from(was_by_quorum);
        match self.identities.get_mut(wearer) {
            Some(count) if *count > 1 => *count -= 1,
            _ => _ = self.identities.remove(wearer),
        }
    }

    /// Number of worn bindings.
    pub fn bindings(&self) -> usize {
        self.bindings
    }

    /// Distinct identities, sorted.
    pub fn identities(&self) -> impl Iterator<Item = &Name> {
        self.identities.keys()
    }

    /// Whether a binding is Active by a quorum.
    pub fn has_quorum(&self) -> bool {
        self.by_quorum > 0
    }
}
