//! The state machine of a binding: its transitions, their records, and the statuses that follow.
//!
//! A transition is recorded in a [`HatSwap`](hatrack_api::HatSwap) first, and then written to the status. The record has the whole outcome, so
//! [`complete`] finishes a transition in the same way after a crash, after another operator's record, and after a lost status.
//!
//! `docs/transitions.md` contains the output of [`table`].

use std::fmt::Write as _;

use hatrack_api::HatSwapSpec;
use hatrack_api::hat_binding::{HatBindingStatus, Phase, condition};
use hatrack_api::hat_swap::{Outcome, SwapEvent};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// The reason for a transition, as in the `reason` of its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Cause {
    /// Enough distinct identities other than the wearer have co-signed.
    ///
    /// Remedy: none.
    Quorum,
    /// The binding is the one that HatPolicy `bootstrap` exempts from a quorum.
    ///
    /// Remedy: none.
    Bootstrap,
    /// Every rule admits the request.
    ///
    /// Remedy: none.
    Admitted,
    /// As `Admitted`, in the place of a wearer whose term had ended.
    ///
    /// Remedy: none.
    Succeeded,
    /// As `Admitted`, for a binding that was worn before and lost its place.
    ///
    /// Remedy: none.
    Moved,
    /// The warmup is over.
    ///
    /// Remedy: none.
    WarmedUp,
    /// The term ended, nobody waits, and the term starts again.
    ///
    /// Remedy: none.
    Renewed,
    /// The verdict `Probation` of a supervisor on any binding of the wearer for the hat, or a binding that cannot be read.
    ///
    /// Remedy: a supervisor runs `hatrack verdict NAME restore`. Mend a binding that cannot be read.
    Probation,
    /// The verdict `Restore` of a supervisor.
    ///
    /// Remedy: none.
    Restored,
    /// The verdict `Revoke` of a supervisor.
    ///
    /// Remedy: the binding has ended. A new request waits for the cooldown.
    Revoked,
    /// `expiresAt` has passed.
    ///
    /// Remedy: request the hat again.
    TermEnded,
    /// The hat has had its quorum, which ends the exemption.
    ///
    /// Remedy: request the hat again, with co-signers.
    BootstrapEnded,
    /// The binding was deleted after it had been used.
    ///
    /// Remedy: none. A new request waits for the cooldown.
    Released,
    /// The binding was deleted before it was used: before it was worn, or in its warmup. A second warmup in a row counts as use.
    ///
    /// Remedy: none. It starts no cooldown.
    Withdrawn,
    /// The node was silent for its grace and was fenced, or another rank of a multi-node job has no node.
    ///
    /// Remedy: none: the binding is a request again, and gets another node if one fits.
    NodeLost,
    /// A device was gone or unusable for longer than its grace.
    ///
    /// Remedy: none: the binding is a request again, and gets another device if one fits.
    DeviceLost,
    /// The hat was deleted, or cannot be read.
    ///
    /// Remedy: create or mend the Hat. The binding is a request again.
    HatGone,
}

impl Cause {
    /// Every cause, in the order of [`table`].
    pub const ALL: [Self; 17] = [
        Self::Quorum,
        Self::Bootstrap,
        Self::Admitted,
        Self::Succeeded,
        Self::Moved,
        Self::WarmedUp,
        Self::Renewed,
        Self::Probation,
        Self::Restored,
        Self::Revoked,
        Self::TermEnded,
        Self::BootstrapEnded,
        Self::Released,
        Self::Withdrawn,
        Self::NodeLost,
        Self::DeviceLost,
        Self::HatGone,
    ];

