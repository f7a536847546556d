//! A device as detected by a collector, before it has a name.

use std::collections::BTreeMap;

use hatrack_api::cluster_node::{Attribute, Capacity, DeviceClass, Health, attribute, capacity};
use hatrack_api::quantity;

/// Identifies a device after a replug, a reboot or a restart of the agent.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// The class of the device.
    pub class: DeviceClass,
    /// The physical location, which is stable over reboots: a PCI address, or the address of a USB controller and the
    /// chain of ports. A MIG instance appends its own location to that of its GPU.
    pub slot: String,
    /// Product ids that are the same in all modes of the device, also if it re-enumerates with other USB ids.
    pub ids: String,
    /// The serial number that the device reports. With one, the device keeps its name in another slot.
    pub serial: Option<String>,
}

/// A device as detected by a collector.
#[derive(Debug, Clone, PartialEq)]
pub struct DetectedDevice {
    /// Identifies the device.
    pub key: Key,
    /// See [`hatrack_api::cluster_node::Device::attributes`].
    pub attributes: BTreeMap<String, Attribute>,
    /// See [`hatrack_api::cluster_node::Device::capacity`].
    pub capacity: BTreeMap<String, Capacity>,
    /// The device nodes of the device.
    pub nodes: Vec<String>,
    /// Whether the device can be used, and why not.
    pub health: Health,
}

impl DetectedDevice {
    /// A device without attributes.
    pub fn new(key: Key, health: Health) -> Self {
        Self { key, attributes: BTreeMap::new(), capacity: BTreeMap::new(), nodes: Vec::new(), health }
    }

    /// Adds a string, unless it is absent or empty.
    #[must_use]
    pub fn text(mut self, name: &str, text: Option<impl AsRef<str>>) -> Self {
        if let Some(text) = text.filter(|text| !text.as_ref().is_empty()) {
            self.attributes.insert(name.to_owned(), Attribute::string(text));
        }
        self
    }

    /// Adds a number, unless it is absent.
    #[must_use]
    pub fn number(mut self, name: &str, number: Option<impl Into<i64>>) -> Self {
        if let Some(number) = number {
            self.attributes.insert(name.to_owned(), Attribute::Int(number.into()));
        }
        self
    }

    /// Adds a boolean, unless it is absent.
    #[must_use]
    pub fn truth(mut self, name: &str, truth: Option<bool>) -> Self {
        if let Some(truth) = truth {
            self.attributes.insert(name.to_owned(), Attribute::Bool(truth));
        }
        self
    }

    /// Adds a version, unless it is absent. Up to three numbers become a semantic version, which selectors can compare
    /// (`9.0` becomes 9.0.0); anything else stays a string.
    #[must_use]
    pub fn version(self, name: &str, version: Option<impl AsRef<str>>) -> Self {
        let Some(text) = version else { return self };
        let Some(version) = semantic(text.as_ref()) else { return self.text(name, Some(text)) };
        let mut detected = self;
        detected.attributes.insert(name.to_owned(), Attribute::Version(version));
        detected
    }

    /// Adds the memory of the device in bytes, unless it is absent.
    #[must_use]
    pub fn memory(mut self, bytes: Option<u64>) -> Self {
        if let Some(bytes) = bytes {
            let amount = Capacity { value: quantity::from_bytes(bytes) };
            self.capacity.insert(capacity::MEMORY.to_owned(), amount);
        }
        self
    }

    /// Adds the PCI address and the root complex.
    #[must_use]
    pub fn on_pci(self, address: &str, root: Option<&str>) -> Self {
        self.text(attribute::PCI_BUS_ID, Some(address)).text(attribute::PCIE_ROOT, root)
    }
}

/// Semantic versions have three numbers without leading zeros (semver.org 2.0.0); drivers have `580.65.06` and `9.0`.
fn semantic(text: &str) -> Option<String> {
    let numbers = text.split('.').map(|part| part.parse::<u32>().ok()).collect::<Option<Vec<_>>>()?;
    let part = |index: usize| numbers.get(index).copied().unwrap_or(0);
    (numbers.len() <= 3).then(|| format!("{}.{}.{}", part(0), part(1), part(2)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn short_versions_become_semantic_versions() {
        for (text, version) in [("580.65.06", Some("580.65.6")), ("9.0", Some("9.0.0")), ("13", Some("13.0.0"))] {
            assert_eq!(semantic(text).as_deref(), version, "{text}");
        }
        for text in ["", "1.2.3.4", "r5", "1..2", "-1.0"] {
            assert_eq!(semantic(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_versions_do_not_panic(text in "[0-9.]{0,24}|\\PC{0,24}") {
            if let Some(version) = semantic(&text) {
                prop_assert_eq!(version.split('.').count(), 3);
                prop_assert_eq!(semantic(&version), Some(version));
            }
        }
    }
}
