//! Formats devices.

use std::cmp::Ordering;

use anstyle::Style;
use hatrack_api::cluster_node::{Device, DeviceClass, HealthState, attribute, capacity};

use super::{amount, order};
use crate::output::style;

pub fn style_of(state: HealthState) -> Style {
    match state {
        HealthState::Ready => style::SUCCESS,
        HealthState::Degraded => style::WARNING,
        HealthState::Unusable => style::ERROR,
    }
}

pub fn text(device: &Device, name: &str) -> Option<String> {
    device.attributes.get(name).map(ToString::to_string)
}

/// The USB slot, or else the PCI address.
pub fn location(device: &Device) -> Option<String> {
    text(device, attribute::USB_PATH).or_else(|| text(device, attribute::PCI_BUS_ID))
}

/// Orders devices by class, location and name. PCI addresses are hexadecimal, USB ports are decimal.
pub fn compare(a: &Device, b: &Device) -> Ordering {
    let location = |device| location(device).unwrap_or_default();
    let (a_location, b_location) = (location(a), location(b));
    let ((a_bus, a_ports), (b_bus, b_ports)) = (split(&a_location), split(&b_location));
    let by_location = a_bus.cmp(b_bus).then_with(|| order::natural(a_ports, b_ports));
    a.class.cmp(&b.class).then(by_location).then_with(|| order::natural(&a.name, &b.name))
}

/// The controller and the chain of ports of a USB slot: `0000:00:14.0` and `3.2`. A PCI address has no ports.
pub fn split(location: &str) -> (&str, &str) {
    location.split_once('/').unwrap_or((location, ""))
}

/// Vendor and model, or else family or PCI id.
pub fn model(device: &Device) -> Option<String> {
    let vendor = text(device, attribute::VENDOR);
    let model = [attribute::MODEL, attribute::FAMILY, attribute::PCI_ID].iter().find_map(|name| text(device, name));
    match (vendor, model) {
        (Some(vendor), Some(model)) if !model.to_lowercase().contains(&vendor.to_lowercase()) => {
            Some(format!("{vendor} {model}"))
        }
        (vendor, model) => model.or(vendor),
    }
}

pub fn memory(device: &Device) -> Option<String> {
    device.capacity.get(capacity::MEMORY).map(|capacity| amount::memory(&capacity.value))
}

/// The noun for a number of devices.
pub fn noun(class: DeviceClass, count: usize) -> &'static str {
    match (class, count) {
        (DeviceClass::Gpu, 1) => "GPU",
        (DeviceClass::Gpu, _) => "GPUs",
        (DeviceClass::Phone, 1) => "phone",
        (DeviceClass::Phone, _) => "phones",
        (DeviceClass::Accelerator, 1) => "accelerator",
        (DeviceClass::Accelerator, _) => "accelerators",
    }
}
