//! Devices of a node, with the structure of a DRA `Device` (`resource.k8s.io/v1`).

use std::collections::BTreeMap;
use std::fmt;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{JsonSchema, Schema, json_schema};
use serde::{Deserialize, Serialize};

/// A device of the machine. A device that is present but cannot be used is listed as `Unusable`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Device {
    /// Name of the device on this machine, a DNS label. It stays the same when the device is replugged and when the machine reboots.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,

    /// Class of the device.
    pub class: DeviceClass,

    /// Attributes of the device by name, for selectors. Names without a domain are defined by hatrack, names in
    /// `resource.kubernetes.io/` by DRA.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = Device::MAX_ATTRIBUTES))]
    pub attributes: BTreeMap<String, Attribute>,

    /// Capacities of the device by name, for selectors.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 8))]
    pub capacity: BTreeMap<String, Capacity>,

    /// Device nodes in /dev through which the device is used.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 128), regex(pattern = "^/dev/")))]
    pub nodes: Vec<String>,

    /// Whether the device can be used, and the reason.
    pub health: Health,
}

/// Class of a device.
#[derive(
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
    strum::IntoStaticStr,
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub enum DeviceClass {
    /// A GPU or a MIG instance.
    Gpu,
    /// A phone on USB, or one that adb reaches over TCP.
    Phone,
    /// A neural, tensor or FPGA accelerator.
    Accelerator,
}

impl Device {
    const MAX_ATTRIBUTES: usize = 32;

    /// Whether this is a GPU in MIG mode, which is used by its instances only.
    pub fn carries_instances(&self) -> bool {
        matches!(self.attributes.get(attribute::MIG_INSTANCES), Some(Attribute::Int(number)) if *number > 0)
    }

    /// Why a run cannot get the device, although another hat can: the attribute [`attribute::NO_RUNS`].
    pub fn why_no_runs(&self) -> Option<&str> {
        match self.attributes.get(attribute::NO_RUNS)? {
            Attribute::String(reason) => Some(reason),
            _ => None,
        }
    }

    /// The reason why a hat with `cleanPhones` does not get the device.
    pub fn why_no_cleanup(&self) -> Option<&'static str> {
        (self.class == DeviceClass::Phone && !self.attributes.contains_key(attribute::CLEANUP))
            .then_some(Health::NO_CLEANUP)
    }

    /// The capacity `memory` in bytes.
    pub fn memory(&self) -> Option<u128> {
        crate::quantity::to_whole(&self.capacity.get(capacity::MEMORY)?.value)
    }

    /// The device with the attribute [`attribute::SHARES`], if it is a card whose memory is known.
    #[must_use]
    pub fn offering_shares(mut self) -> Self {
        if self.class != DeviceClass::Phone && self.memory().is_some() && self.attributes.len() < Self::MAX_ATTRIBUTES {
            self.attributes.insert(attribute::SHARES.to_owned(), Attribute::Bool(true));
        }
        self
    }

    /// The reason why a hat with a `share` does not get the device.
    pub fn why_no_shares(&self) -> Option<&'static str> {
        match self.memory() {
            None => Some("UnknownMemory"),
            Some(_) => (!self.attributes.contains_key(attribute::SHARES)).then_some("NoShares"),
        }
    }

    /// Whether the device is not Ready, unless that is intended.
    pub fn needs_attention(&self) -> bool {
        let is_intended = self.attributes.contains_key(attribute::INTENDED) || self.carries_instances();
        self.health.state != HealthState::Ready && !is_intended
    }
}

