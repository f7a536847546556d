//! Gauges of GPUs and accelerators, by the name of the device in the ClusterNode.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use hatrack_api::cluster_node::Device;
use hatrack_discover::gauges::devices::DeviceGauges;
use hatrack_discover::gauges::measurement::{Measurement, Measurements, Quantity};
use hatrack_discover::root::Root;
use prometheus_client::registry::{Registry, Unit};
use tokio::sync::watch;

use super::measured::{Measured, show};
use crate::shares::excess;

/// Gauges of GPUs and accelerators.
#[derive(Debug, Default)]
pub struct Cards {
    /// The newest measurements of the NVML probe. No task waits for them, so that they cause no scan.
    pub nvml: watch::Sender<Measurements>,
    gauges: Mutex<DeviceGauges>,
    busy: Measured,
    memory: Measured,
    memory_used: Measured,
    shares: Measured,
    beyond_shares: Measured,
    power: Measured,
    temperature: Measured,
    suspended: Measured,
}

impl Cards {
    pub(super) fn register(&self, registry: &mut Registry) {
        let mut with_unit = |name: &str, help: &str, unit: Unit, gauge: &Measured| {
            registry.register_with_unit(name, help, unit, gauge.clone());
        };
        let other = |unit: &str| Unit::Other(unit.to_owned());
        with_unit(
            "device_use",
            "Share of time in which a GPU or accelerator was busy, 0 to 1",
            other("ratio"),
            &self.busy,
        );
        with_unit(
            "device_memory",
            "Memory of a GPU or accelerator: `device` is on the card or reserved by the firmware, `system` is borrowed from the machine",
            Unit::Bytes,
            &self.memory,
        );
        with_unit("device_memory_used", "Used memory of a GPU or accelerator", Unit::Bytes, &self.memory_used);
        with_unit("device_shares", "Memory that the shares of a card add up to", Unit::Bytes, &self.shares);
        with_unit(
            "device_memory_beyond_shares",
            "Memory that a shared card uses beyond the sum of its shares",
            Unit::Bytes,
            &self.beyond_shares,
        );
        with_unit(
            "device_power",
            "Power that a GPU or accelerator draws. Sensors can overlap, so do not add them",
            other("watts"),
            &self.power,
        );
        with_unit("device_temperature", "Temperature of a GPU or accelerator", Unit::Celsius, &self.temperature);
        let help = "Whether the kernel has suspended a GPU or accelerator, whose sensors are then not read";
        registry.register("device_suspended", help, self.suspended.clone());
    }

    /// Measures, which takes some milliseconds of reading files, and at most 3 s.
    pub fn measure(&self, root: &Root, devices: &[Device]) -> Measurements {
        let mut gauges = self.gauges.lock().unwrap_or_else(PoisonError::into_inner);
        let nvml = self.nvml.borrow().clone();
        gauges.sample(root, devices, &nvml, Instant::now())
    }

    /// Replaces all values. `shares` has the sum of each shared card.
    pub fn show(&self, measured: &Measurements, shares: &BTreeMap<String, f64>) {
        let labels = |card: &String| vec![("device", card.clone())];
        show(&self.shares, shares.iter().map(|(card, sum)| (labels(card), *sum)));
        show(
            &self.beyond_shares,
            shares.iter().filter_map(|(card, sum)| Some((labels(card), excess(measured, card, *sum)?))),
        );

        for (gauge, quantity, part) in [
            (&self.busy, Quantity::Use, None),
            (&self.memory, Quantity::Memory, Some("memory")),
            (&self.memory_used, Quantity::MemoryUsed, Some("memory")),
            (&self.power, Quantity::Power, Some("sensor")),
            (&self.temperature, Quantity::Temperature, Some("sensor")),
            (&self.suspended, Quantity::Suspended, None),
        ] {
            let all = measured.iter().flat_map(|(device, values)| values.iter().map(move |value| (device, value)));
            let labelled = |(device, one): (&String, &Measurement)| {
                let mut labels = vec![("device", device.clone())];
                labels.extend(part.map(|label| (label, one.part.clone())));
                (labels, one.value)
            };
            show(gauge, all.filter(|(_, one)| one.quantity == quantity).map(labelled));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    impl Cards {
        /// Sets every gauge.
        pub(in super::super) fn show_everything(&self) {
            let quantities = ["use", "memory", "memoryUsed", "power", "temperature", "suspended"];
            let measured = quantities.map(|quantity| json!({"quantity": quantity, "part": "device", "value": 1.0}));
            self.show(
                &serde_json::from_value(json!({"gpu-0": measured})).unwrap(),
                &[("gpu-0".to_owned(), 1.0)].into(),
            );
        }
    }
}
