//! Tells a wearer who waits when the hat will be worn.

use std::time::Duration;

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::Phase;
use jiff::tz::TimeZone;
use kube::ResourceExt;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::clock;
use crate::cluster::{Cluster, snapshot};
use crate::forecast::start::{self, Effort, Start};
use crate::view::bindings;

const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The start of a request. `None` if that depends on people, or if the user may not read the cluster: the request waits all the same.
pub async fn expected(cluster: &Cluster, binding: &HatBinding) -> Option<Start> {
    let uid = binding.uid().filter(|_| bindings::phase(binding) == Phase::Pending)?;
    let Ok(Ok(snapshot)) = timeout(READ_TIMEOUT, cluster.snapshot_with_umwelts()).await else {
        return Start::promised(binding, clock::now());
    };

    let found = spawn_blocking(move || start::of(&snapshot, &uid, snapshot::now(), Effort::Thorough)).await.ok()?;
    found.filter(|start| !matches!(start, Start::Now | Start::Open))
}

/// `start of trainer: by 14:00`.
pub fn sentence(binding: &HatBinding, start: &Start) -> String {
    format!("start of {}: {}", binding.spec.hat, start.phrase(clock::now(), &TimeZone::system()))
}
