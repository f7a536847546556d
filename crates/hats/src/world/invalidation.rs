//! Queues the work that a change causes: everything that it could affect.

use std::time::Duration;

use hatrack_api::hat::SuccessionPolicy;
use hatrack_api::hat_binding::{HatBinding, Phase, Reservation};
use hatrack_api::hat_swap::SwapEvent;
use hatrack_api::{Hat, HatSwap, rank};
use imbl::OrdSet;

use super::indexes::queue_key;
use super::{Id, Name, NameTask, QueueKey, RecordName, Step, UidTask, World};
use crate::action::Action;
use crate::moment::Moment;
use crate::objects::{name_of, status_of};
use crate::succession;

/// Number of bindings up to which the requests of a wearer or for a hat are queued one by one. More are queued by that name, so that each
/// change of a sweep does not visit all its requests.
const FEW: usize = 4;

impl World {
    /// A record affects its binding and the wearer's other requests. The end of a term also affects requests for a hat without succession.
    pub(super) fn invalidate_record(&mut self, swap: &HatSwap) {
        let record = &swap.spec;
        let named = match RecordName::from(name_of(&swap.metadata)) {
            RecordName::Transition(id, _) => Some(id),
            RecordName::Other(_) => None,
        };
        let bound = record.binding_ref.as_ref().map(|binding| Id::from(binding.uid.as_str()));
        for id in named.iter().chain(bound.as_ref().filter(|_| bound != named)) {
            self.invalidate_binding(id);
        }
        if record.event == SwapEvent::Throttled {
            return;
        }
        self.work.add_name(NameTask::HatStatus, &record.hat);
        self.invalidate_requests(NameTask::RequestsOfWearer, &record.wearer.spiffe_id);
        let has_succession = |hat: &Hat| succession::policy(hat) != SuccessionPolicy::None;
        if record.event == SwapEvent::SwapOff && !self.hat(&record.hat).is_none_or(has_succession) {
            self.invalidate_requests(NameTask::RequestsOfHat, &record.hat);
        }
    }

    /// A binding competes with the wearer's other requests and, if the number of wearers is limited, with other requests for the hat.
    pub(super) fn invalidate_competitors(&mut self, binding: &HatBinding) {
        let hat = &binding.spec.hat;
        self.invalidate_requests(NameTask::RequestsOfWearer, &binding.spec.wearer.spiffe_id);
        if self.policy.as_ref().and_then(|policy| policy.spec.bootstrap.as_ref()).is_some_and(|first| first.hat == *hat)
        {
            self.invalidate_bindings(&self.all_of_hat(hat));
        } else if self.hat(hat).is_some_and(|hat| hat.spec.max_wearers.is_some()) {
            self.invalidate_requests(NameTask::RequestsOfHat, hat);
        }
    }

    /// A reservation affects all requests that look for a node.
    pub(super) fn invalidate_reservation(&mut self, reservation: &Reservation) {
        self.node_index.reasons.invalidate(&self.name_of_node(&reservation.node_name));
        self.work.add_unschedulable();
    }

    /// A verdict affects the wearer's other bindings, and whether those with verdicts can be removed.
    pub(super) fn invalidate_probation(&mut self, wearer: &str) {
        self.invalidate_bindings(&self.live_of(wearer).cloned().collect());

        for id in self.judged.get(wearer).into_iter().flat_map(|ids| ids.iter()) {
            self.work.add_uid(UidTask::Remove, id);
        }
    }

    pub(super) fn invalidate_binding(&mut self, id: &Id) {
        let Some(binding) = self.bindings.get(id) else { return };
        self.work.add_steps(queue_key(id, binding), &Step::ALL);

        if let Some(job) = rank::job_of(binding) {
            self.invalidate_ranks(&job);
        }
    }

    pub(super) fn invalidate_ranks(&mut self, job: &str) {
        for id in self.ranks.get(job).into_iter().flat_map(|ids| ids.iter()) {
            if let Some(binding) = self.bindings.get(id) {
                self.work.add_steps(queue_key(id, binding), &Step::ALL);
            }
        }
    }

    pub(super) fn invalidate_grants(&mut self, id: &Id) {
        if !self.grants.is_empty() {
            self.work.add_uid(UidTask::Withdraw, id);
        }
        self.work.add_uid(UidTask::Grant, id);
    }

    /// The live bindings of a hat.
    pub(super) fn all_of_hat(&self, hat: &str) -> OrdSet<Id> {
        self.live_of_hat.get(hat).cloned().unwrap_or_default()
    }

