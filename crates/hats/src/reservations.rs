//! What keeps a request with a reservation eligible, so that no rule holds it when its node is free.
//!
//! The room on that node is kept by [`placement`](crate::placement), and reservations are made in `decide::sharing`.

use hatrack_api::HatBinding;
use hatrack_api::hat::SuccessionPolicy;
use kube::ResourceExt;

use crate::conflicts::conflict;
use crate::placement::device_count;
use crate::request::Request;
use crate::succession;
use crate::types::{Held, Rule, SharingRule};

/// Whether a start can be promised. It cannot if the end of another binding would hold the request.
pub(crate) fn can_be_promised(request: &Request<'_>) -> bool {
    let wears_it = || request.world.holding(request.wearer(), &request.binding.spec.hat).bindings > 0;

    succession::policy(request.hat) != SuccessionPolicy::None && !(request.limits().cooldown > 0 && wears_it())
}

/// Holds a request whose admission would make a rule hold one that has a reservation.
pub(crate) fn all_stay_eligible(request: &Request<'_>) -> Result<(), Held> {
    if !request.world.rules.shares_by(SharingRule::Backfill) {
        return Ok(());
    }

    let mut others = request.world.reservations().filter(|(id, ..)| *id != request.id);
    let held = others.find_map(|(_, other, _)| {
        let (rule, reason) = rule_against(request, other)?;
        Some(Held::new(rule, format!("{} has a reservation, and {reason}", other.name_any())))
    });
    held.map_or(Ok(()), Err)
}

fn rule_against(request: &Request<'_>, reserved: &HatBinding) -> Option<(Rule, String)> {
    let (world, name) = (request.world, &request.binding.spec.hat);
    let is_own = reserved.spec.wearer.spiffe_id == request.wearer();
    if reserved.spec.hat != *name {
        let conflicts = is_own && conflict((name, request.hat), (&reserved.spec.hat, world.hat(&reserved.spec.hat)?));
        return conflicts.then(|| (Rule::Conflict, format!("its hat conflicts with {name}")));
    }

    let wearers = i64::try_from(world.other_wearers(name, request.id)).unwrap_or(i64::MAX);
    let devices = || {
        let wanted = [request.binding, reserved].map(|binding| device_count(&request.hat.spec, &binding.spec));
        world.holding(request.wearer(), name).devices + wanted.iter().sum::<usize>()
    };

    if request.hat.spec.max_wearers.is_some_and(|most| wearers == most - 1) {
        Some((Rule::MaxWearers, format!("needs the last place of {name}")))
    } else if is_own && request.limits().cooldown > 0 {
        Some((Rule::Cooldown, "the cooldown after this request could delay it".to_owned()))
    } else if is_own && request.max_devices().is_some_and(|most| devices() > most) {
        Some((Rule::MaxBindings, "together they would exceed maxDevicesPerWearer".to_owned()))
    } else {
        None
    }
}
