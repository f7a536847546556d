//! The records of hats, without what a history does not need. A year of them has to fit into memory.

use std::collections::HashMap;

use hatrack_api::HatSwap;
use hatrack_api::hat_swap::{BindingRef, SwapEvent};
use hatrack_api::share::Share;
use jiff::Timestamp;

#[derive(Debug)]
pub struct Record {
    pub name: String,
    pub time: Timestamp,
    /// The order of writing, because times have whole seconds.
    pub version: u64,
    /// The number of the transition. A record of a held request has that of the transition before it.
    pub number: u64,
    pub binding: BindingRef,
    pub hat: String,
    pub wearer: String,
    pub event: SwapEvent,
    pub reason: Option<String>,
    pub message: String,
    /// The state after the record; `None` if the hat is not on, or if the record is no transition.
    pub worn: Option<Worn>,
}

#[derive(Debug)]
pub struct Worn {
    pub node: Option<String>,
    pub devices: Vec<String>,
    pub share: Option<Share>,
    pub expires: Option<Timestamp>,
}

impl From<HatSwap> for Record {
    fn from(HatSwap { metadata, spec }: HatSwap) -> Self {
        let (name, binding) = (metadata.name.unwrap_or_default(), spec.binding_ref.unwrap_or_default());
        let number = name.strip_prefix(&binding.uid).and_then(|rest| rest.split('-').nth(1)?.parse().ok());
        Self {
            time: spec.occurred_at.0,
            version: metadata.resource_version.and_then(|version| version.parse().ok()).unwrap_or_default(),
            number: number.unwrap_or_default(),
            name,
            binding,
            hat: spec.hat,
            wearer: spec.wearer.spiffe_id,
            event: spec.event,
            reason: spec.reason,
            message: spec.message.unwrap_or_default(),
            worn: spec.outcome.filter(|outcome| outcome.phase.is_worn()).map(|outcome| Worn {
                node: outcome.node_name,
                devices: outcome.devices,
                share: outcome.share,
                expires: outcome.expires_at.map(|time| time.0),
            }),
        }
    }
}

impl Record {
    pub fn is_transition(&self) -> bool {
        self.event != SwapEvent::Throttled
    }
}

/// The transitions of each binding by its UID, in their order, which no clock can change.
pub fn by_binding(records: &[Record]) -> HashMap<&str, Vec<&Record>> {
    let mut bindings = HashMap::<_, Vec<_>>::new();
    for record in records.iter().filter(|record| record.is_transition()) {
        bindings.entry(record.binding.uid.as_str()).or_default().push(record);
    }
    for transitions in bindings.values_mut() {
        transitions.sort_by_key(|record| record.number);
    }
    bindings
}