    pub(super) fn invalidate_bindings(&mut self, ids: &OrdSet<Id>) {
        for id in ids {
            self.invalidate_binding(id);
        }
    }

    /// Queues the Pending bindings of a wearer or of a hat.
    fn invalidate_requests(&mut self, task: NameTask, name: &str) {
        let live = match task {
            NameTask::RequestsOfWearer => self.live_of_wearer.count(name),
            _ => self.live_of_hat.get(name).map_or(0, OrdSet::len),
        };
        if live <= FEW {
            return self.queue_requests(task, name);
        }

        // Those that a running sweep has not reached yet belong to it.
        if self.work.is_admitting() && !self.work.has_name(task, name) {
            self.queue_requests(task, name);
        }
        self.work.add_name(task, name);
    }

    /// Queues each request that is queued by the name of its wearer or its hat.
    pub(crate) fn queue_named_requests(&mut self) {
        for task in [NameTask::RequestsOfWearer, NameTask::RequestsOfHat] {
            for name in self.work.take_names(task) {
                self.queue_requests(task, &name);
            }
        }
    }

    fn queue_requests(&mut self, task: NameTask, name: &str) {
        let request = |id: &Id| {
            let binding = self.bound(id).filter(|binding| status_of(binding).phase == Phase::Pending)?;
            Some(queue_key(id, binding))
        };
        let keys: Vec<QueueKey> = match task {
            NameTask::RequestsOfWearer => self.live_of(name).filter_map(request).collect(),
            _ => self.live_of_hat.get(name).into_iter().flatten().filter_map(request).collect(),
        };

        for key in keys {
            self.work.add_steps(key, &[Step::Admit]);
        }
    }

    /// A node affects the bindings that are worn on it, and all unschedulable requests.
    pub(super) fn invalidate_node(&mut self, name: &str) {
        for id in self.nodes.get(name).into_iter().flat_map(|node| node.bindings()) {
            if let Some(binding) = self.bindings.get(id) {
                self.work.add_steps(queue_key(id, binding), &[Step::End, Step::Transition]);
            }
        }
        self.work.add_name(NameTask::Fence, name);
        self.work.add_name(NameTask::Assign, name);
        self.work.add_unschedulable();
    }

    /// Queues the work behind an action that was skipped, after [`conclude`](Self::conclude) removed it.
    pub fn leave_open(&mut self, action: &Action) {
        match action {
            Action::Finalize { binding } | Action::SetStatus { binding, .. } => {
                self.invalidate_binding(&binding.as_str().into());
            }
            Action::Record(swap) => self.invalidate_record(swap),
            Action::Fence { node, .. } | Action::Assign { node, .. } => self.invalidate_node(node),
            Action::Grant(grant) => self.invalidate_grants(&grant.binding.as_str().into()),
            Action::Withdraw { binding, .. } => self.invalidate_grants(&binding.as_str().into()),
            Action::SetHatStatus { hat, .. } => self.work.add_name(NameTask::HatStatus, hat),
            Action::Unfinalize { binding } | Action::Delete { binding } => {
                self.work.add_uid(UidTask::Remove, &binding.as_str().into());
            }
            // Every decision checks these.
            Action::SetPolicyStatus { .. } | Action::Collect { .. } => {}
        }
    }

    /// Queues what is due at the time of a decision.
    pub(crate) fn invalidate_due(&mut self, now: Moment) {
        if self.work.take_everything(now) {
            return self.invalidate_everything();
        }
        let concluded = self.work.concluded().map_or(Duration::ZERO, |last| last.steady);
        let silent: Vec<Name> = self.node_index.silent_between(concluded, now.steady).cloned().collect();
        for name in silent {
            self.invalidate_node(&name);
        }
        self.work.add_due(now);
    }

    fn invalidate_everything(&mut self) {
        for key in self.live.clone() {
            self.invalidate_grants(&key.1);
            self.work.add_steps(key, &Step::ALL);
        }
        for (binding, _) in self.grants.clone().keys() {
            self.invalidate_grants(binding);
        }
        for task in [NameTask::Fence, NameTask::Assign] {
            self.nodes.keys().for_each(|name| self.work.add_name(task, name));
        }
        self.hats.keys().for_each(|name| self.work.add_name(NameTask::HatStatus, name));
        self.ended.iter().for_each(|id| self.work.add_uid(UidTask::Remove, id));
    }
}
