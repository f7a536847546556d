//! Removes ended bindings and old records.

use super::Decision;
use crate::action::Action;
use crate::moment::seconds_after;
use crate::objects::{is_finalized, status_of};
use crate::world::Id;
use crate::{probation, retention};

impl Decision {
    /// Removes an ended binding: at once if it was deleted, else after `ttlSecondsAfterEnd`. Until then it shows whether its units have stopped.
    pub(super) fn remove_ended(&mut self, id: &Id) {
        let ttl = self.world.policy.as_ref().and_then(|policy| policy.spec.ttl_seconds_after_end);
        if !self.world.ended.contains(id) || self.world.is_set_aside(id) {
            return;
        }
        self.delete_if_silent(id);
        let Some(binding) = self.world.bound(id) else { return };
        if binding.metadata.deletion_timestamp.is_some() {
            if is_finalized(binding) && !self.has_uncopied_verdict(id) {
                self.act(Action::Unfinalize { binding: id.to_string() });
            }
            return;
        }
        let ended = status_of(binding).ended_at.as_ref().map(|ended| ended.0);
        self.update_health(id);
        let (Some(ttl), Some(ended)) = (ttl, ended) else { return };
        let expires = seconds_after(ended, ttl);
        if expires <= self.now.wall {
            self.act(Action::Delete { binding: id.to_string() });
        } else {
            self.wake_at(expires);
        }
    }

    pub(super) fn has_uncopied_verdict(&self, id: &Id) -> bool {
        probation::depends_on(&self.world, &id.to_string(), self.now.wall)
    }

    /// Whether a record is needed depends on its neighbours, so a world that has evicted some leaves this to a [`retention::Scan`].
    pub(super) fn collect_records(&mut self) {
        if self.world.evicted_swaps().is_some() {
            return;
        }

        for swap in retention::expired(&self.world, self.now.wall) {
            self.act(Action::Collect { swap });
        }
    }
}