    /// The `reason` of the record.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Quorum => "Quorum",
            Self::Bootstrap => "Bootstrap",
            Self::Admitted => "Admitted",
            Self::Succeeded => "Succeeded",
            Self::Moved => "Moved",
            Self::WarmedUp => "WarmedUp",
            Self::Renewed => "Renewed",
            Self::Probation => "Probation",
            Self::Restored => "Restored",
            Self::Revoked => "Revoked",
            Self::TermEnded => "TermEnded",
            Self::BootstrapEnded => "BootstrapEnded",
            Self::Released => "Released",
            Self::Withdrawn => "Withdrawn",
            Self::NodeLost => "NodeLost",
            Self::DeviceLost => "DeviceLost",
            Self::HatGone => "HatGone",
        }
    }

    /// The cause with this name.
    pub fn named(reason: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|cause| cause.as_str() == reason)
    }

    /// Whether a SwapOff for this cause starts no cooldown and does not count in the reputation.
    pub const fn is_no_fault_of_the_wearer(self) -> bool {
        matches!(self, Self::NodeLost | Self::DeviceLost | Self::HatGone | Self::Withdrawn)
    }

    /// Whether the wearer did not wear the hat before this transition.
    pub const fn is_a_new_hat(self) -> bool {
        matches!(self, Self::Admitted | Self::Succeeded)
    }
}

/// The next phase and the event to record; `None` if there is no such transition. `warm` is true after the warmup, and without one.
#[allow(
    clippy::match_same_arms,
    clippy::unnested_or_patterns,
    reason = "one line per kind of transition, as in the table"
)]
pub const fn next(phase: Phase, cause: Cause, warm: bool) -> Option<(Phase, SwapEvent)> {
    let on = if warm { (Phase::Active, SwapEvent::SwapOn) } else { (Phase::Warmup, SwapEvent::WarmupBegin) };
    match (phase, cause) {
        (Phase::Revoked | Phase::Expired | Phase::Released, _) => None,

        (phase, Cause::Quorum) => Some((phase, SwapEvent::QuorumGrant)),
        (Phase::Pending, Cause::Bootstrap) => Some((Phase::Pending, SwapEvent::QuorumGrant)),
        (Phase::Pending, Cause::Admitted | Cause::Succeeded | Cause::Moved) => Some(on),
        (Phase::Warmup, Cause::WarmedUp) if warm => Some((Phase::Active, SwapEvent::WarmupEnd)),
        (Phase::Active, Cause::Renewed) => Some((Phase::Active, SwapEvent::SwapOn)),
        (Phase::Warmup | Phase::Active, Cause::Probation) => Some((Phase::Probation, SwapEvent::Probation)),
        (Phase::Probation, Cause::Restored) => Some(on),

        (_, Cause::Revoked) => Some((Phase::Revoked, SwapEvent::SwapOff)),
        (_, Cause::TermEnded) => Some((Phase::Expired, SwapEvent::SwapOff)),
        (_, Cause::Released) => Some((Phase::Released, SwapEvent::SwapOff)),
        (Phase::Pending | Phase::Warmup, Cause::Withdrawn) => Some((Phase::Released, SwapEvent::SwapOff)),
        (Phase::Warmup | Phase::Active | Phase::Probation, Cause::BootstrapEnded) => {
            Some((Phase::Expired, SwapEvent::SwapOff))
        }
        (Phase::Warmup | Phase::Active | Phase::Probation, Cause::NodeLost | Cause::DeviceLost | Cause::HatGone) => {
            Some((Phase::Pending, SwapEvent::SwapOff))
        }

        (Phase::Pending, Cause::WarmedUp | Cause::Renewed | Cause::Probation | Cause::Restored)
        | (Phase::Pending, Cause::BootstrapEnded | Cause::NodeLost | Cause::DeviceLost | Cause::HatGone)
        | (Phase::Warmup | Phase::Active | Phase::Probation, Cause::Bootstrap)
        | (Phase::Active | Phase::Probation, Cause::Withdrawn)
        | (Phase::Warmup | Phase::Active | Phase::Probation, Cause::Admitted | Cause::Succeeded | Cause::Moved)
        | (Phase::Warmup, Cause::WarmedUp | Cause::Renewed | Cause::Restored)
        | (Phase::Active, Cause::WarmedUp | Cause::Restored)
        | (Phase::Probation, Cause::WarmedUp | Cause::Renewed | Cause::Probation) => None,
    }
}

