//! Succession: who gets a hat when a term ends.
//!
//! * `Queue`: the first request that is eligible takes the place, by age or by turns. Its record names the previous wearer.
//! * `Renew`: as `Queue`, but the holder's term starts again unless a request would be admitted in its place. A request that would be admitted
//!   anyway does not end the term.
//! * `None`: requests that were created before a term ended are not admitted after it.

use hatrack_api::hat::SuccessionPolicy;
use hatrack_api::hat_swap::PreviousWearer;
use hatrack_api::{Hat, HatBinding, batch};

use crate::lifecycle::{Cause, cause, ends_a_term};
use crate::objects::created;
use crate::request::Request;
use crate::types::{Held, Rule};
use crate::world::World;

/// How many of a hat's records are searched for a predecessor.
pub(crate) const LOOK_BACK: usize = 256;

pub fn policy(hat: &Hat) -> SuccessionPolicy {
    hat.spec.succession.as_ref().map(|succession| succession.policy).unwrap_or_default()
}

pub(crate) fn may_follow(request: &Request<'_>) -> Result<(), Held> {
    if policy(request.hat) != SuccessionPolicy::None || request.was_worn() {
        return Ok(());
    }
    let requested = created(&request.binding.metadata);
    let ended = request.world.records.of_hat(&request.binding.spec.hat).find(|swap| ends_a_term(&swap.spec));
    match ended.filter(|swap| swap.spec.occurred_at.0 >= requested) {
        None => Ok(()),
        Some(swap) => {
            let message = format!(
                "{} has no succession, and a term ended at {}, after this request was created: create a new request",
                request.binding.spec.hat, swap.spec.occurred_at.0
            );
            Err(Held::new(Rule::Succession, message))
        }
    }
}

/// Holds a submitted run until its files have arrived, and the runs before it have ended.
pub(crate) fn is_due(request: &Request<'_>) -> Result<(), Held> {
    let hold = batch::hold(request.binding).filter(|_| !request.was_worn());

    hold.map_or(Ok(()), |reason| Err(Held::new(Rule::Succession, reason)))
}

/// The wearer whose place a request takes: the last one whose term ended and who has no successor yet. Only hats with `maxWearers` have places.
pub(crate) fn predecessor(world: &World, name: &str, hat: &Hat) -> Option<PreviousWearer> {
    hat.spec.max_wearers?;
    let mut succeeded = 0_usize;
    for swap in world.records.of_hat(name).take(LOOK_BACK) {
        match cause(&swap.spec) {
            Some(Cause::Succeeded) => succeeded += 1,
            Some(Cause::TermEnded) if succeeded == 0 => return swap.spec.previous_wearer.clone(),
            Some(Cause::TermEnded) => succeeded -= 1,
            _ => {}
        }
    }
    None
}

/// Whether a binding gets a new term when one ends, unless something is against it. A run lasts one term.
pub fn renews(hat: &Hat, binding: &HatBinding) -> bool {
    policy(hat) == SuccessionPolicy::Renew
        && hat.metadata.deletion_timestamp.is_none()
        && binding.spec.term_seconds.is_none()
        && binding.spec.run.is_none()
}
