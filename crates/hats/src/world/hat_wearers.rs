//! The wearers of a hat.

use imbl::OrdMap;
use jiff::Timestamp;

use super::id::Name;

/// Counts the worn bindings of a hat.
#[derive(Clone, Debug, Default)]
pub(crate) struct HatWearers {
    bindings: usize,
    /// What each wearer has, and since when without a pause. Their bindings all name the same time.
    identities: OrdMap<Name, (Holding, Option<Timestamp>)>,
    /// Number of bindings that are Active by a quorum.
    by_quorum: usize,
}

/// What one wearer has by a hat.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Holding {
    pub bindings: usize,
    pub devices: usize,
}

impl HatWearers {
    pub(super) fn add(&mut self, wearer: &str, devices: usize, is_by_quorum: bool, since: Option<Timestamp>) {
        self.bindings += 1;
        self.by_quorum += usize::from(is_by_quorum);
        match self.identities.get_mut(wearer) {
            Some((known, earliest)) => {
                *known = Holding { bindings: known.bindings + 1, devices: known.devices + devices };
                *earliest = earliest.iter().copied().chain(since).min();
            }
            None => _ = self.identities.insert(wearer.into(), (Holding { bindings: 1, devices }, since)),
        }
    }

    pub(super) fn remove(&mut self, wearer: &str, devices: usize, was_by_quorum: bool) {
        self.bindings -= 1;
        self.by_quorum -= usize::from(was_by_quorum);
        match self.identities.get_mut(wearer) {
            Some((known, _)) if known.bindings > 1 => {
                *known = Holding { bindings: known.bindings - 1, devices: known.devices - devices };
            }
            _ => _ = self.identities.remove(wearer),
        }
    }

    pub fn holding(&self, wearer: &str) -> Option<Holding> {
        self.identities.get(wearer).map(|(holding, _)| *holding)
    }

    pub fn since(&self, wearer: &str) -> Option<Timestamp> {
        self.identities.get(wearer)?.1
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
