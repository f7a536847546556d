//! Changes of bindings and nodes. Each change updates the indexes, and queues the work that it causes.

use std::sync::Arc;
use std::time::Duration;

use hatrack_api::hat_binding::{HatBinding, HatBindingStatus, Phase, Reservation, condition};
use hatrack_api::rank;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::node_index::NodeEntries;
use super::room::Usage;
use super::stop_reports::StopReports;
use super::{Holding, Id, Name, NameTask, NodeView, QueueKey, Step, UidTask, World};
use crate::lifecycle::condition_of;
use crate::moment::Moment;
use crate::objects::{created, status_of};
use crate::quorum;
use crate::types::Rule;

/// A binding with its present or previous status.
#[derive(Clone, Copy)]
pub(super) struct BindingState<'a> {
    binding: &'a HatBinding,
    status: &'a HatBindingStatus,
}

impl World {
    /// Adds or replaces a binding.
    pub(super) fn put_binding(&mut self, id: &Id, binding: HatBinding, steady: Duration) {
        let after = Arc::new(binding);
        self.ensure_node(status_of(&after), steady);
        let before = self.bindings.insert(id.clone(), Arc::clone(&after));
        self.update_binding(id, before.as_deref().map(BindingState::of), Some(BindingState::of(&after)));
    }

    /// Replaces the status of a binding. Returns false if the binding does not exist.
    pub(super) fn put_status(&mut self, id: &Id, status: &HatBindingStatus, steady: Duration) -> bool {
        self.ensure_node(status, steady);
        let Some(binding) = self.bindings.get_mut(id) else { return false };
        let before = Arc::make_mut(binding).status.replace(status.clone()).unwrap_or_default();
        let binding = Arc::clone(binding);
        let before = BindingState { binding: &binding, status: &before };
        self.update_binding(id, Some(before), Some(BindingState::of(&binding)));
        true
    }

    /// Changes metadata that no index depends on.
    pub(super) fn change_metadata(&mut self, id: &Id, change: impl FnOnce(&mut ObjectMeta)) {
        if let Some(binding) = self.bindings.get_mut(id) {
            change(&mut Arc::make_mut(binding).metadata);
            let binding = Arc::clone(binding);
            self.update_binding(id, Some(BindingState::of(&binding)), Some(BindingState::of(&binding)));
        }
    }

    /// Adds the node of a worn binding if it is unknown. Its silence is measured from now on.
    fn ensure_node(&mut self, status: &HatBindingStatus, steady: Duration) {
        if let Some(node) = worn_node(status).filter(|node| !self.nodes.contains_key(*node)) {
            self.put_node(node.into(), NodeView::unregistered(node, &self.evaluator, steady));
        }
    }

    /// Updates the indexes after a change of a binding. `before` is `None` for a new binding, `after` for a deleted one.
    pub(super) fn update_binding(
        &mut self,
        id: &Id,
        before: Option<BindingState<'_>>,
        after: Option<BindingState<'_>>,
    ) {
        let (is_same, last) = (before.map(BindingState::key) == after.map(BindingState::key), after.or(before));
        for state in before.filter(|_| !is_same).into_iter().chain(after) {
            self.work.add_steps(queue_key(id, state.binding), &Step::ALL);
        }
        self.invalidate_grants(id);
        if after.is_some_and(|state| !state.is_live()) {
            self.ended.insert(id.clone());
            self.work.add_uid(UidTask::Remove, id);
        } else if before.is_some_and(|state| !state.is_live()) {
            self.ended.remove(id);
            self.work.add_uid(UidTask::Remove, id);
        }
        self.update_judged(id, before.map(|state| state.binding), after.map(|state| state.binding));
        self.update_ranks(id, before, after);
        let live_changed =
            self.update_live(id, before.filter(BindingState::is_live), after.filter(BindingState::is_live));
        let wearers_changed =
            self.update_wearers(before.filter(BindingState::is_worn), after.filter(BindingState::is_worn));
        self.update_nodes(id, before.map(|state| state.status), after.map(|state| state.status));
        let reservation_changed = self.update_reserved(id, before, after);
        if live_changed || wearers_changed || reservation_changed {
            for state in before.filter(|_| !is_same).into_iter().chain(last) {
                self.invalidate_competitors(state.binding);
            }
        }
    }

    fn update_judged(&mut self, id: &Id, before: Option<&HatBinding>, after: Option<&HatBinding>) {
        let before = before.map(|binding| &binding.spec).filter(|spec| !spec.verdicts.is_empty());
        let after = after.map(|binding| &binding.spec).filter(|spec| !spec.verdicts.is_empty());
        if before == after {
            return;
        }

        if let Some(spec) = before {
            self.judged.remove(&spec.wearer.spiffe_id, id);
            self.invalidate_probation(&spec.wearer.spiffe_id);
        }
        if let Some(spec) = after {
            self.judged.insert(&spec.wearer.spiffe_id, id.clone());
            self.invalidate_probation(&spec.wearer.spiffe_id);
        }
    }

