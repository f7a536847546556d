//! What the Job and the pod of a run mean for its record. It has no I/O.

use hatrack_api::run::{COMMAND_ENDED, annotation, container};
use hatrack_store::client::NO_ANSWER;
use hatrack_store::record::{Record, State};
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::state;

/// The state that each beginning of a cause leads to. All others are failures.
const STATES: [(&str, State); 13] = [
    (state::TERM_ENDED, State::TimedOut),
    (state::TAKEN_OFF, State::Cancelled),
    (state::REVOKED, State::Cancelled),
    (state::PROBATION, State::Cancelled),
    (state::JOB_DELETED, State::Cancelled),
    (state::STOPPED, State::Cancelled),
    (state::LOST, State::Interrupted),
    (state::EVICTED, State::Interrupted),
    (state::POD_ENDED, State::Interrupted),
    (state::POD_DELETED, State::Interrupted),
    (state::RESTARTED, State::Interrupted),
    (state::SIGNALLED_BY_MACHINE, State::Interrupted),
    (state::PHONE_LOST, State::Interrupted),
];

/// Notes how a run that has not ended stands.
pub fn advance(record: &mut Record, job: &Job, pod: Option<&Pod>) {
    match pod.filter(|pod| state::was_created(pod, container::COMMAND)) {
        Some(pod) => {
            note_start(record, job, pod);
            record.state = State::Running;
            record.cause = None;
        }
        None if record.state == State::Running => {}
        None => {
            record.state = State::Starting;
            record.cause = job.annotations().get(annotation::WAITS).cloned();
        }
    }
}

/// Notes that a command is saving its work. The other ranks of a job should do so at the same time.
pub fn begin_to_stop(record: &mut Record) {
    if let Some(rank) = &mut record.rank {
        rank.is_stopping = true;
    }
}

/// From here on, the files of the run are on the node of this pod.
fn note_start(record: &mut Record, job: &Job, pod: &Pod) {
    record.node = pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
    record.earlier_node = None;
    record.is_kept = job.annotations().contains_key(annotation::KEPT);
    record.started_at = state::started_at(pod).or(record.started_at);
}

/// Ends the present attempt of a run.
pub fn complete(record: &mut Record, job: &Job, pod: Option<&Pod>, cause: &str, now: Timestamp) {
    let is_kept = job.annotations().contains_key(annotation::KEPT);
    let started = pod.filter(|pod| state::was_created(pod, container::COMMAND));
    let has_run = started.is_some() || record.state == State::Running;

    if let Some(pod) = started {
        note_start(record, job, pod);
    } else if pod.is_none() && !has_run && state::has_had_pod(job) {
        // It may have run anywhere, so no store may take its files for outdated.
        record.earlier_node = record.node.take().or(record.earlier_node.take());
        record.is_kept |= is_kept;
    }

    let end = started.and_then(state::end_of_command);
    let report = started.and_then(state::report);
    let ended_at = end.and_then(|end| end.finished_at.as_ref()).map(|time| time.0).filter(|time| time.as_second() > 0);
    let exact = report.as_ref().and_then(|report| Timestamp::from_millisecond(report.at?).ok());
    let ended_at = exact.filter(|_| record.rank.is_some()).or(ended_at).unwrap_or(now);

    record.exit_code =
        report.as_ref().map(|report| report.code).or(end.map(|end| end.exit_code)).or(state::code_in_job(job));
    if has_run {
        record.seconds += record.started_at.map_or(0, |start| ended_at.duration_since(start).as_secs().max(0));
    }

    if let Some(lost) = report.as_ref().map(|report| report.lost).filter(|lost| *lost > 0) {
        record.log_gap = Some(format!("{lost} bytes of it could not be written"));
    } else if is_kept && has_run && report.is_none() && (cause.starts_with(state::RESTARTED) || end.is_none()) {
        record.log_gap = Some("its machine may have stopped before the last lines were written".to_owned());
    }

    let known = STATES.iter().find(|(start, _)| cause.starts_with(start)).map(|(_, state)| *state);
    let state = match known {
        Some(state) => state,
        None if cause.starts_with(COMMAND_ENDED) && record.exit_code == Some(0) => State::Succeeded,
        // The machine with its files may be rebooting, and the next attempt loses nothing.
        None if !has_run && (record.attempt > 0 || cause.contains(NO_ANSWER)) && record.attempt < record.requeue => {
            State::Interrupted
        }
        None => State::Failed,
    };
    record.end_attempt(state, cause.to_owned(), ended_at);
}

