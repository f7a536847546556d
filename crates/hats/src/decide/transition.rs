//! Writes a transition: first the record, then the status.

use std::borrow::Cow;
use std::sync::Arc;

use hatrack_api::access::AUTHORIZED;
use hatrack_api::hat_binding::{HatBinding, HatBindingStatus, Phase, condition};
use hatrack_api::hat_swap::{BindingRef, HatSwapSpec, PreviousWearer, SwapEvent, SwapWearer};
use hatrack_api::rank::Rank;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{Admission, Decision};
use crate::action::Action;
use crate::authority::granted;
use crate::gangs::Gang;
use crate::lifecycle::{Cause, complete, condition_of, has_condition, next, outcome_of, set_condition};
use crate::moment::seconds_after;
use crate::objects::{is_finalized, status_of};
use crate::placement::{share, term};
use crate::quorum;
use crate::record::{record, record_name};
use crate::request::Request;
use crate::types::{Held, Rule};
use crate::unused::is_unused;
use crate::world::Id;

/// Maximum length of a record's message in characters, as in the schema.
const MAX_MESSAGE: usize = 1024;

impl Decision {
    /// Records a transition and writes the new status. Does nothing if there is no such transition.
    pub(super) fn make_transition(
        &mut self,
        id: &Id,
        binding: Arc<HatBinding>,
        cause: Cause,
        message: &str,
        admission: Option<Admission>,
    ) {
        let is_unused = cause == Cause::Released && is_unused(&self.world, id, &binding, self.limits(&binding));
        let cause = if is_unused { Cause::Withdrawn } else { cause };
        let mut status = status_of(&binding).clone();
        if status.bound_at.is_none() && admission.is_some() {
            self.start_term(&binding, &mut status);
        }
        let warm = self.is_warmup_over(status.warmup_ends_at.as_ref());
        let Some((phase, event)) = next(status.phase, cause, warm) else { return };
        status.phase = phase;
        let mut spec = self.swap_spec(id, &binding, event, cause.as_str(), message);
        self.update_place_and_times(&binding, cause, &mut status, &mut spec);
        if let Some(Admission { placement, resources, previous, .. }) = admission {
            status.share = placement.as_ref().and_then(|placement| share(&self.world, &binding.spec.hat, placement));
            status.node_name = placement.as_ref().map(|placement| placement.node.clone());
            status.devices = placement.map(|placement| placement.devices).unwrap_or_default();
            status.resources = resources;
            status.worn_since = self.world.worn_since(&binding).map(Time).or(status.worn_since);
            spec.previous_wearer = previous;
        }
        spec.outcome = Some(outcome_of(&status));
        let number = status.transitions.saturating_add(1);
        let status = complete(status, number, &spec);
        let status = self.with_derived_fields(id, &binding, Cow::Owned(status)).into_owned();
        self.finalize(id, &binding);
        // With the last reference gone, `apply` changes the binding in place instead of copying it.
        drop(binding);
        self.act(Action::Record(record(record_name(&id.to_string(), number), spec).into()));
        self.act(Action::SetStatus { binding: id.to_string(), status: Box::new(status) });
    }

    /// Sets the times of a hat that is put on for the first time. They are kept when it moves.
    fn start_term(&self, binding: &HatBinding, status: &mut HatBindingStatus) {
        status.bound_at = Some(Time(self.now.wall));
        status.warmup_ends_at = Some(Time(seconds_after(self.now.wall, self.limits(binding).warmup)));

        let of_gang = Gang::of(&self.world, binding).and_then(|gang| gang.end_of_term());
        status.expires_at = of_gang.or_else(|| self.end_of_term(binding)).map(Time);
    }

    /// The end of a term that starts now; `None` if it is unlimited.
    pub(super) fn end_of_term(&self, binding: &HatBinding) -> Option<Timestamp> {
        let seconds = term(&self.world.hat(&binding.spec.hat)?.spec, &binding.spec)?;

        Some(seconds_after(self.now.wall, seconds))
    }

