//! USB devices: `sys/bus/usb/devices` (kernel documentation, `ABI/stable/sysfs-bus-usb` and
//! `ABI/testing/sysfs-bus-usb`).

pub mod budget;
pub mod descriptors;
mod place;

use hatrack_api::cluster_node::Health;

use crate::root::{Root, Unreadable};
use descriptors::{Configuration, Descriptors};
pub(crate) use place::usb2_ports;

const DEVICES: &str = "/sys/bus/usb/devices";
const HUB: u8 = 9;
const ADB: (u8, u8, u8) = (0xff, 0x42, 0x01);
const APPLE: u16 = 0x05ac;

/// The health reason of a device that the kernel could not configure.
pub(crate) const NOT_CONFIGURED: &str = "UsbNotConfigured";

/// A USB device or hub.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Device {
    /// Kernel name, `3-1.2`. It changes when buses are renumbered.
    pub sysfs_name: String,
    /// The location, which is stable over reboots: PCI address (or platform name) of the controller and the chain of
    /// ports, `0000:00:14.0/1.2`. Root hubs have the controller only.
    ///
    /// For a port with USB 2 and USB 3, this is the USB 2 chain, so that a device keeps its slot at any speed. If the
    /// kernel does not know that both belong together, two devices can have the same slot.
    pub slot: String,
    /// Vendor id.
    pub vendor: u16,
    /// Product id.
    pub product: u16,
    /// Serial number from the device descriptor.
    pub serial: Option<String>,
    /// Manufacturer from the device descriptor.
    pub manufacturer: Option<String>,
    /// Product name from the device descriptor.
    pub product_name: Option<String>,
    /// Class of the device descriptor; 9 is a hub.
    pub class: u8,
    /// Interfaces of the active configuration, or else of the first one.
    pub interfaces: Vec<Interface>,
    /// Node below /dev, `/dev/bus/usb/003/017`.
    pub node: Option<String>,
    /// False if the kernel has not authorized the device.
    pub authorized: bool,
}

/// One interface of a USB device.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Interface {
    /// Class, subclass and protocol: `(0xff, 0x42, 0x01)` is adb.
    pub triple: (u8, u8, u8),
    /// Number of endpoints without endpoint 0.
    pub endpoints: u8,
    /// Its name, `MTP`. It is read only if the triple is ambiguous.
    pub name: Option<String>,
}

impl Device {
    /// Speed of the connection in Mbit/s. It is read on demand, because few callers need it.
    pub fn speed(&self, root: &Root) -> Result<Option<u32>, Unreadable> {
        root.value(format!("{DEVICES}/{}/speed", self.sysfs_name))
    }

    /// Whether it certainly has no active configuration, so that its interfaces and their endpoints do not exist.
    fn is_unconfigured(&self, root: &Root) -> bool {
        let name = &self.sysfs_name;
        // The folder of the usual first interface answers without a read that takes the device's lock.
        if self.depth() == 0 || root.exists(format!("{DEVICES}/{name}/{name}:1.0")).unwrap_or(true) {
            return false;
        }

        matches!(root.text(format!("{DEVICES}/{name}/bConfigurationValue")), Ok(Some(value)) if value.is_empty())
    }

    /// Whether the kernel has failed to configure it (Linux, `usb_generic_driver_probe`). usbmuxd unconfigures Apple's
    /// devices on purpose.
    pub(crate) fn was_refused(&self, root: &Root) -> bool {
        self.authorized && self.vendor != APPLE && self.is_unconfigured(root)
    }

    /// Whether it is a hub or root hub.
    pub fn is_hub(&self) -> bool {
        self.class == HUB
    }

    /// The controller: the first part of the slot.
    pub fn controller(&self) -> &str {
        self.slot.split('/').next().unwrap_or_default()
    }

    /// Number of ports between the controller and the device; 0 for a root hub.
    pub fn depth(&self) -> usize {
        self.slot.split_once('/').map_or(0, |(_, ports)| ports.split('.').count())
    }
}

/// The health of a device that the kernel could not configure. sysfs does not show whether endpoints or power were lacking.
pub(crate) fn not_configured() -> Health {
    let message = "the kernel could not configure it, usually because its USB controller is full: move it to another \
                   controller; if its hub has no power supply, add one";
    Health::unusable(NOT_CONFIGURED, message)
}

/// Reads all USB devices, including root hubs, sorted by kernel name.
pub fn scan(root: &Root) -> Result<Vec<Device>, Unreadable> {
    let mut devices = Vec::new();
    let names = root.entries(DEVICES)?.unwrap_or_default();
    for name in names.into_iter().filter(|name| !name.contains(':')) {
        devices.extend(device(root, name)?);
    }
    Ok(devices)
}

