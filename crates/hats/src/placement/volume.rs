//! Finds the runs that have the volume of a hat, or are about to.

use hatrack_api::{Hat, HatBinding};
use jiff::Timestamp;

use super::run_demand::Volume;
use crate::objects::status_of;
use crate::types::SharingRule;
use crate::world::room::Usage;
use crate::world::{Id, World};

/// The volume of a hat as one request finds it. `None` if there is none, or nothing is known about it.
pub(super) fn of(world: &World, hat: &Hat, request: &Id, now: Timestamp) -> Option<Volume> {
    let status = world.volume_of(hat).filter(|_| world.rules.shares_by(SharingRule::Volumes))?;
    let mut volume = Volume { status: status.clone(), holders: vec![], reserved: vec![] };
    if !status.exclusive {
        return Some(volume);
    }

    let claim = Some(status.claim.as_str());
    for (name, node) in world.nodes() {
        let worn = node.bindings().filter_map(|id| world.bound(id)).filter(|other| claim_of(world, other) == claim);
        let worn = worn.map(|other| status_of(other).expires_at.as_ref().map(|ends| ends.0));

        let stopping =
            node.stopping().filter(|(_, hat)| hat.run == Some(true) && claim_of_hat(world, &hat.name) == claim);
        let stopping = stopping.map(|(_, hat)| Usage::of_stopping(hat, now).ends);
        volume.holders.extend(worn.chain(stopping).map(|ends| (name.to_owned(), ends)));
    }

    let others = world.reservations().filter(|(id, other, _)| *id != request && claim_of(world, other) == claim);
    volume.reserved.extend(others.map(|(.., it)| (it.node_name.clone(), it.starts_by.0)));
    Some(volume)
}

/// The claim that the run of a binding mounts.
pub(super) fn claim_of<'a>(world: &'a World, binding: &HatBinding) -> Option<&'a str> {
    claim_of_hat(world, &binding.spec.hat).filter(|_| binding.spec.run.is_some())
}

fn claim_of_hat<'a>(world: &'a World, hat: &str) -> Option<&'a str> {
    world.hat(hat)?.spec.run.as_ref()?.volume.as_deref()
}