impl DeviceClass {
    /// The name in manifests. Device names begin with it.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Value of an attribute, as in DRA's `DeviceAttribute`. Exactly one field is set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = exactly_one_property)]
pub enum Attribute {
    /// A string of at most 64 characters.
    String(#[schemars(length(max = 64))] String),
    /// An integer.
    Int(i64),
    /// A boolean.
    Bool(bool),
    /// A semantic version (semver.org 2.0.0).
    Version(#[schemars(length(max = 64))] String),
}

/// Replaces the `oneOf` of an enum's schema by a count of properties. The API server would validate each of a machine's hundreds of
/// attributes once for every variant, at each write.
fn exactly_one_property(schema: &mut Schema) {
    let variants = schema.remove("oneOf").unwrap_or_default();
    let mut properties = serde_json::Map::new();
    for variant in variants.as_array().into_iter().flatten() {
        for (name, mut property) in variant["properties"].as_object().cloned().unwrap_or_default() {
            property["description"] = variant["description"].clone();
            properties.insert(name, property);
        }
    }
    let description = schema.remove("description");
    *schema = json_schema!({
        "description": description, "type": "object", "properties": properties, "minProperties": 1, "maxProperties": 1,
    });
}

impl Attribute {
    /// A string, cut to the 64 characters that DRA allows.
    pub fn string(text: impl AsRef<str>) -> Self {
        Self::String(text.as_ref().chars().take(64).collect())
    }
}

impl fmt::Display for Attribute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::String(text) | Self::Version(text) => f.write_str(text),
            Self::Int(number) => number.fmt(f),
            Self::Bool(truth) => truth.fmt(f),
        }
    }
}

/// Value of a capacity, as in DRA's `DeviceCapacity`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Capacity {
    /// Quantity of the capacity.
    pub value: Quantity,
}

/// Health of a device.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    /// Whether the device can be used.
    pub state: HealthState,
    /// Machine-readable reason for the state, as one word.
    #[schemars(length(min = 1, max = 64), regex(pattern = "^[A-Z][A-Za-z0-9]*$"))]
    pub reason: String,
    /// Explanation for people, with what to do. Empty if there is nothing to do.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = Health::MAX_MESSAGE_LENGTH))]
    pub message: String,
}

/// Whether a device can be used.
#[derive(
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
    strum::IntoStaticStr,
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
)]
pub enum HealthState {
    /// The device can be used.
    Ready,
    /// The device can be used, but has a defect or is draining.
    Degraded,
    /// The device is present, but cannot be used.
    Unusable,
}

impl HealthState {
    /// The name in manifests.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Health {
    /// Maximum length of a message in characters. The API server rejects a whole status with a longer message.
    pub const MAX_MESSAGE_LENGTH: usize = 512;

    /// The old name of [`Health::MAX_MESSAGE_LENGTH`].
    #[deprecated(note = "use `Health::MAX_MESSAGE_LENGTH`")]
    pub const LONGEST_MESSAGE: usize = Self::MAX_MESSAGE_LENGTH;

    /// Reason of a device that keeps its current hats and gets no new ones.
    pub const DRAINING: &str = "Draining";

    /// Reason of an NVIDIA GPU whose libraries have another version than the loaded kernel module.
    pub const NVML_VERSION_MISMATCH: &str = "NvmlVersionMismatch";

    /// Reasons with which running programs may continue, but new ones cannot start.
    const WITHOUT_NEW_HATS: [&str; 6] = [
        Self::DRAINING,
        Self::NVML_VERSION_MISMATCH,
        "CardNotReady",
        "FabricNotReady",
        "FirmwareNotStarted",
        "NoUvmNode",
    ];

    /// A usable device, with a reason such as `AdbDevice`.
    pub fn ready(reason: &str) -> Self {
        Self { state: HealthState::Ready, reason: reason.to_owned(), message: String::new() }
    }

    /// A usable device with a defect.
    pub fn degraded(reason: &str, message: impl Into<String>) -> Self {
        Self { state: HealthState::Degraded, reason: reason.to_owned(), message: truncated(message.into()) }
    }

    /// A device that keeps its current hats and gets no new ones.
    pub fn draining(message: impl Into<String>) -> Self {
        Self::degraded(Self::DRAINING, message)
    }

    const NO_CLEANUP: &str = "NoCleanup";

    /// A phone that only hats without `cleanPhones` get.
    pub fn without_cleanup(message: impl Into<String>) -> Self {
        Self::degraded(Self::NO_CLEANUP, message)
    }

