//! Decides which hats are worn, and updates their records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hatrack_api::cluster_node::{Device, HatAssignment, WornState};
use hatrack_api::share::can_hold;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::desired::{Desired, LeaseState, Limits, desired};
use super::record::{End, Record, RecordFile, Renewed, Stage};
use super::service_files::ServiceFiles;
use super::target;
use super::wearer_id::WearerId;
use crate::cleanup::States;
use crate::clock::{Clock, since_boot};
use crate::lease::{LeaseStatus, Renewal};
use crate::observe::Observation;
use crate::shares::Overused;

/// What the other tasks know about the devices.
#[derive(Clone, Copy)]
pub struct Devices<'a> {
    pub observation: Option<&'a Observation>,
    pub cleanup: &'a States,
    pub overused: &'a Overused,
}

impl<'a> Devices<'a> {
    pub fn all(self) -> &'a [Device] {
        self.observation.map_or(&[], |observation| &observation.inventory().devices)
    }
}

/// An assigned hat without a record, as it is reported.
pub struct NotStarted {
    pub state: WornState,
    pub message: String,
    pub since: Option<Time>,
}

/// Decides which hats are worn.
pub struct Planner {
    limits: Limits,
    /// By UID of the binding, assignments with an invalid name.
    pub invalid: BTreeMap<String, NotStarted>,
    /// By UID of the binding, assignments that may not start yet.
    pub waiting: BTreeMap<String, NotStarted>,
    /// When the plan may change without an event, as time since boot.
    pub next: Option<Duration>,
}

impl Planner {
    pub fn new(limits: Limits) -> Self {
        Self { limits, invalid: BTreeMap::new(), waiting: BTreeMap::new(), next: None }
    }

    /// Updates the records. `assigned` is `None` while the assignments are unknown: then running hats continue until
    /// their deadline.
    pub fn plan(
        &mut self,
        records: &mut RecordFile,
        assigned: Option<Vec<HatAssignment>>,
        lease: &LeaseStatus,
        devices: Devices<'_>,
        clock: &Clock,
        files: &ServiceFiles,
    ) {
        if let Some(renewal) = lease.renewed {
            records.renewed = Some(renewed(records.renewed, renewal));
        }
        let now = since_boot();
        let lease = LeaseState {
            now,
            renewed: records.renewed,
            is_confirmed: lease.renewed.is_some(),
            next_fence: lease.next_fence,
            limits: self.limits,
        };
        self.next = None;
        let is_known = assigned.is_some();
        let assigned =
            assigned.unwrap_or_else(|| records.records.values().map(|record| record.assignment.clone()).collect());
        let mut planned = BTreeSet::new();
        let (invalid, waiting) = (std::mem::take(&mut self.invalid), std::mem::take(&mut self.waiting));
        for assignment in assigned {
            let uid = assignment.binding.clone();
            if !planned.insert(uid.clone()) {
                continue;
            }
            if let Err(message) = WearerId::of(&assignment) {
                let state = if assignment.is_worn() { WornState::Failed } else { WornState::Stopped };
                let since = invalid.get(&uid).and_then(|before| before.since.clone());
                self.invalid.insert(uid, NotStarted { state, message, since });
                continue;
            }
            let record = records.records.get(&uid);
            let ends =
                if is_known { end_of_term(&assignment, now, clock) } else { record.and_then(|record| record.ends) };
            let mut desired = desired(Some(&assignment), ends, record, &lease);
            if matches!(desired, Desired::Wear { .. }) && needs_a_held_device(records, &assignment, devices.all()) {
                desired = Desired::Wait { reason: "waiting for another hat to release its devices", until: None };
            }
            let is_live = record.is_some_and(|record| record.stage != Stage::Ended);
            if matches!(desired, Desired::Wear { .. }) && !is_live && !devices.cleanup.allow(&assignment) {
                desired = Desired::Wait { reason: "waiting for its phones to be cleaned and recorded", until: None };
            }
            // An ended hat starts again only by a current assignment, not by an old one in its record.
            let has_ended = records.records.get(&uid).is_some_and(|record| record.stage == Stage::Ended);
            if is_known || !has_ended {
                self.update(records, &uid, Some((assignment, ends)), &desired, now, files);
            }
            if let Desired::Wait { reason, until } = desired {
                self.plan_at(until);
                if !records.records.contains_key(&uid) {
                    let since = waiting.get(&uid).and_then(|before| before.since.clone());
                    let (state, message) = (WornState::Starting, reason.to_owned());
                    self.waiting.insert(uid, NotStarted { state, message, since });
                }
            }
        }
        let removed: Vec<String> = records.records.keys().filter(|uid| !planned.contains(*uid)).cloned().collect();
        for uid in removed {
            self.update(records, &uid, None, &Desired::End(End::Asked), now, files);
        }
    }

