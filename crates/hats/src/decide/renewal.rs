//! Whether the term of a hat with the succession `Renew` starts again.
//!
//! It does unless the node is cordoned, or a request for the hat would be admitted in its place. Under fair sharing, a renewal also gives way to a
//! reservation, and to the requests for other hats whose wearers hold no more than its own wearer does without it.

use std::collections::HashSet;

use hatrack_api::hat_binding::{HatBinding, Phase};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::queue::{Queue, Waiting};
use super::{Decision, assess};
use crate::action::Action;
use crate::objects::status_of;
use crate::placement::backfill::delays_nobody;
use crate::probation::Verdicts;
use crate::succession;
use crate::turns::{Class, goes_before_renewal};
use crate::types::SharingRule;
use crate::world::room::Usage;
use crate::world::{Id, NodeView, World};

/// What becomes of a hat at the end of its term.
pub(super) enum Renewal {
    Granted,
    /// For this reason, although the hat renews.
    Refused(&'static str),
    /// The binding has no claim to another term.
    None,
}

impl Decision {
    pub(super) fn renewal(&mut self, id: &Id, binding: &HatBinding) -> Renewal {
        let node = status_of(binding).node_name.as_ref().and_then(|name| self.world.node(name));

        if !self.is_renewable(id, binding) {
            Renewal::None
        } else if node.is_some_and(NodeView::is_cordoned) && self.world.rules.shares_by(SharingRule::Cordon) {
            Renewal::Refused("its node is cordoned")
        } else if self.world.waiting.is_empty() || self.is_in_nobodys_way(id, binding) {
            Renewal::Granted
        } else {
            Renewal::Refused("it is the turn of another request")
        }
    }

    fn is_renewable(&self, id: &Id, binding: &HatBinding) -> bool {
        self.world.hat(&binding.spec.hat).is_some_and(|hat| succession::renews(hat, binding))
            && status_of(binding).phase == Phase::Active
            && self.world.unreadable_binding(id).is_none()
            && Verdicts::on_wearer_of(&self.world, binding).probation(self.now.wall).is_none()
            && self.world.policy.is_some()
            && self.may_be_active(id, binding)
    }

    fn is_in_nobodys_way(&mut self, id: &Id, binding: &HatBinding) -> bool {
        match Class::of(&self.world, binding).filter(|_| self.world.is_fair()) {
            Some(Class::Devices(_)) => self.renews_in_turn(id, binding),
            Some(Class::Cores) => !self.blocks_a_request(id, binding) && self.renews_in_turn(id, binding),
            None => !self.blocks_a_request(id, binding),
        }
    }

    /// Whether a request for the hat would be admitted if this binding ended, and only then.
    fn blocks_a_request(&self, id: &Id, binding: &HatBinding) -> bool {
        let [with, without] = self.with_and_without(id, binding);
        let others = self.world.live_of_hat.get(binding.spec.hat.as_str()).into_iter().flatten();

        others.filter(|other| *other != id).any(|other| {
            let is_admitted = |world: &World| {
                let request = world.bound(other).filter(|binding| status_of(binding).phase == Phase::Pending)?;
                Some(assess(world, other, request, self.now).is_ok())
            };
            is_admitted(&without) == Some(true) && is_admitted(&with) == Some(false)
        })
    }

    /// The world if the binding stays, and if it ends. Hats that are already stopping make room in either case.
    fn with_and_without(&self, id: &Id, binding: &HatBinding) -> [World; 2] {
        let mut with = self.world.clone();
        with.assume_stopped(self.now);

        let mut ended = status_of(binding).clone();
        (ended.phase, ended.ended_at) = (Phase::Expired, Some(Time(self.now.wall)));
        let mut without = with.clone();
        without.apply(&Action::SetStatus { binding: id.to_string(), status: Box::new(ended) }, self.now.steady);
        without.assume_stopped(self.now);

        [with, without]
    }

    fn renews_in_turn(&mut self, id: &Id, binding: &HatBinding) -> bool {
        let status = status_of(binding);
        let Some(node) = &status.node_name else { return !self.blocks_a_request(id, binding) };
        let usage = Usage { ends: self.end_of_term(binding), ..Usage::of(status) };
        let delays_somebody = |decision: &Self| {
            let world = &decision.world;
            world.node(node).is_some_and(|node| !delays_nobody(world, node, id, &usage, decision.now))
        };

        self.review_reservations();
        if delays_somebody(self) {
            return false;
        }

        let [with, without] = self.with_and_without(id, binding).map(|world| self.after_turns(world));
        let ahead = self.waiting_ahead(binding, &with.world);
        if ahead.iter().any(|request| !without.world.waiting.contains(&request.key)) {
            return false;
        }

        let mut shapes = HashSet::new();
        let eligible =
            ahead.into_iter().filter(|request| without.is_promisable(request) && shapes.insert(request.shape()));
        let (passed, held): (Vec<_>, Vec<_>) = eligible.partition(|request| self.is_promisable(request));

        // These need the place of this wearer first, and then the devices of others.
        if held.iter().any(|request| {
            self.is_delayed(request, binding, node, &usage) && without.reservation_for(request).is_some()
        }) {
            return false;
        }

        let mut passed = passed.into_iter().filter_map(|request| self.passed(request)).collect();
        while self.reserve_for_one_of(&mut passed, binding, node, &usage) {}
        !delays_somebody(self)
    }

    /// A trial in which all requests that fit have been admitted.
    fn after_turns(&self, world: World) -> Self {
        let mut trial = Self::new(world, self.world.rules, self.now, usize::MAX);
        trial.start_reserved();
        trial.take_turns(Queue::new(&trial.world, trial.world.waiting.iter(), self.now.wall));

        trial
    }

    /// The requests that still wait in the world `after`, and whose turn comes before the renewal of a binding.
    fn waiting_ahead(&self, binding: &HatBinding, after: &World) -> Vec<Waiting> {
        let queue = Queue::new(after, after.waiting.iter(), self.now.wall);
        let ahead = queue.filter(|request| goes_before_renewal(after, &request.binding, binding));

        ahead.filter_map(|request| Waiting::of(&self.world, &request.key)).collect()
    }
}
