//! The part of the ClusterNode's status that the agent owns.

use hatrack_api::ClusterNodeStatus;
use hatrack_api::cluster_node::{ClusterNode, ClusterNodeSpec, Summary, WornHat, condition as kind};
use hatrack_checks::condition::HostHealth;
use hatrack_discover::condition::{self, Declared, UntimedCondition};
use hatrack_discover::inventory::Inventory;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

/// The desired status. Conditions whose status is unchanged keep their transition times from `node`.
pub fn desired(
    name: &str,
    inventory: &Inventory,
    node: &ClusterNode,
    worn: &[WornHat],
    declared: Declared,
    host: Option<HostHealth>,
    now: Timestamp,
) -> ClusterNodeStatus {
    let spec: &ClusterNodeSpec = &node.spec;
    let generation = node.metadata.generation;
    let before = node.status.as_ref().and_then(|status| status.conditions.as_deref()).unwrap_or_default();
    let mut evaluated = condition::evaluate(name, inventory, spec, Some(declared));
    evaluated.extend(host.map(|HostHealth { status, reason, message, .. }| UntimedCondition {
        kind: kind::HOST_HEALTHY,
        status,
        reason,
        message,
    }));

    ClusterNodeStatus {
        identity: Some(inventory.identity.clone()),
        system: Some(inventory.system.clone()),
        devices: Some(inventory.devices.clone()),
        storage: Some(inventory.storage.clone()),
        interfaces: Some(inventory.interfaces.clone()),
        tunnel: None,
        runs: None,
        lacks_disk: None,
        reserved_cpu_percent: None,
        gpu_allocator: None,
        mesh: None,
        hats: None,
        worn: (!worn.is_empty()).then(|| worn.to_vec()),
        summary: Some(inventory.summary()),
        conditions: Some(condition::timed(evaluated, before, generation, &Time(in_seconds(now)))),
        observed_generation: generation,
    }
}

/// Times in conditions have whole seconds.
fn in_seconds(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second()).unwrap_or(time)
}

/// The fields of a status that the agent owns.
pub fn ours(status: &ClusterNodeStatus) -> ClusterNodeStatus {
    let is_ours = |condition: &&Condition| {
        [kind::DEVICES_HEALTHY, kind::AS_EXPECTED, kind::HOST_HEALTHY].contains(&condition.type_.as_str())
    };
    let conditions = status.conditions.iter().flatten().filter(is_ours).cloned().collect();
    let summary = status.summary.clone().map(|summary| Summary { hats: None, ..summary });
    ClusterNodeStatus { hats: None, mesh: None, summary, conditions: Some(conditions), ..status.clone() }
}

/// Compares two statuses. An empty list equals an absent one, and the order of conditions does not matter.
pub fn same(a: &ClusterNodeStatus, b: &ClusterNodeStatus) -> bool {
    normal(a.clone()) == normal(b.clone())
}

fn normal(mut status: ClusterNodeStatus) -> ClusterNodeStatus {
    fn unless_empty<T>(list: Option<Vec<T>>) -> Option<Vec<T>> {
        list.filter(|list| !list.is_empty())
    }
    status.devices = unless_empty(status.devices);
    status.storage = unless_empty(status.storage);
    status.interfaces = unless_empty(status.interfaces);
    status.worn = unless_empty(status.worn);
    status.conditions = unless_empty(status.conditions);
    if let Some(conditions) = &mut status.conditions {
        conditions.sort_by(|a, b| a.type_.cmp(&b.type_));
    }
    status
}