    /// A phone that may still have the apps and files of its last wearer.
    pub fn not_cleaned(message: impl Into<String>) -> Self {
        Self::unusable("CleanupFailed", message)
    }

    /// A device that is present, but cannot be used.
    pub fn unusable(reason: &str, message: impl Into<String>) -> Self {
        Self { state: HealthState::Unusable, reason: reason.to_owned(), message: truncated(message.into()) }
    }

    /// Whether a hat can use the device.
    pub fn is_usable(&self) -> bool {
        self.state != HealthState::Unusable
    }

    /// Whether the device can be assigned to another hat.
    pub fn takes_new_hats(&self) -> bool {
        self.is_usable() && !Self::WITHOUT_NEW_HATS.contains(&self.reason.as_str())
    }
}

/// Messages of drivers and servers have no limit of their own.
fn truncated(message: String) -> String {
    if message.chars().count() <= Health::MAX_MESSAGE_LENGTH {
        return message;
    }
    message.chars().take(Health::MAX_MESSAGE_LENGTH - 1).chain(['…']).collect()
}

/// Names of attributes that are used in more than one place.
pub mod attribute {
    /// PCI address, such as `0000:3b:00.0`. Defined by DRA.
    pub const PCI_BUS_ID: &str = "resource.kubernetes.io/pciBusID";
    /// PCIe root complex, such as `pci0000:3a`. Defined by DRA. Devices with the same root are close to each other.
    pub const PCIE_ROOT: &str = "resource.kubernetes.io/pcieRoot";
    /// Number of the NUMA node.
    pub const NUMA_NODE: &str = "numaNode";
    /// Vendor in lower case, such as `nvidia`, `samsung` or `hailo`.
    pub const VENDOR: &str = "vendor";
    /// Model, as the vendor writes it.
    pub const MODEL: &str = "model";
    /// Family of accelerators with a common driver, such as `hailo-8` or `coral`.
    pub const FAMILY: &str = "family";
    /// PCI vendor and device id, such as `8086:4692`.
    pub const PCI_ID: &str = "pciID";
    /// UUID of an NVIDIA GPU.
    pub const UUID: &str = "uuid";
    /// Serial number that the device reports.
    pub const SERIAL: &str = "serial";
    /// The name that `adb -s` takes for a phone, if that is not its serial number: `usb:3-1.2` or `10.0.0.7:5555`.
    pub const ADB_SERIAL: &str = "adbSerial";
    /// True if the owner has declared the reason of the health as intended.
    pub const INTENDED: &str = "intended";
    /// The reason why the container of a run cannot get the device, such as `NoCdiDevice`. Other hats still get it.
    pub const NO_RUNS: &str = "noRuns";
    /// True if the agent can clean the phone between two wearers.
    pub const CLEANUP: &str = "cleanup";
    /// True if the agent lets several wearers have shares of the card.
    pub const SHARES: &str = "shares";
    /// Number of MIG instances that a GPU carries.
    pub const MIG_INSTANCES: &str = "migInstances";
    /// Kernel driver of the device.
    pub const DRIVER: &str = "driver";
    /// Version of the driver.
    pub const DRIVER_VERSION: &str = "driverVersion";
    /// USB slot: PCI address of the controller and chain of ports, such as `0000:00:14.0/3.2`.
    pub const USB_PATH: &str = "usbPath";
}

/// Names of capacities that are used in more than one place.
pub mod capacity {
    /// Memory of the device.
    pub const MEMORY: &str = "memory";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_messages_are_truncated_to_the_limit_of_the_schema() {
        let fits = "ü".repeat(Health::MAX_MESSAGE_LENGTH);
        assert_eq!(Health::degraded("Odd", fits.clone()).message, fits);
        let long = fits + "ü";
        for health in [Health::degraded("Odd", long.clone()), Health::unusable("Odd", long)] {
            assert!(health.message.chars().count() == Health::MAX_MESSAGE_LENGTH && health.message.ends_with('…'));
        }
    }
}
