//! The inventory of a machine, as its `ClusterNode` shows it.

use hatrack_api::ClusterNodeStatus;
use hatrack_api::cluster_node::{Device, DeviceClass, Disk, Health, HealthState, Identity, Interface, Summary, System};
use serde::{Deserialize, Serialize};

use crate::detected_device::DetectedDevice;
use crate::doubt::{Doubt, Doubts, Subject, UNOBSERVED};
use crate::host::{self, Host};
use crate::names::Names;
use crate::root::{Root, Unreadable};
use crate::{accelerator, gpu, network, nvidia, pci, phone, raspberry_pi, storage, usb};

/// The reports of NVML and the adb server, which arrive after the facts from sysfs, or never.
#[derive(Debug, Clone, Default)]
pub struct Answers {
    /// The report of NVML.
    pub nvml: nvidia::View,
    /// The report of the adb server.
    pub adb: phone::adb::View,
}

/// The result of a scan of sysfs and procfs, before devices have names.
#[derive(Debug)]
pub struct Facts {
    host: Host,
    pci: Result<Vec<pci::Function>, Unreadable>,
    usb: Result<Vec<usb::Device>, Unreadable>,
    storage: Result<Vec<Disk>, Unreadable>,
    interfaces: Result<Vec<Interface>, Unreadable>,
}

impl Facts {
    /// The hardware id, if it could be read.
    pub fn hardware_id(&self) -> Option<&str> {
        self.host.hardware_id.as_deref()
    }

    /// The PCI functions; empty if they could not be read.
    pub fn functions(&self) -> &[pci::Function] {
        self.pci.as_deref().unwrap_or_default()
    }

    /// The USB devices; empty if they could not be read.
    pub fn usb_devices(&self) -> &[usb::Device] {
        self.usb.as_deref().unwrap_or_default()
    }

    /// Whether NVML may know more: a GPU is bound to NVIDIA's driver, or PCI could not be read.
    pub fn concern_nvml(&self) -> bool {
        self.pci.as_ref().map_or(true, |functions| functions.iter().any(gpu::has_nvidia_driver))
    }
}

/// Scans sysfs and procfs, which takes some milliseconds.
pub fn scan(root: &Root) -> Facts {
    Facts {
        host: host::collect(root),
        pci: pci::scan(root),
        usb: usb::scan(root),
        storage: storage::collect(root),
        interfaces: network::collect(root),
    }
}

/// The inventory of a machine at one moment.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Inventory {
    /// Identifies the machine; absent if it has no usable id.
    #[serde(rename = "hardwareID")]
    pub hardware_id: Option<String>,
    /// Host name, addresses and ids of the installation.
    pub identity: Identity,
    /// Processor, memory, kernel and distribution.
    pub system: System,
    /// GPUs, phones and accelerators, sorted by name.
    pub devices: Vec<Device>,
    /// Disks, sorted by name.
    pub storage: Vec<Disk>,
    /// Network interfaces, sorted by name.
    pub interfaces: Vec<Interface>,
    /// A sentence for each USB controller that has no room for another device.
    #[serde(skip)]
    pub exhausted: Vec<String>,
    /// What could not be determined. The last known facts are kept.
    pub doubts: Vec<Doubt>,
}

impl Inventory {
    /// Combines a scan with the reports of NVML and adb. Facts that cannot be determined now are taken from `previous`
    /// and noted in [`Inventory::doubts`]. They are never left out, because a missing fact means that the thing does
    /// not exist.
    pub fn compose(root: &Root, facts: Facts, answers: &Answers, names: &mut Names, previous: Option<&Self>) -> Self {
        let nothing = Self::default();
        let before = previous.unwrap_or(&nothing);
        let mut doubts = Doubts::default();
        let Host { identity, system, hardware_id, unreadable } = match previous {
            Some(previous) => facts.host.or_previous(&previous.identity, &previous.system),
            None => facts.host,
        };
        for error in &unreadable {
            doubts.note(Subject::Host, error.sentence());
        }
        let buses = Buses { root, pci: facts.pci.as_deref(), usb: facts.usb.as_deref() };
        let devices = buses.devices(answers, names, &before.devices, &mut doubts);
        names.prune(&devices);
        let devices = doubts.fitting(Subject::Devices, "devices", ClusterNodeStatus::MAX_DEVICES, devices);
        let storage = doubts.or_last(Subject::Storage, facts.storage, || before.storage.clone());
        let storage = doubts.fitting(Subject::Storage, "disks", ClusterNodeStatus::MAX_DISKS, storage);
        let interfaces = doubts.or_last(Subject::Network, facts.interfaces, || before.interfaces.clone());
        let most = ClusterNodeStatus::MAX_INTERFACES;
        let interfaces = doubts.fitting(Subject::Network, "network interfaces", most, interfaces);
        let exhausted = buses.usb.map(|devices| usb::budget::exhausted(root, devices)).unwrap_or_default();
        Self { hardware_id, identity, system, devices, storage, interfaces, exhausted, doubts: doubts.into_vec() }
    }

