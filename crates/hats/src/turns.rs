//! The order in which wearers get devices under fair sharing.
//!
//! The wearer that holds the fewest devices of a class goes first. Of those that hold equally many, it is the one whose last admission is the
//! longest ago, which makes them alternate on a single card. A wearer's own requests go by age. A share counts as its part of the card.
//!
//! The order follows from bindings and records alone, so an operator that has just started finds the same.

use hatrack_api::cluster_node::DeviceClass;
use hatrack_api::hat::SuccessionPolicy;
use hatrack_api::hat_policy::throttle as default;
use hatrack_api::{Hat, HatBinding, HatSwap, share};
use jiff::Timestamp;

use crate::lifecycle::is_an_admission;
use crate::moment::seconds_after;
use crate::objects::status_of;
use crate::succession;
use crate::types::SharingRule;
use crate::world::{QueueKey, World};

/// Seconds without an admission after which a wearer's services no longer count against a request. Otherwise their owner could wait for ever.
const PATIENCE: i64 = 8 * 3600;

/// Days after which an admission is forgotten.
const MEMORY_DAYS: i64 = 7;

/// What the turns are taken for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Class {
    /// That of the hat's first request for devices.
    Devices(DeviceClass),
    /// For runs on a node that need no device. Each counts as one.
    Cores,
}

impl Class {
    /// `None` for a binding that takes nothing from others.
    pub fn of(world: &World, binding: &HatBinding) -> Option<Self> {
        let class = Self::of_hat(world.hat(&binding.spec.hat)?)?;

        (class != Self::Cores || binding.spec.run.is_some()).then_some(class)
    }

    fn of_hat(hat: &Hat) -> Option<Self> {
        match hat.spec.requirements.as_ref()?.devices.first() {
            Some(request) => Some(Self::Devices(request.class)),
            None => hat.spec.run.is_some().then_some(Self::Cores),
        }
    }

    /// How much of this class some bindings have, with so many thousandths of devices.
    pub fn amount(self, bindings: usize, thousandths: usize) -> usize {
        if self == Self::Cores { bindings } else { thousandths }
    }
}

/// The place of a request in the order. The lowest goes first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Turn {
    /// What the wearer holds, without its services if it has waited for too long.
    counted: usize,
    admitted: Option<Timestamp>,
    request: QueueKey,
}

/// How a wearer stands in one class.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Standing {
    held: usize,
    /// The part of it in hats that renew or have no term.
    in_services: usize,
    admitted: Option<Timestamp>,
}

impl Standing {
    pub fn of(world: &World, wearer: &str, class: Class, now: Timestamp) -> Self {
        if !world.rules.shares_by(SharingRule::Turns) {
            return Self::default();
        }

        let is_of_class = |swap: &&HatSwap| world.hat(&swap.spec.hat).and_then(Class::of_hat) == Some(class);
        let is_service =
            |hat: &Hat| hat.spec.term_seconds.unwrap_or(0) <= 0 || succession::policy(hat) == SuccessionPolicy::Renew;

        Self {
            held: held_in(world, wearer, class, |_| true),
            in_services: held_in(world, wearer, class, is_service),
            admitted: admissions(world, wearer, now).find(is_of_class).map(|swap| swap.spec.occurred_at.0),
        }
    }

    /// The turn of one of the wearer's requests.
    pub fn turn(self, request: QueueKey, now: Timestamp) -> Turn {
        let waits_since = self.admitted.map_or(request.0, |admitted| admitted.max(request.0));
        let counted =
            if seconds_after(waits_since, PATIENCE) <= now { self.held - self.in_services } else { self.held };

        Turn { counted, admitted: self.admitted, request }
    }
}

/// How much of a class a wearer holds in some hats.
fn held_in(world: &World, wearer: &str, class: Class, counts: impl Fn(&Hat) -> bool) -> usize {
    let is_counted = |hat: &Hat| Class::of_hat(hat) == Some(class) && counts(hat);
    let holdings = world.worn_by(wearer).filter(|(hat, _)| world.hat(hat).is_some_and(is_counted));

    holdings.map(|(_, holding)| class.amount(holding.bindings, holding.thousandths)).sum()
}

/// How much the wearer of a binding holds of its class.
pub(crate) fn held_by_wearer_of(world: &World, binding: &HatBinding) -> usize {
    let held = |class| held_in(world, &binding.spec.wearer.spiffe_id, class, |_| true);

    Class::of(world, binding).map_or(0, held)
}

/// Whether a request goes before the renewal of a worn binding: it is for the same hat, or its wearer holds no more than the other would without
/// the renewal.
pub(crate) fn goes_before_renewal(world: &World, request: &HatBinding, worn: &HatBinding) -> bool {
    let own = share::thousandths(status_of(worn).devices.len(), status_of(worn).share);
    let own = Class::of(world, worn).map_or(0, |class| class.amount(1, own));

    request.spec.hat == worn.spec.hat
        || held_by_wearer_of(world, request) <= held_by_wearer_of(world, worn).saturating_sub(own)
}

/// The admissions of a wearer that still count, the newest first.
pub(crate) fn admissions<'a>(
    world: &'a World,
    wearer: &str,
    now: Timestamp,
) -> impl Iterator<Item = &'a HatSwap> + use<'a> {
    let recent = world.records.of_wearer(wearer).take_while(move |swap| is_remembered(world, swap, now));

    recent.filter(|swap| is_an_admission(&swap.spec))
}

/// Whether a record is young enough to count. One that is due for deletion is not, whether it still exists or not.
pub(crate) fn is_remembered(world: &World, swap: &HatSwap, now: Timestamp) -> bool {
    let kept = world.policy().and_then(|policy| policy.spec.swap_retention_days);
    let days = kept.unwrap_or(default::SWAP_RETENTION_DAYS).min(MEMORY_DAYS);

    seconds_after(swap.spec.occurred_at.0, days * 86_400) > now
}
