//! The cooldown: the pause before a wearer gets the same hat again.
//!
//! It takes off no hat, so the parallel runs of a wearer do not end each other. But bindings that overlap could bridge each pause. A wearer who
//! has worn a hat for a whole term without one therefore gets no further binding until the last has ended.

use hatrack_api::HatBinding;
use hatrack_api::hat::SuccessionPolicy;
use jiff::Timestamp;

use crate::lifecycle::starts_a_cooldown;
use crate::moment::seconds_after;
use crate::request::{Limits, Request};
use crate::succession;
use crate::types::{Held, Rule};
use crate::world::World;

pub(crate) fn is_over(request: &Request<'_>) -> Result<(), Held> {
    // That record may be the wearer's last SwapOff.
    if let Some(why) = request.world.unreadable_record_of(&request.binding.spec.hat) {
        return Err(Held::new(Rule::Cooldown, why));
    }

    is_not_bridged(request)?;
    has_passed(request)
}

/// When the wearer of a request will have worn its hat for a whole term without a pause. `None` if no pause is required: `Renew` allows a
/// wearer to stay.
pub(crate) fn due_at(world: &World, request: &HatBinding) -> Option<Timestamp> {
    let since = world.worn_since(request)?;
    let hat = world.hat(&request.spec.hat).filter(|hat| succession::policy(hat) != SuccessionPolicy::Renew)?;
    let term = hat.spec.term_seconds.filter(|seconds| *seconds > 0)?;

    (Limits::in_world(world, Some(hat)).cooldown > 0).then(|| seconds_after(since, term))
}

/// A hat that moves to another node is no further binding.
fn is_not_bridged(request: &Request<'_>) -> Result<(), Held> {
    if request.was_worn() || due_at(request.world, request.binding).is_none_or(|due| due > request.now) {
        return Ok(());
    }

    let message = format!(
        "{} has worn {} for a whole term without a pause; the cooldown of {} s begins when their last binding of it ends",
        request.wearer(),
        request.binding.spec.hat,
        request.limits().cooldown
    );
    Err(Held::new(Rule::Cooldown, message))
}

/// Counts from the wearer's last SwapOff of this hat, unless that was involuntary.
fn has_passed(request: &Request<'_>) -> Result<(), Held> {
    let seconds = request.limits().cooldown;
    let Some(off) = last_off(request, seconds) else { return Ok(()) };

    let until = seconds_after(off, seconds);
    let message = format!(
        "{} took {} off at {off}; the cooldown of {seconds} s ends at {until}",
        request.wearer(),
        request.binding.spec.hat
    );
    Err(Held::until(Rule::Cooldown, message, until))
}

/// The last time within so many seconds at which the wearer took the hat off.
fn last_off(request: &Request<'_>, seconds: i64) -> Option<Timestamp> {
    let hat = &request.binding.spec.hat;
    let records = request.world.records.of_wearer(request.wearer());
    let records = records.take_while(|swap| seconds_after(swap.spec.occurred_at.0, seconds) > request.now);
    let mut offs = records.filter(|swap| swap.spec.hat == *hat && starts_a_cooldown(&swap.spec));

    offs.next().map(|swap| swap.spec.occurred_at.0)
}
