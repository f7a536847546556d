//! Finds the runs that have the volume or a data set of a hat, or are about to.

use hatrack_api::HatBinding;
use hatrack_api::hat::VolumeStatus;
use jiff::Timestamp;

use super::run_demand::Volume;
use crate::objects::status_of;
use crate::world::room::Usage;
use crate::world::{Id, World};

/// A volume as one request finds it.
pub(super) fn of(world: &World, status: &VolumeStatus, request: &Id, now: Timestamp) -> Volume {
    let mut volume = Volume { status: status.clone(), holders: vec![], reserved: vec![] };
    if !status.exclusive {
        return volume;
    }

    let claim = status.claim.as_str();
    for (name, node) in world.nodes() {
        let worn = node.bindings().filter_map(|id| world.bound(id)).filter(|other| mounts(world, other, claim));
        let worn = worn.map(|other| status_of(other).expires_at.as_ref().map(|ends| ends.0));

        let stopping = node.stopping().filter(|(_, hat)| hat.run == Some(true) && lists(world, &hat.name, claim));
        let stopping = stopping.map(|(_, hat)| Usage::of_stopping(hat, now).ends);
        volume.holders.extend(worn.chain(stopping).map(|ends| (name.to_owned(), ends)));
    }

    let others = world.reservations_beside(request).filter(|(_, other, _)| mounts(world, other, claim));
    volume.reserved.extend(others.map(|(.., it)| (it.node_name.clone(), it.starts_by.0)));
    volume
}

/// Whether a binding has a run that mounts a claim.
pub(super) fn mounts(world: &World, binding: &HatBinding, claim: &str) -> bool {
    binding.spec.run.is_some() && lists(world, &binding.spec.hat, claim)
}

fn lists(world: &World, hat: &str, claim: &str) -> bool {
    let limits = world.hat(hat).and_then(|hat| hat.spec.run.as_ref());

    limits.is_some_and(|it| it.volume.as_deref() == Some(claim) || it.datasets.iter().any(|set| set.claim == claim))
}
