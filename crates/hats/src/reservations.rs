//! What keeps a request with a reservation eligible, so that no rule holds it when its node is free.
//!
//! The room on that node is kept by [`placement`](crate::placement), and reservations are made in `decide::sharing`.

use hatrack_api::HatBinding;
use hatrack_api::hat::SuccessionPolicy;
use kube::ResourceExt;

use crate::conflicts::conflict;
use crate::gangs::starting_with;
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

    let others: Vec<&HatBinding> = request.world.reservations_beside(request.id).map(|(_, other, _)| other).collect();
    let held = others.iter().find_map(|other| {
        let (rule, reason) = rule_against(request, other, &others)?;
        Some(Held::new(rule, format!("{} has a reservation, and {reason}", other.name_any())))
    });
    held.map_or(Ok(()), Err)
}

/// The rule that would hold `reserved`, which is one of `all` requests with a reservation.
fn rule_against(request: &Request<'_>, reserved: &HatBinding, all: &[&HatBinding]) -> Option<(Rule, String)> {
    let (world, name) = (request.world, &request.binding.spec.hat);
    let is_own = |other: &HatBinding| other.spec.wearer.spiffe_id == request.wearer();
    if reserved.spec.hat != *name {
        let conflicts =
            is_own(reserved) && conflict((name, request.hat), (&reserved.spec.hat, world.hat(&reserved.spec.hat)?));
        return conflicts.then(|| (Rule::Conflict, format!("its hat conflicts with {name}")));
    }

    let of_hat = || all.iter().copied().filter(|other| other.spec.hat == *name);
    let starting = starting_with(world, request.binding);
    let wearers = world.other_wearers(name, request.id) + of_hat().count() + starting - 1;
    let wanted = of_hat().filter(|other| is_own(other)).chain(std::iter::repeat_n(request.binding, starting));
    let wanted: usize = wanted.map(|binding| device_count(&request.hat.spec, &binding.spec)).sum();
    let devices = world.holding(request.wearer(), name).devices + wanted;

    if request.hat.spec.max_wearers.is_some_and(|most| usize::try_from(most).is_ok_and(|most| wearers >= most)) {
        Some((Rule::MaxWearers, format!("needs the last place of {name}")))
    } else if is_own(reserved) && request.limits().cooldown > 0 {
        Some((Rule::Cooldown, "the cooldown after this request could delay it".to_owned()))
    } else if is_own(reserved) && request.max_devices().is_some_and(|most| devices > most) {
        Some((Rule::MaxBindings, "together they would exceed maxDevicesPerWearer".to_owned()))
    } else {
        None
    }
}
