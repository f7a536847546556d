//! Names of devices. A name is generated once, from the serial number or the slot, and kept over replug, reboot and
//! restart.

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::cluster_node::{Attribute, Device, DeviceClass, attribute};
use serde::{Deserialize, Serialize};

use crate::detected_device::{DetectedDevice, Key};
use crate::phone::{Twins, has_serial_in_android, is_outside_android};
use crate::{accelerator, gpu, platform};

const MAX_NAME_LENGTH: usize = 63;

/// The limit for remembered names. A phone over TCP without a serial number needs a new one for each address.
const MOST: usize = 1024;

/// What identifies a known device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Known {
    class: DeviceClass,
    slot: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    ids: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    serial: Option<String>,
    /// Whether another device has been in the slot since. Not saved, because earlier releases refuse a new field.
    #[serde(skip)]
    is_displaced: bool,
    /// What a phone showed when it last ran. Not saved either.
    #[serde(skip)]
    has_serial_in_android: Option<bool>,
}

/// Every name that a device of this machine has had. The agent saves it in its state file and can restore it from its
/// `ClusterNode`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Names {
    known: BTreeMap<String, Known>,
    /// Not saved, so that a restart forgets a twin that is gone for good.
    #[serde(skip)]
    pub(crate) twins: Twins,
}

impl Names {
    /// The names in a `ClusterNode`, for a machine that lost its state file.
    pub fn of_devices(devices: &[Device]) -> Self {
        let known = devices.iter().filter_map(|device| Some((device.name.clone(), Known::of_device(device)?)));
        Self { known: known.collect(), twins: Twins::default() }
    }

    /// Adds the names of `other` that are not known yet.
    pub fn adopt(&mut self, other: Self) {
        for (name, known) in other.known {
            self.known.entry(name).or_insert(known);
        }
    }

    /// Gives every device its known name or a new one, and returns the devices sorted by name.
    ///
    /// A device is identified by its serial number in any slot, if no other device of its class has the same number.
    /// Otherwise it is identified by its slot.
    pub fn assign(&mut self, detected: Vec<DetectedDevice>) -> Vec<Device> {
        let twins = twins(&detected);
        let mut detected = detected;
        // Devices with a serial number come first, so that another one in their old slot does not take their name.
        detected.sort_by(|a, b| (a.key.serial.is_none(), &a.key).cmp(&(b.key.serial.is_none(), &b.key)));
        let mut taken = BTreeSet::new();
        let mut devices: Vec<_> = Vec::with_capacity(detected.len());
        let mut strangers = Vec::new();
        for detected in detected {
            match self.find(&detected, &twins, &taken) {
                Some(name) => {
                    taken.insert(name.clone());
                    devices.push(self.named(name, detected));
                }
                None => strangers.push(detected),
            }
        }
        for stranger in strangers {
            let name = self.choose(&stranger.key, &twins);
            devices.push(self.named(name, stranger));
        }
        devices.sort_by(|a, b| a.name.cmp(&b.name));
        devices
    }

    /// Notes which devices were absent from a scan that had another one in their slot, and which phones have a
    /// serial number. The scan may be from before a restart.
    pub(crate) fn note_scan(&mut self, scanned: &[Device]) {
        let present: BTreeSet<_> = scanned.iter().map(|device| &device.name).collect();
        let known_present = present.iter().filter_map(|name| self.known.get(*name));
        let occupied: BTreeSet<_> = known_present.map(|known| known.slot.clone()).collect();

        for (name, known) in &mut self.known {
            known.is_displaced |= !present.contains(name) && occupied.contains(&known.slot);
        }

        for device in scanned {
            let Some(known) = self.known.get_mut(&device.name) else { continue };
            let shown = has_serial_in_android(&device.attributes, &device.health);
            // Flashing can add or remove the serial number.
            let earlier = known.has_serial_in_android.filter(|_| !is_outside_android(&device.health));
            known.has_serial_in_android = shown.or(earlier);
        }
    }

