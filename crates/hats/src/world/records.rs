//! The records (HatSwaps), indexed by name, time, hat and wearer, and the reputation of each hat.
//!
//! The **reputation** of a hat is `100 × (well + 1) / (well + 2 × revoked + probations + 1)` in percent, rounded down, over the terms of all its
//! wearers in the records that are kept (`swapRetentionDays`). A term ends well when it expires, when the hat is released, and when the bootstrap
//! exception ends. Terms that end without the wearer's fault do not count: a lost node or device, a deleted hat, a withdrawn request. There is no
//! reputation before the first end or probation.
//!
//! **Lifetime wearers** are the distinct identities in the kept records. The status of the hat keeps the largest number seen.

use std::sync::Arc;

use hatrack_api::hat_swap::{HatSwap, HatSwapSpec, SwapEvent};
use imbl::{OrdMap, OrdSet};
use jiff::Timestamp;

use super::id::{Id, Name};
use crate::lifecycle::{Cause, cause};
use crate::objects::name_of;
use crate::record::parse_record_name;

/// The parsed name of a record. Transitions are ordered by binding and number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RecordName {
    Transition(Id, i64),
    Other(Name),
}

impl RecordName {
    /// The lowest name.
    const FIRST: Self = Self::Transition(Id::FIRST, i64::MIN);

    /// The number, if this is a transition of the binding.
    fn number_of(&self, binding: &Id) -> Option<i64> {
        match self {
            Self::Transition(of, number) if of == binding => Some(*number),
            Self::Transition(..) | Self::Other(_) => None,
        }
    }
}

impl From<&str> for RecordName {
    fn from(name: &str) -> Self {
        match parse_record_name(name) {
            Some((binding, number)) => Self::Transition(binding.into(), number),
            None => Self::Other(name.into()),
        }
    }
}

/// The time and the name of a record.
type Entry = (Timestamp, RecordName);

type Timeline = OrdSet<Entry>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Records {
    by_name: OrdMap<RecordName, Arc<HatSwap>>,
    by_time: Timeline,
    recent: Recent,
    /// Without holds, of which a sweep has thousands.
    of_wearer: OrdSet<(Name, Entry)>,
    of_hat: OrdMap<Name, Timeline>,
    /// By `resourceVersion`: the order in which the API server stored them. Records that were not read from an API server are not included.
    by_version: OrdMap<u64, Arc<HatSwap>>,
    /// Of all records, including the evicted ones.
    tallies: OrdMap<Name, Tally>,
    evicted: Option<Evicted>,
    /// Number of evicted records at each time of the last day.
    evicted_at: OrdMap<Timestamp, usize>,
    /// What had been evicted before the list that is being received.
    evicted_before: Option<Evicted>,
}

/// What is known about the records that were evicted from a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Evicted {
    /// None of them is older.
    pub oldest: Timestamp,
    /// None of them is newer.
    pub newest: Timestamp,
    /// None of them has a higher `resourceVersion`.
    pub version: u64,
}

impl Evicted {
    fn and(self, other: Self) -> Self {
        Self {
            oldest: self.oldest.min(other.oldest),
            newest: self.newest.max(other.newest),
            version: self.version.max(other.version),
        }
    }
}

/// Number of records newer than a time. The time advances with the clock, and the count is adjusted by the records in between.
#[derive(Clone, Copy, Debug, Default)]
struct Recent {
    since: Timestamp,
    count: usize,
}

/// How the terms of a hat ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Terms that ended well.
    pub well: i64,
    /// Terms that a supervisor revoked.
    pub revoked: i64,
    /// How often a worn binding was put on probation.
    pub probations: i64,
    /// Number of records that put the hat on, for each wearer.
    wearers: OrdMap<Name, i64>,
}

impl Tally {
    /// The reputation in percent, see the module documentation.
    pub fn reputation(&self) -> Option<i64> {
        let counted = self.well + self.revoked + self.probations;
        (100 * (self.well + 1)).checked_div(self.well + 2 * self.revoked + self.probations + 1).filter(|_| counted > 0)
    }

    /// Number of distinct wearers.
    pub fn wearers(&self) -> i64 {
        i64::try_from(self.wearers.len()).unwrap_or(i64::MAX)
    }

