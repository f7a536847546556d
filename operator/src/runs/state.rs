//! Why a run waits, and why it has ended. It has no I/O.

use hatrack_api::hat_binding::Phase;
use hatrack_api::health::{self, Reason};
use hatrack_api::run::{COMMAND_ENDED, OUT_OF_MEMORY, RAN_OUT_OF_MEMORY, container};
use hatrack_api::{HatBinding, HatSwapSpec, build};
use hatrack_hats::lifecycle::Cause;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerState, ContainerStateTerminated, Pod};

pub const TERM_ENDED: &str = "the term of the hat has ended";
pub const TAKEN_OFF: &str = "the hat was taken off";

/// A shell adds this to the number of a signal.
const SIGNALLED: i32 = 128;
const KILLED: i32 = SIGNALLED + 9;
const MAX_SIGNAL: i32 = 64;

fn states(pod: &Pod) -> impl Iterator<Item = (&str, &ContainerState)> {
    let lists = pod.status.iter().flat_map(|status| [&status.init_container_statuses, &status.container_statuses]);
    lists.flatten().flatten().filter_map(|status| Some((status.name.as_str(), status.state.as_ref()?)))
}

fn state<'a>(pod: &'a Pod, name: &str) -> Option<&'a ContainerState> {
    states(pod).find(|(found, _)| *found == name).map(|(_, state)| state)
}

/// Whether a binding has a run, and its hat is on.
pub fn is_worn(binding: &HatBinding) -> bool {
    let is_active = binding.status.as_ref().is_some_and(|status| status.phase == Phase::Active);
    is_active && binding.spec.run.is_some() && binding.metadata.deletion_timestamp.is_none()
}

pub fn end_of_command(pod: &Pod) -> Option<&ContainerStateTerminated> {
    state(pod, container::COMMAND)?.terminated.as_ref()
}

fn is_runner(pod: &Pod) -> bool {
    pod.metadata.namespace.as_deref() == Some(build::NAMESPACE)
}

/// With cgroup v2 the kernel kills the whole container, and systemd can remove its cgroup before containerd has read why. A runner exits with 1
/// after any failed step, and obeys SIGTERM, so its SIGKILL counts too.
pub fn lacked_memory(pod: &Pod) -> bool {
    end_of_command(pod).is_some_and(|end| match end.reason.as_deref() {
        Some(OUT_OF_MEMORY) => end.exit_code != 0,
        Some("Error") => is_runner(pod) && end.exit_code == KILLED,
        _ => false,
    })
}

pub fn has_started(pod: &Pod) -> bool {
    state(pod, container::COMMAND).is_some_and(|state| state.running.is_some() || state.terminated.is_some())
}

