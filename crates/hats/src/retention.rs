//! Which records are deleted: those that are older than `swapRetentionDays`, and that no rule needs.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use hatrack_api::hat_policy::throttle as default;
use hatrack_api::hat_swap::SwapEvent;
use hatrack_api::{HatPolicy, HatSwap, HatSwapSpec};
use jiff::{SignedDuration, Timestamp};

use crate::moment::seconds_after;
use crate::objects::{created, name_of};
use crate::record::{parse_record_name, throttled_name};
use crate::request::Limits;
use crate::world::{Id, RecordName, World};

/// Precision of `swapsCompleteSince` in seconds, which limits how often it is written.
const PRECISION: i64 = 3600;

/// Records up to this time are old enough to be deleted.
pub fn horizon(policy: &HatPolicy, now: Timestamp) -> Timestamp {
    let days = policy.spec.swap_retention_days.unwrap_or(default::SWAP_RETENTION_DAYS);

    now.saturating_sub(SignedDuration::from_secs(days.saturating_mul(86_400))).unwrap_or(Timestamp::MIN)
}

/// Whether any record has reached the [`horizon`].
pub fn is_due(world: &World, now: Timestamp) -> bool {
    world.policy().zip(world.records.oldest()).is_some_and(|(policy, oldest)| oldest <= horizon(policy, now))
}

/// The time after which no record is about to be deleted; `None` if none is.
pub(crate) fn complete_since(world: &World, now: Timestamp) -> Option<Timestamp> {
    let second = horizon(world.policy().filter(|_| is_due(world, now))?, now).as_second();

    Timestamp::from_second(second + (-second).rem_euclid(PRECISION)).ok()
}

/// The names of the records to delete, the oldest first.
pub(crate) fn expired(world: &World, now: Timestamp) -> Vec<String> {
    let Some(policy) = world.policy() else { return Vec::new() };
    let retention = Retention { world, now, horizon: horizon(policy, now) };

    let old = world.records.until(retention.horizon);
    let unneeded =
        old.filter(|(name, swap)| !retention.completes_history(name) && !retention.is_needed(name, &swap.spec));
    unneeded.map(|(_, swap)| name_of(&swap.metadata).to_owned()).collect()
}

/// Finds the records to delete in a list of all, for a world that has evicted some. Names begin with the UID of the binding, so the records of a
/// binding follow each other.
pub struct Scan {
    world: World,
    now: Timestamp,
    /// Of a binding with more records than this, the later ones are left to another scan.
    limit: usize,
    /// The first records of the last binding, by number and name.
    current: BTreeMap<(i64, String), HatSwap>,
    is_cut: bool,
    /// The records of the bindings before it.
    complete: Vec<HatSwap>,
    /// Those of them whose neighbours are all known.
    candidates: BTreeSet<String>,
}

impl Scan {
    pub fn new(world: World, now: Timestamp, limit: usize) -> Self {
        Self {
            world,
            now,
            limit,
            current: BTreeMap::new(),
            is_cut: false,
            complete: Vec::new(),
            candidates: BTreeSet::new(),
        }
    }

    /// Takes the next records of the list. Returns names to delete in this order, of bindings that no later call returns.
    pub fn page(&mut self, records: Vec<HatSwap>) -> Vec<String> {
        for swap in records {
            if self.current.values().next().is_some_and(|other| other.spec.binding_ref != swap.spec.binding_ref) {
                self.end_binding();
            }

            let name = name_of(&swap.metadata).to_owned();
            let number = parse_record_name(&name).map_or(0, |(_, number)| number);
            self.current.insert((number, name), swap);

            if self.current.len() > self.limit {
                self.current.pop_last();
                self.is_cut = true;
            }
        }

        self.take_expired()
    }

    /// The same after the last page.
    pub fn finish(mut self) -> Vec<String> {
        self.end_binding();
        self.take_expired()
    }

    fn end_binding(&mut self) {
        let records = take(&mut self.current);
        let without_neighbour = usize::from(take(&mut self.is_cut));

        self.candidates.extend(records.keys().rev().skip(without_neighbour).map(|(_, name)| name.clone()));
        self.complete.extend(records.into_values());
    }

    fn take_expired(&mut self) -> Vec<String> {
        let mut world = self.world.clone();
        for swap in take(&mut self.complete) {
            world.records.insert(swap.into());
        }

        let candidates = take(&mut self.candidates);
        expired(&world, self.now).into_iter().filter(|name| candidates.contains(name)).collect()
    }
}

struct Retention<'a> {
    world: &'a World,
    now: Timestamp,
    horizon: Timestamp,
}

impl Retention<'_> {
    /// Whether a neighbouring record of the binding is kept. The record before it says who wore the hat until then, and neither is complete without
    /// the other.
    fn completes_history(&self, name: &RecordName) -> bool {
        let RecordName::Transition(id, number) = name else { return false };
        let is_kept = |record: &HatSwapSpec| record.occurred_at.0 > self.horizon || self.is_sticky(record);
        let records = &self.world.records;
        let neighbours = [records.before(id, *number), records.after(id, *number).next()];
        neighbours.into_iter().flatten().any(|(_, swap)| is_kept(&swap.spec))
    }

    /// Whether a record is needed at any age:
    ///
    /// * The last transition of a binding and the last grant of its quorum restore a lost status.
    /// * The record of the present hold prevents a second one.
    /// * A SwapOff is needed for cooldown, attribution, and older requests for a hat without succession.
    fn is_needed(&self, name: &RecordName, record: &HatSwapSpec) -> bool {
        let uid = record.binding_ref.as_ref().map(|binding| binding.uid.as_str()).unwrap_or_default();
        let id = Id::from(uid);
        let restores = |number: i64| {
            let mut later = self.world.records.after(&id, number);
            match record.event {
                SwapEvent::QuorumGrant => later.all(|(_, swap)| swap.spec.event != SwapEvent::QuorumGrant),
                _ => later.next().is_none(),
            }
        };
        let holds = |name: &str, transitions: i64| {
            record.throttle_name.as_ref().is_some_and(|rule| throttled_name(uid, transitions, rule) == name)
        };
        let is_last = self.world.status(&id).is_some_and(|status| match name {
            RecordName::Transition(_, number) => restores(*number),
            RecordName::Other(name) => !status.phase.is_ended() && holds(name, status.transitions),
        });
        is_last || (record.event == SwapEvent::SwapOff && (self.affects_admission(record) || self.is_sticky(record)))
    }

    /// Whether a SwapOff can still hold requests: during the cooldown, and while an older request for the hat waits.
    fn affects_admission(&self, end: &HatSwapSpec) -> bool {
        let limits = Limits::in_world(self.world, self.world.hat(&end.hat));
        let mut waiting = self.world.live_of_hat.get(end.hat.as_str()).into_iter().flatten();
        let off = end.occurred_at.0;
        seconds_after(off, limits.cooldown) > self.now
            || waiting.any(|id| self.world.bound(id).is_some_and(|binding| created(&binding.metadata) <= off))
    }

    /// Whether actions with the hat are still attributed to its previous wearer.
    fn is_sticky(&self, record: &HatSwapSpec) -> bool {
        let sticky = record.outcome.as_ref().and_then(|outcome| outcome.sticky_attribution_ends_at.as_ref());
        record.event == SwapEvent::SwapOff && sticky.is_some_and(|until| until.0 > self.now)
    }
}
