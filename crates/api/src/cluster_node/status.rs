//! The status of a ClusterNode: facts from the agent and assignments from the operator.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::device::{Device, Health};
use super::mesh::MeshReport;
use crate::hat_binding::Phase;
use crate::patterns;
use crate::resources::Resources;
use crate::share::Share;

/// Observed state of the machine. The operator writes `hats`, `mesh`, `summary.hats` and the conditions `Ready`, `IdentityConflict` and
/// `StartsPods`. The agent writes everything else.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ClusterNodeStatus {
    /// Host name, ids and addresses of the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<Identity>,

    /// Hardware and operating system of the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<System>,

    /// GPUs, phones and accelerators, sorted by name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ClusterNodeStatus::MAX_DEVICES))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub devices: Option<Vec<Device>>,

    /// Block devices, sorted by name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ClusterNodeStatus::MAX_DISKS))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub storage: Option<Vec<Disk>>,

    /// Physical network interfaces, sorted by name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ClusterNodeStatus::MAX_INTERFACES))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub interfaces: Option<Vec<Interface>>,

    /// Where wearers reach their phones from other computers. Absent if the machine has no tunnel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tunnel: Option<Tunnel>,

    /// True if the machine is a node of Kubernetes with the plugin that gives runs their devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runs: Option<bool>,

    /// True while less than 15 % of the disk is free on which the results of runs are kept. No further run is placed here then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lacks_disk: Option<bool>,

    /// Percentage of the threads that other pods take, by the configuration of the machine. It is set aside in addition to `spec.reserved.cpu`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100))]
    pub reserved_cpu_percent: Option<i32>,

    /// Who gives out the GPUs, by the configuration of the machine. Absent means `hats`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpu_allocator: Option<GpuAllocator>,

    /// The last report by radio. Written by the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mesh: Option<MeshReport>,

    /// Hats that are assigned to the node. Written by the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ClusterNodeStatus::MAX_HATS))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub hats: Option<Vec<HatAssignment>>,

    /// State of each assigned hat on the machine. Written by the agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub worn: Option<Vec<WornHat>>,

    /// Values for the columns of `kubectl get`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<Summary>,

    /// Conditions by type. The operator writes `Ready`, `IdentityConflict` and `StartsPods`, the agent `DevicesHealthy`, `AsExpected` and
    /// `HostHealthy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".to_owned()]))]
    pub conditions: Option<Vec<Condition>>,

    /// `metadata.generation` of the latest `spec` that the agent has seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}

impl ClusterNodeStatus {
    /// Maximum number of devices. The API server rejects a whole status with a longer list.
    pub const MAX_DEVICES: usize = 256;

    /// Maximum number of disks.
    pub const MAX_DISKS: usize = 128;

    /// Maximum number of network interfaces.
    pub const MAX_INTERFACES: usize = 64;

    /// Maximum number of assigned hats.
    pub const MAX_HATS: usize = 128;

    /// The old name of [`ClusterNodeStatus::MAX_DEVICES`].
    #[deprecated(note = "use `ClusterNodeStatus::MAX_DEVICES`")]
    pub const MOST_DEVICES: usize = Self::MAX_DEVICES;

    /// The old name of [`ClusterNodeStatus::MAX_DISKS`].
    #[deprecated(note = "use `ClusterNodeStatus::MAX_DISKS`")]
    pub const MOST_DISKS: usize = Self::MAX_DISKS;

    /// The old name of [`ClusterNodeStatus::MAX_INTERFACES`].
    #[deprecated(note = "use `ClusterNodeStatus::MAX_INTERFACES`")]
    pub const MOST_INTERFACES: usize = Self::MAX_INTERFACES;

    /// The old name of [`ClusterNodeStatus::MAX_HATS`].
    #[deprecated(note = "use `ClusterNodeStatus::MAX_HATS`")]
    pub const MOST_HATS: usize = Self::MAX_HATS;
}

/// Who gives out the GPUs of a machine.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum GpuAllocator {
    /// The operator gives them to hats.
    #[default]
    Hats,
    /// A device plugin of Kubernetes gives them to pods, and no hat gets one.
    DevicePlugin,
}

/// Host name, ids and addresses of a machine.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct Identity {
    /// Host name (`/proc/sys/kernel/hostname`).
    #[schemars(length(max = 253))]
    pub hostname: String,
    /// Machine id (`/etc/machine-id`, see machine-id(5)). It changes when the system is reinstalled.
    #[serde(rename = "machineID", default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub machine_id: Option<String>,
    /// Boot id (`/proc/sys/kernel/random/boot_id`). It changes with each boot.
    #[serde(rename = "bootID", default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub boot_id: Option<String>,
    /// IP addresses of the machine, sorted, without loopback, link-local and temporary addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 45)))]
    pub addresses: Vec<String>,
}

