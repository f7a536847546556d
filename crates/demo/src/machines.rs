//! The machines of the rack, as their agents would report them.

use hatrack_api::cluster_node::{Class, Device, condition, ready};
use hatrack_api::{CLASS_LABEL, ClusterNode};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use serde_json::{Value, json};

/// The label of a node for which there is no machine.
const SIMULATED: &str = "society.zeta.io/simulated";

/// Name, class and number of devices.
const MACHINES: [(&str, Class, usize); 6] = [
    ("control-1", Class::ControlPlane, 0),
    ("gpu-1", Class::GpuWorker, 4),
    ("gpu-2", Class::GpuWorker, 4),
    ("phones-1", Class::PhoneOrchestrator, 20),
    ("pi-1", Class::PiAiHat, 1),
    ("pi-2", Class::PiAiHat, 1),
];

pub fn all(now: Timestamp) -> serde_json::Result<Vec<ClusterNode>> {
    MACHINES.into_iter().map(|(name, class, count)| machine(name, class, count, now)).collect()
}

pub fn is_simulated(node: &ClusterNode) -> bool {
    node.metadata.labels.as_ref().is_some_and(|labels| labels.contains_key(SIMULATED))
}

/// Sets the condition `Ready` as the operator does when a node falls silent or comes back. Returns whether that is a change.
pub fn set_ready(node: &mut ClusterNode, is_ready: bool, now: Timestamp) -> bool {
    let conditions = node.status.get_or_insert_default().conditions.get_or_insert_default();
    if conditions.iter().any(|found| found.type_ == condition::READY && (found.status == "True") == is_ready) {
        return false;
    }

    let (status, reason, message) = if is_ready {
        ("True", ready::LEASE_RENEWED, "")
    } else {
        ("Unknown", ready::LEASE_SILENT, "simulated power failure")
    };
    conditions.retain(|found| found.type_ != condition::READY);
    conditions.push(Condition {
        type_: condition::READY.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        last_transition_time: Time(now),
        observed_generation: None,
    });
    true
}

fn machine(name: &str, class: Class, count: usize, now: Timestamp) -> serde_json::Result<ClusterNode> {
    let (column, device): (&str, fn(&str, usize) -> Value) = match class {
        Class::PhoneOrchestrator => ("phones", phone),
        Class::PiAiHat => ("accelerators", accelerator),
        _ => ("gpus", gpu),
    };
    let devices: Vec<Device> = serde_json::from_value((0..count).map(|number| device(name, number)).collect())?;
    let devices: Vec<Device> = devices.into_iter().map(Device::offering_shares).collect();

    let mut summary = json!({"gpus": "0/0", "phones": "0/0", "accelerators": "0/0"});
    summary[column] = json!(format!("{count}/{count}"));

    let mut node = serde_json::from_value(json!({
        "metadata": {"name": name, "labels": {CLASS_LABEL: class, SIMULATED: "true"}},
        "spec": {"class": class, "hardwareID": format!("simulated-{name}")},
        "status": {"identity": {"hostname": name}, "system": system(class), "devices": devices, "summary": summary},
    }))?;
    set_ready(&mut node, true, now);
    Ok(node)
}

fn system(class: Class) -> Value {
    let (architecture, cores, memory) = match class {
        Class::PiAiHat => ("aarch64", 4, "8Gi"),
        Class::GpuWorker => ("x86_64", 32, "256Gi"),
        _ => ("x86_64", 8, "32Gi"),
    };

    json!({
        "architecture": architecture, "kernelVersion": "simulated", "osImage": "simulated", "memory": memory,
        "cpu": {"model": "simulated", "cores": cores, "threads": cores},
    })
}

/// No real card has its UUID, so a command that wears the hat finds none of this computer's GPUs in its variables.
fn gpu(machine: &str, number: usize) -> Value {
    json!({
        "name": format!("gpu-{number}"),
        "class": "gpu",
        "attributes": {
            "vendor": {"string": "nvidia"},
            "model": {"string": "simulated GPU"},
            "uuid": {"string": format!("GPU-simulated-{machine}-{number}")},
        },
        "capacity": {"memory": {"value": "24Gi"}},
        "health": {"state": "Ready", "reason": "Simulated"},
    })
}

/// Five hubs have four phones each.
fn phone(_: &str, number: usize) -> Value {
    json!({
        "name": format!("phone-{:02}", number + 1),
        "class": "phone",
        "attributes": {
            "model": {"string": "simulated phone"},
            "serial": {"string": format!("SIMULATED{:02}", number + 1)},
            "androidVersion": {"string": "14"},
            "usbPath": {"string": format!("0000:00:14.0/{}.{}", number / 4 + 1, number % 4 + 1)},
        },
        "health": {"state": "Ready", "reason": "Simulated"},
    })
}

fn accelerator(_: &str, number: usize) -> Value {
    json!({
        "name": format!("accelerator-{number}"),
        "class": "accelerator",
        "attributes": {"model": {"string": "simulated AI HAT"}},
        "health": {"state": "Ready", "reason": "Simulated"},
    })
}
