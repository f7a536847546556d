//! Phones, by USB and the adb server.
//!
//! ```text
//!   usb::Device ──> identify (interfaces, vendor, product) ─┐
//!                                                          merge ──> address, health ──> DetectedDevice
//!   adb server ──> adb::client, battery ──> adb::View ──────┘
//! ```

pub mod adb;
mod address;
pub mod battery;
mod health;
pub mod identify;
mod merge;
mod twins;

use std::collections::BTreeMap;

use hatrack_api::cluster_node::{Attribute, Device, DeviceClass, Health, attribute};

use crate::detected_device::{DetectedDevice, Key};
use crate::root::Root;
use crate::usb;
use adb::{Check, State, View};
use address::Others;
pub use address::adb_serial;
use health::Situation;
pub(crate) use health::is_outside_android;
use merge::Phone;
pub(crate) use twins::Twins;

/// Attribute with the Android version, `14`.
pub const ANDROID_VERSION: &str = "androidVersion";
/// Attribute with the instruction set for programs, `arm64-v8a`.
pub const ABI: &str = "abi";
/// Attribute with adb's names of the phone over TCP, separated by `,`.
pub const REMOTE: &str = "adbOverTcp";

/// Detects all phones on USB and in the adb server's list.
pub fn detect(usb: &[usb::Device], adb: &View) -> Vec<DetectedDevice> {
    detect_with(usb, adb, &Twins::default(), None)
}

/// As [`detect`], with the twins of earlier scans, and with what sysfs shows of ports and configurations.
pub(crate) fn detect_with(usb: &[usb::Device], adb: &View, twins: &Twins, root: Option<&Root>) -> Vec<DetectedDevice> {
    let transports = if let View::Listed(transports) = adb { transports.as_slice() } else { &[] };
    let phones = merge::phones(usb, transports, twins);
    let others = Others { phones: &phones, transports, twins };

    let mut seen = Vec::with_capacity(phones.len());
    for phone in &phones {
        let mut detected = detected_phone(phone, others.name_of(phone), slot(phone, usb, root), adb);
        // It may work over TCP.
        if !detected.health.is_usable()
            && phone.usb.zip(root).is_some_and(|((device, _), root)| device.was_refused(root))
        {
            detected.health = usb::not_configured();
        }
        seen.push(detected);
    }
    seen
}

/// Whether this is a new connection over TCP that has not answered yet. It may lead to a known phone, and a name that
/// was made of its address would stay.
pub(crate) fn is_unidentified(detected: &DetectedDevice, previous: &[Device]) -> bool {
    let address = detected.attributes.get(attribute::ADB_SERIAL);
    let is_known = |before: &Device| {
        !before.attributes.contains_key(attribute::USB_PATH) && before.attributes.get(attribute::ADB_SERIAL) == address
    };
    let is_new = detected.key.slot.starts_with(TCP) && !detected.attributes.contains_key(ANDROID_VERSION);
    is_new && detected.health.reason == health::CHECKING && !previous.iter().any(is_known)
}

/// Whether a phone has a serial number of its own in Android. That is unknown until it runs and has answered adb.
pub(crate) fn has_serial_in_android(attributes: &BTreeMap<String, Attribute>, health: &Health) -> Option<bool> {
    let has_answered = health.is_usable() && attributes.contains_key(ANDROID_VERSION);
    has_answered.then(|| attributes.contains_key(attribute::SERIAL))
}

/// The health of a phone that runs, without the findings about its battery that `is_intended`.
pub(crate) fn health_without(phone: &Device, adb: &View, is_intended: impl Fn(&str) -> bool) -> Option<Health> {
    let Some(Check::Running { findings, .. }) = &address::transport_of(phone, adb)?.check else { return None };
    Some(health::of_findings(findings.iter().filter(|finding| !is_intended(&finding.reason))))
}

