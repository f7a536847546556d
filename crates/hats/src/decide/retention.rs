//! Removes ended bindings and old records.

use hatrack_api::HatSwapSpec;
use hatrack_api::hat_policy::throttle as default;
use hatrack_api::hat_swap::SwapEvent;
use jiff::{SignedDuration, Timestamp};

use super::Decision;
use crate::action::Action;
use crate::moment::seconds_after;
use crate::objects::{created, is_finalized, name_of, status_of};
use crate::record::throttled_name;
use crate::request::Limits;
use crate::world::{Id, RecordName};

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
            if is_finalized(binding) {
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

    /// Deletes the records that are older than `swapRetentionDays` and no longer needed.
    pub(super) fn collect_records(&mut self) {
        let Some(policy) = &self.world.policy else { return };
        let days = policy.spec.swap_retention_days.unwrap_or(default::SWAP_RETENTION_DAYS);
        let limit = SignedDuration::from_hours(days.saturating_mul(24));
        let oldest = self.now.wall.saturating_sub(limit).unwrap_or(Timestamp::MIN);
        let old = self.world.records.until(oldest);
        let old = old.filter(|(name, swap)| !self.completes_history(name, oldest) && !self.is_needed(name, &swap.spec));
        let old: Vec<String> = old.map(|(_, swap)| name_of(&swap.metadata).to_owned()).collect();
        for swap in old {
            self.act(Action::Collect { swap });
        }
    }

    /// Whether a neighbouring record of the binding is kept. The record before it says who wore the hat until then, and neither is complete without
    /// the other.
    fn completes_history(&self, name: &RecordName, oldest: Timestamp) -> bool {
        let RecordName::Transition(id, number) = name else { return false };
        let is_kept = |record: &HatSwapSpec| record.occurred_at.0 > oldest || self.is_sticky(record);
        let records = &self.world.records;
        let neighbours = [records.before(id, *number), records.after(id, *number).next()];
        neighbours.into_iter().flatten().any(|(_, swap)| is_kept(&swap.spec))
    }

    /// Whether a record is needed at any age:
    ///
    /// * The last transition of a binding and the last grant of its quorum restore a lost status.
    /// * The record of the present hold prevents a second one.
    /// * A SwapOff is needed for cooldown, attribution, and older requests for a hat without succession.
    fn is_needed(&self, name: &RecordName, record: &HatSwapSpec) -> bool {
        let uid = record.binding_ref.as_ref().map(|binding| binding.uid.as_str()).unwrap_or_default();
        let id = Id::from(uid);
        let restores = |number: i64| {
            let mut later = self.world.records.after(&id, number);
            match record.event {
                SwapEvent::QuorumGrant => later.all(|(_, swap)| swap.spec.event != SwapEvent::QuorumGrant),
                _ => later.next().is_none(),
            }
        };
        let holds = |name: &str, transitions: i64| {
            record.throttle_name.as_ref().is_some_and(|rule| throttled_name(uid, transitions, rule) == name)
        };
        let is_last = self.world.status(&id).is_some_and(|status| match name {
            RecordName::Transition(_, number) => restores(*number),
            RecordName::Other(name) => !status.phase.is_ended() && holds(name, status.transitions),
        });
        is_last || (record.event == SwapEvent::SwapOff && (self.affects_admission(record) || self.is_sticky(record)))
    }

    /// Whether a SwapOff can still hold requests: during the cooldown, and while an older request for the hat waits.
    fn affects_admission(&self, end: &HatSwapSpec) -> bool {
        let limits = Limits::of(self.world.hat(&end.hat), self.world.policy.as_ref().map(|policy| &policy.spec));
        let mut waiting = self.world.live_of_hat.get(end.hat.as_str()).into_iter().flatten();
        let off = end.occurred_at.0;
        seconds_after(off, limits.cooldown) > self.now.wall
            || waiting.any(|id| self.world.bound(id).is_some_and(|binding| created(&binding.metadata) <= off))
    }

    /// Whether actions with the hat are still attributed to its previous wearer.
    fn is_sticky(&self, record: &HatSwapSpec) -> bool {
        let sticky = record.outcome.as_ref().and_then(|outcome| outcome.sticky_attribution_ends_at.as_ref());
        record.event == SwapEvent::SwapOff && sticky.is_some_and(|until| until.0 > self.now.wall)
    }
}