    /// Updates the record of one binding. `assignment` comes with the end of its term, as time since boot.
    fn update(
        &mut self,
        records: &mut RecordFile,
        uid: &str,
        assignment: Option<(HatAssignment, Option<Duration>)>,
        desired: &Desired,
        now: Duration,
        files: &ServiceFiles,
    ) {
        let fence = records.renewed.map_or(0, |renewed| renewed.transitions);
        if let Desired::Wear { until } = desired {
            self.plan_at(Some(*until));
        }
        let Some(record) = records.records.get_mut(uid) else {
            if let Some((assignment, ends)) = assignment {
                let (stage, end) = match desired {
                    Desired::Wear { .. } => (Stage::Starting, None),
                    Desired::End(end) => (Stage::Ended, Some(*end)),
                    Desired::Wait { .. } => return,
                };
                let record = Record { end, ..Record::new(assignment, ends, fence, stage) };
                records.records.insert(uid.to_owned(), record);
            }
            return;
        };
        if let Some((assignment, ends)) = assignment {
            (record.assignment, record.ends) = (assignment, ends);
        }
        match desired {
            Desired::End(end) => target::end(record, *end, now),
            Desired::Wear { .. } if record.stage == Stage::Ended => {
                (record.stage, record.end, record.ending_since) = (Stage::Starting, None, None);
                (record.ordered, record.has_own_units, record.transitions) = (false, false, fence);
            }
            // An earlier agent planned to start the hat but had not asked systemd yet.
            Desired::Wait { .. } if record.stage == Stage::Starting && !record.ordered => {
                files.remove(record);
                records.records.remove(uid);
            }
            Desired::Wear { .. } | Desired::Wait { .. } => {}
        }
    }

    fn plan_at(&mut self, time: Option<Duration>) {
        self.next = [self.next, time].into_iter().flatten().min();
    }
}

fn renewed(before: Option<Renewed>, renewal: Renewal) -> Renewed {
    let is_fenced = before.is_some_and(|before| before.transitions != renewal.fence);
    let fenced_at = if is_fenced { Some(renewal.sent) } else { before.and_then(|before| before.fenced_at) };
    Renewed { sent: renewal.sent, transitions: renewal.fence, fenced_at }
}

/// Whether a hat that is to start needs a device that another hat has not released yet, unless all have shares that fit into it. The operator
/// normally waits for the release, but cannot know of it after a restore from a backup.
fn needs_a_held_device(records: &RecordFile, assignment: &HatAssignment, devices: &[Device]) -> bool {
    let is_live = |record: &Record| record.stage != Stage::Ended;
    if records.records.get(&assignment.binding).is_some_and(is_live) {
        return false;
    }

    let others = records.records.values().filter(|record| is_live(record)).map(|record| &record.assignment);
    assignment.devices.iter().any(|name| {
        let holders = others.clone().filter(|other| other.devices.contains(name)).chain([assignment]);
        let memory = devices.iter().find(|device| device.name == *name).and_then(Device::memory);

        !can_hold(memory, &holders.map(|holder| holder.share).collect::<Vec<_>>())
    })
}

/// When the term ends, as time since boot by the API server's clock.
fn end_of_term(assignment: &HatAssignment, now: Duration, clock: &Clock) -> Option<Duration> {
    let left = assignment.expires_at.as_ref()?.0.duration_since(clock.now());
    if left.is_negative() { Some(now.saturating_sub(left.unsigned_abs())) } else { Some(now + left.unsigned_abs()) }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_hat_starts_beside_another_only_if_their_shares_fit_the_card() {
        let hat = |binding: &str, bytes: Option<u8>| -> HatAssignment {
            let share = bytes.map(|bytes| json!({"bytes": bytes, "thousandths": 1}));
            from_value(json!({"binding": binding, "name": "h", "wearer": "w", "phase": "Active", "devices": ["gpu-0"], "share": share})).unwrap()
        };
        let card = json!({"name": "gpu-0", "class": "gpu", "capacity": {"memory": {"value": "24"}}, "health": {"state": "Ready", "reason": "Ok"}});
        let cards: [Device; 1] = [from_value(card).unwrap()];
        let waits = |held, wanted| {
            let mut records = RecordFile::default();
            records.records.insert("a".to_owned(), Record::new(hat("a", held), None, 0, Stage::Ending));
            needs_a_held_device(&records, &hat("b", wanted), &cards)
        };

        assert!(!waits(Some(8), Some(16)));
        assert!(waits(Some(9), Some(16)) && waits(None, Some(1)) && waits(Some(1), None) && waits(None, None));
    }
}
