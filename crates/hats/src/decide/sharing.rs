//! Fair sharing: admits the requests for devices by turns, and reserves a node for one that would be passed.
//!
//! A request with a reservation goes first. The others follow in the order of the [`Queue`]. If one of them is about to take what an earlier one
//! waits for, the earlier one gets a reservation first, unless its class has one already. A reservation is made only then, so that it does not
//! put the next request of a sweep before a wearer who arrives later.
//!
//! This step only admits. The step that follows says what holds the other requests.

use std::collections::HashSet;

use hatrack_api::hat_binding::{HatBinding, HatBindingStatus, Reservation};

use super::queue::{Queue, Waiting};
use super::{Admission, Decision, assess, known};
use crate::action::Action;
use crate::objects::{created, status_of};
use crate::placement::backfill::best_reservation;
use crate::placement::demand::Demand;
use crate::placement::has_failing_expression;
use crate::request::Request;
use crate::reservations::can_be_promised;
use crate::throttles::admit;
use crate::turns::Class;
use crate::types::{Held, Rule, SharingRule};
use crate::world::room::{Usage, stuck_at};
use crate::world::{Id, NodeView, QueueKey};

impl Decision {
    /// Requests that are not queued found no place before, and nothing has changed for them.
    pub(super) fn share(&mut self) {
        if self.world.waiting.is_empty() {
            return;
        }

        self.world.queue_named_requests();
        if !self.queued().any(|key| self.world.waiting.contains(key)) {
            return;
        }

        self.start_reserved();
        self.world.queue_named_requests();
        if self.world.is_fair() && self.can_admit_any() {
            let queue = Queue::new(&self.world, self.queued().chain(&self.world.unschedulable), self.now.wall);
            self.take_turns(queue);
        }
    }

    fn queued(&self) -> impl Iterator<Item = &QueueKey> {
        self.world.work.to_admit(&self.world.unschedulable)
    }

    /// Whether the order matters at all.
    fn can_admit_any(&self) -> bool {
        let mut placeless = HashSet::new();

        self.queued().filter_map(|key| Waiting::of(&self.world, key)).any(|request| {
            if placeless.contains(&request.shape()) {
                return false;
            }

            let answer = assess(&self.world, request.id(), &request.binding, self.now);
            if answer.as_ref().is_err_and(|held| held.rule == Rule::Unschedulable) {
                placeless.insert(request.shape());
            }
            answer.is_ok()
        })
    }

    /// Admits the requests with a reservation that fit. What one of them frees elsewhere can bring another forward.
    pub(super) fn start_reserved(&mut self) {
        loop {
            self.review_reservations();

            let fitting = self.reserved().into_iter().find_map(|id| {
                let binding = self.live(&id)?;
                let admission = assess(&self.world, &id, &binding, self.now).ok()?;
                Some((id, binding, admission))
            });
            let Some((id, binding, admission)) = fitting.filter(|_| self.answers_left > 0) else { return };
            self.admit(&id, binding, admission);
        }
    }

    /// The requests with a reservation, the latest start first.
    fn reserved(&self) -> Vec<Id> {
        let mut all: Vec<_> = self.world.reservations().map(|(id, _, it)| (it.starts_by.0, id.clone())).collect();
        all.sort();

        all.into_iter().rev().map(|(_, id)| id).collect()
    }

    /// Moves each reservation to the earliest time, and withdraws those that cannot be kept. If two exclude each other, the later one gives way.
    pub(super) fn review_reservations(&mut self) {
        for id in self.reserved() {
            let Some(binding) = self.live(&id) else { continue };
            let request = Waiting::of(&self.world, &(created(&binding.metadata), id.clone()));
            let wanted = request.filter(|it| self.may_reserve(it)).and_then(|it| self.reservation_for(&it));

            if wanted != status_of(&binding).reservation {
                self.set_reservation(&id, &binding, wanted);
            }
        }
    }

