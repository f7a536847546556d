//! The conditions that exist only while something is wrong: `Healthy` of a binding, and `RequirementsValid` of a hat.

use hatrack_api::hat::condition::REQUIREMENTS_VALID;
use hatrack_api::health::CONDITION;
use hatrack_service::untrusted::clean;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::Decision;
use crate::action::Action;
use crate::health;
use crate::lifecycle::{condition_of, set_condition};
use crate::world::Id;

impl Decision {
    /// Copies the problem that a node reports into the status of the binding. A new message alone waits for [`crate::Periods::text`].
    pub(super) fn update_health(&mut self, id: &Id) {
        let Some(status) = self.world.status(id) else { return };
        let known = condition_of(&status.conditions, CONDITION);
        let wanted = health::of_binding(&self.world, id, self.now.steady).map(|(node, problem)| {
            let same = known.filter(|known| known.status == problem.reason.status());
            Condition {
                type_: CONDITION.to_owned(),
                status: problem.reason.status().to_owned(),
                reason: problem.reason.as_str().to_owned(),
                message: health::message(problem, node),
                last_transition_time: same.map_or(Time(self.now.wall), |same| same.last_transition_time.clone()),
                observed_generation: None,
            }
        });
        if known == wanted.as_ref() {
            return;
        }
        let has_same_reason = known.map(|known| &known.reason) == wanted.as_ref().map(|wanted| &wanted.reason);
        let due = self.world.status_written.get(id).map(|at| at.saturating_add(self.world.periods.text));
        if let Some(due) = due.filter(|due| has_same_reason && *due > self.now.steady) {
            return self.wake_after(due.saturating_sub(self.now.steady));
        }
        let mut status = Box::new(status.clone());
        status.conditions.retain(|condition| condition.type_ != CONDITION);
        status.conditions.extend(wanted);
        self.act(Action::SetStatus { binding: id.to_string(), status });
    }

    pub(super) fn update_requirements_condition(&self, hat: &str, conditions: &mut Vec<Condition>) {
        match health::flaw(&self.world, hat) {
            Some(flaw) => {
                let now = Time(self.now.wall);
                set_condition(
                    conditions,
                    REQUIREMENTS_VALID,
                    false,
                    "InvalidExpression",
                    clean(&flaw.to_string()),
                    now,
                );
            }
            None => conditions.retain(|condition| condition.type_ != REQUIREMENTS_VALID),
        }
    }
}
