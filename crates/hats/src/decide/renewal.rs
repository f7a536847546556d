//! Whether the term of a hat with the succession `Renew` starts again.
//!
//! It does unless the node is cordoned, or a request for the hat would be admitted in its place. Under fair sharing, a renewal also gives way to a
//! reservation, and to the requests for other hats whose wearers hold no more than its own wearer does without it.

use std::collections::HashSet;

use hatrack_api::hat::SuccessionPolicy;
use hatrack_api::hat_binding::{HatBinding, Phase};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::queue::{Queue, Waiting};
use super::{Decision, assess};
use crate::action::Action;
use crate::objects::status_of;
use crate::placement::backfill::delays_nobody;
use crate::probation::Verdicts;
use crate::succession;
use crate::turns::{Class, Standing};
use crate::types::SharingRule;
use crate::world::room::Usage;
use crate::world::{Holding, Id, NodeView, World};

impl Decision {
    pub(super) fn may_renew(&mut self, id: &Id, binding: &HatBinding) -> bool {
        if !self.is_renewable(id, binding) {
            return false;
        }
        if self.world.waiting.is_empty() {
            return true;
        }

        match Class::of(&self.world, binding).filter(|_| self.world.is_fair()) {
            Some(class @ Class::Devices(_)) => self.renews_in_turn(id, binding, class),
            Some(Class::Cores) => !self.blocks_a_request(id, binding) && self.renews_in_turn(id, binding, Class::Cores),
            None => !self.blocks_a_request(id, binding),
        }
    }

    fn is_renewable(&self, id: &Id, binding: &HatBinding) -> bool {
        let status = status_of(binding);
        let node = status.node_name.as_ref().and_then(|name| self.world.node(name));
        let is_cordoned = node.is_some_and(NodeView::is_cordoned) && self.world.rules.shares_by(SharingRule::Cordon);
        let renews = self.world.hat(&binding.spec.hat).is_some_and(|hat| {
            hat.metadata.deletion_timestamp.is_none() && succession::policy(hat) == SuccessionPolicy::Renew
        });

        renews
            && status.phase == Phase::Active
            && binding.spec.term_seconds.is_none()
            && !is_cordoned
            && self.world.unreadable_binding(id).is_none()
            && Verdicts::on_wearer_of(&self.world, binding).probation(self.now.wall).is_none()
            && self.world.policy.is_some()
            && self.may_be_active(id, binding)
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

    fn renews_in_turn(&mut self, id: &Id, binding: &HatBinding, class: Class) -> bool {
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
        let ahead = self.waiting_ahead(binding, class, &with);
        if ahead.iter().any(|request| !without.waiting.contains(&request.key)) {
            return false;
        }

        let mut shapes = HashSet::new();
        let passed = ahead.into_iter().filter(|request| self.is_promisable(request) && shapes.insert(request.shape()));
        let mut passed: Vec<Waiting> = passed.collect();
        while self.reserve_for_one_of(&mut passed, node, &usage) {}

        !delays_somebody(self)
    }

    /// A world after all requests that fit have been admitted.
    fn after_turns(&self, world: World) -> World {
        let mut trial = Self::new(world, self.world.rules, self.now, usize::MAX);
        trial.start_reserved();
        trial.take_turns(Queue::new(&trial.world, trial.world.waiting.iter(), self.now.wall));

        trial.world
    }

    /// The requests that still wait in the world `after`, and whose turn comes before the renewal of a binding.
    fn waiting_ahead(&self, binding: &HatBinding, class: Class, after: &World) -> Vec<Waiting> {
        let wearer = &binding.spec.wearer.spiffe_id;
        let own = class.amount(Holding { bindings: 1, devices: status_of(binding).devices.len() });
        let held = Standing::of(after, wearer, class, self.now.wall).held.saturating_sub(own);

        let ahead = Queue::new(after, after.waiting.iter(), self.now.wall).filter(|(turn, request)| {
            let spec = &request.binding.spec;
            turn.held <= held || spec.hat == binding.spec.hat || spec.wearer.spiffe_id == *wearer
        });
        ahead.filter_map(|(_, request)| Waiting::of(&self.world, &request.key)).collect()
    }
}