    /// Any change of a rank affects the others of its job.
    fn update_ranks(&mut self, id: &Id, before: Option<BindingState<'_>>, after: Option<BindingState<'_>>) {
        let job_of = |state: Option<BindingState<'_>>| rank::job_of(state.filter(BindingState::is_live)?.binding);
        let before = job_of(before);
        let after = job_of(after);

        if let Some(job) = before.filter(|job| Some(job) != after.as_ref()) {
            self.ranks.remove(&job, id);
            self.invalidate_ranks(&job);
        }
        if let Some(job) = after {
            self.ranks.insert(&job, id.clone());
            self.invalidate_ranks(&job);
        }
    }

    /// Updates the index of reservations. Returns whether that of the binding has changed.
    fn update_reserved(&mut self, id: &Id, before: Option<BindingState<'_>>, after: Option<BindingState<'_>>) -> bool {
        let before = before.and_then(BindingState::reservation);
        let after = after.and_then(BindingState::reservation);
        if before == after {
            return false;
        }

        match after {
            Some(_) => self.reserved.insert(id.clone()),
            None => self.reserved.remove(id),
        };
        for reservation in before.into_iter().chain(after) {
            self.invalidate_reservation(reservation);
        }
        true
    }

    /// Updates the indexes of live bindings. Returns whether anything changed but the status.
    fn update_live(&mut self, id: &Id, before: Option<BindingState<'_>>, after: Option<BindingState<'_>>) -> bool {
        if let Some(state) = before.filter(BindingState::is_unschedulable) {
            self.unschedulable.remove(&queue_key(id, state.binding));
        }
        if let Some(state) = after.filter(BindingState::is_unschedulable) {
            self.unschedulable.insert(queue_key(id, state.binding));
        }
        let waits = |state: Option<BindingState<'_>>| {
            state.filter(|state| state.status.phase == Phase::Pending).map(|state| queue_key(id, state.binding))
        };
        if waits(before) != waits(after) {
            waits(before).map(|key| self.waiting.remove(&key));
            self.waiting.extend(waits(after));
        }
        let has_changed = before.map(BindingState::key) != after.map(BindingState::key);
        if has_changed && let Some(BindingState { binding, .. }) = before {
            self.live.remove(&queue_key(id, binding));
            self.remove_from_hat(&binding.spec.hat, id);
            self.live_of_wearer.remove(&binding.spec.wearer.spiffe_id, queue_key(id, binding));
        }
        if has_changed && let Some(BindingState { binding, .. }) = after {
            self.live.insert(queue_key(id, binding));
            self.live_of_hat.entry(binding.spec.hat.as_str().into()).or_default().insert(id.clone());
            self.live_of_wearer.insert(&binding.spec.wearer.spiffe_id, queue_key(id, binding));
        }
        has_changed
    }

    fn remove_from_hat(&mut self, hat: &str, id: &Id) {
        if let Some(live) = self.live_of_hat.get_mut(hat) {
            live.remove(id);
            if live.is_empty() {
                self.live_of_hat.remove(hat);
            }
        }
    }

    /// Updates the wearers of hats. Returns whether they changed.
    fn update_wearers(&mut self, before: Option<BindingState<'_>>, after: Option<BindingState<'_>>) -> bool {
        let has_changed = before.map(BindingState::wearer) != after.map(BindingState::wearer);
        if has_changed && let Some(state) = before {
            let (hat, wearer, holding, is_by_quorum) = state.wearer();
            self.work.add_name(NameTask::HatStatus, hat);
            if let Some(wearers) = self.wearers.get_mut(hat) {
                wearers.remove(wearer, holding, is_by_quorum);
                if wearers.bindings() == 0 {
                    self.wearers.remove(hat);
                }
            }
        }
        if has_changed && let Some(state) = after {
            let (hat, wearer, holding, is_by_quorum) = state.wearer();
            self.work.add_name(NameTask::HatStatus, hat);
            self.wearers.entry(hat.into()).or_default().add(wearer, holding, is_by_quorum, state.worn_since());
        }
        has_changed
    }

    /// Updates the bindings and devices of nodes.
    fn update_nodes(&mut self, id: &Id, before: Option<&HatBindingStatus>, after: Option<&HatBindingStatus>) {
        let (was_on, is_on) = (before.and_then(worn_node), after.and_then(worn_node));
        if let Some(node) = was_on.filter(|node| is_on != Some(*node)) {
            self.change_node(node, |view| view.remove_binding(id));
        }
        if let Some((node, status)) = is_on.zip(after) {
            if was_on != is_on || before.is_none_or(|before| !Usage::is_same(before, status)) {
                self.change_node(node, |view| view.add_binding(id, Usage::of(status)));
            }
            self.work.add_name(NameTask::Assign, node);
        }
        let from = (id.clone(), Name::default());
        for (_, node) in self.node_index.stopping.range(from..).take_while(|(stopping, _)| stopping == id) {
            self.work.add_name(NameTask::Assign, node);
        }
    }

    pub(super) fn change_node(&mut self, name: &str, change: impl FnOnce(&mut NodeView)) {
        if let Some((name, view)) = self.nodes.get_key_value_mut(name) {
            let view = Arc::make_mut(view);
            let (before, reports) = (NodeEntries::of(view), StopReports::of(view));
            change(view);
            let new_reports = StopReports::of(view);
            self.node_index.update(&self.evaluator, name, Some(before), view);
            self.work.add_name(NameTask::Fence, name);
            self.work.add_name(NameTask::Assign, name);
            self.work.add_unschedulable();
            self.invalidate_health(&reports, &new_reports);
        }
    }

    /// Assumes that nodes have stopped the hats that ended within the stop timeout. Only for copies that answer "what if".
    pub(crate) fn assume_stopped(&mut self, now: Moment) {
        let limit = SignedDuration::try_from(self.periods.stop).unwrap_or(SignedDuration::MAX);
        let has_just_ended = |(id, node): &&(Id, Name)| {
            let ended = self.status(id).and_then(|status| status.ended_at.as_ref());
            let told = || self.node(node)?.assignment(id)?.stopping_since.as_ref();
            ended.or_else(told).is_some_and(|ended| now.wall.duration_since(ended.0) < limit)
        };
        let stopping: Vec<_> = self.node_index.stopping.iter().filter(has_just_ended).cloned().collect();
        for (id, node) in stopping {
            self.change_node(&node, |view| view.assume_stopped(&id));
        }
    }

    pub(super) fn put_node(&mut self, name: Name, view: NodeView) {
        let known = self.nodes.get(&name);
        let view = view.with_lease_duration(self.periods.lease);
        if let Some(until) = known.and_then(|known| known.ready_until()) {
            self.node_index.ready_until.remove(&(until, name.clone()));
        }
        let before = known.map(|known| NodeEntries::of(known));
        let reports = known.map(|known| StopReports::of(known)).unwrap_or_default();
        let new_reports = StopReports::of(&view);
        self.node_index.update(&self.evaluator, &name, before, &view);
        view.ready_until().map(|until| self.node_index.ready_until.insert((until, name.clone())));
        self.work.add_name(NameTask::Fence, &name);
        self.nodes.insert(name, Arc::new(view));
        self.invalidate_health(&reports, &new_reports);
    }

    /// Ranks the node groups for a hat, and keeps the ranking up to date from now on.
    pub(crate) fn rank(&mut self, hat: &str) {
        if let Some(requirements) = self.requirements.get(hat).filter(|requirements| requirements.is_by_group()) {
            let node = |name: &str| self.nodes.get(name).map(AsRef::as_ref);
            self.node_index.groups.rank(hat, requirements, &self.evaluator, node);
        }
    }
}