    fn is_warmup_over(&self, ends: Option<&Time>) -> bool {
        ends.is_none_or(|ends| ends.0 <= self.now.wall) || !self.world.rules.has(Rule::Warmup)
    }

    /// Restarts the term after a renewal, and clears the place after a SwapOff.
    fn update_place_and_times(
        &self,
        binding: &HatBinding,
        cause: Cause,
        status: &mut HatBindingStatus,
        spec: &mut HatSwapSpec,
    ) {
        let now = Time(self.now.wall);
        if cause == Cause::Renewed {
            status.expires_at = self.end_of_term(binding).map(Time);
        }
        if spec.event != SwapEvent::SwapOff {
            return;
        }
        status.node_name = None;
        status.devices = vec![];
        status.share = None;
        status.resources = None;
        if status.bound_at.is_some() {
            let sticky = self.limits(binding).sticky_attribution;
            status.sticky_attribution_ends_at = Some(Time(seconds_after(self.now.wall, sticky)));
        }
        if status.phase.is_ended() {
            status.ended_at = Some(now.clone());
        } else if Rank::of(binding).is_some() {
            // A rank does not move alone. Its job asks anew, for a whole term.
            status.bound_at = None;
            status.warmup_ends_at = None;
            status.expires_at = None;
        }
        let spiffe_id = binding.spec.wearer.spiffe_id.clone();
        spec.previous_wearer = Some(PreviousWearer { spiffe_id, revoked_at: Some(now) });
    }

    fn swap_spec(&self, id: &Id, binding: &HatBinding, event: SwapEvent, reason: &str, message: &str) -> HatSwapSpec {
        let metadata = &binding.metadata;
        HatSwapSpec {
            hat: binding.spec.hat.clone(),
            wearer: SwapWearer { spiffe_id: binding.spec.wearer.spiffe_id.clone() },
            event,
            occurred_at: Time(self.now.wall),
            reason: Some(reason.to_owned()),
            message: Some(truncated(message).to_owned()),
            binding_ref: Some(BindingRef {
                name: metadata.name.clone().unwrap_or_default(),
                namespace: metadata.namespace.clone().unwrap_or_default(),
                uid: id.to_string(),
            }),
            throttle_name: None,
            previous_wearer: None,
            outcome: None,
        }
    }

    /// The record of a held request.
    pub(super) fn throttled_record(&self, id: &Id, binding: &HatBinding, held: &Held) -> HatSwapSpec {
        let spec = self.swap_spec(id, binding, SwapEvent::Throttled, &held.rule.reason(), &held.message);
        HatSwapSpec { throttle_name: Some(held.rule.as_str().to_owned()), ..spec }
    }

    /// Adds the finalizer unless the binding has it.
    pub(super) fn finalize(&mut self, id: &Id, binding: &HatBinding) {
        if !is_finalized(binding) && binding.metadata.deletion_timestamp.is_none() {
            self.act(Action::Finalize { binding: id.to_string() });
        }
    }