    pub(super) fn take_turns(&mut self, mut queue: Queue) {
        // One request of each shape that lacks only room.
        let mut passed: Vec<Waiting> = vec![];
        let mut placeless = HashSet::new();

        while let Some((_, request)) = queue.next().filter(|_| self.answers_left > 0) {
            if !placeless.is_empty() && placeless.contains(&request.shape()) {
                continue;
            }

            match self.assess_in_turn(&request, &mut passed) {
                Ok(admission) => {
                    let Waiting { key: (_, id), binding, .. } = request;
                    self.admit(&id, binding, admission);
                    queue.admitted(&self.world);
                }
                Err(held) if held.rule == Rule::Unschedulable && self.is_promisable(&request) => {
                    placeless.insert(request.shape());
                    if self.reserving(request.class).next().is_none() && self.reservation_for(&request).is_some() {
                        passed.push(request);
                    }
                }
                Err(_) => {}
            }
        }
    }

    /// Assesses a request, after those that it would pass have got their reservations.
    fn assess_in_turn(&mut self, request: &Waiting, passed: &mut Vec<Waiting>) -> Result<Admission, Held> {
        self.world.rank(&request.binding.spec.hat);

        loop {
            let admission = assess(&self.world, request.id(), &request.binding, self.now)?;
            let Some(placement) = admission.placement.as_ref().filter(|_| !passed.is_empty()) else {
                return Ok(admission);
            };

            let usage = Usage { devices: placement.devices.clone(), resources: admission.resources, ends: None };
            if !self.reserve_for_one_of(passed, &placement.node, &usage) {
                return Ok(admission);
            }
        }
    }

    /// Makes a reservation for the first of these requests that a usage of a node would delay. Returns whether it did.
    pub(super) fn reserve_for_one_of(&mut self, passed: &mut Vec<Waiting>, node: &str, usage: &Usage) -> bool {
        passed.retain(|request| self.reserving(request.class).next().is_none());

        while let Some(position) = passed.iter().position(|request| self.is_delayed(request, node, usage)) {
            let request = passed.remove(position);
            let reservation = self.may_reserve(&request).then(|| self.reservation_for(&request)).flatten();
            if reservation.is_some() {
                self.set_reservation(request.id(), &request.binding, reservation);
                return true;
            }
        }
        false
    }

    fn is_delayed(&self, request: &Waiting, node: &str, usage: &Usage) -> bool {
        let found = self.demand(request).zip(self.world.node(node));

        found.is_some_and(|(demand, node)| demand.is_delayed_by(&self.world, node, usage))
    }

    /// The requests of a class that have a reservation.
    fn reserving(&self, class: Class) -> impl Iterator<Item = &Id> {
        let all = self.world.reservations();

        all.filter(move |(_, binding, _)| Class::of(&self.world, binding) == Some(class)).map(|(id, ..)| id)
    }

    fn may_reserve(&self, request: &Waiting) -> bool {
        self.world.is_fair()
            && self.reserving(request.class).all(|id| id == request.id())
            && self.is_promisable(request)
    }

    /// Whether no rule holds a request, now or when its node is free.
    pub(super) fn is_promisable(&self, waiting: &Waiting) -> bool {
        let Ok((policy, hat)) = known(&self.world, &waiting.binding) else { return false };
        let (world, now) = (&self.world, self.now.wall);
        let request = Request { world, id: waiting.id(), binding: &waiting.binding, hat, policy, now };

        world.rules.shares_by(SharingRule::Reservations)
            && can_be_promised(&request)
            && admit(world.rules, &request).is_ok()
    }

    fn reservation_for(&self, request: &Waiting) -> Option<Reservation> {
        let demand = self.demand(request).filter(|demand| !has_failing_expression(&self.world, demand))?;

        best_reservation(&self.world, &demand)
    }

    fn demand<'a>(&self, request: &'a Waiting) -> Option<Demand<'a>> {
        Demand::of(&self.world, request.id(), &request.binding, self.now).ok().flatten()
    }

    fn set_reservation(&mut self, id: &Id, binding: &HatBinding, reservation: Option<Reservation>) {
        let status = HatBindingStatus { reservation, ..status_of(binding).clone() };

        self.act(Action::SetStatus { binding: id.to_string(), status: Box::new(status) });
    }

    /// Looks at a reservation again when a hat on its node has been stopping for too long.
    pub(super) fn wake_when_stuck(&mut self, binding: &HatBinding) {
        let node = status_of(binding).reservation.as_ref().and_then(|it| self.world.node(&it.node_name));
        let times = node.into_iter().flat_map(NodeView::stopping).filter_map(|(_, hat)| stuck_at(hat));

        if let Some(time) = times.filter(|time| *time > self.now.wall).min() {
            self.wake_at(time);
        }
    }
}
