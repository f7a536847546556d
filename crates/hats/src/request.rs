//! A request, with everything that the rules judge it by.

use hatrack_api::hat_policy::{PolicyThrottles, throttle as default};
use hatrack_api::{Hat, HatBinding, HatPolicySpec};
use jiff::Timestamp;

use crate::objects::status_of;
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
        Limits::of(Some(self.hat), Some(self.policy))
    }

    pub fn wearer(&self) -> &str {
        &self.binding.spec.wearer.spiffe_id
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

impl Limits {
    /// The limits of a hat under a policy. Either may be absent when a hat is taken off.
    pub fn of(hat: Option<&Hat>, policy: Option<&HatPolicySpec>) -> Self {
        let none = PolicyThrottles::default();
        let general = policy.and_then(|policy| policy.throttles.as_ref()).unwrap_or(&none);
        let own = hat.and_then(|hat| hat.spec.throttles.clone()).unwrap_or_default();
        let size = own.quorum_size.or(general.quorum_default_size).unwrap_or(default::QUORUM_DEFAULT_SIZE);
        Self {
            cooldown: own.cooldown_seconds.or(general.cooldown_seconds).unwrap_or(default::COOLDOWN_SECONDS),
            sticky_attribution: own
                .sticky_attribution_seconds
                .or(general.sticky_attribution_seconds)
                .unwrap_or(default::STICKY_ATTRIBUTION_SECONDS),
            warmup: own.warmup_seconds.or(general.warmup_seconds).unwrap_or(default::WARMUP_SECONDS),
            quorum: (own.quorum_gated == Some(true)).then_some(size),
        }
    }
}