    fn count(&mut self, record: &HatSwapSpec, by: i64) {
        let cause = cause(record);
        match record.event {
            SwapEvent::SwapOff if cause == Some(Cause::Revoked) => self.revoked += by,
            SwapEvent::SwapOff if !cause.is_some_and(Cause::is_no_fault_of_the_wearer) => self.well += by,
            SwapEvent::Probation => self.probations += by,
            SwapEvent::SwapOn | SwapEvent::WarmupBegin => {
                let wearer = record.wearer.spiffe_id.as_str();
                match self.wearers.get_mut(wearer) {
                    Some(times) if *times + by > 0 => *times += by,
                    Some(_) => _ = self.wearers.remove(wearer),
                    None if by > 0 => _ = self.wearers.insert(wearer.into(), by),
                    None => {}
                }
            }
            SwapEvent::SwapOff | SwapEvent::WarmupEnd | SwapEvent::QuorumGrant | SwapEvent::Throttled => {}
        }
    }
}

fn version(swap: &HatSwap) -> Option<u64> {
    swap.metadata.resource_version.as_ref()?.parse().ok()
}

impl Records {
    /// Adds a record. Returns false if its name exists already.
    pub fn insert(&mut self, swap: Arc<HatSwap>) -> bool {
        let name = RecordName::from(name_of(&swap.metadata));
        if self.by_name.contains_key(&name) {
            return false;
        }
        let hat = swap.spec.hat.as_str();
        let entry = (swap.spec.occurred_at.0, name.clone());
        self.recent.count += usize::from(entry.0 > self.recent.since);
        if swap.spec.event != SwapEvent::Throttled {
            self.of_wearer.insert((swap.spec.wearer.spiffe_id.as_str().into(), entry.clone()));
        }
        self.of_hat.entry(hat.into()).or_default().insert(entry.clone());
        self.tallies.entry(hat.into()).or_default().count(&swap.spec, 1);
        self.by_time.insert(entry);
        if let Some(version) = version(&swap) {
            self.by_version.insert(version, Arc::clone(&swap));
        }
        self.by_name.insert(name, swap);
        true
    }

    pub fn remove(&mut self, name: &str) -> Option<Arc<HatSwap>> {
        let name = RecordName::from(name);
        let swap = self.by_name.remove(&name)?;
        let entry = (swap.spec.occurred_at.0, name);
        self.recent.count -= usize::from(entry.0 > self.recent.since);
        self.by_time.remove(&entry);
        if let Some(version) = version(&swap) {
            self.by_version.remove(&version);
        }
        let hat = swap.spec.hat.as_str();
        self.of_wearer.remove(&(swap.spec.wearer.spiffe_id.as_str().into(), entry.clone()));
        if let Some(timeline) = self.of_hat.get_mut(hat) {
            timeline.remove(&entry);
            if timeline.is_empty() {
                self.of_hat.remove(hat);
            }
        }
        if let Some(tally) = self.tallies.get_mut(hat) {
            tally.count(&swap.spec, -1);
        }
        Some(swap)
    }

    /// Removes a record that stays in the cluster, and in the counts. Only one after `a_day_ago` can still count as [recent](Self::recent).
    pub fn evict(&mut self, name: &str, a_day_ago: Timestamp) {
        let Some(swap) = self.remove(name) else { return };
        let at = swap.spec.occurred_at.0;

        self.tallies.entry(swap.spec.hat.as_str().into()).or_default().count(&swap.spec, 1);
        if at > a_day_ago {
            *self.evicted_at.entry(at).or_default() += 1;
            self.recent.count += usize::from(at > self.recent.since);
        }

        let evicted = Evicted { oldest: at, newest: at, version: version(&swap).unwrap_or(0) };
        self.evicted = Some(self.evicted.map_or(evicted, |earlier| earlier.and(evicted)));
    }

    /// Takes an evicted record out of the counts, because it was deleted.
    pub fn remove_evicted(&mut self, record: &HatSwapSpec) {
        let at = record.occurred_at.0;

        self.tallies.entry(record.hat.as_str().into()).or_default().count(record, -1);
        if let Some(count) = self.evicted_at.get_mut(&at).filter(|count| **count > 0) {
            *count -= 1;
            self.recent.count -= usize::from(at > self.recent.since);
        }
    }

    /// Takes all evicted records out of the counts, because a list brings them again.
    pub fn begin_recount(&mut self) {
        if let evicted_before @ Some(_) = self.evicted() {
            *self = Self { evicted_before, ..self.without_evicted() };
        }
    }

    pub fn end_recount(&mut self) {
        self.evicted_before = None;
    }

    /// Whether the counts are incomplete.
    pub fn is_recounting(&self) -> bool {
        self.evicted_before.is_some()
    }

    pub fn evicted(&self) -> Option<Evicted> {
        self.evicted.into_iter().chain(self.evicted_before).reduce(Evicted::and)
    }

