//! Whether a hat was never used. Its end is then recorded as `Withdrawn`, which starts no cooldown.
//!
//! Only the operator's records count. A wearer can choose when to delete its binding, and nothing else.

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::Phase;
use hatrack_api::hat_swap::HatSwapSpec;

use crate::lifecycle::ends_a_warmup;
use crate::moment::seconds_after;
use crate::objects::status_of;
use crate::request::Limits;
use crate::world::{Id, World};

/// Whether a binding that was put on never got beyond its warmup.
///
/// A warmup gives read-only authority, devices and running services. A wearer could keep those with one warmup after the other, so the second in a
/// row counts as use.
pub(crate) fn is_unused(world: &World, id: &Id, binding: &HatBinding, limits: Limits) -> bool {
    let status = status_of(binding);
    let Some(put_on) = status.bound_at.as_ref().filter(|_| is_before_use(status.phase)) else { return false };
    let precedes = |record: &HatSwapSpec| {
        record.hat == binding.spec.hat
            && ends_a_warmup(record)
            && seconds_after(record.occurred_at.0, limits.cooldown) > put_on.0
    };
    has_only_warmed_up(world, id, status.transitions)
        && !world.records.of_wearer(&binding.spec.wearer.spiffe_id).any(|swap| precedes(&swap.spec))
}

pub(crate) const fn is_before_use(phase: Phase) -> bool {
    matches!(phase, Phase::Pending | Phase::Warmup)
}

/// A record that is missing may be the one that made the binding Active.
fn has_only_warmed_up(world: &World, id: &Id, transitions: i64) -> bool {
    let phases = world.records.after(id, 0).filter_map(|(_, swap)| Some(swap.spec.outcome.as_ref()?.phase));
    i64::try_from(phases.take_while(|phase| is_before_use(*phase)).count()) == Ok(transitions)
}
