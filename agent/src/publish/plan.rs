//! Decides the next write to the ClusterNode. It has no I/O.

use hatrack_api::cluster_node::Device;
use hatrack_api::cluster_node::{Class, GpuAllocator, Tunnel, WornHat};
use hatrack_api::{CLASS_LABEL, ClusterNode, ClusterNodeStatus, GROUP, VERSION};
use hatrack_checks::condition::HostHealth;
use hatrack_discover::condition::Declared;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::status;
use crate::config::Config;
use crate::observe::Observation;
use crate::ownership::Ownership;

/// What the decision depends on.
#[derive(Debug)]
pub struct Inputs<'a> {
    pub config: &'a Config,
    pub observation: &'a Observation,
    pub ownership: Ownership,
    pub node: Option<&'a ClusterNode>,
    /// `status.worn`; `None` until the assigned hats are known.
    pub worn: Option<Vec<WornHat>>,
    pub tunnel: Option<Tunnel>,
    /// Whether the disk for the results of runs is nearly full.
    pub lacks_disk: bool,
    /// Not while the machine has a plugin for runs that would refuse the second container on a card.
    pub offers_shares: bool,
    pub host: Option<HostHealth>,
    pub now: Timestamp,
    /// Whether `discovery.settle` is over: then silent sources no longer delay a write.
    pub settled: bool,
}

/// The next write.
#[derive(Debug, PartialEq)]
pub enum Step {
    /// None: the ClusterNode is up to date.
    UpToDate,
    /// None, for this reason.
    Wait(String),
    /// Create the ClusterNode by server-side apply.
    Create(Value),
    /// Set `spec.hardwareID` by a merge patch.
    Pin(Value),
    /// Update the status by server-side apply.
    UpdateStatus { object: Value, status: Box<ClusterNodeStatus> },
}

/// Decides the next write.
pub fn next_step(inputs: &Inputs) -> Step {
    let Some(class) = inputs.config.class else {
        return Step::Wait("the class of this machine is not configured".to_owned());
    };
    let hardware_id = inputs.observation.inventory().hardware_id.as_deref().unwrap_or_default();
    match (&inputs.ownership, inputs.node) {
        (Ownership::Absent, _) => Step::Create(creation(inputs.config, class, hardware_id)),
        (Ownership::Unpinned, Some(node)) => Step::Pin(pinning(node, hardware_id)),
        (Ownership::Ours, Some(node)) => status_step(inputs, node, class),
        (ownership, _) => Step::Wait(ownership.to_string()),
    }
}

/// An existing status is not updated before NVML and the adb server have answered, so that a restart of the agent
/// removes no fact. `settled` is the limit for a source that never answers.
fn status_step(inputs: &Inputs, node: &ClusterNode, class: Class) -> Step {
    let observation = inputs.observation;
    if observation.state.names_are_new {
        return Step::Wait("waiting to restore device names from the ClusterNode".to_owned());
    }
    let has_devices = node.status.as_ref().is_some_and(|status| status.devices.is_some());
    if has_devices && !inputs.settled && !observation.awaited.is_empty() {
        return Step::Wait(format!("waiting for {} to answer", observation.awaited.join(" and ")));
    }
    let Some(worn) = &inputs.worn else {
        return Step::Wait("waiting for the state of the hats".to_owned());
    };
    let declared = Declared { class, profile: inputs.config.profile };
    let name = &inputs.config.name;
    let desired = status::desired(name, observation.inventory(), node, worn, declared, inputs.host.clone(), inputs.now);
    let offer = |device: &Device| if inputs.offers_shares { device.clone().offering_shares() } else { device.clone() };
    let desired = ClusterNodeStatus {
        devices: Some(observation.inventory().devices.iter().map(offer).collect()),
        tunnel: inputs.tunnel.clone(),
        runs: inputs.config.runs.then_some(true),
        lacks_disk: inputs.lacks_disk.then_some(true),
        reserved_cpu_percent: Some(inputs.config.reserved_cpu_percent.min(100).into()).filter(|percent| *percent > 0),
        gpu_allocator: Some(inputs.config.gpu_allocator).filter(|allocator| *allocator != GpuAllocator::Hats),
        ..desired
    };
    let current = node.status.as_ref().map(status::ours).unwrap_or_default();
    if status::same(&desired, &current) {
        return Step::UpToDate;
    }
    // The resource version prevents writing to a new ClusterNode that has replaced this one.
    let metadata = json!({"name": name, "resourceVersion": node.metadata.resource_version});
    Step::UpdateStatus { object: object(&metadata, "status", &json!(desired)), status: Box::new(desired) }
}

fn creation(config: &Config, class: Class, hardware_id: &str) -> Value {
    let mut spec = json!({"class": class, "hardwareID": hardware_id});
    if let Some(profile) = config.profile {
        spec["profile"] = json!(profile);
    }
    if let Some(expects) = config.expects.for_spec() {
        spec["expects"] = json!(expects);
    }
    let labels = json!({CLASS_LABEL: class});
    object(&json!({"name": config.name, "labels": labels}), "spec", &spec)
}

/// A merge patch, because a server-side apply of this field alone would remove the other fields of `spec` that the
/// agent applied when it created the object, and an apply of all of them would take them over from people.
fn pinning(node: &ClusterNode, hardware_id: &str) -> Value {
    json!({"metadata": {"resourceVersion": node.metadata.resource_version}, "spec": {"hardwareID": hardware_id}})
}

fn object(metadata: &Value, part: &str, content: &Value) -> Value {
    json!({"apiVersion": format!("{GROUP}/{VERSION}"), "kind": "ClusterNode", "metadata": metadata, part: content})
}

#[cfg(test)]
mod tests {
    use hatrack_discover::inventory::Inventory;

