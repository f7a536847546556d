//! The decision: which actions to take now.
//!
//! A decision tries its actions on a copy of the world, one after the other, so that two requests for one device are decided in order. It ends when
//! no further action follows, so deciding again after the plan was carried out gives an empty plan.
//!
//! Each pass completes recorded transitions, fences silent nodes, ends bindings, completes gangs, withdraws authority and frees devices, admits requests for devices
//! by turns, considers the other requests by age, gives authority, and updates statuses. It processes only the items in the work queue. Items that an action adds are processed in the same
//! pass if their step is still ahead, else in the next.

mod endings;
mod gangs;
mod health;
mod heartbeat;
mod nodes;
mod queue;
mod renewal;
mod retention;
mod sharing;
mod status;
mod transition;

use std::borrow::Cow;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use hatrack_api::hat_binding::{HatBinding, Phase, VerdictAction};
use hatrack_api::hat_policy::WearerVerdict;
use hatrack_api::hat_swap::PreviousWearer;
use hatrack_api::resources::Resources;
use hatrack_api::{Hat, HatPolicySpec, HatSpec};
use jiff::Timestamp;

pub use self::endings::decide_endings;
use self::renewal::Renewal;
use crate::action::{Action, Plan};
use crate::gangs::Gang;
use crate::lifecycle::{Cause, complete};
use crate::moment::Moment;
use crate::objects::status_of;
use crate::placement::demand::Demand;
use crate::placement::{Placement, place, place_gang};
use crate::probation::Verdicts;
use crate::record::{record, throttled_name};
use crate::request::{Limits, Request};
use crate::throttles::admit;
use crate::types::{Held, Rule, Rules};
use crate::world::{Id, Name, NameTask, ObjectKey, Outlook, Step, UidTask, WorkItem, World};
use crate::{cooldown, quorum, succession, supervision, throttles};

/// Maximum number of passes. The next decision does the rest.
const MAX_PASSES: usize = 32;

/// Decides which actions to take now, and when to decide again.
pub fn decide(world: &World, now: Moment) -> Plan {
    decide_by(world, now, Rules::default())
}

/// As [`decide`], with some rules disabled. The simulation uses it to prove that each rule is needed.
pub fn decide_by(world: &World, now: Moment, rules: Rules) -> Plan {
    decide_at_most(world, now, rules, NonZeroUsize::MAX)
}

/// As [`decide_by`], but records the answers to at most so many requests, in the order in which they are considered. The others are left to the next decision, which is
/// due at once. Hats that end are never left.
pub fn decide_at_most(world: &World, now: Moment, rules: Rules, requests: NonZeroUsize) -> Plan {
    let mut decision = Decision::new(world.clone(), rules, now, requests.get());
    decision.world.invalidate_due(decision.now);
    for _ in 0..MAX_PASSES {
        let before = decision.actions.len();
        decision.pass();
        if decision.actions.len() == before {
            break;
        }
    }
    let Decision { world: after, actions, now: at, questions, answers_left, .. } = decision;
    if answers_left == 0 {
        // This outlook concludes nothing: all work stays queued, as after an interrupted plan.
        return Plan { wake_at: Some(now), actions, questions, outlook: Outlook::default() };
    }
    let wake_at = after.work.next_due(now).map(|wait| now.after(wait));
    Plan { wake_at, actions, questions, outlook: world.work.outlook(after.work, at) }
}

/// The first rule that holds a request, or `Ok` if none does. `None` if the binding does not exist or is not Pending.
pub fn why(world: &World, uid: &str, now: Moment) -> Option<Result<(), Held>> {
    let id = Id::from(uid);
    let binding = world.bound(&id).filter(|binding| status_of(binding).phase == Phase::Pending)?;
    Some(assess(world, &id, binding, now).map(|_| ()))
}

/// Every rule that holds a request, in the order in which they are checked. Empty if none does, or if the binding does not exist or is not Pending.
pub fn obstacles(world: &World, uid: &str, now: Moment) -> Vec<Held> {
    let id = Id::from(uid);
    let Some(binding) = world.bound(&id).filter(|binding| status_of(binding).phase == Phase::Pending) else {
        return vec![];
    };
    let (policy, hat) = match (policy_of(world), hat_of(world, &binding.spec.hat)) {
        (Ok(policy), Ok(hat)) => (policy, hat),
        (policy, hat) => return policy.err().into_iter().chain(hat.err()).collect(),
    };
    let mut found = throttles::obstacles(&Request { world, id: &id, binding, hat, policy, now: now.wall });
    found.extend(find_place(world, &id, binding, now).err());
    found
}

