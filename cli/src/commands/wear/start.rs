//! Tells a wearer who waits when the hat will be worn.

use std::time::Duration;

use hatrack_api::hat_binding::Phase;
use hatrack_api::{Hat, HatBinding};
use hatrack_hats::placement;
use jiff::tz::TimeZone;
use kube::ResourceExt;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::request::HatRequest;
use crate::cluster::snapshot::{self, Snapshot};
use crate::forecast::start::{self, Effort, Start, Starts};
use crate::view::bindings;

const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The start of a request. `None` if that depends on people, or if the user may not read the cluster: the request waits all the same.
pub async fn expected(cluster: &Cluster, binding: &HatBinding, effort: Effort) -> Option<Start> {
    let uid = binding.uid().filter(|_| bindings::phase(binding) == Phase::Pending)?;
    let Ok(Ok(snapshot)) = timeout(READ_TIMEOUT, cluster.snapshot_with_umwelts()).await else {
        return Start::promised(binding, clock::now());
    };

    let found = spawn_blocking(move || start::of(&snapshot, &uid, snapshot::now(), effort)).await.ok()?;
    found.filter(|start| !matches!(start, Start::Now | Start::Open))
}

/// The starts of all requests, if one of these bindings waits and the user may read the cluster.
pub async fn of_listed(cluster: &Cluster, listed: &[HatBinding]) -> Starts {
    if listed.iter().all(|binding| bindings::phase(binding) != Phase::Pending) {
        return Starts::new();
    }

    let Ok(Ok(snapshot)) = timeout(READ_TIMEOUT, cluster.snapshot_with_umwelts()).await else { return Starts::new() };
    spawn_blocking(move || start::of_all(&snapshot, snapshot::now(), Effort::Quick)).await.unwrap_or_default()
}

/// [`Start::Never`] for a request that is about to be made. It reads only the nodes and the policy, so that a sweep does not read its own requests again and again.
pub async fn never(cluster: &Cluster, hat: &Hat, request: &HatRequest) -> Option<Start> {
    let nodes = timeout(READ_TIMEOUT, cluster.list()).await.ok()?.ok()?;
    // A service account may not be allowed to read it.
    let policies = timeout(READ_TIMEOUT, cluster.policy()).await.ok()?.into_iter().collect();
    let mut binding = request.binding();
    binding.metadata.uid = Some(request.hat.clone());

    let now = snapshot::now();
    let snapshot =
        Snapshot { hats: vec![hat.clone()], bindings: vec![binding], nodes, policies, ..Snapshot::default() };
    placement::never(&snapshot.world(now), &request.hat, now).map(Start::Never)
}

/// `start of trainer: by 14:00`.
pub fn sentence(hat: &str, start: &Start) -> String {
    format!("start of {hat}: {}", start.phrase(clock::now(), &TimeZone::system()))
}
