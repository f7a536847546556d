//! A run that is a rank of a multi-node job: its variables, its network, and the start that it shares with the others.
//!
//! All pods start at once, and `hatrack-entrypoint` waits in each. When all do, each pod gets the addresses of all as an annotation, which lets
//! its command begin. So no command runs unless each rank has its image and its files, and no name has to be resolved.

use hatrack_api::HatBinding;
use hatrack_api::rank::{self, Rank};
use hatrack_api::run;
use hatrack_entrypoint::{file, folder};
use hatrack_store::id::Id;
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ListParams;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::container::push;
use super::owner::owned_by;
use super::state;

/// Labels of a pod.
const JOB_LABEL: &str = "society.zeta.io/job";
const RANK_LABEL: &str = "society.zeta.io/rank";

/// Annotation of a pod with the addresses of all ranks.
const ADDRESSES: &str = "society.zeta.io/rank-addresses";

/// Annotations of a pod with the time at which it got the addresses, and with a number that changes for a while after that.
const SIGNALLED_AT: &str = "society.zeta.io/signalled-at";
const REMINDER: &str = "society.zeta.io/reminder";

/// A kubelet misses the change of an annotation if it is just refreshing the pod's volumes, and then looks again only after a minute. Each
/// further change makes it look at once.
const REMINDER_SECONDS: i64 = 2;
const REMINDERS: i64 = 15;

/// Annotation of a Job that has to end because of another rank.
pub const STOP: &str = "society.zeta.io/stop";

/// The port of rank 0 at which the ranks meet. It is PyTorch's default.
const MASTER_PORT: u16 = 29_500;

/// The job of a rank.
#[derive(Debug, Serialize, Deserialize)]
pub struct Membership {
    /// The same for all ranks of one attempt.
    job: Id,
    rank: Rank,
}

impl Membership {
    pub fn of(binding: &HatBinding) -> Option<Self> {
        Some(Self { job: Id::of(&rank::job_of(binding)?), rank: Rank::of(binding)? })
    }

    pub fn adapt(&self, template: &mut Value) {
        template["metadata"]["labels"][JOB_LABEL] = json!(self.job);
        template["metadata"]["labels"][RANK_LABEL] = json!(self.rank.number.to_string());

        let pod = &mut template["spec"];
        let item =
            json!({"path": file::ADDRESSES, "fieldRef": {"fieldPath": format!("metadata.annotations['{ADDRESSES}']")}});
        push(&mut pod["volumes"], json!({"name": "job", "downwardAPI": {"items": [item]}}));
        push(&mut pod["containers"][0]["volumeMounts"], json!({"name": "job", "mountPath": folder::JOB}));
    }

    /// Lets the pod of a Job reach the other ranks, and be reached by them. Nothing else reaches a run.
    pub fn policy(&self, job: &Job) -> Value {
        let own = json!({"matchLabels": {run::LABEL: job.labels().get(run::LABEL)}});
        let ranks = json!([{"podSelector": {"matchLabels": {JOB_LABEL: self.job}}}]);
        let spec = json!({"podSelector": own, "policyTypes": ["Ingress", "Egress"], "ingress": [{"from": ranks}], "egress": [{"to": ranks}]});

        json!({"metadata": owned_by(job), "spec": spec})
    }

    /// Selects the pods of all ranks.
    pub fn pods(&self) -> ListParams {
        ListParams::default().labels(&format!("{JOB_LABEL}={}", self.job))
    }

    /// The annotation that lets a command begin, or what the ranks still wait for.
    pub fn start_signal(&self, pods: &[Pod], now: Timestamp) -> Result<Value, String> {
        let all =
            addresses(pods, self.rank.count).map_err(|rank| format!("{} {rank} to start", rank::WAITS_FOR_RANK))?;

        Ok(json!({ADDRESSES: all, SIGNALLED_AT: now, REMINDER: "0"}))
    }
}

/// Whether the command in the pod of a rank was allowed to begin.
pub fn has_begun(pod: &Pod) -> bool {
    pod.annotations().contains_key(ADDRESSES)
}