/// Hardware and operating system of a machine.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct System {
    /// Architecture as in `uname -m`: `x86_64` or `aarch64`.
    #[schemars(length(max = 32))]
    pub architecture: String,
    /// Kernel release (`uname -r`).
    #[schemars(length(max = 128))]
    pub kernel_version: String,
    /// Name of the operating system (`PRETTY_NAME` in os-release(5)).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub os_image: Option<String>,
    /// Processors of the machine.
    pub cpu: Cpu,
    /// Memory that is available to Linux (`MemTotal`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Quantity>,
    /// Mainboard of the machine, if the firmware names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub board: Option<Board>,
    /// Version of NixOS. Absent on other systems.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nixos: Option<NixosSystem>,
}

/// The processors of a machine.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Cpu {
    /// Model name from the processor or the device tree.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub model: Option<String>,
    /// Number of physical cores. Absent if Linux does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub cores: Option<i32>,
    /// Number of hardware threads.
    #[schemars(range(min = 1))]
    pub threads: i32,
}

/// Mainboard of a machine, from SMBIOS or the device tree.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Board {
    /// Vendor of the board or of the whole machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub vendor: Option<String>,
    /// Model of the board or of the whole machine.
    #[schemars(length(max = 128))]
    pub model: String,
    /// Add-on boards with an identification EEPROM, such as Raspberry Pi HATs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub add_ons: Vec<AddOn>,
}

/// An add-on board.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct AddOn {
    /// Vendor from the EEPROM.
    #[schemars(length(max = 64))]
    pub vendor: String,
    /// Product name from the EEPROM.
    #[schemars(length(max = 64))]
    pub product: String,
    /// UUID of the board from the EEPROM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub uuid: Option<String>,
}

/// Version of NixOS on a machine.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct NixosSystem {
    /// Version, such as `26.05.20260819.5880666`.
    #[schemars(length(max = 64))]
    pub version: String,
    /// Git revision of the configuration, if the flake records it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub revision: Option<String>,
    /// Number of the current system generation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub generation: Option<i64>,
}

/// A block device.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Disk {
    /// Kernel name, such as `nvme0n1`.
    #[schemars(length(max = 64))]
    pub name: String,
    /// Persistent name in `/dev/disk/by-id`, if udev has created one.
    #[serde(rename = "byID", default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub by_id: Option<String>,
    /// Model that the disk reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub model: Option<String>,
    /// Size of the disk.
    pub size: Quantity,
    /// Whether the disk is a hard disk with rotating platters. Absent if Linux does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotational: Option<bool>,
    /// Health of the disk. Absent if sysfs does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
}

/// A physical network interface.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Interface {
    /// Kernel name, such as `enp3s0`.
    #[schemars(length(max = 15))]
    pub name: String,
    /// Permanent MAC address, in lower case with colons.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub mac: Option<String>,
    /// Speed of the link in Mbit/s. Absent if there is no link or the driver does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub speed: Option<i64>,
    /// Whether there is a link. Absent while the interface is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub carrier: Option<bool>,
}

/// The ssh server that leads to the phones of a machine.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct Tunnel {
    /// Host name or IP address.
    #[schemars(length(max = 253), regex(pattern = patterns::HOST))]
    pub address: String,
    /// TCP port.
    #[schemars(range(min = 1, max = 65_535))]
    pub port: i32,
    /// Public host key. Clients accept no other.
    #[schemars(length(max = 80), regex(pattern = patterns::SSH_KEY))]
    pub host_key: String,
}

