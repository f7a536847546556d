//! Fair sharing: admits the requests for devices by turns, and reserves a node for one that would be passed.
//!
//! A request with a reservation goes first. The others follow in the order of the [`Queue`]. If one of them is about to take what an earlier one
//! waits for, the earlier one gets a reservation first. It is made only then, so that it does not put the next request of a sweep before a
//! wearer who arrives later.
//!
//! Reservations are kept few, so that few devices idle. A new one must be earlier than all others of its class, or be for a wearer who would even
//! then have no more than the one who passes it.
//!
//! This step only admits. The step that follows says what holds the other requests.

use std::collections::HashSet;

use hatrack_api::hat_binding::{HatBinding, HatBindingStatus, Reservation};
use hatrack_api::share::WHOLE;
use jiff::Timestamp;

use super::gangs::others_are_eligible;
use super::queue::{Queue, Waiting};
use super::{Admission, Decision, assess, known};
use crate::action::Action;
use crate::gangs::{Gang, starting_with};
use crate::objects::{created, status_of};
use crate::placement::backfill::{best_reservation, best_reservations};
use crate::placement::demand::Demand;
use crate::placement::{device_count, has_failing_expression, share};
use crate::request::Request;
use crate::reservations::can_be_promised;
use crate::throttles::admit;
use crate::turns::{Class, held_by_wearer_of};
use crate::types::{Held, Rule, SharingRule};
use crate::world::room::{Usage, stuck_at};
use crate::world::{Id, QueueKey};

/// A request that lacks only room, and that later ones are about to pass.
pub(super) struct Passed {
    request: Waiting,
    /// Whether its reservation could be the earliest of its class.
    may_be_first: bool,
}

