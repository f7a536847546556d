//! Finds the node that has the volume of a hat.

use hatrack_api::Hat;

use super::run_demand::Volume;
use crate::types::SharingRule;
use crate::world::{Id, NodeView, World};

/// The volume of a hat as one request finds it. `None` if there is none, or nothing is known about it.
pub(super) fn of(world: &World, hat: &Hat, request: &Id) -> Option<Volume> {
    let status = world.volume_of(hat).filter(|_| world.rules.shares_by(SharingRule::Volumes))?;
    let holder = status.exclusive.then(|| holder(world, &status.claim, request)).flatten();

    Some(Volume { status: status.clone(), holder: holder.map(str::to_owned) })
}

/// The node of a run with this claim, else the node that is reserved for another such run.
fn holder<'a>(world: &'a World, claim: &str, request: &Id) -> Option<&'a str> {
    let has_claim = |hat: &str| {
        world.hat(hat).and_then(|hat| hat.spec.run.as_ref()?.volume.as_deref()).is_some_and(|own| own == claim)
    };
    let mounts = |id: &Id| world.bound(id).is_some_and(|it| it.spec.run.is_some() && has_claim(&it.spec.hat));
    let is_holder = |node: &NodeView| {
        node.bindings().any(mounts) || node.stopping().any(|(_, hat)| hat.run == Some(true) && has_claim(&hat.name))
    };

    let reserved = || world.reservations().find(|(id, ..)| *id != request && mounts(id));
    let running = world.nodes().find(|(_, node)| is_holder(node)).map(|(name, _)| name);
    running.or_else(|| reserved().map(|(.., reservation)| reservation.node_name.as_str()))
}