/// Keeps the properties that a phone reported earlier, if it does not answer now. `previous` are the devices of an
/// earlier scan, possibly from before a restart. Nothing is kept if the serial number has changed.
pub fn recall(devices: &mut [Device], previous: &[Device]) {
    for phone in devices.iter_mut().filter(|device| health::WITHOUT_LIST.contains(&device.health.reason.as_str())) {
        address::recall(phone, previous);
    }
    for phone in devices.iter_mut().filter(|device| device.class == DeviceClass::Phone && !has_told(device)) {
        let is_same = |before: &&Device| before.name == phone.name && has_told(before) && !is_another(before, phone);
        let Some(before) = previous.iter().find(is_same) else { continue };
        for name in OF_PHONE {
            if let Some(value) = before.attributes.get(name) {
                phone.attributes.insert(name.to_owned(), value.clone());
            }
        }
        for (name, value) in &before.capacity {
            phone.capacity.entry(name.clone()).or_insert_with(|| value.clone());
        }
    }
}

/// While the adb server cannot be reached, keeps the phones of `previous` that are connected over TCP only.
pub fn out_of_sight(devices: &[Device], previous: &[Device], adb: &View) -> Vec<Device> {
    if !matches!(adb, View::Pending | View::Unreachable(_)) {
        return Vec::new();
    }
    let is_out_of_sight = |device: &&Device| {
        let is_remote = device.class == DeviceClass::Phone && !device.attributes.contains_key(attribute::USB_PATH);
        is_remote && !devices.iter().any(|seen| seen.name == device.name)
    };
    let as_it_is = |device: &Device| Device { health: Situation::Unlisted(adb).health(), ..device.clone() };
    previous.iter().filter(is_out_of_sight).map(as_it_is).collect()
}

/// Attributes that the phone itself reports, more exactly than USB or adb's list.
const OF_PHONE: [&str; 5] = [attribute::VENDOR, attribute::MODEL, attribute::SERIAL, ANDROID_VERSION, ABI];

/// Only the phone itself reports its Android version.
fn has_told(device: &Device) -> bool {
    device.attributes.contains_key(ANDROID_VERSION)
}

fn is_another(before: &Device, phone: &Device) -> bool {
    let serial = |device: &Device| device.attributes.get(attribute::SERIAL).cloned();
    serial(phone).is_some() && serial(before).is_some() && serial(phone) != serial(before)
}

fn detected_phone(phone: &Phone, name: Option<String>, slot: String, adb: &View) -> DetectedDevice {
    let serial = phone.serial().map(str::to_owned);
    let usb_path = (!slot.starts_with(TCP)).then(|| slot.clone());
    let remote: Vec<_> = phone.transports.iter().filter(|t| !t.is_wired()).map(|t| t.serial.as_str()).collect();
    let told = phone.told().next();
    // The same in all modes, so that a phone keeps its name in the boot loader.
    let key = Key { class: DeviceClass::Phone, slot, ids: "phone".to_owned(), serial: serial.clone() };
    let mut detected = DetectedDevice::new(key, situation(phone, name.is_some(), adb).health())
        .text(attribute::ADB_SERIAL, name.filter(|name| Some(name) != serial.as_ref()))
        .text(attribute::VENDOR, vendor(phone))
        .text(attribute::MODEL, model(phone))
        .text(attribute::SERIAL, serial)
        .text(attribute::USB_PATH, usb_path)
        .text(ANDROID_VERSION, told.and_then(|told| told.android_version.as_ref()))
        .text(ABI, told.and_then(|told| told.abi.as_ref()))
        .text(REMOTE, Some(remote.join(",")))
        .memory(told.and_then(|told| told.memory));
    detected.nodes = phone.usb.and_then(|(device, _)| device.node.clone()).into_iter().collect();
    detected
}

fn situation<'a>(phone: &Phone<'a>, has_name: bool, view: &'a View) -> Situation<'a> {
    match (phone.usb, phone.preferred()) {
        (Some((device, _)), _) if !device.authorized => Situation::NotAuthorized,
        (Some((_, identity)), _) if !identity.mode.is_android() => Situation::Mode(identity.mode),
        (None, Some(transport)) if transport.is_wired() => Situation::Zombie,
        (_, Some(transport)) => match (&transport.state, &transport.check) {
            (State::Device, _) if !has_name => Situation::Ambiguous,
            (State::Device, Some(check)) => Situation::Checked(check),
            (State::Offline, _) if !transport.is_wired() => Situation::Away,
            (state, _) => Situation::Adb(state),
        },
        (Some((_, identity)), None) if identity.mode != identify::Mode::Adb => Situation::Mode(identity.mode),
        (_, None) => Situation::Unlisted(view),
    }
}

