//! The risk of a proposal in percent: the magnitude of its change, and a penalty for recent approvals.

use hatrack_api::GROUP;
use hatrack_api::proposal::{ProposalAction, ProposalSpec};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Map, Value};

/// From this risk on, another identity has to approve.
pub const MEDIUM: i64 = 30;

/// From this risk on, a person has to approve.
pub const HIGH: i64 = 60;

/// How long an approval adds to the risk of others.
pub const WINDOW: SignedDuration = SignedDuration::from_hours(24);

const ROUTINE: i64 = 10;
const SETTING: i64 = 30;
const PROGRAM: i64 = 40;
const OTHER: i64 = 70;

/// The patch as it is judged, shown and sent. The text itself is never sent: parsers disagree about repeated keys.
pub fn patch(spec: &ProposalSpec) -> serde_json::Result<Map<String, Value>> {
    serde_json::from_str(&spec.patch)
}

/// The magnitude of the largest part of a change; `None` if the patch is not a JSON object. The target is not read.
pub fn magnitude(spec: &ProposalSpec) -> Option<i64> {
    if spec.action == ProposalAction::Delete {
        return Some(OTHER);
    }
    // Hats, Umwelts, the policy and revocations decide about authority.
    let is_ours = spec.target.group_and_version().0 == GROUP;
    let of_spec = |(field, value): (&String, &Value)| match field.as_str() {
        "unschedulable" if is_ours && spec.target.resource == "clusternodes" && *value == true => ROUTINE,
        _ if is_ours => OTHER,
        "replicas" if value.as_i64().is_some_and(|replicas| (1..=10).contains(&replicas)) => ROUTINE,
        "template" | "jobTemplate" | "podTemplate" | "containers" | "initContainers" => PROGRAM,
        _ => SETTING,
    };
    let of_part = |(field, value): (&String, &Value)| match (field.as_str(), value) {
        ("spec", Value::Object(fields)) => fields.iter().map(of_spec).max().unwrap_or(OTHER),
        ("data" | "binaryData", Value::Object(_)) if !is_ours => SETTING,
        _ => OTHER,
    };
    Some(patch(spec).ok()?.iter().map(of_part).max().unwrap_or(OTHER))
}

/// The penalty for approvals at these times. Times in the future count too, so that a clock that was set back frees nothing.
pub fn rate_penalty(approvals: &[Timestamp], now: Timestamp) -> i64 {
    let within = |window, each: i64, most| -> i64 {
        approvals.iter().filter(|at| now.duration_since(**at) < window).take(most).map(|_| each).sum()
    };
    within(SignedDuration::from_hours(1), 10, 5) + within(WINDOW, 5, 6)
}

/// The former name of [`rate_penalty`].
#[deprecated(note = "renamed to `rate_penalty`")]
pub fn surcharge(approvals: &[Timestamp], now: Timestamp) -> i64 {
    rate_penalty(approvals, now)
}