    use super::*;
    use crate::state::State;

    fn observation(awaited: &[&'static str]) -> Observation {
        let inventory = Inventory { hardware_id: Some("id".to_owned()), ..Inventory::default() };
        let state = State { inventory, ..State::default() };
        Observation { state, as_intended: None, awaited: awaited.to_vec() }
    }

    fn node(status: &Value) -> ClusterNode {
        let object = json!({
            "apiVersion": "society.zeta.io/v1alpha1", "kind": "ClusterNode",
            "metadata": {"name": "a", "resourceVersion": "7", "generation": 1},
            "spec": {"class": "worker", "hardwareID": "id"}, "status": status,
        });
        serde_json::from_value(object).unwrap()
    }

    fn step(observation: &Observation, ownership: Ownership, node: Option<&ClusterNode>, settled: bool) -> Step {
        let config = Config { name: "a".to_owned(), class: Some(Class::Worker), ..Config::default() };
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        next_step(&Inputs {
            config: &config,
            observation,
            ownership,
            node,
            worn: Some(Vec::new()),
            tunnel: None,
            lacks_disk: false,
            offers_shares: true,
            host: None,
            now,
            settled,
        })
    }

    #[test]
    fn names_generated_without_the_object_are_not_published() {
        let mut observed = observation(&[]);
        observed.state.names_are_new = true;
        let waits = Step::Wait("waiting to restore device names from the ClusterNode".to_owned());
        assert_eq!(step(&observed, Ownership::Ours, Some(&node(&json!({}))), true), waits);
    }

    #[test]
    fn only_the_owner_writes() {
        let observed = observation(&[]);
        let another = Ownership::AnotherMachine { pinned: "b".to_owned(), ours: "id".to_owned() };
        for ownership in [Ownership::Unknown, Ownership::NoHardwareId, another] {
            let step = step(&observed, ownership.clone(), Some(&node(&json!({}))), true);
            assert_eq!(step, Step::Wait(ownership.to_string()));
        }
    }

    #[test]
    fn absent_object_is_created_and_unpinned_one_is_pinned() {
        let observed = observation(&[]);
        let Step::Create(object) = step(&observed, Ownership::Absent, None, true) else { panic!("no creation") };
        assert_eq!(object["spec"], json!({"class": "worker", "hardwareID": "id"}));
        assert_eq!(object["metadata"], json!({"name": "a", "labels": {"society.zeta.io/class": "worker"}}));
        let Step::Pin(patch) = step(&observed, Ownership::Unpinned, Some(&node(&json!({}))), true) else {
            panic!("no pin")
        };
        assert_eq!(patch, json!({"metadata": {"resourceVersion": "7"}, "spec": {"hardwareID": "id"}}));
    }

    #[test]
    fn unchanged_status_is_not_written_again() {
        let observed = observation(&[]);
        let Step::UpdateStatus { status, object } = step(&observed, Ownership::Ours, Some(&node(&json!(null))), true)
        else {
            panic!("no status")
        };
        assert_eq!(object["metadata"]["resourceVersion"], "7");
        let mut shown = json!(status);
        assert_eq!(step(&observed, Ownership::Ours, Some(&node(&shown)), true), Step::UpToDate);
        shown["summary"]["gpus"] = json!("1/1");
        assert!(matches!(step(&observed, Ownership::Ours, Some(&node(&shown)), true), Step::UpdateStatus { .. }));
    }

    #[test]
    fn the_allocator_is_reported_only_if_it_is_not_the_default() {
        for (text, reported) in [("", Value::Null), ("gpu-allocator = 'device-plugin'", json!("device-plugin"))] {
            let config = Config { name: "a".to_owned(), class: Some(Class::Worker), ..toml::from_str(text).unwrap() };
            let inputs = Inputs {
                config: &config,
                observation: &observation(&[]),
                ownership: Ownership::Ours,
                node: Some(&node(&json!(null))),
                worn: Some(Vec::new()),
                tunnel: None,
                lacks_disk: false,
                offers_shares: true,
                host: None,
                now: Timestamp::UNIX_EPOCH,
                settled: true,
            };

            let Step::UpdateStatus { object, .. } = next_step(&inputs) else { panic!("no status") };
            assert_eq!(object["status"]["gpuAllocator"], reported);
        }
    }

    #[test]
    fn fields_of_the_operator_are_ignored() {
        let observed = observation(&[]);
        let Step::UpdateStatus { status, object } = step(&observed, Ownership::Ours, Some(&node(&json!(null))), true)
        else {
            panic!("no status")
        };
        assert!(object["status"].get("hats").is_none() && object["status"].get("worn").is_none());
        let mut shown = json!(status);
        shown["summary"]["hats"] = json!("h");
        shown["hats"] = json!([{"binding": "u", "name": "h", "wearer": "w", "phase": "Active"}]);
        let ready = json!({
            "type": "Ready", "status": "True", "reason": "R", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
        });
        shown["conditions"].as_array_mut().unwrap().insert(0, ready);
        assert_eq!(step(&observed, Ownership::Ours, Some(&node(&shown)), true), Step::UpToDate);
    }

    #[test]
    fn restart_waits_for_silent_sources_and_a_first_registration_does_not() {
        let observed = observation(&["NVML", "the adb server"]);
        let shown = node(&json!({"devices": []}));
        let waiting = Step::Wait("waiting for NVML and the adb server to answer".to_owned());
        assert_eq!(step(&observed, Ownership::Ours, Some(&shown), false), waiting);
        assert!(matches!(step(&observed, Ownership::Ours, Some(&shown), true), Step::UpdateStatus { .. }));
        let fresh = node(&json!(null));
        assert!(matches!(step(&observed, Ownership::Ours, Some(&fresh), false), Step::UpdateStatus { .. }));
    }
}
