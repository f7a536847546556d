//! Builds `status.worn`, and logs its changes.

use hatrack_api::cluster_node::{HatAssignment, HealthState, WornHat, WornState};
use hatrack_api::health::{DEGRADED_PREFIX, DEVICES_LOST, Problem, Reason};
use hatrack_api::share::OVERUSED;
use hatrack_discover::phone::adb_serial;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::manager::named;
use super::planner::{Devices, Planner};
use super::problems::Problems;
use super::record::{End, Record, RecordFile, Stage};
use super::service_files::assigned_devices;
use super::target::Units;
use super::targets::Targets;
use super::wearer_id::target_of;
use crate::observe::Observation;
use crate::shares::Overused;

/// The schema's limit for a message.
const MAX_MESSAGE: usize = 512;

/// The state of every assigned hat, sorted by binding. Also records since when each state is reported.
pub fn worn(
    records: &mut RecordFile,
    planner: &mut Planner,
    targets: &Targets,
    problems: &Problems,
    devices: Devices<'_>,
    now: &Time,
) -> Vec<WornHat> {
    let mut worn = Vec::new();
    let uids: Vec<String> = records.records.keys().cloned().collect();
    for (uid, record) in &mut records.records {
        let others: Vec<&str> = uids.iter().filter(|other| *other != uid).map(String::as_str).collect();
        let (state, message) = match state_and_message(record, &others, targets, problems.of(&record.assignment.name)) {
            (WornState::Stopped, _) if devices.cleanup.hold(&record.assignment, devices.all()) => {
                (WornState::Stopping, "its phones are being cleaned".to_owned())
            }
            (WornState::Running, message) if message.is_empty() => {
                (WornState::Running, overuse(&record.assignment, devices.overused))
            }
            other => other,
        };
        let message = with_missing_devices(message, devices.observation, &record.assignment, state);
        let since = match &record.reported {
            Some((last, since)) if *last == state => since.clone(),
            _ => now.clone(),
        };
        record.reported = Some((state, since.clone()));
        worn.push(worn_hat(uid, state, since, &message));
    }
    for (uid, hat) in planner.invalid.iter_mut().chain(&mut planner.waiting) {
        let since = hat.since.get_or_insert_with(|| now.clone()).clone();
        worn.push(worn_hat(uid, hat.state, since, &hat.message));
    }
    worn.sort_by(|a, b| a.binding.cmp(&b.binding));
    worn
}

/// Logs each new problem of a hat, and its end.
pub fn log_changes(records: &RecordFile, before: &[WornHat], after: &[WornHat]) {
    for report in after {
        let binding = report.binding.as_str();
        let old = before.iter().find(|old| old.binding == binding).and_then(Problem::reported);
        let hat = records.records.get(binding).map(|record| record.assignment.name.as_str());
        let is_fault = |problem: Problem<'_>| matches!(problem.reason, Reason::Failed | Reason::Degraded);
        match Problem::reported(report) {
            new if new == old => {}
            Some(new) if is_fault(new) => {
                tracing::warn!(hat, binding, state = %new.reason, problem = new.message, "a hat does not work");
            }
            Some(new) => tracing::info!(hat, binding, state = %new.reason, reason = new.message, "a hat waits"),
            None if report.state == WornState::Running && old.is_some_and(is_fault) => {
                tracing::info!(hat, binding, "a hat works again");
            }
            None => {}
        }
    }
}

/// `others` are the UIDs of the other bindings on this machine.
fn state_and_message(
    record: &Record,
    others: &[&str],
    targets: &Targets,
    problem: Option<&str>,
) -> (WornState, String) {
    let (target, manager) = (target_of(&record.assignment.name), targets.manager());
    let (units, requested) = targets.state_of(&record.assignment.name);
    let failed = units.map(|units| units.failed(others)).unwrap_or_default();
    let failure = || match failed.as_slice() {
        [] => manager.see_log(&[&target]),
        failed => format!("{} failed: {}", named(failed), manager.see_log(failed)),
    };
    let waits = || match units.map(Units::running).unwrap_or_default().as_slice() {
        [] => String::new(),
        running => format!("waiting for {} to stop: {}", named(running), manager.see_log(running)),
    };
    match record.stage {
        Stage::Starting => match (problem, units) {
            (Some(problem), _) => (WornState::Failed, problem.to_owned()),
            (None, Some(units)) if requested.start && units.target.is_inactive() => {
                (WornState::Failed, format!("{target} did not start; {}", failure()))
            }
            // For the services of the previous wearer.
            _ if requested.stop => (WornState::Starting, waits()),
            _ => (WornState::Starting, String::new()),
        },
        Stage::Worn => match units {
            Some(units) if units.target.is_inactive() => (
                WornState::Failed,
                format!("{target} is not active: it was stopped, but not by the agent; {}", failure()),
            ),
            _ if !failed.is_empty() => (WornState::Failed, failure()),
            _ => (WornState::Running, problem.unwrap_or_default().to_owned()),
        },
        Stage::Ending if record.is_held && record.assignment.tunnel_key.is_some() => {
            (WornState::Stopping, "waiting for its tunnel to close".to_owned())
        }
        Stage::Ending if record.is_held => {
            (WornState::Stopping, format!("waiting for its container to end: {}", manager.see_log(&["hatrack-dra"])))
        }
        Stage::Ending => (WornState::Stopping, problem.map_or_else(waits, str::to_owned)),
        Stage::Ended if record.end.is_none_or(End::is_final) => (WornState::Stopped, String::new()),
        Stage::Ended => (WornState::Failed, record.end.map_or("", End::message).to_owned()),
    }
}

/// Empty unless a card of which the hat has a share is overused. It has no amounts, because each new message is a write.
fn overuse(assignment: &HatAssignment, overused: &Overused) -> String {
    let card = assignment.devices.iter().find(|card| assignment.share.is_some() && overused.contains(*card));

    card.map(|card| format!("{card}{OVERUSED}")).unwrap_or_default()
}

/// Adds missing and unusable devices to the message. The operator moves the hat if this lasts.
fn with_missing_devices(
    message: String,
    observation: Option<&Observation>,
    assignment: &HatAssignment,
    state: WornState,
) -> String {
    let Some(observation) = observation.filter(|_| !matches!(state, WornState::Stopped | WornState::Stopping)) else {
        return message;
    };
    let lost = |name: &String| match assigned_devices(observation, assignment).find(|device| device.name == *name) {
        Some(device) if device.health.state != HealthState::Unusable => None,
        // The wearer's tools know some phones only by their address or USB port.
        device => Some(match device.and_then(adb_serial).filter(|serial| serial.contains(':')) {
            Some(serial) => format!("{name} ({serial})"),
            None => name.clone(),
        }),
    };
    let lost: Vec<String> = assignment.devices.iter().filter_map(lost).collect();
    if lost.is_empty() {
        return message;
    }
    let degraded = format!("{DEGRADED_PREFIX}{}{DEVICES_LOST}", lost.join(", "));
    if message.is_empty() { degraded } else { format!("{degraded}; {message}") }
}

fn worn_hat(binding: &str, state: WornState, since: Time, message: &str) -> WornHat {
    WornHat { binding: binding.to_owned(), state, since, message: message.chars().take(MAX_MESSAGE).collect() }
}