/// The annotation that reminds the kubelet of the addresses now. `None` when there have been enough.
pub fn reminder(pod: &Pod, now: Timestamp) -> Option<(&'static str, String)> {
    let signalled_at: Timestamp = pod.annotations().get(SIGNALLED_AT)?.parse().ok()?;
    let number = now.duration_since(signalled_at).as_secs() / REMINDER_SECONDS;

    (0..=REMINDERS).contains(&number).then(|| (REMINDER, number.to_string()))
}

/// The addresses of all ranks, or the first rank that is not ready. One that has begun may have ended already.
fn addresses(pods: &[Pod], count: u32) -> Result<String, u32> {
    if let Some(known) = pods.iter().find_map(|pod| pod.annotations().get(ADDRESSES)) {
        return Ok(known.clone());
    }

    let address = |rank: u32| {
        let pod = pods.iter().find(|pod| pod.labels().get(RANK_LABEL) == Some(&rank.to_string()));
        let waiting = pod.filter(|pod| state::has_started(pod) && state::end_of_command(pod).is_none());
        waiting.and_then(|pod| pod.status.as_ref()?.pod_ip.clone()).ok_or(rank)
    };
    Ok((0..count).map(address).collect::<Result<Vec<_>, _>>()?.join(" "))
}

/// Whether all ranks of a binding's job wear their hats. Until then the operator may take them off again, so none gets a Job.
pub fn are_all_worn<'a>(binding: &HatBinding, all: impl Iterator<Item = &'a HatBinding>) -> bool {
    let job = rank::job_of(binding);

    rank::are_complete(all.filter(|other| state::is_worn(other) && rank::job_of(other) == job))
}

/// The variables of a rank that has so many processes. torchrun reads those with `PET_`, and Lightning the others.
pub fn variables(rank: Rank, processes: i64) -> [(&'static str, String); 8] {
    [
        ("HATRACK_NODES", rank.count.to_string()),
        ("HATRACK_RANK", rank.number.to_string()),
        ("MASTER_PORT", MASTER_PORT.to_string()),
        ("NODE_RANK", rank.number.to_string()),
        ("PET_MASTER_PORT", MASTER_PORT.to_string()),
        ("PET_NNODES", rank.count.to_string()),
        ("PET_NODE_RANK", rank.number.to_string()),
        ("PET_NPROC_PER_NODE", processes.to_string()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(rank: u32, state: &str) -> Pod {
        let command = json!({"name": "command", "state": {state: {"exitCode": 0}}});
        let status = json!({"podIP": format!("10.0.0.{rank}"), "containerStatuses": [command]});

        serde_json::from_value(json!({"metadata": {"labels": {RANK_LABEL: rank.to_string()}}, "status": status}))
            .unwrap()
    }

    #[test]
    fn no_command_begins_before_the_container_of_each_rank_runs() {
        assert_eq!(addresses(&[pod(1, "running"), pod(0, "running")], 2).unwrap(), "10.0.0.0 10.0.0.1");
        assert_eq!(addresses(&[pod(0, "running")], 2), Err(1));

        for state in ["waiting", "terminated"] {
            assert_eq!(addresses(&[pod(0, state), pod(1, "running")], 2), Err(0));
        }

        let mut quick = pod(0, "terminated");
        quick.annotations_mut().insert(ADDRESSES.to_owned(), "a b".to_owned());
        assert_eq!(addresses(&[quick, pod(1, "running")], 2).unwrap(), "a b");
    }

    #[test]
    fn the_kubelet_is_reminded_every_two_seconds_for_half_a_minute() {
        let mut pod = pod(0, "running");
        assert_eq!(reminder(&pod, Timestamp::UNIX_EPOCH), None);

        pod.annotations_mut().insert(SIGNALLED_AT.to_owned(), Timestamp::UNIX_EPOCH.to_string());
        let after = |seconds| {
            reminder(&pod, Timestamp::from_second(seconds).unwrap()).map(|(_, number)| number).unwrap_or_default()
        };
        assert_eq!([1, 2, 3, 31, 32].map(after), ["0", "1", "1", "15", ""]);
    }
}