    /// If too many names are known, forgets those of devices that are not in `shown` (sorted by name). Names without a
    /// serial number go first, because the next device in the same slot may be another one.
    pub fn prune(&mut self, shown: &[Device]) {
        let surplus = self.known.len().saturating_sub(MOST);
        if surplus == 0 {
            return;
        }
        let is_gone = |name: &String| shown.binary_search_by(|device| device.name.cmp(name)).is_err();
        let gone = self.known.iter().filter(|(name, _)| is_gone(name));
        let mut gone: Vec<_> = gone.map(|(name, known)| (known.serial.is_some(), name.clone())).collect();
        gone.sort_unstable();
        for (_, name) in gone.into_iter().take(surplus) {
            self.known.remove(&name);
        }
    }

    /// The old name of [`Names::prune`].
    #[deprecated(note = "renamed to `prune`")]
    pub fn forget_beyond_need(&mut self, shown: &[Device]) {
        self.prune(shown);
    }

    fn find(
        &self,
        detected: &DetectedDevice,
        twins: &BTreeSet<(DeviceClass, String)>,
        taken: &BTreeSet<String>,
    ) -> Option<String> {
        let key = &detected.key;
        let own_serial = key.serial.as_ref().filter(|serial| !twins.contains(&(key.class, (*serial).clone())));
        let free = || self.known.iter().filter(|(name, known)| known.class == key.class && !taken.contains(*name));
        // If one of two devices with the same serial number is away, the other must not take its name.
        let same_serial = free().filter(|(_, known)| own_serial.is_some() && known.serial.as_ref() == own_serial);
        if let Some((name, _)) = same_serial.min_by_key(|(_, known)| known.slot != key.slot) {
            return Some(name.clone());
        }

        // Until a phone is usable it may hide its serial number, as in its boot ROM. It is then most likely the one
        // that was in the slot last.
        let prefers_latest = key.serial.is_none() && !detected.health.is_usable();
        let rank = |known: &Known| (prefers_latest && known.is_displaced, known.serial != key.serial);
        let same_slot = free().filter(|(_, known)| known.is_in_slot_of(key) && !known.is_another_phone(detected));
        same_slot.min_by_key(|(_, known)| rank(known)).map(|(name, _)| name.clone())
    }

    /// Generates a name from the class and the serial number or the slot, with a number at the end if it is taken.
    fn choose(&self, key: &Key, twins: &BTreeSet<(DeviceClass, String)>) -> String {
        let own_serial = key.serial.as_ref().filter(|serial| !twins.contains(&(key.class, (*serial).clone())));
        let words = own_serial.map(|serial| label(serial)).filter(|label| !label.is_empty());
        let words = words.unwrap_or_else(|| label(&key.slot));
        let base: String = format!("{}-{words}", key.class).chars().take(MAX_NAME_LENGTH - 4).collect();
        let base = base.trim_end_matches('-');
        let mut name = base.to_owned();
        let mut number = 2;
        while self.known.contains_key(&name) {
            name = format!("{base}-{number}");
            number += 1;
        }
        name
    }

    fn named(&mut self, name: String, detected: DetectedDevice) -> Device {
        let DetectedDevice { key, attributes, capacity, nodes, health } = detected;
        let class = key.class;
        let before = self.known.get(&name);
        let has_serial_in_android = before.and_then(|known| known.has_serial_in_android);

        // In the slot of a phone without a serial number, one that appears may be that of a newcomer.
        let shown = key.serial.filter(|_| has_serial_in_android != Some(false));
        // A phone in a boot ROM reports no serial number, but is still the same phone.
        let serial = shown.or_else(|| before.and_then(|known| known.serial.clone()));

        let known = Known { class, slot: key.slot, ids: key.ids, serial, is_displaced: false, has_serial_in_android };
        self.known.insert(name.clone(), known);
        Device { name, class, attributes, capacity, nodes, health }
    }
}

impl Known {
    fn of_device(device: &Device) -> Option<Self> {
        let text = |name: &str| match device.attributes.get(name)? {
            Attribute::String(text) => Some(text.clone()),
            _ => None,
        };
        let on_pci = || {
            let address = text(accelerator::MANAGEMENT_FUNCTION).or_else(|| text(attribute::PCI_BUS_ID))?;
            Some(text(gpu::MIG_INSTANCE).map_or(address.clone(), |place| format!("{address}/{place}")))
        };
        let on_chip = || Some(platform::slot(&text(platform::PLATFORM_DEVICE)?));
        let slot = text(attribute::USB_PATH).or_else(on_pci).or_else(on_chip);
        let serial = text(attribute::SERIAL);
        if slot.is_none() && serial.is_none() {
            return None;
        }
        Some(Self {
            class: device.class,
            slot: slot.unwrap_or_default(),
            ids: String::new(),
            serial,
            is_displaced: false,
            has_serial_in_android: None,
        })
    }

