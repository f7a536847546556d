//! Deletes a binding whose program has stopped its heartbeat, as that program would have done.
//!
//! The deletion comes before the record, and succeeds only if the binding is unchanged. A watch that is late therefore ends no hat.

use std::time::Duration;

use super::Decision;
use crate::action::Action;
use crate::world::Id;

impl Decision {
    pub(super) fn delete_if_silent(&mut self, id: &Id) {
        match self.grace_left(id).filter(|_| !self.is_deleted(id)) {
            Some(Duration::ZERO) => self.act(Action::Delete { binding: id.to_string() }),
            Some(left) => self.wake_after(left),
            None => {}
        }
    }

    /// The message for the record of a deleted binding.
    pub(super) fn why_deleted(&self, id: &Id) -> String {
        match self.heartbeat_grace(id).filter(|_| self.grace_left(id) == Some(Duration::ZERO)) {
            Some(grace) => format!("the binding was deleted: its program was silent for {} s", grace.as_secs()),
            None => "the binding was deleted".to_owned(),
        }
    }

    fn heartbeat_grace(&self, id: &Id) -> Option<Duration> {
        let heartbeat = self.world.bound(id)?.spec.heartbeat.as_ref()?;
        u64::try_from(heartbeat.grace_seconds).ok().map(Duration::from_secs)
    }

    fn grace_left(&self, id: &Id) -> Option<Duration> {
        let silence = self.now.steady.saturating_sub(*self.world.heard.get(id)?);
        Some(self.heartbeat_grace(id)?.saturating_sub(silence))
    }
}