/// The result for a request that is admitted.
pub(crate) struct Admission {
    pub cause: Cause,
    pub placement: Option<Placement>,
    /// What a run takes of its node.
    pub resources: Option<Resources>,
    pub previous: Option<PreviousWearer>,
    /// The other ranks of its job, which are admitted with it.
    pub ranks: Vec<(Id, Placement)>,
}

impl Admission {
    fn new(world: &World, hat: &Hat, binding: &HatBinding, found: Places) -> Self {
        let was_worn = status_of(binding).bound_at.is_some();
        let previous = succession::predecessor(world, &binding.spec.hat, hat).filter(|_| !was_worn);
        let cause = match &previous {
            _ if was_worn => Cause::Moved,
            Some(_) => Cause::Succeeded,
            None => Cause::Admitted,
        };

        Self { cause, placement: found.own, resources: found.resources, previous, ranks: found.ranks }
    }

    /// The places of all that it admits.
    fn placements(&self) -> impl Iterator<Item = &Placement> {
        self.placement.iter().chain(self.ranks.iter().map(|(_, placement)| placement))
    }
}

/// The place of a request if it needs one, those of the other ranks of its job, and what a run takes at each.
#[derive(Default)]
struct Places {
    own: Option<Placement>,
    ranks: Vec<(Id, Placement)>,
    resources: Option<Resources>,
}

/// Checks all rules and places the request.
fn assess(world: &World, id: &Id, binding: &HatBinding, now: Moment) -> Result<Admission, Held> {
    let rules = world.rules;
    let name = &binding.spec.hat;
    // With the rule disabled, a missing object counts as an empty one.
    let (no_policy, no_hat);
    let policy = match policy_of(world) {
        Err(held) if !rules.has(held.rule) => {
            no_policy = HatPolicySpec::default();
            &no_policy
        }
        known => known?,
    };
    let hat = match hat_of(world, name) {
        Err(held) if !rules.has(held.rule) => {
            no_hat = Hat::new(name, HatSpec::default());
            &no_hat
        }
        known => known?,
    };
    let request = Request { world, id, binding, hat, policy, now: now.wall };
    admit(rules, &request)?;
    let found = match find_place(world, id, binding, now) {
        Err(held) if !rules.has(held.rule) => Places::default(),
        found => found?,
    };
    Ok(Admission::new(world, hat, binding, found))
}

fn find_place(world: &World, id: &Id, binding: &HatBinding, now: Moment) -> Result<Places, Held> {
    let unschedulable = |reason: String| Held::new(Rule::Unschedulable, reason);
    let Some(demand) = Demand::of(world, id, binding, now).map_err(unschedulable)? else {
        return Ok(Places::default());
    };
    let resources = demand.resources();

    let Some(gang) = Gang::of(world, binding) else {
        return Ok(Places { own: Some(place(world, &demand).map_err(unschedulable)?), ranks: vec![], resources });
    };
    gangs::others_are_eligible(world, &gang, id, now.wall)?;

    let mut ranks = place_gang(world, &demand, &gang).map_err(unschedulable)?;
    let own = ranks.iter().position(|(rank, _)| rank == id).map(|position| ranks.remove(position).1);
    Ok(Places { own, ranks, resources })
}

/// The policy and the hat of a request, which holds it if one is missing.
fn known<'a>(world: &'a World, binding: &HatBinding) -> Result<(&'a HatPolicySpec, &'a Hat), Held> {
    Ok((policy_of(world)?, hat_of(world, &binding.spec.hat)?))
}

fn policy_of(world: &World) -> Result<&HatPolicySpec, Held> {
    let policy = world.policy.as_ref().map(|policy| &policy.spec);
    let why = || world.unreadable(&ObjectKey::Policy).unwrap_or("there is no HatPolicy named default: create one");
    policy.ok_or_else(|| Held::new(Rule::Policy, why()))
}

fn hat_of<'a>(world: &'a World, name: &str) -> Result<&'a Hat, Held> {
    let why = || world.unreadable_hat(name).unwrap_or_else(|| format!("there is no hat {name}: create it"));
    let hat = world.hat(name).ok_or_else(|| Held::new(Rule::HatExists, why()))?;
    if hat.metadata.deletion_timestamp.is_some() {
        return Err(Held::new(Rule::HatExists, format!("the hat {name} is being deleted")));
    }
    Ok(hat)
}

/// A decision in progress, with the world after its actions.
struct Decision {
    world: World,
    now: Moment,
    actions: Vec<Action>,
    questions: usize,
    /// How many more requests may get a record. A new text does not count, or old requests could keep newer ones waiting forever.
    answers_left: usize,
}

