//! The objects and folders that the controller of runs, the stores and the command line agree on. `k8s/runs` has the same names.
//!
//! ```text
//! /var/lib/hatrack-store/          only root can enter it
//!   trash/                         what is being deleted
//!   volume/                        the claim of which a run mounts its parts
//!     bin/hatrack-entrypoint
//!     hats/HAT/cache/
//!     wearers/OWNER/
//!       archives/SHA256            the files of submitted runs
//!       cache/
//!       notices/
//!       runs/RUN/
//!         control/
//!         out/log
//!         root/work/               alone in its folder, which stands for `/` when a link is followed
//! ```

use k8s_openapi::api::core::v1::Pod;

use crate::id::Id;

/// Has the stores and the records.
pub const NAMESPACE: &str = hatrack_api::run::STORE_NAMESPACE;

/// Name of the DaemonSet, and of the claim in the namespace of runs.
pub const STORE: &str = "hatrack-store";

/// Selects the pods of the stores.
pub const STORE_PODS: &str = "app.kubernetes.io/name=hatrack-store";

pub const PORT: u16 = 7171;

/// Label with the id of a wearer, on its records, its keys and the pods of its runs.
pub const OWNER_LABEL: &str = "society.zeta.io/owner";

/// Label of a record, and of the pod of its run, with the id of the run.
pub const RECORD_LABEL: &str = "society.zeta.io/record";

/// The entry of a wearer's Secret with its key, and that of its ConfigMap with the SHA-256 of the key.
pub const KEY: &str = "key";

pub const BIN: &str = "bin";

/// The parts of a run's folder.
pub const WORK: &str = "root/work";
pub const OUT: &str = "out";
pub const CONTROL: &str = "control";

/// A file in [`CONTROL`] with the attempt for which the working folder is complete.
pub const PREPARED: &str = "prepared";

/// The name of a wearer's Secret with its key, and of its ConfigMap, Role and RoleBindings.
pub fn of_wearer(owner: &Id) -> String {
    format!("wearer-{owner}")
}

/// The name of the Secret with the values of `--secret`.
pub fn secrets_of(owner: &Id) -> String {
    format!("wearer-{owner}-secrets")
}

/// The name of a record's ConfigMap.
pub fn of_record(run: &Id) -> String {
    format!("run-{run}")
}

/// These four are paths in the volume.
pub fn run_folder(owner: &Id, run: &Id) -> String {
    format!("wearers/{owner}/runs/{run}")
}

pub fn notices(owner: &Id) -> String {
    format!("wearers/{owner}/notices")
}

pub fn cache_of_wearer(owner: &Id) -> String {
    format!("wearers/{owner}/cache")
}

pub fn cache_of_hat(hat: &str) -> String {
    format!("hats/{hat}/cache")
}

/// The pod of a store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StorePod {
    pub node: String,
    pub name: String,
    /// `None` unless it is running.
    pub address: Option<String>,
}

impl StorePod {
    /// `None` for a pod that has no node, or is being deleted.
    pub fn of(pod: &Pod) -> Option<Self> {
        let status = pod.status.as_ref().filter(|_| pod.metadata.deletion_timestamp.is_none())?;
        let is_running = status.container_statuses.iter().flatten().any(|container| container.ready);

        Some(Self {
            node: pod.spec.as_ref()?.node_name.clone()?,
            name: pod.metadata.name.clone()?,
            address: status.pod_ip.clone().filter(|_| is_running),
        })
    }
}
