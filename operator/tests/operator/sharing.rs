//! Reservations in the API server, and what Kubernetes says about where a run can start.

use std::path::Path;

use hatrack_api::hat_binding::Phase;
use hatrack_api::{ClusterNode, Hat, HatBinding, run};
use hatrack_testbed::{soon, unique};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, from_value, json};

use crate::cluster::{Bench, Cluster, MANIFESTS, breakable, held, until};
use crate::machine::{Machine, condition, gpu};
use crate::placement::is_worn_on;

fn hat_for(model: &str) -> Value {
    let devices = json!([{"name": "gpu", "class": "gpu", "count": 2, "selectors": [format!("device.attributes.model == '{model}'")]}]);
    let run = json!({"images": ["*"], "sizes": [{"name": "small", "cpu": 1, "memory": "1Gi"}]});

    json!({"authority": {}, "requirements": {"devices": devices}, "termSeconds": 3600, "run": run})
}

fn one_gpu() -> Value {
    json!({"devices": [{"name": "gpu", "count": 1}]})
}

fn one_gpu_for(seconds: u32) -> Value {
    let mut spec = one_gpu();
    spec["termSeconds"] = json!(seconds);
    spec
}

#[tokio::test]
async fn a_reservation_outlasts_the_operator() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let operator = cluster.operator().start(cluster.plane.folder());
    let model = unique("model");
    let _machine =
        Machine::join(&bench.admin, json!([gpu("gpu-0", &model, "24Gi"), gpu("gpu-1", &model, "24Gi")])).await;
    let hat = bench.hat(hat_for(&model)).await;

    let first = bench.ask_with(&hat, "ann", one_gpu_for(1800)).await;
    let ends = bench.phase(&first, Phase::Active).await.status.unwrap().expires_at;
    let wide = bench.ask(&hat, "bob").await;
    bench.until(&wide, "held", |binding| held(binding).is_some()).await;

    // As the wearer of the first, it comes after the wide one whatever their ages.
    let long = bench.ask_with(&hat, "ann", one_gpu()).await;
    let is_reserved = |binding: &HatBinding| binding.status.as_ref().is_some_and(|status| status.reservation.is_some());
    let reservation = bench.until(&wide, "reserved", is_reserved).await.status.unwrap().reservation.unwrap();
    assert_eq!(Some(reservation.starts_by), ends);

    cluster.kill(operator).await;
    let _operator = cluster.operator().start(cluster.plane.folder());
    let short = bench.ask_with(&hat, "ann", one_gpu_for(600)).await;
    bench.phase(&short, Phase::Active).await;

    bench.release(&short).await;
    bench.release(&first).await;
    let started = bench.phase(&wide, Phase::Active).await;
    assert!(!is_reserved(&started));
    assert_eq!(bench.reasons(&long).await, [""; 0]);

    bench.release(&long).await;
    bench.release(&wide).await;
}

/// A machine with one GPU that takes runs.
async fn member(bench: &Bench, model: &str) -> Machine {
    let machine = Machine::join(&bench.admin, json!([gpu("gpu-0", model, "24Gi")])).await;
    let status = Patch::Merge(json!({"status": {"runs": true}}));

    machine.nodes().patch_status(&machine.name, &PatchParams::default(), &status).await.unwrap();
    machine
}

