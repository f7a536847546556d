//! The decision for a world that lacks some kinds. It ends what is due, and admits and grants nothing.

use std::collections::BTreeSet;

use hatrack_api::hat::SuccessionPolicy;
use hatrack_api::hat_binding::{HatBinding, Phase};

use super::Decision;
use crate::action::{Action, Plan};
use crate::lapses::possible_scopes;
use crate::lifecycle::Cause;
use crate::moment::Moment;
use crate::objects::{is_finalized, status_of};
use crate::succession;
use crate::types::{Listed, Rules, Scope};
use crate::world::{Id, NameTask, World};

/// Ends the bindings that were released or revoked, or whose term is over. The plan concludes nothing and has no time to wake at.
///
/// An end is final, so a term that may be renewed is left alone until that is known. Its grants [lapse](crate::lapses) meanwhile.
pub fn decide_endings(world: &World, now: Moment, listed: Listed) -> Plan {
    if !listed.bindings {
        return Plan::default();
    }
    let mut decision = Decision::new(world.clone(), Rules::default(), now, 0);
    for id in world.bindings.keys().filter(|id| !world.is_set_aside(id)) {
        decision.end(id, listed);
    }
    if listed.nodes {
        decision.each_name(NameTask::Assign, Decision::assign);
    }
    // Withdrawals go first and side by side: the records may be the kind that fails.
    decision.actions.sort_by_key(|action| match action {
        Action::Withdraw { .. } => 0,
        Action::Assign { .. } => 2,
        Action::Unfinalize { .. } => 3,
        _ => 1,
    });
    Plan { actions: decision.actions, questions: decision.questions, ..Plan::default() }
}

impl Decision {
    fn end(&mut self, id: &Id, listed: Listed) {
        if self.world.is_live(id) {
            self.finish_recorded(id);
        }
        let Some(binding) = self.world.bindings.get(id).cloned() else { return };
        if status_of(&binding).phase.is_ended() {
            if self.is_deleted(id) && is_finalized(&binding) && !self.has_uncopied_verdict(id) {
                self.withdraw_all(id, &binding, listed);
                self.act(Action::Unfinalize { binding: id.to_string() });
            }
            return;
        }
        let due = self.release_or_revocation(id, &binding).or_else(|| self.certain_term_end(id, &binding, listed));
        let Some((cause, message)) = due else { return };
        if cause != Cause::Renewed {
            self.withdraw_all(id, &binding, listed);
        }
        self.make_transition(id, binding, cause, &message, None);
    }

    /// The end or the renewal of a term, if the missing kinds cannot change it. They can change whether a waiting request is admitted, and whether
    /// the node is cordoned.
    fn certain_term_end(&mut self, id: &Id, binding: &HatBinding, listed: Listed) -> Option<(Cause, String)> {
        let status = status_of(binding);
        status.expires_at.as_ref().filter(|ends| ends.0 <= self.now.wall)?;
        let name = binding.spec.hat.as_str();
        let renews = binding.spec.term_seconds.is_none()
            && self.world.hat(name).map_or(!listed.hats, |hat| succession::policy(hat) == SuccessionPolicy::Renew);
        let waits = |id: &Id| self.world.status(id).is_some_and(|status| status.phase == Phase::Pending);
        let is_contested = self.world.is_fair() && !self.world.waiting.is_empty();
        let is_open = || {
            !(listed.hats && listed.policy)
                || (status.node_name.is_some() && (!listed.nodes || is_contested))
                || self.world.live_of_hat.get(name).into_iter().flatten().any(waits)
        };
        if status.phase == Phase::Active && renews && is_open() {
            return None;
        }
        self.term_end(id, binding)
    }

    fn withdraw_all(&mut self, id: &Id, binding: &HatBinding, listed: Listed) {
        let mut scopes: BTreeSet<Scope> = self.world.grants_of(id).map(|grant| grant.scope.clone()).collect();
        if !listed.grants {
            scopes.extend(possible_scopes(&self.world, binding));
        }
        for scope in scopes {
            self.act(Action::Withdraw { binding: id.to_string(), scope });
        }
    }
}
