//! Gang scheduling: the ranks of a multi-node job are admitted in one decision, or not at all.
//!
//! Each rank has a record of its own, so an operator that dies can leave a part of them admitted. The next decision then admits the others
//! before any other request, or takes the hats of the first off again (`decide::gangs`).

use hatrack_api::HatBinding;
use hatrack_api::rank::{self, Rank};
use jiff::Timestamp;

use crate::moment::seconds_after;
use crate::objects::status_of;
use crate::world::{Id, World};

/// Seconds within which the other ranks can follow the first. They get only the rest of its term.
const MAX_DELAY: i64 = 300;

/// The bindings of one attempt of a job that have not ended, by rank.
pub(crate) struct Gang<'a> {
    pub waiting: Vec<(&'a Id, &'a HatBinding)>,
    pub worn: Vec<(&'a Id, &'a HatBinding)>,
}

impl<'a> Gang<'a> {
    /// `None` unless the binding is a rank.
    pub fn of(world: &'a World, binding: &HatBinding) -> Option<Self> {
        let ranks = world.ranks_of(&rank::job_of(binding)?).filter_map(|id| Some((id, world.bound(id)?)));
        let mut ranks: Vec<_> = ranks.filter(|(_, rank)| rank.metadata.deletion_timestamp.is_none()).collect();
        ranks.sort_by_key(|(_, binding)| number(binding));

        let (worn, waiting) = ranks.into_iter().partition(|(_, binding)| status_of(binding).phase.is_worn());
        Some(Self { waiting, worn })
    }

    pub fn is_partly_worn(&self) -> bool {
        !self.worn.is_empty() && !self.waiting.is_empty()
    }

    /// Why the waiting ranks cannot start, wherever there is room.
    pub fn flaw(&self, world: &World, now: Timestamp) -> Option<&'static str> {
        let mut starts = self.worn.iter().filter_map(|(_, binding)| status_of(binding).bound_at.as_ref());

        if !rank::are_complete(self.waiting.iter().chain(&self.worn).map(|(_, binding)| *binding)) {
            Some("not all of them have a request yet, or their requests differ")
        } else if self.waiting.iter().any(|(id, _)| world.is_set_aside(id)) {
            Some("the API server rejects writes to one of them")
        } else {
            starts.any(|start| seconds_after(start.0, MAX_DELAY) < now).then_some("the others have started long ago")
        }
    }

    pub fn is_worn_on(&self, node: &str) -> bool {
        self.worn.iter().any(|(_, binding)| status_of(binding).node_name.as_deref() == Some(node))
    }

    /// The end of the term that the first ranks have begun.
    pub fn end_of_term(&self) -> Option<Timestamp> {
        self.worn.iter().filter_map(|(_, binding)| Some(status_of(binding).expires_at.as_ref()?.0)).min()
    }
}

pub(crate) fn number(binding: &HatBinding) -> u32 {
    Rank::of(binding).map_or(0, |rank| rank.number)
}

/// How many bindings an admission of this request puts on.
pub(crate) fn starting_with(world: &World, request: &HatBinding) -> usize {
    Gang::of(world, request).map_or(1, |gang| gang.waiting.len().max(1))
}
