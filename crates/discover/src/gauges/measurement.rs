//! One value that a GPU or an accelerator reports.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The [`Measurement::part`] of memory on the device, or reserved for it by the firmware.
pub const DEVICE_MEMORY: &str = "device";

/// The [`Measurement::part`] of memory that the device borrows from the machine.
pub const SYSTEM_MEMORY: &str = "system";

/// What is measured, and in which unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Quantity {
    /// Share of time in which the device was busy, 0 to 1.
    Use,
    /// Size of a memory in bytes.
    Memory,
    /// Used part of a memory in bytes.
    MemoryUsed,
    /// In watts.
    Power,
    /// In degrees Celsius.
    Temperature,
    /// 1 if the kernel has suspended the device, else 0.
    Suspended,
}

/// One value of a device.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Measurement {
    /// What is measured.
    pub quantity: Quantity,
    /// The sensor or the memory; empty for a value of the whole device.
    pub part: String,
    /// In the unit of the quantity.
    pub value: f64,
}

/// Measurements by device.
pub type Measurements = BTreeMap<String, Vec<Measurement>>;

impl Measurement {
    /// `None` if the value is unknown, or if no working device can have it. Drivers report such values for sensors that
    /// are missing or off: 0 °C, 255 °C (amdgpu), -256 °C (Tegra), 4 kW (Tenstorrent).
    pub(crate) fn of(quantity: Quantity, part: &str, value: Option<f64>) -> Option<Self> {
        let is_possible = |value: &f64| match quantity {
            Quantity::Use | Quantity::Suspended => (0.0..=1.0).contains(value),
            Quantity::Memory => *value > 0.0,
            Quantity::MemoryUsed => *value >= 0.0,
            Quantity::Power => (0.0..=3000.0).contains(value),
            Quantity::Temperature => (-60.0..=200.0).contains(value) && *value != 0.0,
        };
        Some(Self { quantity, part: part.to_owned(), value: value.filter(is_possible)? })
    }
}