impl Decision {
    fn new(mut world: World, rules: Rules, now: Moment, answers_left: usize) -> Self {
        world.rules = rules;

        Self { world, now: now.whole_second(), actions: vec![], questions: 0, answers_left }
    }

    fn pass(&mut self) {
        self.each_binding(Step::Complete, Self::finish_recorded);
        self.each_name(NameTask::Fence, Self::fence);
        // Handle deletions first, so that freed capacity counts when a term is up for renewal.
        self.each_binding(Step::End, Self::end_deleted);
        self.each_binding(Step::Transition, Self::update_phase);
        self.each_name(NameTask::Assign, Self::assign);
        self.each_uid(UidTask::Withdraw, Self::withdraw);
        self.remember_new_hats();
        self.share();
        self.world.queue_named_requests();
        self.each_binding(Step::Admit, Self::consider);
        self.each_name(NameTask::Assign, Self::assign);
        self.each_uid(UidTask::Grant, Self::grant);
        self.each_name(NameTask::HatStatus, Self::update_hat_status);
        self.update_policy_status();
        self.each_uid(UidTask::Remove, Self::remove_ended);
        self.collect_records();
    }

    /// Runs a step for each queued binding that has not ended, by creation time.
    fn each_binding(&mut self, step: Step, run: fn(&mut Self, &Id)) {
        let mut queued = self.world.work.begin_sweep(step).into_iter().peekable();
        loop {
            let added = self.world.next_added();
            let added = added.filter(|added| queued.peek().is_none_or(|first| added < &first)).cloned();
            let Some(key) = added.or_else(|| queued.next()) else { break };
            self.world.work.go_to(&key);
            if self.world.is_live(&key.1) && !self.world.is_set_aside(&key.1) {
                self.questions += 1;
                run(self, &key.1);
            }
        }
        self.world.work.end_sweep();
    }

    /// Runs a task for each queued node or hat, by name.
    fn each_name(&mut self, task: NameTask, run: fn(&mut Self, &Name)) {
        for name in self.world.work.take_names(task) {
            self.world.work.start(WorkItem::Name(name.clone(), task));
            self.questions += 1;
            run(self, &name);
        }
    }

    /// Runs a task for each queued UID, in order.
    fn each_uid(&mut self, task: UidTask, run: fn(&mut Self, &Id)) {
        for id in self.world.work.take_uids(task) {
            self.world.work.start(WorkItem::Uid(id.clone(), task));
            self.questions += 1;
            run(self, &id);
        }
    }

    fn act(&mut self, action: Action) {
        self.world.apply(&action, self.now.steady);
        self.actions.push(action);
    }

    fn wake_at(&mut self, wall: Timestamp) {
        if wall > self.now.wall && wall < Timestamp::MAX {
            self.world.work.requeue_at_wall(wall);
        }
    }

    fn wake_after(&mut self, wait: Duration) {
        self.world.work.requeue_at_steady(self.now.steady.saturating_add(wait));
    }

    fn live(&self, id: &Id) -> Option<Arc<HatBinding>> {
        self.world.bindings.get(id).filter(|binding| !status_of(binding).phase.is_ended()).cloned()
    }

    /// Completes the status of a binding from all records that are ahead of it. Some in between may have been deleted.
    fn finish_recorded(&mut self, id: &Id) {
        let Some(binding) = self.world.bound(id) else { return };
        let known = status_of(binding);
        let mut ahead = self.world.records.after(id, known.transitions).peekable();
        if ahead.peek().is_none() {
            return;
        }
        let status = ahead.fold(known.clone(), |status, (number, swap)| complete(status, number, &swap.spec));
        let status = self.with_derived_fields(id, binding, Cow::Owned(status)).into_owned();
        self.act(Action::SetStatus { binding: id.to_string(), status: Box::new(status) });
    }

    fn end_deleted(&mut self, id: &Id) {
        self.delete_if_silent(id);
        if self.is_deleted(id) {
            self.make_due_transitions(id);
        }

        // Before any renewal or admission can take the room of its other ranks.
        self.complete_gang(id);
    }

    fn update_phase(&mut self, id: &Id) {
        if !self.is_deleted(id) {
            self.make_due_transitions(id);
            self.update_health(id);
        }
    }

    fn is_deleted(&self, id: &Id) -> bool {
        self.world.bound(id).is_some_and(|binding| binding.metadata.deletion_timestamp.is_some())
    }

