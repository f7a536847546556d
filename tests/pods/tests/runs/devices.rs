//! A container has the devices of its hat, and nobody else gets them before it is dead.

use nix::sys::signal::Signal;
use serde_json::json;

use crate::lab::{Lab, Running, STUBBORN, WAITS};

/// Reads a byte of each node that no container has by itself, as a user without privileges could.
const OPENS: &str = "sh -c 'for node in $(find /dev/nvidia* /dev/dri -type c -perm -666 2>/dev/null | sort); do \
    head -c1 $node >/dev/null && printf \"$node \"; done; echo; echo ${CUDA_VISIBLE_DEVICES-none} ${BY_TOOLKIT-no} $HATRACK_NODE'";

pub async fn container_has_its_own_devices_and_no_others(lab: &mut Lab) {
    let nvidia = "/dev/nvidia-uvm /dev/nvidia0 /dev/nvidiactl \nnone yes node-1\n";
    for (hat, opened) in [
        ("gpus", format!("/dev/dri/renderD128 /dev/dri/renderD130 {nvidia}")),
        ("nvidia", format!("/dev/dri/renderD128 {nvidia}")),
        ("fpga", "/dev/dri/renderD129 \nnone no node-1\n".to_owned()),
        ("plain", "\nnone no\n".to_owned()),
    ] {
        assert_eq!(lab.begin("ada", &format!("{hat} --no-files -- {OPENS}")).ends(&[0], "ended with 0").await, opened);
    }
    let first = lab.up("ada", &format!("nvidia -- {WAITS}")).await;
    let other = lab.begin("bob", &format!("gpus --devices gpu=1 -- {OPENS}")).ends(&[0], "ended with 0").await;
    assert_eq!(other, "/dev/dri/renderD130 \nnone no node-1\n");
    first.program.signal(Signal::SIGINT);
    first.ends(&[143], "the hat was taken off").await;
}

/// With another node that has room, kube-scheduler would take the allocation from the claim.
pub async fn run_waits_for_the_node_of_its_hat(lab: &mut Lab) {
    let room = json!({"cpu": "64", "memory": "64Gi", "pods": "10"});
    lab.apply(&json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "other"},
        "status": {"capacity": room, "allocatable": room, "conditions": [{"type": "Ready", "status": "True"}]}}));
    lab.until("admin", "kubectl get node other -o 'jsonpath={.spec.taints}'", str::is_empty).await;
    lab.admin("kubectl cordon node-1");
    lab.until("ada", "hatrack nodes -o wide", |nodes| nodes.contains("its Kubernetes Node is cordoned")).await;
    let run = lab.begin("ada", "nvidia --no-files -- echo up");
    run.program.says("0/1 nodes: 1 cannot start pods").await;

    // A cordon between the admission and the pod is left to kube-scheduler.
    lab.controller = None;
    lab.admin("kubectl uncordon node-1");
    run.program.says("nvidia is worn").await;
    lab.admin("kubectl cordon node-1");
    lab.start_controller();
    run.program.says("0/2 nodes").await;
    lab.admin("kubectl uncordon node-1; kubectl delete node other");
    run.ends(&[0], "ended with 0").await;
}

pub async fn run_is_told_when_it_starts_or_that_it_never_does(lab: &mut Lab) {
    for options in ["", "--detach"] {
        let line = format!("hatrack run nvidia --no-files --size huge {options} -- true");
        lab.expect("ada", &line, 1, &["start of nvidia: never, because the run needs 4096 cores"]);
    }

    let first = lab.up("ada", &format!("nvidia --for 20m -- {WAITS}")).await;
    let next = next_wearer(lab).await;
    next.program.says("start of nvidia: about ").await;
    let detached = "hatrack run nvidia --name last --no-files --detach -- true && hatrack release last";
    lab.expect("ada", detached, 0, &["start of nvidia: about "]);
    first.program.signal(Signal::SIGINT);
    first.ends(&[143], "the hat was taken off").await;
    next.ends(&[0], "ended with 0").await;
}

/// A request for the NVIDIA GPU that waits.
async fn next_wearer(lab: &Lab) -> Running {
    let next = lab.begin("bob", "nvidia --no-files -- echo up");
    next.program.says("waiting for nvidia: 0/1").await;
    next
}

/// The hat of the next wearer comes only when no command is left.
async fn follows(lab: &Lab, next: Running) {
    next.program.says("nvidia is worn").await;
    assert_eq!(lab.commands(), 0);
    next.ends(&[0], "ended with 0").await;
}

pub async fn next_wearer_waits_until_the_last_is_dead(lab: &mut Lab) {
    let first = lab.up("ada", &format!("nvidia -- {STUBBORN}")).await;
    let next = next_wearer(lab).await;
    first.program.signal(Signal::SIGINT);
    follows(lab, next).await;
    assert!(first.ends(&[137], "the hat was taken off").await.starts_with("up\nasked\n"));
}

pub async fn killed_plugin_keeps_its_hold_and_the_next_stops_what_is_due(lab: &mut Lab) {
    let first = lab.up("ada", &format!("nvidia -- {WAITS}")).await;
    let next = next_wearer(lab).await;
    (lab.plugin, lab.controller) = (None, None);
    lab.expect("ada", &format!("hatrack release {}", first.name), 0, &[]);
    let worn = "kubectl get clusternodes -o 'jsonpath={..status.worn[*].message}'";
    lab.until("admin", worn, |message| message.contains("waiting for its container to end")).await;
    assert_eq!((lab.holds(), lab.commands()), (1, 1));
    lab.start_plugin().await;
    lab.commands_are_dead().await;
    lab.start_controller();
    follows(lab, next).await;
    first.ends(&[143], "").await;
}

pub async fn force_deleted_pod_keeps_its_devices_until_it_is_dead(lab: &mut Lab) {
    let first = lab.up("ada", &format!("nvidia -- {STUBBORN}")).await;
    let next = next_wearer(lab).await;
    lab.admin(&format!("kubectl delete pods {} --force --wait=false", lab.objects(&first.name).await));
    follows(lab, next).await;
    first.ends(&[1, 137], "its pod was deleted").await;
}

pub async fn lost_device_ends_the_run(lab: &mut Lab) {
    let run = lab.up("ada", &format!("fpga -- {WAITS}")).await;
    let link = "sys/bus/pci/devices/0000:21:00.1";
    let target = std::fs::read_link(lab.machine.path().join(link)).unwrap();
    lab.machine.remove(link).unwrap();
    lab.agent().signal(Signal::SIGHUP);
    run.ends(&[143], "has been gone or unusable").await;
    lab.machine.link(link, target.to_str().unwrap()).unwrap();
    lab.agent().signal(Signal::SIGHUP);
}
