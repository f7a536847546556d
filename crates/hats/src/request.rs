//! A request, with everything that the rules judge it by.

use hatrack_api::hat_policy::{PolicyThrottles, Sharing, throttle as default};
use hatrack_api::{Hat, HatBinding, HatPolicy, HatPolicySpec};
use jiff::Timestamp;

use crate::objects::status_of;
use crate::types::SharingRule;
use crate::world::{Id, World};

/// A binding, its hat, and the world at a time.
#[derive(Clone, Copy)]
pub(crate) struct Request<'a> {
    pub world: &'a World,
    pub id: &'a Id,
    pub binding: &'a HatBinding,
    pub hat: &'a Hat,
    pub policy: &'a HatPolicySpec,
    pub now: Timestamp,
}

impl Request<'_> {
    pub fn limits(&self) -> Limits {
        Limits::in_world(self.world, Some(self.hat))
    }

    pub fn wearer(&self) -> &str {
        &self.binding.spec.wearer.spiffe_id
    }

    /// `maxDevicesPerWearer` of the hat.
    pub fn max_devices(&self) -> Option<usize> {
        self.hat.spec.throttles.as_ref()?.max_devices_per_wearer?.try_into().ok()
    }

    /// Whether the hat was worn before and waits for another node or device.
    pub fn was_worn(&self) -> bool {
        status_of(self.binding).bound_at.is_some()
    }
}

/// The limits of a hat: its own, else the policy's, else the defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Seconds.
    pub cooldown: i64,
    /// Seconds.
    pub sticky_attribution: i64,
    /// Seconds.
    pub warmup: i64,
    /// Number of co-signers; `None` if the hat needs no quorum.
    pub quorum: Option<i64>,
}

/// Whether a hat is outside the default limits, so that one wearer can fill an idle rack.
pub(crate) fn allows_sweeps(world: &World, hat: &Hat) -> bool {
    world.is_fair() && world.rules.shares_by(SharingRule::Sweeps) && hat.spec.only_gives_devices()
}

impl Limits {
    /// The limits of a hat under a policy. Either may be absent when a hat is taken off.
    pub fn under(hat: Option<&Hat>, policy: Option<&HatPolicy>) -> Self {
        let is_fair = policy.is_some_and(|policy| policy.sharing() == Sharing::Fair);
        let allows_sweeps = is_fair && hat.is_some_and(|hat| hat.spec.only_gives_devices());

        Self::new(hat, policy.map(|policy| &policy.spec), allows_sweeps)
    }

    /// The same by the spec of a policy alone, in which an absent `sharing` means `Oldest`.
    pub fn of(hat: Option<&Hat>, policy: Option<&HatPolicySpec>) -> Self {
        let is_fair = policy.is_some_and(|policy| policy.sharing == Some(Sharing::Fair));

        Self::new(hat, policy, is_fair && hat.is_some_and(|hat| hat.spec.only_gives_devices()))
    }

    pub(crate) fn in_world(world: &World, hat: Option<&Hat>) -> Self {
        Self::new(hat, world.policy().map(|policy| &policy.spec), hat.is_some_and(|hat| allows_sweeps(world, hat)))
    }

    fn new(hat: Option<&Hat>, policy: Option<&HatPolicySpec>, allows_sweeps: bool) -> Self {
        let none = PolicyThrottles::default();
        let general = policy.and_then(|policy| policy.throttles.as_ref()).unwrap_or(&none);
        let own = hat.and_then(|hat| hat.spec.throttles.clone()).unwrap_or_default();
        let size = own.quorum_size.or(general.quorum_default_size).unwrap_or(default::QUORUM_DEFAULT_SIZE);
        let unless_sweeping = |seconds: i64| if allows_sweeps { 0 } else { seconds };

        Self {
            cooldown: own
                .cooldown_seconds
                .or(general.cooldown_seconds)
                .unwrap_or(unless_sweeping(default::COOLDOWN_SECONDS)),
            sticky_attribution: own
                .sticky_attribution_seconds
                .or(general.sticky_attribution_seconds)
                .unwrap_or(default::STICKY_ATTRIBUTION_SECONDS),
            warmup: own.warmup_seconds.or(general.warmup_seconds).unwrap_or(unless_sweeping(default::WARMUP_SECONDS)),
            quorum: (own.quorum_gated == Some(true)).then_some(size),
        }
    }
}