/// Whether no container of the pod runs or will run.
pub fn is_over(pod: &Pod) -> bool {
    pod.status.as_ref().is_some_and(|status| matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")))
}

/// Whether the wearer can still fetch results.
pub fn serves_results(pod: &Pod) -> bool {
    let is_there = state(pod, container::RESULTS).is_some_and(|state| state.terminated.is_none());
    is_there && has_started(pod) && !is_over(pod) && pod.metadata.deletion_timestamp.is_none()
}

/// The cause of the end in the record of a transition that leaves the phase Active.
pub fn recorded(record: &HatSwapSpec) -> String {
    let message = record.message.as_deref().unwrap_or_default();
    match record.reason.as_deref().and_then(Cause::named) {
        Some(Cause::TermEnded) => TERM_ENDED.to_owned(),
        Some(Cause::Released) => format!("{TAKEN_OFF}{}", message.trim_start_matches("the binding was deleted")),
        Some(Cause::Revoked) => format!("the hat was revoked ({message})"),
        Some(Cause::Probation) => format!("the wearer was put on probation ({message})"),
        _ => format!("the hat was lost: {message}"),
    }
}

/// Why Kubernetes or the command itself has ended the run. `had_pod` says whether the Job is known to have had one.
pub fn ended(job: &Job, pod: Option<&Pod>, had_pod: bool, binding: Option<&HatBinding>) -> Option<String> {
    let Some(pod) = pod else {
        let has_failed = job.status.as_ref().is_some_and(|status| status.failed.unwrap_or(0) > 0);
        return (had_pod || has_failed).then(|| "its pod was deleted".to_owned());
    };
    let status = pod.status.clone().unwrap_or_default();
    let mut conditions = status.conditions.iter().flatten();
    if let Some(found) = conditions.find(|found| found.type_ == "DisruptionTarget" && found.status == "True") {
        return Some(match found.reason.as_deref() {
            Some("EvictionByEvictionAPI") => "its pod was evicted, as when its machine is drained".to_owned(),
            _ => format!("Kubernetes has ended its pod: {}", found.message.as_deref().unwrap_or_default()),
        });
    }
    match status.reason.as_deref() {
        _ if pod.metadata.deletion_timestamp.is_some() => return Some("its pod was deleted".to_owned()),
        Some("DeadlineExceeded") => return Some(TERM_ENDED.to_owned()),
        Some(reason) if is_over(pod) => {
            return Some(format!("Kubernetes has ended its pod: {}", status.message.as_deref().unwrap_or(reason)));
        }
        _ => {}
    }
    let end = |name| state(pod, name)?.terminated.as_ref();
    if let Some(end) = end(container::FILES).filter(|end| end.exit_code != 0) {
        let said = end.message.as_deref().and_then(|text| text.lines().next()).or(end.reason.as_deref());
        return Some(format!("its files did not arrive: {}", said.unwrap_or_default().trim_start_matches("error: ")));
    }
    end(container::COMMAND)
        .map(|end| of_command(pod, end, binding))
        .or_else(|| is_over(pod).then(|| "its pod has failed".to_owned()))
}

fn of_command(pod: &Pod, end: &ContainerStateTerminated, binding: Option<&HatBinding>) -> String {
    let cause = match end.reason.as_deref() {
        _ if lacked_memory(pod) => format!("{RAN_OUT_OF_MEMORY}; `--size` chooses a larger size"),
        Some("StartError" | "ContainerCannotRun") => {
            let message = end.message.as_deref().unwrap_or_default();
            format!("the command could not start: {}", message.split_once("exec: ").map_or(message, |(_, rest)| rest))
        }
        Some("Unknown" | "ContainerStatusUnknown") => "its machine has restarted, or has lost the container".to_owned(),
        _ if (SIGNALLED + 1..=SIGNALLED + MAX_SIGNAL).contains(&end.exit_code) => {
            format!("the command was ended by signal {}", end.exit_code - SIGNALLED)
        }
        _ => COMMAND_ENDED.to_owned(),
    };
    // A machine that is cut off stops the command by itself, and one whose device is gone makes it fail.
    let mut conditions =
        binding.and_then(|binding| binding.status.as_ref()).into_iter().flat_map(|status| &status.conditions);
    let trouble =
        conditions.find(|found| found.type_ == health::CONDITION && found.reason != Reason::Starting.as_str());
    trouble.map_or_else(|| cause.clone(), |trouble| format!("{cause}; {}", trouble.message))
}

/// Why the command has not started, as far as the pod says.
pub fn waits(pod: &Pod) -> Option<String> {
    let mut conditions = pod.status.iter().flat_map(|status| &status.conditions).flatten();
    if let Some(found) = conditions.find(|found| found.type_ == "PodScheduled" && found.status == "False") {
        // The rest is about preemption, which no run uses.
        let why = found.message.as_deref()?.split(". ").next()?;
        let other = "have another platform (with `--platform linux/amd64,linux/arm64`, any node builds both)";
        return Some(if is_runner(pod) {
            why.replace("didn't match Pod's node affinity/selector", other)
        } else {
            why.to_owned()
        });
    }
    if state(pod, container::FILES).is_some_and(|state| state.running.is_some()) {
        return None;
    }
    states(pod).find_map(|(_, state)| state.waiting.as_ref()?.message.clone())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn cause(status: &Value) -> Option<String> {
        let pod = serde_json::from_value(json!({"metadata": {}, "status": status})).unwrap();
        ended(&Job::default(), Some(&pod), true, None)
    }

    #[test]
    fn each_end_of_a_pod_has_its_cause() {
        let command = |end: Value| json!({"containerStatuses": [{"name": "command", "state": {"terminated": end}}]});
        let shutdown = json!({"type": "DisruptionTarget", "status": "True", "reason": "TerminationByKubelet", "message": "shutdown"});
        for (status, words) in [
            (command(json!({"exitCode": 3, "reason": "Error"})), "the command has ended"),
            (command(json!({"exitCode": 255, "reason": "Error"})), "the command has ended"),
            (command(json!({"exitCode": 143, "reason": "Error"})), "signal 15"),
            (command(json!({"exitCode": 137, "reason": "Error"})), "signal 9"),
            (command(json!({"exitCode": 137, "reason": "OOMKilled"})), "out of memory"),
            (command(json!({"exitCode": 255, "reason": "Unknown"})), "its machine has restarted"),
            (json!({"conditions": [shutdown]}), "has ended its pod: shutdown"),
            (json!({"phase": "Failed", "reason": "Evicted", "message": "disk is full"}), "disk is full"),
            (json!({"phase": "Failed", "reason": "DeadlineExceeded"}), TERM_ENDED),
        ] {
            assert!(cause(&status).is_some_and(|cause| cause.contains(words)), "{status}");
        }
        assert_eq!(cause(&json!({"phase": "Running"})), None);
        assert_eq!(ended(&Job::default(), None, false, None), None);
        assert!(ended(&Job::default(), None, true, None).is_some());
    }
}
