//! Keeps only those records in a [`World`] that decisions need, however many the cluster has.
//!
//! | stays | for |
//! |---|---|
//! | the last ones that were stored | announcements, and bindings that the watch has not brought yet |
//! | of an existing binding: the last transition, and the grants of its quorum | a lost status |
//! | of a binding that has not ended: also its holds, and what precedes its first use | one record of each hold; cooldown |
//! | of each wearer and hat: the last end that starts a cooldown, and the last withdrawn warmup, until a week after that cooldown | cooldown |
//! | of each wearer and hat: the last admission to a node, for a week | the order of turns |
//! | of each hat: the last end of a term, and the newest records | succession |
//!
//! All others are evicted. They remain in the counts, such as the reputation of a hat, and each list counts them anew.

use std::collections::{HashMap, HashSet};

use hatrack_api::hat_swap::{HatSwap, HatSwapSpec, SwapEvent};

use crate::lifecycle::{ends_a_term, ends_a_warmup, is_an_admission, starts_a_cooldown};
use crate::moment::{Moment, seconds_after};
use crate::objects::name_of;
use crate::record_index::NEWEST_OF_A_HAT;
use crate::request::Limits;
use crate::succession::LOOK_BACK;
use crate::turns;
use crate::types::Listed;
use crate::unused::is_before_use;
use crate::world::{Id, NameTask, World};

/// Follows the list and the watch of the records. Call each method before the world observes the same event.
#[derive(Debug)]
pub struct RecordCache {
    /// How many of the last records stay in any case.
    last: usize,
    /// The records that the current list and its watch have brought, and that are not evicted. Any other would be counted twice when it comes.
    delivered: HashSet<String>,
    /// Number of them at which the next eviction is due.
    limit: usize,
    is_listing: bool,
}

impl Default for RecordCache {
    fn default() -> Self {
        Self::keeping(1000)
    }
}

impl RecordCache {
    /// Keeps at least so many records, and evicts none until there are twice as many.
    pub fn keeping(last: usize) -> Self {
        Self { last, delivered: HashSet::new(), limit: 2 * last, is_listing: false }
    }

    pub fn list_begins(&mut self, world: &mut World) {
        *self = Self { is_listing: true, ..Self::keeping(self.last) };
        world.records.begin_recount();
    }

    /// Returns whether a decision could change.
    pub fn list_ends(&mut self, world: &mut World) -> bool {
        let was_long = world.evicted_swaps().is_some();
        self.is_listing = false;
        world.records.end_recount();

        if was_long {
            world.work.add_everything();
        }
        was_long
    }

    /// The list or the watch brings a record.
    pub fn arrives(&mut self, world: &mut World, swap: &HatSwap, listed: Listed, now: Moment) {
        if self.delivered.len() >= self.limit {
            self.evict(world, listed, now);
        }

        self.delivered.insert(name_of(&swap.metadata).to_owned());

        // Observed one by one, each would queue work for all requests of its wearer. The end of the list queues it once.
        if self.is_listing && world.evicted_swaps().is_some() {
            world.records.insert(swap.clone().into());
        }
    }

    /// The watch reports a record as deleted. Returns whether a decision could change.
    pub fn deleted(&mut self, world: &mut World, swap: &HatSwap) -> bool {
        let was_evicted = !self.delivered.remove(name_of(&swap.metadata)) && world.evicted_swaps().is_some();

        if was_evicted {
            world.records.remove_evicted(&swap.spec);
            world.work.add_name(NameTask::HatStatus, &swap.spec.hat);
        }
        was_evicted
    }

    fn evict(&mut self, world: &mut World, listed: Listed, now: Moment) {
        let needed = needed(world, self.last, listed, now);
        let is_unneeded = |name: &String| world.swap(name).is_some() && !needed.contains(name.as_str());
        let unneeded: Vec<String> = self.delivered.extract_if(is_unneeded).collect();

        for name in unneeded {
            world.records.evict(&name, now.whole_second().a_day_ago());
        }

        self.limit = self.delivered.len() + self.last.max(self.delivered.len() / 2);
    }
}

/// The names of the records that stay.
fn needed(world: &World, last: usize, listed: Listed, now: Moment) -> HashSet<&str> {
    let mut needed: Vec<&HatSwap> = world.records.last_stored().take(last).collect();
    let mut cooldowns = HashSet::new();
    let mut warmups = HashSet::new();
    let mut admissions = HashSet::new();
    let mut terms = HashSet::new();
    let mut ranks: HashMap<&str, usize> = HashMap::new();

    for swap in world.records.newest() {
        let record = &swap.spec;
        let wearer = (&record.hat, &record.wearer.spiffe_id);
        let has_places = world.hat(&record.hat).map_or(!listed.hats, |hat| hat.spec.max_wearers.is_some());
        let rank = ranks.entry(&record.hat).or_default();
        *rank += 1;

        let reasons = [
            *rank <= if has_places { LOOK_BACK } else { NEWEST_OF_A_HAT },
            starts_a_cooldown(record) && may_cool_down(world, record, now) && cooldowns.insert(wearer),
            ends_a_warmup(record) && may_cool_down(world, record, now) && warmups.insert(wearer),
            is_an_admission(record) && turns::is_remembered(world, swap, now.wall) && admissions.insert(wearer),
            ends_a_term(record) && terms.insert(&record.hat),
            is_needed_by_its_binding(world, swap, listed),
        ];
        if reasons.contains(&true) {
            needed.push(swap);
        }
    }

    // Without its last transition, a binding that has ended would look worn.
    let with_last = needed.into_iter().flat_map(|swap| [Some(swap), last_transition(world, &swap.spec)]);
    with_last.flatten().map(|swap| name_of(&swap.metadata)).collect()
}

/// Whether the cooldown after a record is unknown, runs, or would run if somebody raised it a little. The next list catches up with more.
fn may_cool_down(world: &World, record: &HatSwapSpec, now: Moment) -> bool {
    const MARGIN: i64 = 7 * 86_400;

    world.hat(&record.hat).zip(world.policy()).is_none_or(|(hat, policy)| {
        let cooldown = Limits::under(Some(hat), Some(policy)).cooldown;
        seconds_after(record.occurred_at.0, cooldown.saturating_add(MARGIN)) > now.wall
    })
}

fn binding_of(record: &HatSwapSpec) -> Option<Id> {
    record.binding_ref.as_ref().map(|binding| Id::from(binding.uid.as_str()))
}

fn last_transition<'a>(world: &'a World, record: &HatSwapSpec) -> Option<&'a HatSwap> {
    world.records.before(&binding_of(record)?, i64::MAX).map(|(_, swap)| swap)
}

fn is_needed_by_its_binding(world: &World, swap: &HatSwap, listed: Listed) -> bool {
    let record = &swap.spec;
    let last = last_transition(world, record);
    let last_phase = last.and_then(|last| last.spec.outcome.as_ref()).map(|outcome| outcome.phase);

    let has_ended = match binding_of(record).and_then(|id| world.status(&id)) {
        Some(status) => status.phase.is_ended(),
        None if !listed.bindings && last_phase.is_some_and(|phase| !phase.is_ended()) => false,
        None => return false,
    };

    last.is_some_and(|last| last.metadata.name == swap.metadata.name)
        || record.event == SwapEvent::QuorumGrant
        || (!has_ended && record.outcome.as_ref().is_none_or(|outcome| is_before_use(outcome.phase)))
}