    /// A phone that runs with a serial number and one that runs without are two phones.
    fn is_another_phone(&self, detected: &DetectedDevice) -> bool {
        let shown = has_serial_in_android(&detected.attributes, &detected.health);
        self.has_serial_in_android.zip(shown).is_some_and(|(before, now)| before != now)
    }

    /// Names that were restored from a `ClusterNode` have no ids, so the slot alone identifies them. Two different
    /// serial numbers in one slot are two devices.
    fn is_in_slot_of(&self, key: &Key) -> bool {
        let same_kind = self.ids.is_empty() || self.ids == key.ids;
        let other_serial = self.serial.is_some() && key.serial.is_some() && self.serial != key.serial;
        self.slot == key.slot && same_kind && !other_serial
    }
}

/// Serial numbers that several devices of a class report. They identify none of them.
fn twins(detected: &[DetectedDevice]) -> BTreeSet<(DeviceClass, String)> {
    let mut seen = BTreeSet::new();
    let numbers = detected.iter().filter_map(|detected| Some((detected.key.class, detected.key.serial.clone()?)));
    numbers.filter(|number| !seen.insert(number.clone())).collect()
}

/// Converts a text to lower-case letters and digits, with a single `-` for anything else.
fn label(text: &str) -> String {
    let mut label = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_ascii_alphanumeric() {
            label.push(c.to_ascii_lowercase());
        } else if !label.is_empty() && !label.ends_with('-') {
            label.push('-');
        }
    }
    label.trim_end_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use hatrack_api::cluster_node::Health;

    use super::*;

    fn phone(slot: &str, serial: Option<&str>) -> DetectedDevice {
        let key = Key {
            class: DeviceClass::Phone,
            slot: slot.to_owned(),
            ids: "usb".to_owned(),
            serial: serial.map(str::to_owned),
        };
        DetectedDevice::new(key, Health::ready("AdbDevice"))
            .text(attribute::USB_PATH, Some(slot))
            .text(attribute::SERIAL, serial)
    }

    fn names(devices: &[Device]) -> Vec<&str> {
        devices.iter().map(|device| device.name.as_str()).collect()
    }

    #[test]
    fn device_with_a_serial_number_keeps_its_name_in_another_slot() {
        let mut known = Names::default();
        assert_eq!(names(&known.assign(vec![phone("c/1", Some("R58M123ABC"))])), ["phone-r58m123abc"]);
        assert_eq!(names(&known.assign(vec![phone("c/2", Some("R58M123ABC"))])), ["phone-r58m123abc"]);
    }

    #[test]
    fn device_without_a_serial_number_is_identified_by_its_slot() {
        let mut known = Names::default();
        assert_eq!(names(&known.assign(vec![phone("0000:00:14.0/3.2", None)])), ["phone-0000-00-14-0-3-2"]);
        let later = known.assign(vec![phone("0000:00:14.0/3.2", Some("X1"))]);
        assert_eq!(names(&later), ["phone-0000-00-14-0-3-2"]);
        assert_eq!(names(&known.assign(vec![phone("0000:00:14.0/4", Some("X1"))])), ["phone-0000-00-14-0-3-2"]);
    }

    #[test]
    fn phone_is_identified_by_its_serial_number_after_a_time_without_one() {
        let mut known = Names::default();
        known.assign(vec![phone("c/1", Some("A"))]);
        assert_eq!(names(&known.assign(vec![phone("c/1", None)])), ["phone-a"]);
        assert_eq!(names(&known.assign(vec![phone("c/2", Some("A"))])), ["phone-a"]);
    }

    #[test]
    fn phone_without_a_serial_number_does_not_take_a_moved_phones_name() {
        let mut known = Names::default();
        known.assign(vec![phone("c/1", Some("A"))]);
        let both = known.assign(vec![phone("c/1", None), phone("c/2", Some("A"))]);
        assert_eq!(names(&both), ["phone-a", "phone-c-1"]);
        assert_eq!(both[0].attributes[attribute::USB_PATH].to_string(), "c/2");
    }

    #[test]
    fn twin_does_not_take_the_name_of_the_other() {
        let mut known = Names::default();
        known.assign(vec![phone("c/1", Some("A")), phone("c/2", Some("A")), phone("c/3", Some("B"))]);
        assert_eq!(names(&known.assign(vec![phone("c/2", Some("A"))])), ["phone-c-2"]);
    }

    #[test]
    fn another_phone_in_the_same_slot_gets_another_name() {
        let mut known = Names::default();
        known.assign(vec![phone("c/1", Some("A"))]);
        assert_eq!(names(&known.assign(vec![phone("c/1", Some("B"))])), ["phone-b"]);
        assert_eq!(
            names(&known.assign(vec![phone("c/2", Some("A")), phone("c/1", Some("B"))])),
            ["phone-a", "phone-b"]
        );
    }

    fn unusable(slot: &str, reason: &str) -> DetectedDevice {
        DetectedDevice { health: Health::unusable(reason, "replug it"), ..phone(slot, None) }
    }

    fn in_boot_rom(slot: &str) -> DetectedDevice {
        unusable(slot, "EdlMode")
    }

    /// The names in the last of some scans.
    fn names_after(scans: &[Vec<DetectedDevice>]) -> Vec<String> {
        let mut known = Names::default();
        let mut devices = Vec::new();
        for scan in scans {
            known.note_scan(&devices);
            devices = known.assign(scan.clone());
        }
        devices.into_iter().map(|device| device.name).collect()
    }

    #[test]
    fn phone_in_its_boot_rom_is_the_latest_one_in_the_slot() {
        for (serials, name) in [("A B", "phone-b"), ("A B A", "phone-a"), ("B A B", "phone-b")] {
            let mut scans: Vec<_> = serials.split(' ').map(|serial| vec![phone("c/1", Some(serial))]).collect();
            scans.extend([vec![], vec![in_boot_rom("c/1")]]);
            assert_eq!(names_after(&scans), [name], "{serials}");
        }
    }

    #[test]
    fn phone_in_its_boot_rom_keeps_its_name_after_a_visitor_has_moved_on() {
        let scans = [
            vec![phone("c/1", Some("A"))],
            vec![phone("c/1", Some("B"))],
            vec![phone("c/2", Some("B"))],
            vec![in_boot_rom("c/1"), phone("c/2", Some("B"))],
        ];
        assert_eq!(names_after(&scans), ["phone-a", "phone-b"]);
    }

    #[test]
    fn phone_in_its_boot_rom_keeps_its_name_if_two_sockets_have_one_slot() {
        let neighbour = || phone("c/1", Some("B"));
        let scans =
            [vec![phone("c/1", Some("A")), neighbour()], vec![neighbour()], vec![in_boot_rom("c/1"), neighbour()]];
        assert_eq!(names_after(&scans), ["phone-a", "phone-b"]);
    }

    #[test]
    fn running_phone_without_a_serial_number_does_not_take_a_visitors_name() {
        // One name sorts before that of the slot, and one after it.
        for (visitor, name) in [("A5", "phone-a5"), ("R5", "phone-r5")] {
            let mut scans = vec![
                vec![phone("c/1", None), phone("c/2", Some(visitor))],
                vec![phone("c/1", Some(visitor))],
                vec![],
                vec![in_boot_rom("c/1")],
            ];
            assert_eq!(names_after(&scans), [name]);

            for next in [phone("c/1", None), unusable("c/1", "AndroidNotBooted"), in_boot_rom("c/1")] {
                scans.push(vec![next]);
                assert_eq!(names_after(&scans), ["phone-c-1"], "{visitor}, scan {}", scans.len());
            }
        }
    }

    #[test]
    fn phone_in_its_boot_rom_keeps_its_name_if_it_is_scanned_before_it_is_configured() {
        for reason in ["UsbNotConfigured", "UsbNotAuthorized"] {
            let scans = [
                vec![phone("c/1", Some("A"))],
                vec![phone("c/1", Some("B"))],
                vec![],
                vec![unusable("c/1", reason)],
                vec![in_boot_rom("c/1")],
            ];
            assert_eq!(names_after(&scans), ["phone-b"], "{reason}");
        }
    }

    fn answering(slot: &str, serial: Option<&str>) -> DetectedDevice {
        phone(slot, serial).text(crate::phone::ANDROID_VERSION, Some("14"))
    }

    fn unusable_with_serial(slot: &str, serial: &str, reason: &str) -> DetectedDevice {
        DetectedDevice { health: unusable(slot, reason).health, ..phone(slot, Some(serial)) }
    }

    #[test]
    fn phone_that_answers_without_a_serial_number_is_not_the_previous_one_with_one() {
        let scans = [
            vec![answering("c/1", Some("A"))],
            vec![],
            vec![unusable("c/1", "AdbChecking")],
            vec![answering("c/1", None)],
        ];
        assert_eq!(names_after(&scans), ["phone-c-1"]);
    }

    #[test]
    fn new_phone_does_not_keep_the_name_of_one_that_answered_without_a_serial_number() {
        let mut scans = vec![
            vec![answering("c/1", None)],
            vec![],
            vec![unusable_with_serial("c/1", "NEW", "AdbUnauthorized")],
            vec![answering("c/1", Some("NEW"))],
        ];
        assert_eq!(names_after(&scans), ["phone-new"]);

        scans.push(vec![answering("c/1", None), answering("c/2", Some("NEW"))]);
        assert_eq!(names_after(&scans), ["phone-c-1", "phone-new"]);
    }

    #[test]
    fn phone_with_a_serial_number_only_in_its_boot_loader_has_one_name() {
        let android = vec![answering("c/1", None)];
        let boot_loader = vec![unusable_with_serial("c/1", "A", "FastbootMode")];
        for (modes, name) in [([&android, &boot_loader], "phone-c-1"), ([&boot_loader, &android], "phone-a")] {
            for count in 1..=4 {
                let scans: Vec<_> = modes.into_iter().cycle().take(count).cloned().collect();
                assert_eq!(names_after(&scans), [name], "scan {count}");
            }
        }
    }

    #[test]
    fn phone_that_shows_its_serial_number_only_to_adb_keeps_its_name_while_it_reconnects() {
        let scans = [
            vec![answering("c/1", None)],
            vec![answering("c/1", Some("N"))],
            vec![],
            vec![unusable("c/1", "AdbChecking")],
        ];
        assert_eq!(names_after(&scans), ["phone-n"]);
    }

    #[test]
    fn phone_keeps_its_name_if_flashing_adds_or_removes_its_serial_number() {
        for (before, after, name) in [(Some("A"), None, "phone-a"), (None, Some("A"), "phone-c-1")] {
            for reason in ["EdlMode", "FastbootMode", "AdbBootloader", "AdbRecovery", "AdbSideload", "AdbRescue"] {
                let scans = [
                    vec![answering("c/1", before)],
                    vec![unusable("c/1", reason)],
                    vec![answering("c/1", after)],
                    vec![answering("c/1", after)],
                ];
                assert_eq!(names_after(&scans), [name], "{reason}");
            }
        }
    }

    #[test]
    fn twin_keeps_its_name_after_another_phone_was_in_its_slot() {
        let twins = || vec![phone("c/1", Some("A")), phone("c/2", Some("A"))];
        assert_eq!(names_after(&[twins(), vec![phone("c/1", Some("B"))], twins()]), ["phone-c-1", "phone-c-2"]);
    }

    #[test]
    fn displaced_name_is_saved_with_the_released_fields() {
        let mut known = Names::default();
        known.assign(vec![phone("c/1", Some("A"))]);
        let later = known.assign(vec![phone("c/1", Some("B"))]);
        known.note_scan(&later);

        let expected = serde_json::json!({"class": "phone", "slot": "c/1", "ids": "usb", "serial": "A"});
        assert_eq!(serde_json::to_value(&known).unwrap()["phone-a"], expected);
    }

    #[test]
    fn devices_with_equal_serial_numbers_are_named_by_their_slots() {
        let mut known = Names::default();
        let twins = || vec![phone("c/1", Some("0123456789ABCDEF")), phone("c/2", Some("0123456789ABCDEF"))];
        assert_eq!(names(&known.assign(twins())), ["phone-c-1", "phone-c-2"]);
        assert_eq!(names(&known.assign(twins())), ["phone-c-1", "phone-c-2"]);
    }

    #[test]
    fn names_are_restored_without_the_state_file() {
        let mut known = Names::default();
        known.assign(vec![phone("c/1", None)]);
        let devices = known.assign(vec![phone("c/1", Some("A"))]);
        let mut recovered = Names::of_devices(&devices);
        assert_eq!(names(&recovered.assign(vec![phone("c/9", Some("A"))])), ["phone-c-1"]);
    }

    #[test]
    fn mig_names_are_restored_without_the_state_file() {
        let part = |place: Option<&str>| {
            let slot = place.map_or("0000:3b:00.0".to_owned(), |place| format!("0000:3b:00.0/{place}"));
            let key = Key { class: DeviceClass::Gpu, slot, ids: "10de:2330".to_owned(), serial: None };
            DetectedDevice::new(key, Health::ready("NvmlReports"))
                .on_pci("0000:3b:00.0", None)
                .text(gpu::MIG_INSTANCE, place)
        };
        let card = || vec![part(None), part(Some("1/0")), part(Some("11/0"))];
        let expected = ["gpu-0000-3b-00-0", "gpu-0000-3b-00-0-1-0", "gpu-0000-3b-00-0-11-0"];
        let devices = Names::default().assign(card());
        assert_eq!(names(&devices), expected);
        let mut recovered = Names::of_devices(&devices);
        assert_eq!(names(&recovered.assign(card().into_iter().rev().collect())), expected);
        let mut without_card = Names::of_devices(&devices[1..]);
        assert_eq!(names(&without_card.assign(vec![part(None)])), ["gpu-0000-3b-00-0"], "an instance is not its card");
    }

    #[test]
    fn platform_device_is_identified_by_its_kernel_name() {
        let npu = || {
            let slot = platform::slot("fdab0000.npu");
            let key = Key { class: DeviceClass::Accelerator, slot, ids: "rockchip-npu".to_owned(), serial: None };
            DetectedDevice::new(key, Health::ready("DriverBound")).text(platform::PLATFORM_DEVICE, Some("fdab0000.npu"))
        };
        let devices = Names::default().assign(vec![npu()]);
        let mut recovered = Names::of_devices(&devices);
        assert_eq!(recovered.assign(vec![npu()]), devices);
        assert_eq!(names(&devices), ["accelerator-platform-fdab0000-npu"]);
    }

    #[test]
    fn surplus_names_are_forgotten_and_those_with_serial_numbers_last() {
        let mut known = Names::default();
        let slots = |count: usize| (0..count).map(|number| phone(&format!("tcp/{number:04}"), None));
        known.assign(vec![phone("c/1", Some("A"))]);
        let shown = known.assign(slots(MOST - 1).collect());
        known.prune(&[]);
        assert_eq!(known.known.len(), MOST, "the limit is kept");
        let later = known.assign(vec![phone("c/2", None), phone("c/3", Some("B"))]);
        known.prune(&later);
        assert_eq!(known.known.len(), MOST);
        assert!(["phone-a", "phone-b", "phone-c-2"].iter().all(|name| known.known.contains_key(*name)));
        let forgotten = |known: &Names| shown.iter().filter(|device| !known.known.contains_key(&device.name)).count();
        assert_eq!(forgotten(&known), 2);
        let all = known.assign(slots(MOST + 10).collect());
        known.prune(&all);
        assert_eq!((known.known.len(), forgotten(&known)), (MOST + 10, 0), "names of present devices are kept");
    }

    #[test]
    fn name_is_a_dns_label_for_any_serial_number() {
        let mut known = Names::default();
        let odd = ["(no serial number)", "", "💥", "Ünïcode 7", &"z".repeat(200)];
        let detected = odd.iter().enumerate().map(|(i, serial)| phone(&format!("c/{i}"), Some(serial))).collect();
        for device in known.assign(detected) {
            assert!(device.name.len() <= MAX_NAME_LENGTH && !device.name.ends_with('-'), "{}", device.name);
            assert!(device.name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-'));
        }
    }
}
