//! Limits how often the counts in the statuses of hats and of the policy are written.
//!
//! They change with each binding, and the status of a hat lists thousands of wearers. No rule reads them, so they can wait.

use std::time::Duration;

use hatrack_hats::{Action, World};

/// Shortest time between two plans that write counts.
const PERIOD: Duration = Duration::from_secs(1);

/// Times are since boot.
#[derive(Default)]
pub struct Counts {
    not_before: Duration,
    are_deferred: bool,
}

impl Counts {
    /// Removes the actions that have to wait from a plan for this world, and returns them.
    pub fn defer(&mut self, actions: &mut Vec<Action>, world: &World, now: Duration) -> Vec<Action> {
        let mut deferred = vec![];
        if now < self.not_before {
            deferred.extend(actions.extract_if(.., |action| changes_only_counts(action, world)));
        } else if actions.iter().any(|action| changes_only_counts(action, world)) {
            self.not_before = now.saturating_add(PERIOD);
        }
        self.are_deferred = !deferred.is_empty();
        deferred
    }

    /// When the deferred counts can be written.
    pub fn due(&self) -> Option<Duration> {
        self.are_deferred.then_some(self.not_before)
    }
}

fn changes_only_counts(action: &Action, world: &World) -> bool {
    match action {
        Action::SetHatStatus { hat, status } => world
            .hat(hat)
            .and_then(|hat| hat.status.as_ref())
            .is_some_and(|known| known.conditions == status.conditions && known.verdicts == status.verdicts),
        Action::SetPolicyStatus { status } => {
            world.policy().and_then(|policy| policy.status.as_ref()).is_some_and(|known| {
                known.new_hats == status.new_hats
                    && known.bootstrapped == status.bootstrapped
                    && known.verdicts == status.verdicts
                    && known.swaps_complete_since == status.swaps_complete_since
            })
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn world() -> World {
        let mut world = World::default();
        world.observe_hat(
            from_value(json!({"metadata": {"name": "h"}, "spec": {"authority": {}}, "status": {}})).unwrap(),
        );
        world.observe_policy(from_value(json!({"metadata": {"name": "default"}, "spec": {}, "status": {}})).unwrap());
        world
    }

    fn hat(status: Value) -> Action {
        Action::SetHatStatus { hat: "h".to_owned(), status: from_value(status).unwrap() }
    }

    fn policy(status: Value) -> Action {
        Action::SetPolicyStatus { status: from_value(status).unwrap() }
    }

    #[test]
    fn counts_are_written_at_once_and_then_once_in_a_period() {
        let plan = vec![hat(json!({"currentWearers": ["a"]})), policy(json!({"activeBindings": 1}))];
        let (world, mut counts) = (world(), Counts::default());
        let mut at = |now| (counts.defer(&mut plan.clone(), &world, now).len(), counts.due());
        assert_eq!(at(Duration::ZERO), (0, None));
        assert_eq!(at(PERIOD / 2), (2, Some(PERIOD)));
        assert_eq!(at(PERIOD), (0, None));
    }

    #[test]
    fn what_the_rules_read_never_waits() {
        let at = "2026-01-01T00:00:00Z";
        let quorum = json!({"type": "QuorumReached", "status": "True", "reason": "Quorum", "message": "", "lastTransitionTime": at});
        let mut plan = vec![
            hat(json!({"conditions": [quorum]})),
            policy(json!({"bootstrapped": ["h"]})),
            policy(json!({"newHats": [{"name": "h", "createdAt": at}]})),
            Action::Finalize { binding: "b".to_owned() },
        ];
        let mut counts = Counts { not_before: PERIOD, are_deferred: false };
        assert_eq!(counts.defer(&mut plan, &world(), Duration::ZERO), []);
    }
}
