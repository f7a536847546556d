//! Discovers the hardware of a machine.
//!
//! ```text
//!   sysfs, procfs ──> host  pci  usb  raspberry_pi  storage  network      (milliseconds)
//!   NVML, in a child process ──> nvidia::View                             (seconds, or never)
//!   adb server ──> phone::adb::View                                       (whenever it changes)
//!                        │
//!                        ▼
//!   gpu  accelerator  phone: DetectedDevice ──> names ──> inventory::Inventory
//! ```
//!
//! A collector is a function of a [`root::Root`] and, if necessary, of the report of NVML or the adb server. It
//! distinguishes "does not exist" from "unknown", and the inventory lists what is unknown.

pub mod accelerator;
pub mod condition;
pub mod detected_device;
pub mod doubt;
mod driver;
mod firmware;
pub mod gauges;
mod given_id;
pub mod gpu;
pub mod host;
#[cfg(target_os = "linux")]
pub mod hotplug;
pub mod intended;
pub mod inventory;
pub mod names;
pub mod network;
pub mod nvidia;
pub mod pci;
pub mod phone;
pub mod platform;
pub mod raspberry_pi;
pub mod root;
pub mod storage;
pub mod usb;

/// The old name of [`detected_device`].
#[deprecated(note = "renamed to `detected_device`")]
pub mod sighting {
    pub use crate::detected_device::Key;

    /// The old name of [`DetectedDevice`](crate::detected_device::DetectedDevice).
    #[deprecated(note = "renamed to `DetectedDevice`")]
    pub type Sighting = crate::detected_device::DetectedDevice;
}
