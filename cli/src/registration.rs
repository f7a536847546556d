//! Computes the ClusterNode of a machine from the existing object and the inventory.

use std::collections::BTreeMap;

use hatrack_api::CLASS_LABEL;
use hatrack_api::cluster_node::{
    Attribute, Class, ClusterNode, ClusterNodeSpec, ClusterNodeStatus, Device, DeviceClass, Expects, InvalidName,
    Profile, Summary, attribute, check_name,
};
use hatrack_discover::condition;
use hatrack_discover::inventory::Inventory;
use hatrack_discover::names::Names;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

/// Why a machine cannot be registered.
#[derive(Debug, thiserror::Error)]
pub enum RegistrationError {
    #[error(
        "the node `{name}` is another machine: it is pinned to the hardware id `{pinned}`, this machine has `{own}`"
    )]
    OtherMachine { name: String, pinned: String, own: String },
    #[error("the node `{0}` is revoked")]
    Revoked(String),
    #[error("the host name `{hostname}` is not a valid name of a node")]
    InvalidHostname {
        hostname: String,
        #[source]
        source: InvalidName,
    },
}

impl RegistrationError {
    pub fn hint(&self) -> &'static str {
        match self {
            Self::OtherMachine { .. } => {
                "use `--name` to register under another name; if this machine replaces the other one, run `hatrack node repin NAME` first"
            }
            Self::Revoked(_) => "use `--name` to register under another name, or clear `spec.revoked`",
            Self::InvalidHostname { .. } => "use `--name` to set the name of the node",
        }
    }
}

/// Fields of `spec` that the user has set. Absent fields keep their value.
#[derive(Debug, Default)]
pub struct SpecOptions {
    pub class: Option<Class>,
    pub profile: Option<Profile>,
    pub expects: Option<Expects>,
}

/// The content of a ClusterNode to write.
#[derive(Debug)]
pub struct Registration {
    pub name: String,
    pub labels: BTreeMap<String, String>,
    pub spec: ClusterNodeSpec,
    pub inventory: Inventory,
}

#[derive(Debug)]
pub struct Registered {
    /// The node as stored in the cluster.
    pub node: ClusterNode,
    pub created: bool,
    pub inventory: Inventory,
}

/// The name of a node from the host name: the first label in lower case.
pub fn node_name(hostname: &str) -> Result<String, RegistrationError> {
    let name = hostname.split('.').next().unwrap_or_default().to_ascii_lowercase().replace('_', "-");
    match check_name(&name) {
        Ok(()) => Ok(name),
        Err(source) => Err(RegistrationError::InvalidHostname { hostname: hostname.to_owned(), source }),
    }
}

pub fn device_names(node: Option<&ClusterNode>) -> Names {
    let devices = node.and_then(|node| node.status.as_ref()).and_then(|status| status.devices.as_deref());
    Names::of_devices(devices.unwrap_or_default())
}

/// The class that matches the devices. Integrated GPUs do not make a GPU worker unless their processor is built for compute, and iPhones do
/// not make a phone orchestrator.
pub fn matching_class(inventory: &Inventory) -> Class {
    let count = |class| inventory.devices.iter().filter(|device| device.class == class).count();
    let is_for_work = |gpu: &Device| !is_integrated(gpu) || hatrack_discover::gpu::is_built_for_compute(gpu);
    let gpus = inventory.devices.iter().filter(|device| device.class == DeviceClass::Gpu && is_for_work(device));
    let apple = Attribute::string("apple");
    let phones = inventory.devices.iter().filter(|device| device.class == DeviceClass::Phone);
    let phones = phones.filter(|phone| phone.attributes.get(attribute::VENDOR) != Some(&apple));
    let (gpus, phones) = (gpus.count(), phones.count());
    let board = inventory.system.board.as_ref().map(|board| board.model.as_str()).unwrap_or_default();
    if gpus > 0 {
        Class::GpuWorker
    } else if phones > 0 {
        Class::PhoneOrchestrator
    } else if board.contains("Raspberry Pi") && count(DeviceClass::Accelerator) > 0 {
        Class::PiAiHat
    } else {
        Class::Worker
    }
}

/// Whether a GPU is part of the processor or of a system on a chip, which has no PCI address. The PCI bus number does not tell: an AMD APU can
/// be on a bus of its own, and a passed-through card on the first bus.
fn is_integrated(gpu: &Device) -> bool {
    gpu.attributes.get("integrated") == Some(&Attribute::Bool(true))
        || !gpu.attributes.contains_key(attribute::PCI_BUS_ID)
}