    /// Updates the conditions and the authority that follow from the phase. Borrowed if nothing changes.
    pub(super) fn with_derived_fields<'a>(
        &self,
        id: &Id,
        binding: &HatBinding,
        mut status: Cow<'a, HatBindingStatus>,
    ) -> Cow<'a, HatBindingStatus> {
        let phase = status.phase;
        if phase.is_worn() {
            let place = match &status.node_name {
                Some(node) => ("Placed", format!("on node {node}")),
                None if binding.spec.node_name.is_some() => {
                    ("NoNodeNeeded", "the hat is worn on no node, so spec.nodeName has no effect".to_owned())
                }
                None => ("NoNodeNeeded", String::new()),
            };
            self.update_condition(&mut status, condition::ADMITTED, (true, "Admitted"), "");
            self.update_condition(&mut status, condition::SCHEDULED, (true, place.0), &place.1);
        } else if phase.is_ended() {
            self.update_condition(&mut status, condition::ADMITTED, (false, phase.as_str()), "");
            self.update_condition(&mut status, condition::SCHEDULED, (false, phase.as_str()), "");
        }
        self.update_quorum_condition(id, binding, &mut status);
        // After the condition `QuorumMet`, which decides whether the authority is cluster-wide.
        let authority = granted(&self.world, id, binding, &status);
        if let Err(ungranted) = &authority {
            self.update_condition(&mut status, AUTHORIZED, (false, ungranted.reason), &ungranted.message);
        } else if condition_of(&status.conditions, AUTHORIZED).is_some() {
            status.to_mut().conditions.retain(|condition| condition.type_ != AUTHORIZED);
        }
        let authority = authority.unwrap_or_default();
        if status.effective_authority != authority {
            status.to_mut().effective_authority = authority;
        }
        status
    }

    /// Sets a condition, without copying the status if nothing changes.
    fn update_condition(
        &self,
        status: &mut Cow<'_, HatBindingStatus>,
        type_: &str,
        (truth, reason): (bool, &str),
        message: &str,
    ) {
        if !has_condition(&status.conditions, type_, truth, reason, message) {
            let (conditions, now) = (&mut status.to_mut().conditions, Time(self.now.wall));
            set_condition(conditions, type_, truth, reason, message.to_owned(), now);
        }
    }

    /// Updates the status without a transition. If only messages change, it waits until the last write is [`crate::Periods::text`] ago.
    pub(super) fn refresh(&mut self, id: &Id, binding: &HatBinding, held: Option<&Held>) {
        let known = status_of(binding);
        let mut status = self.with_derived_fields(id, binding, Cow::Borrowed(known));
        if let Some(held) = held {
            let reason = held.rule.reason();
            self.update_condition(&mut status, condition::ADMITTED, (false, &reason), &held.message);
            if held.rule == Rule::Unschedulable {
                self.update_condition(&mut status, condition::SCHEDULED, (false, &reason), &held.message);
            } else if condition_of(&status.conditions, condition::SCHEDULED).is_some() {
                status.to_mut().conditions.retain(|condition| condition.type_ != condition::SCHEDULED);
            }
        }
        let is_written = binding.status.is_some();
        let status = match status {
            Cow::Borrowed(_) if is_written => return,
            status => status.into_owned(),
        };
        let pause = self.world.periods.text;
        let age = self.world.status_written.get(id).map(|at| self.now.steady.saturating_sub(*at));
        match age.filter(|age| *age < pause && is_written && differs_only_in_messages(known, &status)) {
            Some(age) => self.wake_after(pause.saturating_sub(age)),
            None => self.act(Action::SetStatus { binding: id.to_string(), status: Box::new(status) }),
        }
    }

    /// Updates `QuorumMet`, except for the grant of a quorum, which is a transition of its own.
    fn update_quorum_condition(&self, id: &Id, binding: &HatBinding, status: &mut Cow<'_, HatBindingStatus>) {
        let Ok((policy, hat)) = super::known(&self.world, binding) else { return };
        if status.phase.is_ended() {
            return;
        }
        let request = Request { world: &self.world, id, binding, hat, policy, now: self.now.wall };
        match quorum::grant(&request) {
            Ok(None) => self.update_condition(status, condition::QUORUM_MET, (true, "NotGated"), ""),
            Err(held) if status.phase == Phase::Pending || status.phase == Phase::Warmup => {
                self.update_condition(status, condition::QUORUM_MET, (false, "TooFewCosigners"), &held.message);
            }
            Ok(Some(_)) | Err(_) => {}
        }
    }
}

fn truncated(message: &str) -> &str {
    message.char_indices().nth(MAX_MESSAGE).map_or(message, |(end, _)| &message[..end])
}

/// Whether two statuses differ only in the messages and times of their conditions.
fn differs_only_in_messages(one: &HatBindingStatus, other: &HatBindingStatus) -> bool {
    let without_messages = |status: &HatBindingStatus| {
        let mut status = status.clone();
        for condition in &mut status.conditions {
            condition.message = String::new();
            condition.last_transition_time = Time(Timestamp::UNIX_EPOCH);
        }
        status
    };
    without_messages(one) == without_messages(other)
}
