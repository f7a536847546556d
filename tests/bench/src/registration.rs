//! How soon what an agent knows can be seen in the API.

use std::pin::pin;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::{Stream, TryStreamExt};
use hatrack_api::ClusterNode;
use hatrack_testbed::ControlPlane;
use kube::api::{Api, DeleteParams, Patch, PatchParams};
use kube::runtime::{WatchStreamExt, watcher};
use serde_json::{Value, json};

use crate::agent::Cluster;
use crate::machine::Machine;
use crate::sample::Sample;
use crate::table::Table;

const STARTS: usize = 20;
const EVENTS: usize = 100;

/// Between events, so that each is one of its own: the agent takes those of a storm together, which is not measured here.
const PAUSE: Duration = Duration::from_millis(200);

/// The object that the benchmark itself writes.
const TWIN: &str = "bare";

/// From starting the program to its devices in the API. After each start, the benchmark itself does the two writes that a registration is.
pub(crate) async fn measure_start(table: &mut Table, plane: &ControlPlane, cluster: &Cluster) -> Result<()> {
    let machine = Machine::expand()?;
    let (mut starts, mut writes) = (Vec::new(), Vec::new());
    for _ in 0..STARTS {
        let node = cluster.admit(plane).await?;
        let kubeconfig = plane.kubeconfig_for(&node.identity)?;
        let mut seen = pin!(watch(cluster, &node.name));
        // The watch begins when it is first asked, and shall not compete with the start.
        _ = tokio::time::timeout(PAUSE, seen.try_next()).await;
        let start = Instant::now();
        let agent = cluster.start(&node, &kubeconfig, machine.path(), None)?;
        let registered = next(&mut seen, |devices| devices > 0).await?;
        starts.push(start.elapsed());
        drop(agent);
        tokio::time::sleep(PAUSE).await;
        writes.push(two_writes(cluster, &json!(registered.status)).await?);
    }
    let (started, bare) = (Sample::from_times(starts).median(), Sample::from_times(writes).median());
    let baseline = format!("{started:.1} ms; {bare:.1} ms for the two writes of the same object; elsewhere: NFD 73 ms");
    table.at_most("start -> object visible, median", 1.5, started / bare, "times", baseline);
    Ok(())
}

/// From a uevent to the changed object in the API. After each event, the benchmark itself writes the same status to another object.
pub(crate) async fn measure_event(table: &mut Table, plane: &ControlPlane, cluster: &Cluster) -> Result<()> {
    let mut machine = Machine::expand()?;
    let node = cluster.admit(plane).await?;
    let (mut seen, mut seen_twin) = (pin!(watch(cluster, &node.name)), pin!(watch(cluster, TWIN)));
    let _agent = cluster.start(&node, &plane.kubeconfig_for(&node.identity)?, machine.path(), None)?;
    let mut state = next(&mut seen, |devices| devices > 0).await?;
    create(cluster, TWIN).await?;
    write_status(cluster, TWIN, &json!(state.status)).await?;
    next(&mut seen_twin, |devices| devices > 0).await?;
    let (mut events, mut writes) = (Vec::new(), Vec::new());
    for _ in 0..EVENTS {
        let before = devices(&state);
        tokio::time::sleep(PAUSE).await;
        let start = Instant::now();
        machine.toggle()?;
        state = next(&mut seen, |now| now != before).await?;
        events.push(start.elapsed());

        let status = json!(state.status);
        tokio::time::sleep(PAUSE).await;
        let start = Instant::now();
        let shown = async { next(&mut seen_twin, |now| now != before).await.map(|_| start.elapsed()) };
        writes.push(tokio::try_join!(shown, write_status(cluster, TWIN, &status))?.0);
    }
    let (events, writes) = (Sample::from_times(events), Sample::from_times(writes));
    for (name, share) in [("median", 0.5), ("p99", 0.99)] {
        let (event, write) = (events.quantile(share), writes.quantile(share));
        let baseline = format!("{event:.1} ms; {write:.1} ms until one write of the same status is visible");
        table.at_most(&format!("uevent -> object visible, {name}"), 1.3, event / write, "times", baseline);
    }
    Ok(())
}

/// Creating an object and writing its status, as a registration does, from a client that is connected already.
async fn two_writes(cluster: &Cluster, status: &Value) -> Result<Duration> {
    // A watch may have taken the last connection.
    nodes(cluster).get_opt(TWIN).await?;
    let start = Instant::now();
    create(cluster, TWIN).await?;
    write_status(cluster, TWIN, status).await?;
    let time = start.elapsed();
    nodes(cluster).delete(TWIN, &DeleteParams::default()).await?;
    Ok(time)
}

async fn create(cluster: &Cluster, name: &str) -> Result<()> {
    nodes(cluster).patch(name, &manager(), &part(name, "spec", &json!({"class": "worker"}))).await?;
    Ok(())
}

async fn write_status(cluster: &Cluster, name: &str, status: &Value) -> Result<()> {
    nodes(cluster).patch_status(name, &manager(), &part(name, "status", status)).await?;
    Ok(())
}

/// The agent does not have its fields validated either: the API server would parse them twice.
fn manager() -> PatchParams {
    PatchParams::apply("hatrack-bench").validation_ignore()
}

fn part(name: &str, field: &str, value: &Value) -> Patch<Value> {
    let metadata = json!({"name": name});
    Patch::Apply(
        json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "ClusterNode", "metadata": metadata, field: value}),
    )
}

fn nodes(cluster: &Cluster) -> Api<ClusterNode> {
    Api::all(cluster.admin.clone())
}

pub(crate) fn watch(cluster: &Cluster, name: &str) -> impl Stream<Item = Result<ClusterNode, watcher::Error>> + use<> {
    watcher(nodes(cluster), watcher::Config::default().fields(&format!("metadata.name={name}"))).applied_objects()
}

/// Waits for a state whose number of devices is wanted.
pub(crate) async fn next(
    seen: &mut (impl Stream<Item = Result<ClusterNode, watcher::Error>> + Unpin),
    wanted: impl Fn(usize) -> bool,
) -> Result<ClusterNode> {
    let waiting = async {
        while let Some(node) = seen.try_next().await? {
            if wanted(devices(&node)) {
                return Ok(node);
            }
        }
        anyhow::bail!("the watch ended")
    };
    tokio::time::timeout(Duration::from_secs(30), waiting).await.context("the object did not change")?
}

fn devices(node: &ClusterNode) -> usize {
    node.status.as_ref().and_then(|status| status.devices.as_ref()).map_or(0, Vec::len)
}