/// One device; `None` if it was disconnected since it was listed.
fn device(root: &Root, name: String) -> Result<Option<Device>, Unreadable> {
    let file = |file: &str| format!("{DEVICES}/{name}/{file}");
    let Some(events) = root.text(file("uevent"))? else { return Ok(None) };
    let Some(slot) = place::slot(root, &name)? else { return Ok(None) };
    let mut device = Device { slot, authorized: true, ..of_uevent(&events) };

    // Linux 6.1 adds this file after it has listed the device with its strings (`usb_bus_notify`).
    let described = root.bytes(file("descriptors"))?.as_deref().and_then(descriptors::parse);
    if let Some(described) = &described {
        (device.vendor, device.product, device.class) = (described.vendor, described.product, described.class);
        device.interfaces = interfaces(root, &name, described)?;
    }

    if !device.is_hub() {
        let string = |name: &str, is_declared: fn(&Descriptors) -> bool| {
            if described.as_ref().is_none_or(is_declared) { root.text(file(name)) } else { Ok(None) }
        };
        device.serial = string("serial", |described| described.has_serial)?.filter(|text| !text.is_empty());
        device.manufacturer = string("manufacturer", |described| described.has_manufacturer)?;
        device.product_name = string("product", |described| described.has_product_name)?;
        device.authorized = root.text(file("authorized"))?.is_none_or(|text| text != "0");

        // A device that is leaving must not be named after its slot. `device_del` removes `uevent` before the strings.
        if device.serial.is_none() && !root.exists(file("uevent"))? {
            return Ok(None);
        }
    }

    device.sysfs_name = name;
    Ok(Some(device))
}

/// Parses a `uevent` file: `PRODUCT=18d1/4ee7/440`, `TYPE=0/0/0` and `DEVNAME=bus/usb/001/002`.
pub fn of_uevent(text: &str) -> Device {
    let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    let mut ids = value("PRODUCT").unwrap_or_default().split('/').map(|id| u16::from_str_radix(id, 16).unwrap_or(0));
    let class = value("TYPE").and_then(|kind| kind.split('/').next()?.parse().ok());
    Device {
        vendor: ids.next().unwrap_or(0),
        product: ids.next().unwrap_or(0),
        class: class.unwrap_or(0),
        node: value("DEVNAME").map(|name| format!("/dev/{name}")),
        ..Device::default()
    }
}

fn interfaces(root: &Root, name: &str, described: &Descriptors) -> Result<Vec<Interface>, Unreadable> {
    let Some(configuration) = active(root, name, described)? else { return Ok(Vec::new()) };
    // With adb, it does not matter whether the other interface is MTP or PTP.
    let has_adb = configuration.interfaces.iter().any(|interface| interface.triple == ADB && interface.endpoints >= 2);
    let read = |interface: &descriptors::Interface| {
        let unclear = matches!(interface.triple, (0x06, 0x01, 0x01) | (0xff, 0xff, 0x00)) && !has_adb;
        let ambiguous = interface.has_name && unclear;
        let path = format!("{DEVICES}/{name}/{name}:{}.{}/interface", configuration.value, interface.number);
        let name = if ambiguous { root.text(path)? } else { None };
        Ok(Interface { triple: interface.triple, endpoints: interface.endpoints, name })
    };
    configuration.interfaces.iter().map(read).collect()
}

fn active<'a>(root: &Root, name: &str, described: &'a Descriptors) -> Result<Option<&'a Configuration>, Unreadable> {
    let configurations = &described.configurations;
    let value: Option<u8> = match configurations.len() {
        0 | 1 => None,
        _ => root.value(format!("{DEVICES}/{name}/bConfigurationValue"))?,
    };
    let chosen = configurations.iter().find(|configuration| Some(configuration.value) == value);
    Ok(chosen.or(configurations.first()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn arbitrary_uevents_do_not_panic(text in "((PRODUCT|TYPE|DEVNAME)=?[ -~]{0,20}\n|.{0,20}\n){0,6}") {
            let device = of_uevent(&text);
            prop_assert!(device.node.is_none_or(|node| node.starts_with("/dev/")));
        }

        #[test]
        fn generated_uevents_round_trip(
            vendor in any::<u16>(), product in any::<u16>(), class in any::<u8>(), bus in 1..999_u16, number in 1..127_u8,
            others in prop::collection::vec("(MAJOR|DEVTYPE|DRIVER|BUSNUM)=[ -~]{0,12}\n", 0..4),
        ) {
            let others = others.concat();
            let text = format!(
                "{others}PRODUCT={vendor:x}/{product:x}/504\nTYPE={class}/0/0\nDEVNAME=bus/usb/{bus:03}/{number:03}\n{others}"
            );
            let node = Some(format!("/dev/bus/usb/{bus:03}/{number:03}"));
            prop_assert_eq!(of_uevent(&text), Device { vendor, product, class, node, ..Device::default() });
        }
    }
}