/// The reservation of a request, or those of all ranks of its job. They have the same time.
pub(super) struct Promise(Vec<(Id, Reservation)>);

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
            let wanted = request
                .filter(|it| self.world.is_fair() && self.is_promisable(it))
                .and_then(|it| self.reservation_for(&it));

            match wanted {
                Some(promise) => self.make_promise(promise),
                None => self.set_reservation(&id, None),
            }
        }
    }

    pub(super) fn take_turns(&mut self, mut queue: Queue) {
        // One request of each shape that lacks only room.
        let mut passed: Vec<Passed> = vec![];
        let mut placeless = HashSet::new();

        while let Some(request) = queue.next().filter(|_| self.answers_left > 0) {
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
                    passed.extend(self.passed(request));
                }
                Err(_) => {}
            }
        }
    }

    /// Assesses a request, after those that it would pass have got their reservations.
    fn assess_in_turn(&mut self, request: &Waiting, passed: &mut Vec<Passed>) -> Result<Admission, Held> {
        self.world.rank(&request.binding.spec.hat);

        loop {
            let admission = assess(&self.world, request.id(), &request.binding, self.now)?;
            if passed.is_empty() {
                return Ok(admission);
            }

            let has_reserved = admission.placements().any(|placement| {
                let share = share(&self.world, &request.binding.spec.hat, placement);
                let usage = Usage {
                    devices: placement.devices.clone(),
                    share: share.map(|share| share.bytes),
                    resources: admission.resources,
                    ends: None,
                };
                self.reserve_for_one_of(passed, &request.binding, &placement.node, &usage)
            });
            if !has_reserved {
                return Ok(admission);
            }
        }
    }

    /// `None` if no end of a term makes room for the request.
    pub(super) fn passed(&self, request: Waiting) -> Option<Passed> {
        let promise = self.reservation_for(&request)?;

        Some(Passed { may_be_first: self.is_first(&request, &promise), request })
    }

    /// Makes a reservation for the first of these requests that a binding would delay with a usage of a node. Returns whether it did.
    pub(super) fn reserve_for_one_of(
        &mut self,
        passed: &mut Vec<Passed>,
        by: &HatBinding,
        node: &str,
        usage: &Usage,
    ) -> bool {
        loop {
            let is_due = |it: &Passed| {
                (it.may_be_first || self.stays_behind(&it.request, by)) && self.is_delayed(&it.request, by, node, usage)
            };
            let Some(position) = passed.iter().position(is_due) else { return false };

            let request = &passed[position].request;
            match self.reservation_for(request).filter(|_| self.is_promisable(request)) {
                Some(found) if self.is_first(request, &found) || self.stays_behind(request, by) => {
                    passed.remove(position);
                    self.make_promise(found);
                    return true;
                }
                Some(_) => passed[position].may_be_first = false,
                None => _ = passed.remove(position),
            }
        }
    }

    pub(super) fn is_delayed(&self, request: &Waiting, by: &HatBinding, node: &str, usage: &Usage) -> bool {
        let found = self.demand(request).zip(self.world.node(node));

        found.is_some_and(|(demand, node)| {
            demand.is_delayed_by(&self.world, node, usage) || demand.needs_the_volume_of(&self.world, by)
        })
    }

    /// The requests that have a reservation in a class, each with its start.
    fn reserved_in(&self, class: Class) -> impl Iterator<Item = (&HatBinding, Timestamp)> {
        let all = self.world.reservations().map(|(_, binding, reservation)| (binding, reservation.starts_by.0));

        all.filter(move |(binding, _)| Class::of(&self.world, binding) == Some(class))
    }

    fn is_first(&self, request: &Waiting, promise: &Promise) -> bool {
        self.reserved_in(request.class).all(|(_, other)| promise.0.iter().all(|(_, own)| own.starts_by.0 < other))
    }

    /// Whether the wearer of a request, with that and all its reservations, would hold no more than the wearer of another binding does.
    fn stays_behind(&self, request: &Waiting, other: &HatBinding) -> bool {
        let world = &self.world;

        // The part of a card that a share will be is not known yet.
        let amount = |binding: &HatBinding| {
            let devices = world.hat(&binding.spec.hat).map_or(0, |hat| device_count(&hat.spec, &binding.spec));
            request.class.amount(1, devices * WHOLE)
        };

        let reserved = self.reserved_in(request.class).map(|(binding, _)| binding);
        let own = reserved.filter(|binding| binding.spec.wearer.spiffe_id == request.binding.spec.wearer.spiffe_id);
        let wanted = own.map(amount).sum::<usize>() + amount(&request.binding) * starting_with(world, &request.binding);

        Class::of(world, other) == Some(request.class)
            && held_by_wearer_of(world, &request.binding) + wanted <= held_by_wearer_of(world, other)
    }

    /// Whether no rule holds a request, now or when its node is free.
    pub(super) fn is_promisable(&self, waiting: &Waiting) -> bool {
        let Ok((policy, hat)) = known(&self.world, &waiting.binding) else { return false };
        let (world, now) = (&self.world, self.now.wall);
        let request = Request { world, id: waiting.id(), binding: &waiting.binding, hat, policy, now };

        world.rules.shares_by(SharingRule::Reservations)
            && can_be_promised(&request)
            && admit(world.rules, &request).is_ok()
            && Gang::of(world, &waiting.binding)
                .is_none_or(|gang| gang.worn.is_empty() && others_are_eligible(world, &gang, waiting.id(), now).is_ok())
    }

    pub(super) fn reservation_for(&self, request: &Waiting) -> Option<Promise> {
        let demand = self.demand(request).filter(|demand| !has_failing_expression(&self.world, demand))?;

        Some(Promise(match Gang::of(&self.world, &request.binding) {
            Some(gang) => best_reservations(&self.world, &demand, &gang)?,
            None => vec![(request.id().clone(), best_reservation(&self.world, &demand)?)],
        }))
    }

    fn demand<'a>(&self, request: &'a Waiting) -> Option<Demand<'a>> {
        Demand::of(&self.world, request.id(), &request.binding, self.now).ok().flatten()
    }

    fn make_promise(&mut self, promise: Promise) {
        for (id, reservation) in promise.0 {
            self.set_reservation(&id, Some(reservation));
        }
    }

    fn set_reservation(&mut self, id: &Id, reservation: Option<Reservation>) {
        let Some(known) = self.world.status(id).filter(|known| known.reservation != reservation) else { return };
        let status = HatBindingStatus { reservation, ..known.clone() };

        self.act(Action::SetStatus { binding: id.to_string(), status: Box::new(status) });
    }

    /// Looks at a reservation again when a hat has been stopping for too long.
    pub(super) fn wake_when_stuck(&mut self, binding: &HatBinding) {
        if status_of(binding).reservation.is_none() {
            return;
        }

        let times = self.world.stopping_hats().filter_map(stuck_at);
        if let Some(time) = times.filter(|time| *time > self.now.wall).min() {
            self.wake_at(time);
        }
    }
}