/// The status after the transition with this number, from its record alone. Earlier records are only needed for the grant of a quorum, which is kept
/// in a condition. The decision updates the other conditions and the effective authority.
pub fn complete(status: HatBindingStatus, number: i64, record: &HatSwapSpec) -> HatBindingStatus {
    let outcome = record.outcome.clone().unwrap_or_default();
    let mut next = HatBindingStatus {
        phase: outcome.phase,
        transitions: number,
        node_name: outcome.node_name,
        devices: outcome.devices,
        share: outcome.share,
        resources: outcome.resources,
        reservation: status.reservation.filter(|_| record.event == SwapEvent::QuorumGrant),
        bound_at: outcome.bound_at,
        worn_since: outcome.worn_since,
        warmup_ends_at: outcome.warmup_ends_at,
        expires_at: outcome.expires_at,
        ended_at: outcome.ended_at,
        sticky_attribution_ends_at: outcome.sticky_attribution_ends_at,
        effective_authority: status.effective_authority,
        conditions: status.conditions,
    };
    if record.event == SwapEvent::QuorumGrant {
        let reason = record.reason.clone().unwrap_or_else(|| Cause::Quorum.as_str().to_owned());
        let message = record.message.clone().unwrap_or_default();
        set_condition(&mut next.conditions, condition::QUORUM_MET, true, &reason, message, record.occurred_at.clone());
    }
    next
}

/// The cause that a record names; `None` if its reason is unknown to this version.
pub(crate) fn cause(record: &HatSwapSpec) -> Option<Cause> {
    record.reason.as_deref().and_then(Cause::named)
}

pub(crate) fn starts_a_cooldown(record: &HatSwapSpec) -> bool {
    record.event == SwapEvent::SwapOff && !cause(record).is_some_and(Cause::is_no_fault_of_the_wearer)
}

/// Whether a record gives a request its first place on a node.
pub(crate) fn is_an_admission(record: &HatSwapSpec) -> bool {
    cause(record).is_some_and(Cause::is_a_new_hat)
        && record.outcome.as_ref().is_some_and(|outcome| outcome.node_name.is_some())
}

pub(crate) fn ends_a_term(record: &HatSwapSpec) -> bool {
    record.event == SwapEvent::SwapOff && cause(record) == Some(Cause::TermEnded)
}

pub(crate) fn ends_a_warmup(record: &HatSwapSpec) -> bool {
    cause(record) == Some(Cause::Withdrawn) && record.outcome.as_ref().is_some_and(|end| end.bound_at.is_some())
}

/// The part of a status that is stored in the record.
pub(crate) fn outcome_of(status: &HatBindingStatus) -> Outcome {
    Outcome {
        phase: status.phase,
        node_name: status.node_name.clone(),
        devices: status.devices.clone(),
        share: status.share,
        resources: status.resources,
        bound_at: status.bound_at.clone(),
        worn_since: status.worn_since.clone(),
        warmup_ends_at: status.warmup_ends_at.clone(),
        expires_at: status.expires_at.clone(),
        ended_at: status.ended_at.clone(),
        sticky_attribution_ends_at: status.sticky_attribution_ends_at.clone(),
    }
}

/// Sets a condition. As in Kubernetes, `lastTransitionTime` changes only with `status`.
pub(crate) fn set_condition(
    conditions: &mut Vec<Condition>,
    type_: &str,
    truth: bool,
    reason: &str,
    message: String,
    now: k8s_openapi::apimachinery::pkg::apis::meta::v1::Time,
) {
    let status = if truth { "True" } else { "False" };
    let condition = Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message,
        last_transition_time: now,
        observed_generation: None,
    };
    match conditions.iter_mut().find(|present| present.type_ == type_) {
        Some(present) if present.status == status => {
            let since = present.last_transition_time.clone();
            *present = Condition { last_transition_time: since, ..condition };
        }
        Some(present) => *present = condition,
        None => conditions.push(condition),
    }
}