/// Does what the kubelet and the controller of Nodes would.
async fn make_ready(bench: &Bench, name: &str) -> Api<Node> {
    let nodes: Api<Node> = Api::all(bench.admin.clone());
    let node = json!({"metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}});

    nodes.create(&PostParams::default(), &from_value(node).unwrap()).await.unwrap();
    nodes.patch(name, &PatchParams::default(), &Patch::Merge(json!({"spec": {"taints": null}}))).await.unwrap();
    nodes
}

async fn starts_pods(machine: &Machine, reason: &str) {
    let has_it = |node: &ClusterNode| condition(node, "StartsPods").is_some_and(|found| found.reason == reason);

    machine.until(reason, has_it).await;
}

/// Only the wearer may ask for a run.
async fn ask_for_run(bench: &Bench, cluster: &Cluster, hat: &str) -> HatBinding {
    let mut spec = one_gpu();
    spec["hat"] = json!(hat);
    spec["run"] = json!({"image": "a", "size": "small", "command": ["a"]});
    spec["wearer"] =
        json!({"spiffeID": bench.spiffe("ann"), "serviceAccountRef": {"namespace": bench.namespace, "name": "ann"}});

    let binding = HatBinding::new(&unique("run"), from_value(spec).unwrap());
    bench.as_account(cluster, "ann", hat, "wear").await.create(&PostParams::default(), &binding).await.unwrap()
}

#[tokio::test]
async fn a_run_waits_for_a_node_that_can_start_its_pod() {
    let (bench, cluster) = Bench::with_cluster().await;
    let model = unique("model");
    let machine = member(&bench, &model).await;
    starts_pods(&machine, "NoNode").await;

    let nodes = make_ready(&bench, &machine.name).await;
    let cordon = async |on: bool| {
        let change = Patch::Merge(json!({"spec": {"unschedulable": on}}));
        nodes.patch(&machine.name, &PatchParams::default(), &change).await.unwrap();
    };
    cordon(true).await;
    starts_pods(&machine, "NodeCordoned").await;

    let binding = ask_for_run(&bench, cluster, &bench.hat(hat_for(&model)).await).await;
    let is_told = |binding: &HatBinding| held(binding).is_some_and(|(_, said)| said.contains("1 cannot start pods"));
    bench.until(&binding, "held", is_told).await;

    cordon(false).await;
    let status = bench.phase(&binding, Phase::Active).await.status.unwrap();
    assert_eq!(json!(status.resources), json!({"millicores": 1000, "memoryBytes": 1 << 30}));
    machine.readiness("True", "LeaseRenewed").await;
    bench.release(&binding).await;
}

#[tokio::test]
async fn a_run_goes_to_the_machine_that_has_its_volume() {
    let cluster = breakable().await;
    cluster.plane.install(&Path::new(MANIFESTS).join("runs")).await.unwrap();
    let bench = Bench::in_cluster(&cluster).await;
    let _operator = cluster.operator().start(cluster.plane.folder());

    let model = unique("model");
    let mut machines = [member(&bench, &model).await, member(&bench, &model).await];
    machines.sort_by(|one, other| one.name.cmp(&other.name));
    for machine in &machines {
        make_ready(&bench, &machine.name).await;
        starts_pods(machine, "NodeReady").await;
    }

    let claim = unique("data");
    let mut spec = hat_for(&model);
    spec["run"]["volume"] = json!(claim);
    let hat = bench.hat(spec).await;
    let volume_is = async |wanted: Value| {
        soon("the volume", until(&bench.hats(), &hat, |hat: &Hat| json!(hat.status)["volume"] == wanted)).await;
    };
    volume_is(json!({"claim": claim, "missing": true})).await;
    let binding = ask_for_run(&bench, &cluster, &hat).await;

    let owner = &machines[1].name;
    let term = json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [owner]}]});
    let storage = json!({"storage": "1Gi"});
    let volume = json!({"metadata": {"name": claim}, "spec": {"capacity": storage, "accessModes": ["ReadWriteOnce"],
        "local": {"path": "/data"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}});
    let volumes: Api<PersistentVolume> = Api::all(bench.admin.clone());
    volumes.create(&PostParams::default(), &from_value(volume).unwrap()).await.unwrap();

    let bound = json!({"metadata": {"name": claim}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": storage}, "volumeName": claim}});
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(bench.admin.clone(), run::NAMESPACE);
    claims.create(&PostParams::default(), &from_value(bound).unwrap()).await.unwrap();

    volume_is(json!({"claim": claim, "nodes": [owner]})).await;
    let worn = bench.phase(&binding, Phase::Active).await;
    assert!(is_worn_on(&worn, owner), "{} is worn elsewhere", worn.name_any());
    bench.release(&binding).await;
}