/// Computes the node to write over `existing`.
pub fn plan(
    name: &str,
    existing: Option<&ClusterNode>,
    inventory: Inventory,
    options: &SpecOptions,
) -> Result<Registration, RegistrationError> {
    let before = existing.map(|node| &node.spec);
    if before.is_some_and(|spec| spec.revoked == Some(true)) {
        return Err(RegistrationError::Revoked(name.to_owned()));
    }
    let pinned = before.and_then(|spec| spec.hardware_id.as_deref()).filter(|id| !id.is_empty());
    if let Some(pinned) = pinned
        && inventory.hardware_id.as_deref() != Some(pinned)
    {
        let own = inventory.hardware_id.as_deref().unwrap_or("none").to_owned();
        return Err(RegistrationError::OtherMachine { name: name.to_owned(), pinned: pinned.to_owned(), own });
    }
    let class = options.class.or(before.map(|spec| spec.class)).unwrap_or_else(|| matching_class(&inventory));
    let spec = ClusterNodeSpec {
        class,
        profile: options.profile.or(before.and_then(|spec| spec.profile)),
        hardware_id: inventory.hardware_id.clone(),
        unschedulable: before.and_then(|spec| spec.unschedulable),
        revoked: before.and_then(|spec| spec.revoked),
        expects: options.expects.clone().or_else(|| before.and_then(|spec| spec.expects.clone())),
        reserved: before.and_then(|spec| spec.reserved.clone()),
    };
    let labels = BTreeMap::from([(CLASS_LABEL.to_owned(), class.to_string())]);
    Ok(Registration { name: name.to_owned(), labels, spec, inventory })
}

impl Registration {
    /// The new status. Fields of the operator and the state of worn hats are kept.
    pub fn status(&self, before: Option<&ClusterNodeStatus>, generation: Option<i64>, now: &Time) -> ClusterNodeStatus {
        let conditions = before.and_then(|status| status.conditions.clone()).unwrap_or_default();
        let verdicts = condition::evaluate(&self.name, &self.inventory, &self.spec, None);
        let own = condition::timed(verdicts, &conditions, generation, now);
        let others = conditions.into_iter().filter(|old| own.iter().all(|new| new.type_ != old.type_));
        let conditions = others.chain(own.clone()).collect();
        let inventory = self.inventory.clone();
        let hats = before.and_then(|status| status.summary.as_ref()?.hats.clone());
        ClusterNodeStatus {
            identity: Some(inventory.identity),
            system: Some(inventory.system),
            devices: Some(inventory.devices.into_iter().map(Device::offering_shares).collect()),
            storage: Some(inventory.storage),
            interfaces: Some(inventory.interfaces),
            tunnel: before.and_then(|status| status.tunnel.clone()),
            runs: before.and_then(|status| status.runs),
            lacks_disk: before.and_then(|status| status.lacks_disk),
            reserved_cpu_percent: before.and_then(|status| status.reserved_cpu_percent),
            gpu_allocator: before.and_then(|status| status.gpu_allocator),
            mesh: before.and_then(|status| status.mesh.clone()),
            hats: before.and_then(|status| status.hats.clone()),
            worn: before.and_then(|status| status.worn.clone()),
            summary: Some(Summary { hats, ..self.inventory.summary() }),
            conditions: Some(conditions),
            observed_generation: generation,
        }
    }
}

#[cfg(test)]
mod tests {
    use hatrack_discover::inventory::{self, Answers};
    use hatrack_discover::root::Root;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn android_phones_make_a_phone_orchestrator_and_iphones_do_not() {
        let class = |vendor: &str| {
            let health = json!({"state": "Unusable", "reason": "AdbOff"});
            let phone = json!({"name": "phone", "class": "phone", "attributes": {"vendor": {"string": vendor}}, "health": health});
            matching_class(&Inventory { devices: vec![serde_json::from_value(phone).unwrap()], ..Inventory::default() })
        };
        assert_eq!([class("samsung"), class("apple")], [Class::PhoneOrchestrator, Class::Worker]);
    }

    #[test]
    fn the_class_matches_the_devices_of_real_machines() {
        for (machine, class) in [
            ("alveo-u30", Class::Worker),
            ("coral-no-msix", Class::Worker),
            ("es1000-server", Class::Worker),
            ("facter-nouveau-igpu", Class::GpuWorker),
            ("gb10", Class::GpuWorker),
            ("honor-quest-mtp", Class::PhoneOrchestrator),
            ("kindle-mtp", Class::Worker),
            ("mi300x-cpx", Class::GpuWorker),
            ("modem-fm350", Class::Worker),
            ("oak-d", Class::Worker),
            ("phones-20", Class::PhoneOrchestrator),
            ("pi5-ai-hat-plus", Class::PiAiHat),
            ("server-8gpu", Class::GpuWorker),
            ("server-infiniband", Class::Worker),
            ("thinkpad-a275", Class::Worker),
            ("xeon-dlb", Class::Worker),
        ] {
            let fixture = hatrack_fixtures::machine(machine).unwrap();
            let root = Root::at(fixture.path());
            let facts = inventory::scan(&root);
            let inventory = Inventory::compose(&root, facts, &Answers::default(), &mut Names::default(), None);
            assert_eq!(matching_class(&inventory), class, "{machine}");
        }
    }

    #[test]
    fn integrated_gpus_are_distinguished_from_cards() {
        let gpu = |attributes: Value| -> Device {
            let health = json!({"state": "Ready", "reason": "DriverBound"});
            serde_json::from_value(json!({"name": "gpu", "class": "gpu", "attributes": attributes, "health": health}))
                .unwrap()
        };
        let at = |address: &str| json!({"resource.kubernetes.io/pciBusID": {"string": address}});
        let amd = |integrated: bool| {
            let mut attributes = at("0000:0c:00.0");
            attributes["integrated"] = json!({"bool": integrated});
            attributes
        };
        for (attributes, integrated) in
            [(amd(true), true), (amd(false), false), (at("0000:00:06.0"), false), (json!({}), true)]
        {
            assert_eq!(is_integrated(&gpu(attributes.clone())), integrated, "{attributes}");
        }
    }
}