/// A hat that is assigned to the node.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct HatAssignment {
    /// UID of the HatBinding.
    #[schemars(length(min = 1, max = 64))]
    pub binding: String,
    /// Name of the Hat.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// SPIFFE id of the wearer.
    #[schemars(length(min = 1, max = 512))]
    pub wearer: String,
    /// Phase of the binding. In `Warmup`, `Active` and `Probation` the node wears the hat. In any other phase the node must stop
    /// it, and the entry stays until the agent reports `Stopped`.
    #[schemars(length(max = 16))]
    pub phase: String,
    /// Names of the wearer's devices.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 63)))]
    pub devices: Vec<String>,
    /// The part of each of these devices that the wearer has. Absent if it has them alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Share>,
    /// End of the term. Absent if the term is unlimited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// Seconds without a renewed Lease after which the node stops the hat by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub grace_seconds: Option<i64>,
    /// `spec.tunnelKey` of the binding, or the key of its run, while the hat has `tunnel`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 80), regex(pattern = patterns::SSH_KEY))]
    pub tunnel_key: Option<String>,
    /// True if the hat had `cleanPhones` when it was assigned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clean_phones: Option<bool>,
    /// True if the binding has `spec.run`. Only then a container gets its devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<bool>,
    /// Cores and memory of the run. They stay taken until the entry is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// Time at which the node was told to stop the hat. Only written with fair sharing, where no reservation counts on a hat that does not stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopping_since: Option<Time>,
}

impl HatAssignment {
    /// Whether the node wears the hat. If not, it must stop it.
    pub fn is_worn(&self) -> bool {
        Phase::ALL.into_iter().any(|phase| phase.is_worn() && phase.as_str() == self.phase)
    }
}

/// State of an assigned hat on the machine.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct WornHat {
    /// UID of the HatBinding.
    #[schemars(length(min = 1, max = 64))]
    pub binding: String,
    /// State of the hat's units.
    pub state: WornState,
    /// Time of the last change of the state.
    pub since: Time,
    /// Explanation of a problem, for people. It begins with `Degraded:` if devices of the hat are missing or unusable.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 512))]
    pub message: String,
}

/// State of a hat's units.
#[derive(Serialize, Deserialize, JsonSchema, strum::IntoStaticStr, Clone, Copy, Debug, PartialEq, Eq)]
pub enum WornState {
    /// The units are starting.
    Starting,
    /// The units are running.
    Running,
    /// A unit has failed.
    Failed,
    /// The units are stopping.
    Stopping,
    /// All units are inactive, and the devices are free.
    Stopped,
}

impl WornState {
    /// The name in manifests.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Values for the columns of `kubectl get`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// Usable and present GPUs, such as `7/8`. MIG instances are counted instead of the GPU that carries them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^[0-9]+/[0-9]+$"))]
    pub gpus: Option<String>,
    /// Usable and present phones, such as `19/20`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^[0-9]+/[0-9]+$"))]
    pub phones: Option<String>,
    /// Usable and present accelerators, such as `1/1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^[0-9]+/[0-9]+$"))]
    pub accelerators: Option<String>,
    /// Names of the hats that are assigned to the node, such as `executor, phone-farm (20)`. Written by the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub hats: Option<String>,
}

/// Maximum length of [`Summary::hats`] in characters, as in the schema.
const MAX_SUMMARY_LENGTH: usize = 256;

/// Names of the hats that a node wears, with the number of wearers if there is more than one: `executor, phone-farm (20)`.
/// `None` without hats.
pub fn summarize_hats(hats: &[HatAssignment]) -> Option<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for hat in hats.iter().filter(|hat| hat.is_worn()) {
        *counts.entry(&hat.name).or_default() += 1;
    }
    let names =
        counts.iter().map(|(name, count)| if *count > 1 { format!("{name} ({count})") } else { (*name).to_owned() });
    let mut text = names.collect::<Vec<_>>().join(", ");
    if text.chars().count() > MAX_SUMMARY_LENGTH {
        text = text.chars().take(MAX_SUMMARY_LENGTH - 1).chain(['…']).collect();
    }
    (!text.is_empty()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hat(name: &str, phase: &str) -> HatAssignment {
        let hat = serde_json::json!({"binding": "u", "name": name, "wearer": "spiffe://x/a", "phase": phase});
        serde_json::from_value(hat).unwrap()
    }

    #[test]
    fn the_summary_of_hats_has_only_those_that_are_worn() {
        assert_eq!(summarize_hats(&[]), None);
        assert_eq!(summarize_hats(&[hat("a", "Released")]), None);
        let hats = [hat("phones", "Active"), hat("a", "Warmup"), hat("phones", "Probation"), hat("b", "Expired")];
        assert_eq!(summarize_hats(&hats).as_deref(), Some("a, phones (2)"));
        let many: Vec<HatAssignment> = (0..60).map(|number| hat(&format!("hat-{number}"), "Active")).collect();
        let text = summarize_hats(&many).unwrap();
        assert!(text.chars().count() == MAX_SUMMARY_LENGTH && text.ends_with('…'), "{text}");
    }
}