    /// Makes every transition of a binding that needs no admission.
    fn make_due_transitions(&mut self, id: &Id) {
        while let Some(binding) = self.live(id) {
            let Some((cause, message)) = self.due_transition(id, &binding) else { return };
            let before = status_of(&binding).transitions;
            self.make_transition(id, binding, cause, &message, None);
            // A status that was edited by hand may have no such transition.
            if self.world.status(id).is_some_and(|status| status.transitions == before) {
                return;
            }
        }
    }

    /// The transition that is due, if any. Final ones take precedence.
    fn due_transition(&mut self, id: &Id, binding: &HatBinding) -> Option<(Cause, String)> {
        self.release_or_revocation(id, binding)
            .or_else(|| self.loss_of_hat(binding))
            .or_else(|| self.term_end(id, binding))
            .or_else(|| self.loss(binding))
            .or_else(|| self.quorum_change(id, binding))
            .or_else(|| self.change_of_authority(id, binding))
    }

    fn release_or_revocation(&mut self, id: &Id, binding: &HatBinding) -> Option<(Cause, String)> {
        let current = supervision::current_verdict(binding, self.now.wall);
        if let Some(next) = current.next {
            self.wake_at(next);
        }

        // A wearer must not escape the revocation and its cooldown by deleting the binding before the operator has seen either.
        if let Some(verdict) = current.with(VerdictAction::Revoke) {
            return Some((Cause::Revoked, text(&WearerVerdict::of(binding, verdict))));
        }

        let was_worn = status_of(binding).phase.is_worn() || status_of(binding).bound_at.is_some();
        let cause = if was_worn { Cause::Released } else { Cause::Withdrawn };
        binding.metadata.deletion_timestamp.is_some().then(|| (cause, self.why_deleted(id)))
    }

    fn loss_of_hat(&self, binding: &HatBinding) -> Option<(Cause, String)> {
        let name = &binding.spec.hat;
        let why = || self.world.unreadable_hat(name).unwrap_or_else(|| format!("the hat {name} was deleted"));
        (status_of(binding).phase.is_worn() && self.world.hat(name).is_none()).then(|| (Cause::HatGone, why()))
    }

    fn term_end(&mut self, id: &Id, binding: &HatBinding) -> Option<(Cause, String)> {
        let status = status_of(binding);
        let ends = status.expires_at.as_ref()?.0;
        if ends > self.now.wall || !self.world.rules.has(Rule::Term) {
            self.wake_at(ends);
            return None;
        }

        Some(match self.renewal(id, binding) {
            Renewal::Granted => (Cause::Renewed, "the term ended and nobody waits for the hat".to_owned()),
            Renewal::Refused(why) => (Cause::TermEnded, format!("the term ended at {ends} and was not renewed: {why}")),
            Renewal::None => (Cause::TermEnded, format!("the term ended at {ends}")),
        })
    }

    /// The grant of a quorum or of the bootstrap exception, and the end of that exception.
    fn quorum_change(&self, id: &Id, binding: &HatBinding) -> Option<(Cause, String)> {
        let (policy, hat) = known(&self.world, binding).ok()?;
        let request = Request { world: &self.world, id, binding, hat, policy, now: self.now.wall };
        let (granted, worn) = (quorum::granted(status_of(binding)), status_of(binding).phase.is_worn());
        match quorum::grant(&request) {
            Ok(Some(Cause::Quorum)) if granted != Some(Cause::Quorum) => {
                Some((Cause::Quorum, format!("co-signed by {}", listed(quorum::cosigners(binding)))))
            }
            Ok(Some(Cause::Bootstrap)) if granted.is_none() && !worn => Some((
                Cause::Bootstrap,
                "HatPolicy spec.bootstrap exempts this wearer from the first quorum".to_owned(),
            )),
            Err(_) if worn && granted == Some(Cause::Bootstrap) && quorum::is_bootstrapped(&self.world, hat) => {
                Some((Cause::BootstrapEnded, "the hat has had its first quorum, which ends the exemption".to_owned()))
            }
            _ => None,
        }
    }

