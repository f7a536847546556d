//! The wearers of a hat.

use hatrack_api::{HatBindingStatus, share};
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holding {
    pub bindings: usize,
    pub devices: usize,
    /// The same devices in thousandths, with each share as its part of the card.
    pub thousandths: usize,
}

impl Holding {
    /// That of one worn binding.
    pub fn of(status: &HatBindingStatus) -> Self {
        let devices = status.devices.len();

        Self { bindings: 1, devices, thousandths: share::thousandths(devices, status.share) }
    }
}

impl HatWearers {
    pub(super) fn add(&mut self, wearer: &str, holding: Holding, is_by_quorum: bool, since: Option<Timestamp>) {
        self.bindings += 1;
        self.by_quorum += usize::from(is_by_quorum);
        match self.identities.get_mut(wearer) {
            Some((known, earliest)) => {
                known.bindings += 1;
                known.devices += holding.devices;
                known.thousandths += holding.thousandths;
                *earliest = earliest.iter().copied().chain(since).min();
            }
            None => _ = self.identities.insert(wearer.into(), (holding, since)),
        }
    }

    pub(super) fn remove(&mut self, wearer: &str, holding: Holding, was_by_quorum: bool) {
        self.bindings -= 1;
        self.by_quorum -= usize::from(was_by_quorum);
        match self.identities.get_mut(wearer) {
            Some((known, _)) if known.bindings > 1 => {
                known.bindings -= 1;
                known.devices -= holding.devices;
                known.thousandths -= holding.thousandths;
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