/// Whether setting a condition would change nothing.
pub(crate) fn has_condition(conditions: &[Condition], type_: &str, truth: bool, reason: &str, message: &str) -> bool {
    condition_of(conditions, type_).is_some_and(|present| {
        let is_true = present.status == "True";
        (is_true || present.status == "False")
            && (is_true, &*present.reason, &*present.message) == (truth, reason, message)
            && present.observed_generation.is_none()
    })
}

pub(crate) fn condition_of<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == type_)
}

/// Whether a condition exists and is True.
pub(crate) fn is_true(conditions: &[Condition], type_: &str) -> bool {
    condition_of(conditions, type_).is_some_and(|condition| condition.status == "True")
}

/// All transitions, as a Markdown table.
pub fn table() -> String {
    let mut rows = String::from("| from | reason | warmup over | to | event |\n|---|---|---|---|---|\n");
    for cause in Cause::ALL {
        for phase in Phase::ALL {
            let (cold, warm) = (next(phase, cause, false), next(phase, cause, true));
            for (to, over) in [(cold, "no"), (warm, "yes")] {
                let over = if cold == warm { "either" } else { over };
                let Some((to, event)) = to else { continue };
                let row = format!("| {phase} | {} | {over} | {to} | {event} |", cause.as_str());
                if !rows.contains(&row) {
                    let _ = writeln!(rows, "{row}");
                }
            }
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ended_bindings_have_no_transitions_and_all_others_can_end() {
        for phase in Phase::ALL {
            for cause in Cause::ALL {
                for warm in [false, true] {
                    if phase.is_ended() {
                        assert_eq!(next(phase, cause, warm), None);
                    }
                }
            }
            for end in [Cause::Released, Cause::Revoked, Cause::TermEnded] {
                assert_eq!(next(phase, end, true).is_some(), !phase.is_ended(), "{phase} {end:?}");
            }
        }
    }

    #[test]
    fn every_cause_has_a_transition_and_a_unique_name() {
        for cause in Cause::ALL {
            assert!(Phase::ALL.into_iter().any(|phase| next(phase, cause, true).is_some()), "{cause:?}");
            assert_eq!(Cause::named(cause.as_str()), Some(cause));
        }
        assert_eq!(Cause::named("Forged"), None);
    }

    #[test]
    fn no_binding_becomes_active_before_its_warmup_ends() {
        for phase in [Phase::Pending, Phase::Warmup, Phase::Probation] {
            for cause in Cause::ALL {
                let to = next(phase, cause, false).map(|(to, _)| to);
                assert_ne!(to, Some(Phase::Active), "{phase} {cause:?}");
            }
        }
    }

    #[test]
    fn events_match_the_phases_they_lead_to() {
        for phase in Phase::ALL {
            for cause in Cause::ALL {
                for warm in [false, true] {
                    let Some((to, event)) = next(phase, cause, warm) else { continue };
                    match event {
                        SwapEvent::SwapOff => assert!(!to.is_worn(), "{phase} {cause:?}"),
                        SwapEvent::SwapOn | SwapEvent::WarmupEnd => assert_eq!(to, Phase::Active),
                        SwapEvent::WarmupBegin => assert_eq!(to, Phase::Warmup),
                        SwapEvent::Probation => assert_eq!(to, Phase::Probation),
                        SwapEvent::QuorumGrant => assert_eq!(to, phase),
                        SwapEvent::Throttled => panic!("a throttle is no transition"),
                    }
                }
            }
        }
    }

    #[test]
    fn documented_table_matches_the_code() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/transitions.md");
        let text = std::fs::read_to_string(path).unwrap();
        assert!(text.contains(&table()), "docs/transitions.md must contain this table:\n{}", table());
    }
}