const TCP: &str = "tcp/";

/// The location. If the phone is not on USB any more, this is its last slot, by the root hub of the bus.
fn slot(phone: &Phone, usb: &[usb::Device], root: Option<&Root>) -> String {
    if let Some((device, _)) = phone.usb {
        return device.slot.clone();
    }
    let transport = phone.transports.first();
    match transport.and_then(|transport| transport.devpath.as_deref()) {
        Some(path) => {
            let (bus, ports) = path.split_once('-').unwrap_or((path, ""));
            let root_hub = usb.iter().find(|device| device.sysfs_name.strip_prefix("usb") == Some(bus));
            let on_usb2 = root.and_then(|root| usb::usb2_ports(root, path, bus).ok().flatten());
            let ports = on_usb2.as_deref().unwrap_or(ports);
            format!("{}/{ports}", root_hub.map_or(bus, |hub| hub.controller()))
        }
        None => format!("{TCP}{}", transport.map(|transport| transport.serial.as_str()).unwrap_or_default()),
    }
}

/// The manufacturer, by the vendor id. If others use the same id, by the phone's own report.
fn vendor(phone: &Phone) -> Option<String> {
    let maker = phone.usb.and_then(|(_, identity)| identity.maker);
    let told = phone.told().find_map(|told| told.manufacturer.as_deref());
    let said = || phone.usb.and_then(|(device, _)| device.manufacturer.as_deref());
    let name = match maker {
        Some(maker) if !maker.is_shared => Some(maker.name),
        _ => told.or(maker.map(|maker| maker.name)).or_else(said),
    };
    name.map(str::to_lowercase)
}

/// The model, from the phone, from adb's list, or else from the USB descriptor.
fn model<'a>(phone: &Phone<'a>) -> Option<&'a str> {
    let told = phone.told().find_map(|told| told.model.as_deref());
    let listed = || phone.transports.iter().find_map(|transport| transport.model.as_deref());
    told.or_else(listed).or_else(|| phone.usb.and_then(|(device, _)| device.product_name.as_deref()))
}

/// The old name of [`detect`].
#[deprecated(note = "renamed to `detect`")]
pub fn sightings(usb: &[usb::Device], adb: &View) -> Vec<DetectedDevice> {
    detect(usb, adb)
}

#[cfg(test)]
mod tests {
    use hatrack_api::cluster_node::{Capacity, Health, capacity};
    use hatrack_api::quantity;

    use super::*;

    fn phone(attributes: &[(&str, &str)]) -> Device {
        let attributes = attributes.iter().map(|(name, value)| ((*name).to_owned(), Attribute::string(value)));
        Device {
            name: "phone-1".to_owned(),
            class: DeviceClass::Phone,
            attributes: attributes.collect(),
            capacity: BTreeMap::new(),
            nodes: vec![],
            health: Health::ready("AdbDevice"),
        }
    }

    fn recalled(mut now: Device, before: &Device) -> Device {
        recall(std::slice::from_mut(&mut now), std::slice::from_ref(before));
        now
    }

    #[test]
    fn silent_phone_keeps_its_reported_properties() {
        let mut before = phone(&[
            ("serial", "a"),
            ("model", "SM-F721U"),
            ("vendor", "samsung"),
            ("androidVersion", "14"),
            ("abi", "x"),
        ]);
        before.capacity.insert(capacity::MEMORY.to_owned(), Capacity { value: quantity::from_bytes(8 << 30) });
        let silent = phone(&[("serial", "a"), ("model", "SAMSUNG_Android"), ("usbPath", "0000:00:14.0/2")]);
        let now = recalled(silent, &before);
        assert_eq!((now.attributes.get("model"), &now.capacity), (before.attributes.get("model"), &before.capacity));
        assert_eq!(now.attributes.get("usbPath"), Some(&Attribute::string("0000:00:14.0/2")), "USB alone shows that");

        let another = phone(&[("serial", "b"), ("model", "SAMSUNG_Android")]);
        assert_eq!(recalled(another.clone(), &before), another);
        let updated = phone(&[("serial", "a"), ("model", "SM-F721U"), ("androidVersion", "15")]);
        assert_eq!(recalled(updated.clone(), &before), updated);
    }
}