    /// A copy with new indexes, as far as the records for them are here.
    pub fn rebuilt(&self) -> Self {
        if self.evicted().is_some() { self.clone() } else { self.without_evicted() }
    }

    fn without_evicted(&self) -> Self {
        let mut records = Self::default();
        for swap in self.by_name.values() {
            records.insert(Arc::clone(swap));
        }
        records
    }

    /// A time that no record precedes.
    pub fn oldest(&self) -> Option<Timestamp> {
        let here = self.by_time.get_min().map(|(at, _)| *at);

        here.into_iter().chain(self.evicted().map(|evicted| evicted.oldest)).min()
    }

    /// All records, the newest first.
    pub fn newest(&self) -> impl Iterator<Item = &HatSwap> {
        self.by_time.iter().rev().filter_map(|(_, name)| self.find(name))
    }

    /// All records in the order in which the API server stored them, the last first.
    pub fn last_stored(&self) -> impl Iterator<Item = &HatSwap> {
        self.by_version.values().rev().map(AsRef::as_ref)
    }

    pub fn all(&self) -> impl Iterator<Item = (&str, &HatSwap)> {
        self.by_name.values().map(|swap| (name_of(&swap.metadata), swap.as_ref()))
    }

    pub fn get(&self, name: &str) -> Option<&HatSwap> {
        self.find(&name.into())
    }

    fn find(&self, name: &RecordName) -> Option<&HatSwap> {
        self.by_name.get(name).map(AsRef::as_ref)
    }

    /// Transitions of a binding after a number, in order.
    pub fn after<'a>(&'a self, binding: &'a Id, number: i64) -> impl Iterator<Item = (i64, &'a HatSwap)> {
        let next = RecordName::Transition(binding.clone(), number.saturating_add(1));
        self.by_name.range(next..).map_while(move |(name, swap)| Some((name.number_of(binding)?, swap.as_ref())))
    }

    /// The last kept transition of a binding before a number.
    pub fn before(&self, binding: &Id, number: i64) -> Option<(i64, &HatSwap)> {
        let (name, swap) = self.by_name.range(..RecordName::Transition(binding.clone(), number)).next_back()?;
        Some((name.number_of(binding)?, swap.as_ref()))
    }

    /// Transitions of a wearer, the newest first.
    pub fn of_wearer(&self, wearer: &str) -> impl Iterator<Item = &HatSwap> + use<'_> {
        let wearer = Name::from(wearer);
        let at = |time: Timestamp| (wearer.clone(), (time, RecordName::FIRST));

        let entries = self.of_wearer.range(at(Timestamp::MIN)..at(Timestamp::MAX)).rev();
        entries.filter_map(|(_, (_, name))| self.find(name))
    }

    /// Records of a hat, the newest first.
    pub fn of_hat(&self, hat: &str) -> impl Iterator<Item = &HatSwap> {
        let timeline = self.of_hat.get(hat).into_iter().flat_map(|timeline| timeline.iter().rev());
        timeline.filter_map(|(_, name)| self.find(name))
    }

    /// Records up to a time, the oldest first.
    pub fn until(&self, time: Timestamp) -> impl Iterator<Item = (&RecordName, &HatSwap)> {
        let old = self.by_time.iter().take_while(move |(at, _)| *at <= time);
        old.filter_map(|(_, name)| Some((name, self.find(name)?)))
    }

    /// Records that the API server stored after a `resourceVersion`, in that order.
    pub fn stored_after(&self, version: u64) -> impl Iterator<Item = (u64, &Arc<HatSwap>)> {
        self.by_version.range(version.saturating_add(1)..).map(|(version, swap)| (*version, swap))
    }

    /// Makes [`recent`](Self::recent) count the records after this time.
    pub fn count_since(&mut self, since: Timestamp) {
        let Recent { since: known, count } = self.recent;
        let between = |from: Timestamp, to: Timestamp| {
            let later = self.by_time.range((from, RecordName::FIRST)..).skip_while(move |(at, _)| *at == from);
            let evicted = self.evicted_at.range(from..=to).filter(|(at, _)| **at != from).map(|(_, count)| count);
            later.take_while(move |(at, _)| *at <= to).count() + evicted.sum::<usize>()
        };
        let count = if since < known { count + between(since, known) } else { count - between(known, since) };
        self.recent = Recent { since, count };
    }

    /// Number of records after the time given to [`count_since`](Self::count_since).
    pub fn recent(&self) -> usize {
        self.recent.count
    }

    pub fn tally(&self, hat: &str) -> Tally {
        self.tallies.get(hat).cloned().unwrap_or_default()
    }
}
