//! Attribution: who wore a hat at a time, by the records.
//!
//! After a hat came off, actions with its authority are attributed to its last wearer until the record's `stickyAttributionEndsAt`. Answers are
//! complete for the last `swapRetentionDays`: the last record before that time is kept for each binding until the next one is as old.

use hatrack_api::hat_swap::{HatSwapSpec, SwapEvent};
use jiff::Timestamp;

use super::records::Records;
use crate::record::parse_record_name;

/// A time during which somebody wore a hat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stay {
    /// SPIFFE id of the wearer.
    pub wearer: String,
    /// UID of the binding.
    pub binding: String,
    /// When the hat went on.
    pub from: Timestamp,
    /// When it came off; `None` if it is still worn.
    pub to: Option<Timestamp>,
    /// Until when actions with the hat are still attributed to the wearer.
    pub sticky_until: Option<Timestamp>,
    /// The first node.
    pub node: Option<String>,
}

impl Stay {
    /// Whether the hat was worn at a time.
    pub fn wears_at(&self, time: Timestamp) -> bool {
        self.from <= time && self.to.is_none_or(|to| time < to)
    }

    /// Whether actions at a time are attributed to this wearer: it wore the hat, or had taken it off shortly before.
    pub fn is_attributed_at(&self, time: Timestamp) -> bool {
        self.wears_at(time)
            || (self.to.is_some_and(|to| to <= time) && self.sticky_until.is_some_and(|until| time < until))
    }
}

impl Records {
    /// Every stay of a hat in the kept records, by start.
    pub fn stays(&self, hat: &str) -> Vec<Stay> {
        let mut stays: Vec<Stay> = vec![];
        // Sorted by number, because the clock may have been set back between two records.
        let mut records: Vec<(&str, i64, &HatSwapSpec)> = vec![];
        for swap in self.of_hat(hat) {
            let number = swap.metadata.name.as_deref().and_then(parse_record_name).map_or(0, |(_, number)| number);
            let binding = swap.spec.binding_ref.as_ref().map(|binding| binding.uid.as_str()).unwrap_or_default();
            records.push((binding, number, &swap.spec));
        }
        records.sort_by_key(|(binding, number, record)| (*binding, *number, record.occurred_at.0));
        for (binding, _, record) in records {
            let open = stays.last_mut().filter(|stay| stay.to.is_none() && stay.binding == binding);
            let outcome = record.outcome.as_ref();
            let goes_on = match outcome {
                Some(outcome) => outcome.phase.is_worn(),
                None => matches!(record.event, SwapEvent::SwapOn | SwapEvent::WarmupBegin),
            };
            match (open, record.event) {
                (Some(stay), SwapEvent::SwapOff) => {
                    stay.to = Some(record.occurred_at.0);
                    stay.sticky_until =
                        outcome.and_then(|outcome| outcome.sticky_attribution_ends_at.as_ref()).map(|time| time.0);
                }
                (None, _) if goes_on => stays.push(Stay {
                    wearer: record.wearer.spiffe_id.clone(),
                    binding: binding.to_owned(),
                    from: record.occurred_at.0,
                    to: None,
                    sticky_until: None,
                    node: outcome.and_then(|outcome| outcome.node_name.clone()),
                }),
                _ => {}
            }
        }
        stays.sort_by(|one, other| (one.from, &one.binding).cmp(&(other.from, &other.binding)));
        stays
    }

    /// The stays that actions with a hat at a time are attributed to.
    pub fn attributed(&self, hat: &str, time: Timestamp) -> Vec<Stay> {
        self.stays(hat).into_iter().filter(|stay| stay.is_attributed_at(time)).collect()
    }

    /// The stay by which actions with `hat` at a time are attributed to `wearer`. One that is worn then takes precedence.
    pub fn attribution(&self, wearer: &str, hat: &str, time: Timestamp) -> Option<Stay> {
        let mut stays = self.attributed(hat, time).into_iter().filter(|stay| stay.wearer == wearer);
        let first = stays.next()?;
        Some(stays.find(|stay| stay.wears_at(time)).filter(|_| !first.wears_at(time)).unwrap_or(first))
    }
}