#[cfg(test)]
mod tests {
    use hatrack_entrypoint::{Ending, Report};
    use serde_json::{Value, from_value, json};

    use super::*;

    fn record() -> Record {
        let member = json!({"name": "a", "id": "0".repeat(32)});
        let run = json!({"image": "a", "size": "a", "command": ["a"], "keep": true, "batch": {"member": member}});
        let metadata = json!({"name": "a", "namespace": "a", "uid": "a", "creationTimestamp": "2026-01-01T00:00:00Z"});
        let binding = json!({"metadata": metadata, "spec": {"hat": "a", "wearer": {"spiffeID": "a"}, "run": run}});

        Record::new(&from_value(binding).unwrap(), None).unwrap()
    }

    /// The controller sees the run for the first time after the term of its hat.
    fn late(job_status: &Value, pod: Option<&Pod>) -> (State, Option<i32>, Option<String>) {
        let job: Job =
            from_value(json!({"metadata": {"annotations": {annotation::KEPT: "a"}}, "status": job_status})).unwrap();
        let own = state::own_end(&job, pod, Timestamp::MAX, None);

        let mut record = record();
        complete(&mut record, &job, pod, own.as_deref().unwrap_or(state::TERM_ENDED), Timestamp::MAX);
        assert!(record.is_kept);
        (record.state, record.exit_code, record.node)
    }

    #[test]
    fn a_late_controller_finds_what_has_happened() {
        let pod = |ending, code| {
            let report = Report { ending, code, lost: 0, at: None, detail: String::new() };
            let end = json!({"exitCode": report.exit_code(), "message": report.to_string()});
            let status = json!({"name": "command", "containerID": "a", "state": {"terminated": end}});
            let metadata = json!({"deletionTimestamp": "2026-01-02T00:00:00Z"});
            from_value(
                json!({"metadata": metadata, "spec": {"nodeName": "n"}, "status": {"containerStatuses": [status]}}),
            )
            .unwrap()
        };
        let on_node = |state, code| (state, Some(code), Some("n".to_owned()));

        assert_eq!(late(&json!({}), Some(&pod(Ending::Exited, 0))), on_node(State::Succeeded, 0));
        assert_eq!(late(&json!({}), Some(&pod(Ending::Exited, 3))), on_node(State::Failed, 3));
        assert_eq!(late(&json!({}), Some(&pod(Ending::Signalled, 0))), on_node(State::TimedOut, 0));
        assert_eq!(late(&json!({}), Some(&pod(Ending::Released, 0))), on_node(State::Cancelled, 0));
        assert_eq!(late(&json!({}), Some(&pod(Ending::DiskFull, 137))), on_node(State::Failed, 137));

        let failed = |code: i32| {
            let message =
                format!("Container command for pod a/b failed with exit code {code} matching FailJob rule at index 0");
            json!({"failed": 1, "conditions": [{"type": "Failed", "status": "True", "reason": "PodFailurePolicy", "message": message}]})
        };
        assert_eq!(late(&json!({"succeeded": 1}), None), (State::Succeeded, Some(0), None));
        assert_eq!(late(&failed(3), None), (State::Failed, Some(3), None));
        assert_eq!(late(&failed(143), None), (State::TimedOut, None, None));
    }

    #[test]
    fn an_attempt_that_could_not_start_is_repeated_unless_the_run_has_never_been_able_to() {
        let after = |attempt, cause: &str| {
            let mut record = Record { attempt, requeue: 2, ..record() };
            complete(&mut record, &Job::default(), None, cause, Timestamp::MAX);
            record.state
        };
        let silent = format!("its files did not arrive: {NO_ANSWER}: that of n is not running");

        assert_eq!([0, 1, 2].map(|attempt| after(attempt, &silent)), [State::Queued, State::Queued, State::Failed]);
        assert_eq!([0, 1].map(|attempt| after(attempt, "no such image")), [State::Failed, State::Queued]);
    }

    #[test]
    fn pods_that_were_never_seen_do_not_hide_where_the_files_were() {
        let job: Job = from_value(json!({"metadata": {}, "status": {"failed": 1}})).unwrap();
        let mut record = Record { node: Some("n".to_owned()), requeue: 5, ..record() };

        for _ in 0..2 {
            complete(&mut record, &job, None, state::POD_DELETED, Timestamp::MAX);
            assert_eq!((record.node.as_deref(), record.earlier_node.as_deref()), (None, Some("n")));
        }
    }
}