impl<'a> BindingState<'a> {
    pub fn of(binding: &'a HatBinding) -> Self {
        Self { binding, status: status_of(binding) }
    }

    /// The fields by which live bindings are indexed.
    fn key(self) -> (Timestamp, &'a str, &'a str) {
        let spec = &self.binding.spec;
        (created(&self.binding.metadata), &spec.hat, &spec.wearer.spiffe_id)
    }

    /// Hat, wearer, devices, and whether the binding is Active by a quorum.
    fn wearer(self) -> (&'a str, &'a str, Holding, bool) {
        let spec = &self.binding.spec;
        (&spec.hat, &spec.wearer.spiffe_id, Holding::of(self.status), quorum::is_active_by_quorum(self.status))
    }

    fn worn_since(self) -> Option<Timestamp> {
        self.status.worn_since.as_ref().or(self.status.bound_at.as_ref()).map(|time| time.0)
    }

    fn reservation(self) -> Option<&'a Reservation> {
        self.status.reservation.as_ref().filter(|_| self.status.phase == Phase::Pending)
    }

    fn is_live(&self) -> bool {
        !self.status.phase.is_ended()
    }

    fn is_worn(&self) -> bool {
        self.status.phase.is_worn()
    }

    /// Whether no node could take the request when it was last considered.
    fn is_unschedulable(&self) -> bool {
        let admitted = condition_of(&self.status.conditions, condition::ADMITTED);
        self.status.phase == Phase::Pending
            && admitted.is_some_and(|admitted| admitted.reason == Rule::Unschedulable.reason())
    }
}

pub(super) fn queue_key(id: &Id, binding: &HatBinding) -> QueueKey {
    (created(&binding.metadata), id.clone())
}

fn worn_node(status: &HatBindingStatus) -> Option<&str> {
    status.node_name.as_deref().filter(|_| status.phase.is_worn())
}
