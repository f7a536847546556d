//! A copy of a fixture that a test changes and scans.

#![allow(clippy::panic, clippy::unwrap_used, reason = "a test that fails has to say so")]

use std::fs;

use hatrack_api::cluster_node::{Device, DeviceClass};
use hatrack_discover::inventory::{self, Answers, Inventory};
use hatrack_discover::names::Names;
use hatrack_discover::root::Root;
use hatrack_fixtures::MachineCopy;

/// A machine, and the sysfs folder of the device that the test is about.
pub struct Changed {
    pub machine: MachineCopy,
    place: String,
    folder: String,
}

impl Changed {
    /// `place` is a PCI address, or the name of a platform device.
    pub fn of(machine: &str, place: &str) -> Self {
        let bus = if place.contains(':') { "pci" } else { "platform" };
        let machine = hatrack_fixtures::machine_copy(machine).unwrap();
        Self { machine, place: place.to_owned(), folder: format!("sys/bus/{bus}/devices/{place}") }
    }

    /// Writes a line into a file of the machine.
    pub fn set(&self, path: &str, line: &str) -> &Self {
        self.machine.write(path, format!("{line}\n")).unwrap();
        self
    }

    /// Writes a line into a file of the device.
    pub fn own(&self, name: &str, line: &str) -> &Self {
        self.set(&format!("{}/{name}", self.folder), line)
    }

    /// Replaces a value in the device's `uevent`.
    pub fn uevent(&self, key: &str, value: &str) -> &Self {
        let before = fs::read_to_string(self.machine.path().join(&self.folder).join("uevent")).unwrap();
        let others: Vec<_> = before.lines().filter(|line| !line.starts_with(&format!("{key}="))).collect();
        self.own("uevent", &format!("{key}={value}\n{}", others.join("\n")))
    }

    /// Gives the device one memory BAR, the third.
    pub fn bar(&self, start: u64, size: u64) -> &Self {
        let unused = "0x0 0x0 0x0";
        self.own("resource", &format!("{unused}\n{unused}\n{start:#x} {:#x} 0x14220c", start + size - 1))
    }

    /// The device, without an answer of NVML.
    pub fn device(&self) -> Device {
        self.device_with(&Answers::default())
    }

    /// The device, with these answers.
    pub fn device_with(&self, answers: &Answers) -> Device {
        let root = Root::at(self.machine.path());
        let inventory = Inventory::compose(&root, inventory::scan(&root), answers, &mut Names::default(), None);
        let is_it = |device: &Device| {
            device.class != DeviceClass::Phone
                && device.attributes.values().any(|value| value.to_string() == self.place)
        };
        inventory.devices.into_iter().find(is_it).unwrap_or_else(|| panic!("nothing at {}", self.place))
    }

    /// State and reason of the device: `Ready DriverBound`.
    pub fn health(&self) -> String {
        let health = self.device().health;
        format!("{} {}", health.state, health.reason)
    }
}
