//! The rules for all ranks of a [gang](crate::gangs), and the end of one that is only partly admitted.

use hatrack_api::rank::{ANOTHER_RANK, STARTS_TOGETHER};
use jiff::Timestamp;

use super::{Decision, assess, known};
use crate::gangs::{Gang, number};
use crate::lifecycle::Cause;
use crate::request::Request;
use crate::throttles::admit;
use crate::types::{Held, Rule, SharingRule};
use crate::world::{Id, World};

/// Holds the rank `id` while anything but the lack of room holds another.
pub(super) fn others_are_eligible(world: &World, gang: &Gang<'_>, id: &Id, now: Timestamp) -> Result<(), Held> {
    if let Some(flaw) = gang.flaw(world, now) {
        return Err(Held::new(Rule::Unschedulable, format!("{STARTS_TOGETHER}, and {flaw}")));
    }

    for (other, binding) in gang.waiting.iter().filter(|(other, _)| *other != id) {
        let (policy, hat) = known(world, binding)?;

        if let Err(held) = admit(world.rules, &Request { world, id: other, binding, hat, policy, now }) {
            let message = format!("{STARTS_TOGETHER}, and rank {} waits: {}", number(binding), held.message);
            return Err(Held { rule: Rule::Unschedulable, message, until: held.until });
        }
    }
    Ok(())
}

impl Decision {
    /// Admits the other ranks if some of a gang are worn. If that is not possible, these become requests again.
    pub(super) fn complete_gang(&mut self, id: &Id) {
        // A rank may have been revoked meanwhile.
        for waiting in self.partly_worn(id).unwrap_or_default().0 {
            self.make_due_transitions(&waiting);
        }

        let Some((waiting, worn)) = self.partly_worn(id) else { return };
        let Some((first, binding)) = waiting.first().and_then(|first| Some((first, self.live(first)?))) else { return };
        let held = match assess(&self.world, first, &binding, self.now) {
            Ok(admission) => return self.admit(first, binding, admission),
            Err(held) => held,
        };

        let message = format!("{ANOTHER_RANK} has no machine: {}", held.message);
        for id in worn {
            if let Some(binding) = self.live(&id).filter(|_| !self.world.is_set_aside(&id)) {
                self.make_transition(&id, binding, Cause::NodeLost, &message, None);
            }
        }
    }

    /// The waiting and the worn ranks of a binding's gang, if it has both.
    fn partly_worn(&self, id: &Id) -> Option<(Vec<Id>, Vec<Id>)> {
        let binding = self.world.bound(id).filter(|_| self.world.rules.shares_by(SharingRule::Gangs))?;
        let gang = Gang::of(&self.world, binding).filter(Gang::is_partly_worn)?;
        let ids = |ranks: Vec<(&Id, _)>| ranks.into_iter().map(|(id, _)| id.clone()).collect();

        Some((ids(gang.waiting), ids(gang.worn)))
    }
}