    /// The beginning and the end of a probation, and the end of the warmup. A binding is on probation while it cannot be read.
    fn change_of_authority(&mut self, id: &Id, binding: &HatBinding) -> Option<(Cause, String)> {
        let phase = status_of(binding).phase;
        if let Some(why) = self.world.unreadable_binding(id) {
            return matches!(phase, Phase::Warmup | Phase::Active).then(|| (Cause::Probation, why.to_owned()));
        }

        let verdicts = Verdicts::on_wearer_of(&self.world, binding);
        if let Some(next) = verdicts.next_change(self.now.wall) {
            self.wake_at(next);
        }

        match (phase, verdicts.probation(self.now.wall)) {
            // The policy may have the only copy of the verdict.
            (Phase::Probation, None) if self.world.policy.is_none() => None,
            (Phase::Warmup | Phase::Active, Some(verdict)) => Some((Cause::Probation, text(verdict))),
            (Phase::Probation, None) if !self.is_warm(binding) || self.may_be_active(id, binding) => {
                let why =
                    verdicts.current(self.now.wall).map_or_else(|| "there is no verdict any more".to_owned(), text);
                Some((Cause::Restored, why))
            }
            (Phase::Warmup, None) if self.is_warm(binding) && self.may_be_active(id, binding) => {
                Some((Cause::WarmedUp, "the warmup is over".to_owned()))
            }
            (
                Phase::Pending
                | Phase::Warmup
                | Phase::Active
                | Phase::Probation
                | Phase::Revoked
                | Phase::Expired
                | Phase::Released,
                _,
            ) => None,
        }
    }

    /// Whether the warmup is over, or its rule disabled.
    fn is_warm(&mut self, binding: &HatBinding) -> bool {
        let ends = status_of(binding).warmup_ends_at.as_ref().map(|time| time.0);
        if let Some(ends) = ends {
            self.wake_at(ends);
        }
        ends.is_none_or(|ends| ends <= self.now.wall) || !self.world.rules.has(Rule::Warmup)
    }

    /// Whether a binding may have full authority: policy and hat exist, and a quorum if the hat needs one.
    fn may_be_active(&self, id: &Id, binding: &HatBinding) -> bool {
        let Ok((policy, hat)) = known(&self.world, binding) else { return false };
        let request = Request { world: &self.world, id, binding, hat, policy, now: self.now.wall };
        !self.world.rules.has(Rule::Quorum) || quorum::met(&request).is_ok()
    }

    /// Admits a waiting request, or says what holds it.
    fn consider(&mut self, id: &Id) {
        let Some(binding) = self.live(id) else { return };
        if status_of(&binding).phase != Phase::Pending {
            self.refresh(id, &binding, None);
            return;
        }
        if self.answers_left == 0 {
            return;
        }
        self.world.rank(&binding.spec.hat);
        match assess(&self.world, id, &binding, self.now) {
            Ok(admission) => self.admit(id, binding, admission),
            Err(held) => self.hold(id, &binding, &held),
        }
    }

    fn admit(&mut self, id: &Id, binding: Arc<HatBinding>, mut admission: Admission) {
        let ranks = std::mem::take(&mut admission.ranks);
        let resources = admission.resources;
        self.put_on(id, binding, admission);

        for (id, placement) in ranks {
            let Some(binding) = self.live(&id) else { continue };
            let Some(hat) = self.world.hat(&binding.spec.hat) else { continue };

            let found = Places { own: Some(placement), ranks: vec![], resources };
            let admission = Admission::new(&self.world, hat, &binding, found);
            self.put_on(&id, binding, admission);
        }
        self.answers_left = self.answers_left.saturating_sub(1);
    }

    fn put_on(&mut self, id: &Id, binding: Arc<HatBinding>, admission: Admission) {
        let hat = &binding.spec.hat;
        let message = match &admission.placement {
            Some(placement) => format!("{hat} is worn on node {}", placement.node),
            None => format!("{hat} is worn"),
        };

        self.make_transition(id, binding, admission.cause, &message, Some(admission));
    }

    /// Records that a rule holds a request, once for each rule between two transitions, and writes the reason to its status.
    fn hold(&mut self, id: &Id, binding: &HatBinding, held: &Held) {
        for time in held.until.into_iter().chain(cooldown::due_at(&self.world, binding)) {
            self.wake_at(time);
        }
        self.wake_when_stuck(binding);
        self.finalize(id, binding);
        let name = throttled_name(&id.to_string(), status_of(binding).transitions, held.rule.as_str());
        if self.world.swap(&name).is_none() {
            let spec = self.throttled_record(id, binding, held);
            self.act(Action::Record(record(name, spec).into()));
            self.answers_left -= 1;
        }
        let Some(binding) = self.live(id) else { return };
        self.refresh(id, &binding, Some(held));
    }

    fn limits(&self, binding: &HatBinding) -> Limits {
        Limits::in_world(&self.world, self.world.hat(&binding.spec.hat))
    }
}

fn text(verdict: &WearerVerdict) -> String {
    match &verdict.reason {
        Some(reason) => format!("{}: {reason}", verdict.by),
        None => format!("by {}", verdict.by),
    }
}

fn listed<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    names.into_iter().collect::<Vec<_>>().join(", ")
}