    /// A sentence for each thing that could not be determined about one part of the machine.
    pub fn doubts_about(&self, subject: Subject) -> impl Iterator<Item = &str> {
        self.doubts.iter().filter(move |doubt| doubt.about == subject).map(|doubt| doubt.why.as_str())
    }

    /// Usable and present devices by class. A GPU in MIG mode is counted by its instances.
    pub fn summary(&self) -> Summary {
        let count = |class: DeviceClass| {
            let devices = self.devices.iter().filter(|device| device.class == class && !gpu::carries_instances(device));
            let (usable, present) =
                devices.fold((0, 0), |(usable, all), device| (usable + u32::from(device.health.is_usable()), all + 1));
            Some(format!("{usable}/{present}"))
        };
        Summary {
            gpus: count(DeviceClass::Gpu),
            phones: count(DeviceClass::Phone),
            accelerators: count(DeviceClass::Accelerator),
            hats: None,
        }
    }
}

/// The devices on the buses, or why they could not be read.
struct Buses<'a> {
    root: &'a Root,
    pci: Result<&'a [pci::Function], &'a Unreadable>,
    usb: Result<&'a [usb::Device], &'a Unreadable>,
}

/// The devices of one class, or why they could not be determined.
type Detected = Result<Vec<DetectedDevice>, String>;

impl Buses<'_> {
    /// All devices with their names. If a class cannot be determined, its last known devices are kept.
    fn devices(&self, answers: &Answers, names: &mut Names, before: &[Device], doubts: &mut Doubts) -> Vec<Device> {
        names.twins.note(before);
        names.note_scan(before);

        let by_class = [
            (DeviceClass::Gpu, self.gpus(answers)),
            (DeviceClass::Phone, self.phones(answers, names)),
            (DeviceClass::Accelerator, self.accelerators()),
        ];
        let (mut seen, mut kept) = (Vec::new(), Vec::new());
        for (class, detected) in by_class {
            match detected {
                Ok(detected) => seen.extend(detected),
                Err(why) => {
                    let as_they_were = before.iter().filter(|device| device.class == class);
                    kept.extend(as_they_were.map(|device| unobserved(device, &why)));
                    doubts.note(Subject::Devices, why);
                }
            }
        }
        seen.retain(|detected| !phone::is_unidentified(detected, before));
        let mut devices = names.assign(seen);
        gpu::recall(&mut devices, before, &answers.nvml);
        pci::recall(&mut devices, before, self.pci.unwrap_or_default());
        phone::recall(&mut devices, before);
        kept.extend(phone::out_of_sight(&devices, before, &answers.adb));
        devices.extend(kept);
        devices.sort_by(|a, b| a.name.cmp(&b.name));
        devices
    }

    fn gpus(&self, answers: &Answers) -> Detected {
        let detected = gpu::detect(self.root, self.pci()?, &answers.nvml);
        detected.map_err(|error| error.sentence())
    }

    fn phones(&self, answers: &Answers, names: &Names) -> Detected {
        Ok(phone::detect_with(self.usb()?, &answers.adb, &names.twins, Some(self.root)))
    }

    fn accelerators(&self) -> Detected {
        let on_buses = accelerator::detect(self.root, self.pci()?, self.usb()?);
        let mut detected = on_buses.map_err(|error| error.sentence())?;
        detected.extend(raspberry_pi::cameras(self.root).map_err(|error| error.sentence())?);
        Ok(detected)
    }

    fn pci(&self) -> Result<&[pci::Function], String> {
        self.pci.map_err(Unreadable::sentence)
    }

    fn usb(&self) -> Result<&[usb::Device], String> {
        self.usb.map_err(Unreadable::sentence)
    }
}

/// Marks a kept device as degraded, unless it was unusable already.
fn unobserved(device: &Device, why: &str) -> Device {
    let mut device = device.clone();
    if device.health.state == HealthState::Ready {
        device.health = Health::degraded(UNOBSERVED, why);
    }
    device
}

/// The old name of [`scan`].
#[deprecated(note = "renamed to `scan`")]
pub fn look(root: &Root) -> Facts {
    scan(root)
}
