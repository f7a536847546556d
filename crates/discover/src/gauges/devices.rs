//! Use, memory, power and temperature of GPUs and accelerators.

use std::time::{Duration, Instant};

use hatrack_api::cluster_node::{Attribute, Device, DeviceClass, attribute};

use super::drivers::{Place, Reading, Source};
use super::measurement::{Measurement, Measurements, Quantity};
use super::readers::{Job, Readers};
use super::sysfs;
use crate::gpu::MIG_INSTANCE;
use crate::pci::power::SWITCHED_OFF;
use crate::platform::PLATFORM_DEVICE;
use crate::root::Root;

/// The shortest time between two reads of a device. More reads slow an Intel NPU down (Linux, `ivpu_sysfs.c`), and give
/// no exact rates.
const SHORTEST_REST: Duration = Duration::from_secs(1);

/// Health reasons of devices whose registers hold no values.
const SILENT: [&str; 3] = ["FellOffBus", "NoPower", SWITCHED_OFF];

/// Measures devices. It keeps their last readings, from which it computes rates.
#[derive(Debug, Default)]
pub struct DeviceGauges {
    readers: Readers<Reading>,
}

impl DeviceGauges {
    /// The measurements of GPUs and accelerators at the time `now`, by device name. `nvml` comes from
    /// [`crate::nvidia::probe::watch_and_measure`].
    ///
    /// No device is woken or kept awake. A driver that hangs delays one call by 3 s, and only its own values are missing.
    pub fn sample(&mut self, root: &Root, devices: &[Device], nvml: &Measurements, now: Instant) -> Measurements {
        let mut measured = Measurements::new();
        let mut jobs = Vec::new();
        for device in devices.iter().filter(|device| !SILENT.contains(&device.health.reason.as_str())) {
            let Some(source) = source(device) else { continue };
            let suspended = sysfs::is_suspended(root, &source.folder);
            let is_suspended = suspended == Some(true);
            let values = measured.entry(device.name.clone()).or_default();
            values.extend(Measurement::of(Quantity::Suspended, "", suspended.map(f64::from)));
            if source.driver == "nvidia" && source.place == Place::Pci {
                let told = nvml_key(device).and_then(|key| nvml.get(&key)).filter(|_| !is_suspended);
                values.extend(told.into_iter().flatten().cloned());
                continue;
            }
            let rest = if is_suspended { Duration::ZERO } else { sysfs::rest(root, &source.folder) };
            let read = move |root: &Root, last| source.read(root, last);
            jobs.push(Job { key: device.name.clone(), rest: rest.max(SHORTEST_REST), read });
        }
        for (name, reading) in self.readers.read(root, now, jobs) {
            measured.entry(name).or_default().extend(reading.measurements);
        }
        measured.retain(|_, values| !values.is_empty());
        measured
    }
}

/// `None` for a device without a driver, and on USB.
fn source(device: &Device) -> Option<Source> {
    let (bus, name, place) = match (text(device, attribute::PCI_BUS_ID), device.class) {
        (Some(address), DeviceClass::Gpu | DeviceClass::Accelerator) => ("pci", address, Place::Pci),
        (None, DeviceClass::Gpu) => ("platform", text(device, PLATFORM_DEVICE)?, Place::ChipGpu),
        (None, DeviceClass::Accelerator) => ("platform", text(device, PLATFORM_DEVICE)?, Place::ChipNpu),
        _ => return None,
    };
    let driver = text(device, attribute::DRIVER)?.to_owned();
    Some(Source { folder: format!("sys/bus/{bus}/devices/{name}"), driver, place, nodes: device.nodes.clone() })
}

fn nvml_key(device: &Device) -> Option<String> {
    let address = text(device, attribute::PCI_BUS_ID)?;
    Some(text(device, MIG_INSTANCE).map_or_else(|| address.to_owned(), |instance| format!("{address}/{instance}")))
}

fn text<'a>(device: &'a Device, name: &str) -> Option<&'a str> {
    if let Some(Attribute::String(text)) = device.attributes.get(name) { Some(text) } else { None }
}
