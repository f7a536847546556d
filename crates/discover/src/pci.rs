//! PCI functions that may be devices for hatrack: `sys/bus/pci/devices` (kernel documentation, `PCI/sysfs-pci.rst` and
//! `ABI/testing/sysfs-bus-pci`).

mod bars;
mod link;
mod memory;
pub mod power;
mod sysfs;
mod unbound;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use hatrack_api::cluster_node::{Health, attribute};

use crate::accelerator::families;
use crate::detected_device::DetectedDevice;
use crate::driver::NO_DRIVER;
use crate::gpu::models;
use crate::root::{Root, Unreadable};

use link::End;
pub use link::{Link, LinkNow, kept_asleep, links_now};
pub use memory::recall;
use power::{Power, RuntimeStatus};
use sysfs::{DEVICES, optional};

/// The link width that is read if the function does not answer and all bits are 1.
const NO_ANSWER: u8 = 63;

/// Class and subclass of processing accelerators.
pub const PROCESSING_ACCELERATOR: u16 = 0x1200;

/// Class and subclass of co-processors.
pub const CO_PROCESSOR: u16 = 0x0b40;

/// A PCI function with the class of a display, processing accelerator or co-processor, or with the ids of an
/// accelerator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Function {
    /// `0000:3b:00.0`.
    pub address: String,
    /// The root complex, `pci0000:3a`.
    pub root: Option<String>,
    /// Class, subclass and programming interface, `0x030200`.
    pub class: u32,
    /// Vendor id.
    pub vendor: u16,
    /// Device id.
    pub device: u16,
    /// Subsystem vendor and device id.
    pub subsystem: (u16, u16),
    /// The bound kernel driver.
    pub driver: Option<String>,
    /// NUMA node; absent if the firmware names none (`-1`).
    pub numa_node: Option<u32>,
    /// Whether the function has power.
    pub power: Power,
    /// Whether the kernel has failed to suspend or resume it, and no longer tries.
    pub power_management_failed: bool,
    /// The PCIe link; absent without one, for a GPU whose data does not pass it, or while reading it would wake the card.
    pub link: Option<Link>,
    /// For an SR-IOV virtual function, the address of its physical function.
    pub physical_function: Option<String>,
    /// The number of SR-IOV virtual functions.
    pub virtual_functions: u16,
    /// Whether functions by another vendor share the slot. Then it is a part of the processor, not a card.
    pub mixed_slot: bool,
    /// False if it has power but does not answer on the bus. sysfs then shows old values.
    pub answers: bool,
}

impl Function {
    /// Class and subclass, `0x0302`.
    pub fn kind(&self) -> u16 {
        u16::try_from(self.class >> 8).unwrap_or(u16::MAX)
    }

    /// The address without the function, which all functions of a card share: `0000:3b:00`.
    pub fn slot(&self) -> &str {
        self.address.rsplit_once('.').map_or(&self.address, |(slot, _)| slot)
    }

    /// `10de:2330`.
    pub fn ids(&self) -> String {
        format!("{:04x}:{:04x}", self.vendor, self.device)
    }

    /// A path in the function's sysfs folder.
    pub fn path(&self, below: &str) -> String {
        format!("{DEVICES}/{}/{below}", self.address)
    }

    /// Adds the location, the driver and the link.
    pub fn describe(&self, detected: DetectedDevice) -> DetectedDevice {
        self.describe_link(detected)
            .on_pci(&self.address, self.root.as_deref())
            .number(attribute::NUMA_NODE, self.numa_node)
            .text(attribute::DRIVER, self.driver.as_deref())
            .number("virtualFunctions", (self.virtual_functions > 0).then_some(self.virtual_functions))
    }

    /// The health if the device has no power or does not answer.
    pub(crate) fn absence(&self, module: &str) -> Option<Health> {
        let message = "it no longer answers on the PCI bus: power the machine off and on; if it happens again, check the \
                       card's power, seat and temperature";
        self.power.trouble(module).or_else(|| (!self.answers).then(|| Health::unusable("FellOffBus", message)))
    }

    /// The health if the device can be accessed, but has a defect.
    pub(crate) fn defect(&self) -> Option<Health> {
        self.power_management_failed.then(power::failed).or_else(|| self.link_trouble())
    }

    /// The health if the device cannot be accessed. `drivers` are the supported ones, empty for any; `module` is the
    /// one to load, for messages: `` `amdgpu` ``, `of its vendor`.
    pub fn access_trouble(&self, drivers: &[impl AsRef<str>], module: &str) -> Option<Health> {
        if let Some(absence) = self.absence(module) {
            return Some(absence);
        }
        let Some(driver) = self.driver.as_deref() else {
            let message =
                format!("no driver is bound: load the kernel module {module}, or see the kernel log if it is loaded");
            return Some(Health::unusable(NO_DRIVER, message));
        };
        if drivers.iter().any(|known| known.as_ref() == driver) {
            return None;
        }
        if driver.contains("vfio") {
            let message = format!(
                "it is bound to `{driver}` for a virtual machine: unbind it and load the kernel module {module} to use \
                 it here"
            );
            return Some(Health::unusable("BoundToVfio", message));
        }
        (!drivers.is_empty()).then(|| crate::driver::unsupported(driver, module))
    }
}

/// Reads all functions that may be devices for hatrack.
pub fn scan(root: &Root) -> Result<Vec<Function>, Unreadable> {
    let mut known = BTreeMap::new();
    for address in root.entries(DEVICES)?.unwrap_or_default() {
        let uevent = root.text(format!("{DEVICES}/{address}/uevent"))?;
        match uevent.as_deref().and_then(FunctionIds::parse) {
            Some(identity) => drop(known.insert(address, identity)),
            None if root.exists(format!("{DEVICES}/{address}"))? => return Err(unidentified(&address)),
            None => {}
        }
    }
    let interesting = known.iter().filter(|(_, identity)| identity.is_interesting());
    let mut functions: Vec<_> = interesting.map(|(address, identity)| read(root, address, identity, &known)).collect();
    count_virtual_functions(&mut functions);
    Ok(functions)
}

/// A function without class or ids. It may be a device for hatrack, so the scan fails.
fn unidentified(address: &str) -> Unreadable {
    let source = io::Error::new(io::ErrorKind::InvalidData, "it contains no PCI class and ids");
    Unreadable { path: format!("{DEVICES}/{address}/uevent").into(), source }
}

/// The ids, class and driver of a function, from its `uevent`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FunctionIds {
    class: u32,
    ids: (u16, u16),
    subsystem: (u16, u16),
    driver: Option<String>,
}

impl FunctionIds {
    /// Parses a PCI function's `uevent` (Linux, `drivers/pci/pci-driver.c`, `pci_uevent`); `None` if class or ids are
    /// missing.
    pub fn parse(uevent: &str) -> Option<Self> {
        let value = |key: &str| uevent.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        Some(Self {
            class: u32::from_str_radix(value("PCI_CLASS")?, 16).ok()?,
            ids: parse_ids(value("PCI_ID")?)?,
            subsystem: value("PCI_SUBSYS_ID").and_then(parse_ids).unwrap_or_default(),
            driver: value("DRIVER").filter(|driver| !driver.is_empty()).map(str::to_owned),
        })
    }

    fn is_interesting(&self) -> bool {
        const DISPLAY: u32 = 0x03;
        let kinds = [u32::from(PROCESSING_ACCELERATOR), u32::from(CO_PROCESSOR)];
        let of_a_class = self.class >> 16 == DISPLAY || kinds.contains(&(self.class >> 8));
        of_a_class || families::of_pci(self.ids.0, self.ids.1).is_some()
    }
}

/// Parses `10DE:2330`.
pub(crate) fn parse_ids(text: &str) -> Option<(u16, u16)> {
    let (vendor, device) = text.split_once(':')?;
    Some((u16::from_str_radix(vendor, 16).ok()?, u16::from_str_radix(device, 16).ok()?))
}

fn read(root: &Root, address: &str, identity: &FunctionIds, known: &BTreeMap<String, FunctionIds>) -> Function {
    let place =
        optional(root.link(format!("{DEVICES}/{address}"))).map(|target| Place::parse(&target)).unwrap_or_default();
    let path = |name: &str| format!("{DEVICES}/{address}/{name}");
    let end = End::find(address, identity, &place, known);
    let status = power::runtime_status(root, address);
    let is_behind_switch = end.address != address;
    let is_asleep = status == RuntimeStatus::Asleep || (is_behind_switch && power::is_asleep(root, end.address));
    let width_of = |of: &str| optional(root.value(format!("{DEVICES}/{of}/current_link_width")));
    let width = if is_asleep {
        None
    } else if is_behind_switch && width_of(address) == Some(NO_ANSWER) {
        // The switch on a card may answer although its GPU does not.
        Some(NO_ANSWER)
    } else {
        width_of(end.address)
    };
    let has_link = || !models::bypasses_pcie(identity.ids.0, identity.ids.1);
    let power = match width {
        _ if is_asleep => Power::Asleep,
        Some(NO_ANSWER) => power::of_silent(root, address, identity.driver.as_deref(), status),
        _ => Power::On,
    };
    Function {
        address: address.to_owned(),
        root: place.root.clone(),
        class: identity.class,
        vendor: identity.ids.0,
        device: identity.ids.1,
        subsystem: identity.subsystem,
        driver: identity.driver.clone(),
        numa_node: optional(root.value(path("numa_node"))),
        power,
        power_management_failed: status == RuntimeStatus::Failed,
        link: width.filter(|_| has_link()).and_then(|width| link::read(root, &end, width)),
        mixed_slot: is_mixed(address, identity, known),
        answers: width != Some(NO_ANSWER) || power != Power::On,
        physical_function: optional(root.link_name(path("physfn"))),
        virtual_functions: 0,
    }
}

fn is_mixed(address: &str, identity: &FunctionIds, known: &BTreeMap<String, FunctionIds>) -> bool {
    let Some((slot, _)) = address.rsplit_once('.') else { return false };
    let others = known.iter().filter(|(other, _)| other.rsplit_once('.').is_some_and(|(of, _)| of == slot));
    others.into_iter().any(|(_, other)| other.ids.0 != identity.ids.0)
}

/// The location of a function: its root complex and the bridges above it, from the top.
#[derive(Debug, Default, PartialEq, Eq)]
struct Place {
    root: Option<String>,
    bridges: Vec<String>,
}

impl Place {
    /// Parses the target of a link in [`DEVICES`], `../../../devices/pci0000:3a/0000:3a:00.0/0000:3b:00.0`.
    fn parse(target: &Path) -> Self {
        let names: Vec<_> = target.iter().filter_map(|name| name.to_str()).collect();
        let is_root = |name: &&str| name.starts_with("pci") && name.contains(':');
        let is_address = |name: &&&str| name.contains(':') && name.contains('.');
        let above = names.split_last().map_or([].as_slice(), |(_, above)| above);
        Self {
            root: names.iter().copied().find(is_root).map(str::to_owned),
            bridges: above.iter().filter(is_address).map(|name| (*name).to_owned()).collect(),
        }
    }
}

/// Formats a speed as in sysfs, `32.0 GT/s`.
pub fn speed_in_words(tenths: u16) -> String {
    format!("{}.{} GT/s", tenths / 10, tenths % 10)
}

/// Parses `32.0 GT/s PCIe` to tenths of GT/s: 320. Old kernels write `8 GT/s`.
pub fn parse_speed(text: &str) -> Option<u16> {
    let number = text.split_whitespace().next()?;
    let (whole, tenths) = number.split_once('.').unwrap_or((number, "0"));
    whole.parse::<u16>().ok()?.checked_mul(10)?.checked_add(tenths.get(..1)?.parse().ok()?)
}

fn count_virtual_functions(functions: &mut [Function]) {
    let mut count: BTreeMap<String, u16> = BTreeMap::new();
    for physical in functions.iter().filter_map(|function| function.physical_function.clone()) {
        *count.entry(physical).or_default() += 1;
    }
    for function in functions {
        function.virtual_functions = count.get(&function.address).copied().unwrap_or(0);
    }
}

/// The old name of [`FunctionIds`].
#[deprecated(note = "renamed to `FunctionIds`")]
pub type Identity = FunctionIds;

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use proptest::prelude::*;

    use super::*;

    /// A machine with functions at paths below `sys/devices`, each with its `uevent` and attributes.
    struct Machine(tempfile::TempDir);

    impl Machine {
        fn new() -> Self {
            Self(tempfile::tempdir().unwrap())
        }

        fn function(self, path: &str, uevent: &str, attributes: &[(&str, &str)]) -> Self {
            let folder = self.0.path().join("sys/devices").join(path);
            let address = folder.file_name().unwrap();
            fs::create_dir_all(&folder).unwrap();
            fs::create_dir_all(self.0.path().join(DEVICES)).unwrap();
            symlink(Path::new("../../../devices").join(path), self.0.path().join(DEVICES).join(address)).unwrap();
            fs::write(folder.join("uevent"), uevent).unwrap();
            for (name, value) in attributes {
                fs::write(folder.join(name), value).unwrap();
            }
            self
        }

        fn virtual_function(self, path: &str, physical: &str, uevent: &str) -> Self {
            let folder = self.0.path().join("sys/devices").join(path);
            let machine = self.function(path, uevent, &[]);
            symlink(Path::new("..").join(physical), folder.join("physfn")).unwrap();
            machine
        }

        fn scan(&self) -> Vec<Function> {
            scan(&Root::at(self.0.path())).unwrap()
        }
    }

    const H100: &str =
        "DRIVER=nvidia\nPCI_CLASS=30200\nPCI_ID=10DE:2330\nPCI_SUBSYS_ID=10DE:16C1\nPCI_SLOT_NAME=0000:3b:00.0\n";
    const ROOT_PORT: &str = "DRIVER=pcieport\nPCI_CLASS=60400\nPCI_ID=8086:352A\n";

    fn widths<'a>(current: &'a str, max: &'a str) -> [(&'a str, &'a str); 4] {
        [
            ("current_link_width", current),
            ("max_link_width", max),
            ("current_link_speed", "2.5 GT/s PCIe"),
            ("max_link_speed", "32.0 GT/s PCIe"),
        ]
    }

    #[test]
    fn card_is_read_with_its_location_and_link() {
        let machine = Machine::new()
            .function("pci0000:3a/0000:3a:00.0", ROOT_PORT, &[("max_link_width", "16")])
            .function("pci0000:3a/0000:3a:00.0/0000:3b:00.0", H100, &widths("16", "16"));
        let [gpu] = machine.scan().try_into().unwrap();
        assert_eq!(gpu.root.as_deref(), Some("pci0000:3a"));
        assert_eq!((gpu.kind(), gpu.ids().as_str(), gpu.slot()), (0x0302, "10de:2330", "0000:3b:00"));
        let end = "0000:3b:00.0".to_owned();
        let link = Link { end, width: 16, max_width: 16, slot_width: Some(16), is_idle: false, max_speed: Some(320) };
        assert_eq!(gpu.link, Some(link));
        assert_eq!(gpu.link_trouble(), None, "an idle link may be slow");
    }

    #[test]
    fn current_link_speed_is_read_if_known() {
        let address = "pci0000:3a/0000:3a:00.0/0000:3b:00.0";
        let speed_of = |more: &[(&str, &str)]| {
            let widths = widths("16", "16");
            let attributes: Vec<_> = widths.iter().copied().chain(more.iter().copied()).collect();
            let machine = Machine::new().function(address, H100, &attributes);
            let links = links_now(&Root::at(machine.0.path()), &machine.scan());
            assert_eq!(links[0].address, "0000:3b:00.0");
            links[0].speed
        };
        assert_eq!(speed_of(&[]), Some(25), "an idle card");
        assert_eq!(speed_of(&[("current_link_speed", "32.0 GT/s PCIe")]), Some(320));
        assert_eq!(speed_of(&[("current_link_speed", "Unknown")]), None);
    }

    #[test]
    fn link_with_fewer_lanes_than_possible_is_narrow() {
        let narrow = |width, max_width, slot_width| {
            Link { end: String::new(), width, max_width, slot_width, is_idle: false, max_speed: None }.is_narrow()
        };
        for (width, max, slot, expected) in [
            (1, 16, Some(16), true),
            (4, 16, Some(16), true),
            (8, 16, Some(16), true),
            (8, 16, Some(8), false),
            (8, 16, None, false),
            (1, 16, None, true),
            (16, 16, Some(16), false),
            (1, 16, Some(1), false),
            (4, 16, Some(4), false),
            (1, 4, None, true),
            (2, 4, None, false),
            (1, 1, Some(16), false),
        ] {
            assert_eq!(narrow(width, max, slot), expected, "x{width} of x{max} in a slot of {slot:?}");
        }
    }

    #[test]
    fn link_above_a_cards_own_switch_is_used() {
        let bridge = |id: &str| format!("PCI_CLASS=60400\nPCI_ID={id}\n");
        let at_work: Vec<_> = widths("1", "16").into_iter().chain([("current_link_speed", "32.0 GT/s PCIe")]).collect();
        let top = "pci0000:00/0000:00:01.0";
        let machine = Machine::new()
            .function(top, ROOT_PORT, &[("max_link_width", "16")])
            .function(&format!("{top}/0000:01:00.0"), &bridge("1002:1478"), &at_work)
            .function(&format!("{top}/0000:01:00.0/0000:02:00.0"), &bridge("1002:1479"), &widths("16", "16"))
            .function(
                &format!("{top}/0000:01:00.0/0000:02:00.0/0000:03:00.0"),
                "PCI_CLASS=30000\nPCI_ID=1002:744C\n",
                &widths("16", "16"),
            );
        let [gpu] = machine.scan().try_into().unwrap();
        assert_eq!(gpu.link_trouble().unwrap().reason, "PcieLinkNarrow");
        assert_eq!(gpu.link.unwrap().width, 1);
    }

    #[test]
    fn link_without_a_valid_width_is_ignored() {
        for odd in ["0", "63", "255", "Unknown", ""] {
            let machine = Machine::new().function("pci0000:00/0000:00:05.0", H100, &widths(odd, odd));
            assert_eq!(machine.scan()[0].link, None, "{odd}");
            assert_eq!(machine.scan()[0].answers, odd != "63", "{odd}");
        }
    }

    /// A card with half of its lanes, with a link at this speed and a slot with these attributes.
    fn half(speed: &str, slot: &[(&str, &str)]) -> Function {
        let attributes: Vec<_> = widths("4", "16").into_iter().chain([("current_link_speed", speed)]).collect();
        let machine = Machine::new().function("pci0000:3a/0000:3a:00.0", ROOT_PORT, slot).function(
            "pci0000:3a/0000:3a:00.0/0000:3b:00.0",
            H100,
            &attributes,
        );
        machine.scan().remove(0)
    }

    #[test]
    fn narrow_link_counts_only_at_full_speed() {
        let slot = [("max_link_width", "16"), ("max_link_speed", "16.0 GT/s PCIe")];
        for (speed, slot, is_narrow) in [
            ("2.5 GT/s PCIe", slot.as_slice(), false),
            ("8.0 GT/s PCIe", &slot, false),
            ("16.0 GT/s PCIe", &slot, true),
            ("32.0 GT/s PCIe", &slot, true),
            ("Unknown", &slot, true),
            ("2.5 GT/s PCIe", &[], false),
            ("8.0 GT/s PCIe", &[], true),
            ("8.0 GT/s PCIe", &slot[..1], true),
        ] {
            let trouble = half(speed, slot).link_trouble().map(|health| health.reason);
            assert_eq!(trouble.is_some(), is_narrow, "{speed} in {slot:?}");
        }
    }

    #[test]
    fn link_of_a_suspended_card_is_not_read() {
        let machine = Machine::new().function("pci0000:00/0000:00:05.0", H100, &widths("16", "16"));
        let cost = || {
            let root = Root::at(machine.0.path());
            (scan(&root).unwrap().remove(0), root.opened())
        };
        let (awake, opened) = cost();
        assert_eq!((awake.power, awake.link.is_some()), (Power::On, true));
        let power = machine.0.path().join(DEVICES).join("0000:00:05.0/power");
        fs::create_dir(&power).unwrap();
        for status in ["suspended\n", "suspending\n"] {
            fs::write(power.join("runtime_status"), status).unwrap();
            let (asleep, now_opened) = cost();
            assert_eq!((asleep.power, asleep.link.as_ref()), (Power::Asleep, None), "{status}");
            assert_eq!(now_opened + 3, opened, "neither width, maximum width nor speed");
            assert_eq!(links_now(&Root::at(machine.0.path()), std::slice::from_ref(&asleep)), []);
            let before = links_now(&Root::at(machine.0.path()), std::slice::from_ref(&awake));
            let kept = kept_asleep(Vec::new(), &[asleep], &before);
            assert_eq!((kept[0].link.width, kept[0].speed), (16, None));
            assert_eq!(kept_asleep(Vec::new(), std::slice::from_ref(&awake), &before), [], "it no longer answers");
        }
    }

    #[test]
    fn card_without_power_has_not_fallen_off_the_bus() {
        let reason = |driver: &str, files: &[(&str, &str)]| {
            let address = "pci0000:00/0000:00:05.0";
            let machine = Machine::new().function(address, &H100.replace("nvidia", driver), &widths("63", "16"));
            for (path, content) in files {
                let path = machine.0.path().join(path);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, content).unwrap();
            }
            let trouble = machine.scan()[0].access_trouble(&["nvidia"], "`nvidia`");
            trouble.map(|health| (health.is_usable(), health.reason))
        };
        let unusable = |reason: &str| Some((false, reason.to_owned()));
        let cold = ("sys/devices/pci0000:00/0000:00:05.0/power_state", "D3cold\n");
        let status = |status| ("sys/devices/pci0000:00/0000:00:05.0/power/runtime_status", status);
        let bbswitch = |state| ("proc/acpi/bbswitch", state);
        assert_eq!(reason("nvidia", &[]), unusable("FellOffBus"));
        assert_eq!(reason("nvidia", &[status("suspended\n"), cold]), None, "it resumes when it is used");
        assert_eq!(
            reason("nvidia", &[status("active\n"), cold]),
            unusable("FellOffBus"),
            "its driver cannot switch it off"
        );
        assert_eq!(reason("", &[]), unusable("FellOffBus"));
        assert_eq!(reason("", &[bbswitch("0000:00:05.0 OFF\n"), cold]), unusable(power::SWITCHED_OFF));
        assert_eq!(reason("", &[bbswitch("0000:00:05.0 OFF\n")]), unusable(power::SWITCHED_OFF), "Linux before 5.11");
        assert_eq!(reason("", &[bbswitch("0000:00:05.0 ON\n")]), unusable("FellOffBus"));
        assert_eq!(reason("", &[bbswitch("0000:01:00.0 OFF\n")]), unusable("FellOffBus"), "another card");
        assert_eq!(reason("", &[cold]), unusable("NoPower"));
        assert_eq!(reason("", &[("proc/acpi/call", "not called\n")]), unusable("NoPower"));
        assert_eq!(reason("radeon", &[cold]), unusable("NoPower"), "vga_switcheroo");
        assert_eq!(reason("radeon", &[status("error\n"), cold]), unusable("FellOffBus"), "it failed to resume");
    }

    #[test]
    fn function_without_ids_fails_the_scan() {
        let machine = Machine::new().function("pci0000:00/0000:00:05.0", "MODALIAS=pci:\n", &[]);
        let error = scan(&Root::at(machine.0.path())).unwrap_err();
        assert_eq!(error.to_string(), "failed to read `sys/bus/pci/devices/0000:00:05.0/uevent`");
    }

    #[test]
    fn virtual_functions_are_counted_on_their_physical_function() {
        let machine = Machine::new()
            .function("pci0000:3a/0000:3b:00.0", H100, &[])
            .virtual_function("pci0000:3a/0000:3b:00.4", "0000:3b:00.0", H100)
            .virtual_function("pci0000:3a/0000:3b:00.5", "0000:3b:00.0", H100);
        let counts: Vec<_> = machine.scan().iter().map(|function| function.virtual_functions).collect();
        assert_eq!(counts, [2, 0, 0]);
    }

    #[test]
    fn bridges_switches_and_audio_functions_are_ignored() {
        let machine = Machine::new()
            .function("pci0000:00/0000:00:01.0", ROOT_PORT, &[])
            .function("pci0000:00/0000:00:02.0", "PCI_CLASS=68000\nPCI_ID=10DE:22A3\n", &[])
            .function("pci0000:00/0000:00:03.1", "PCI_CLASS=40300\nPCI_ID=10DE:228B\n", &[])
            .function("pci0000:00/0000:00:04.0", "PCI_CLASS=20000\nPCI_ID=10EE:5084\n", &[]);
        assert_eq!(machine.scan(), []);
    }

    #[test]
    fn root_complex_behind_a_platform_device_is_found() {
        let place = Place::parse(Path::new(
            "../../../devices/platform/axi/1000110000.pcie/pci0000:00/0000:00:00.0/0000:01:00.0",
        ));
        assert_eq!(place, Place { root: Some("pci0000:00".to_owned()), bridges: vec!["0000:00:00.0".to_owned()] });
    }

    proptest! {
        #[test]
        fn arbitrary_uevents_do_not_panic(text in "(?s).{0,200}", ids in "[0-9A-F:]{0,12}", class in "[0-9A-F]{0,10}") {
            let _ = FunctionIds::parse(&text);
            let _ = FunctionIds::parse(&format!("PCI_CLASS={class}\nPCI_ID={ids}\n{text}"));
            let _ = parse_speed(&text);
        }

        #[test]
        fn ids_of_a_uevent_round_trip(class in 0u32..0x0100_0000, vendor: u16, device: u16) {
            let identity = FunctionIds::parse(&format!("DRIVER=\nPCI_CLASS={class:X}\nPCI_ID={vendor:04X}:{device:04X}\n"));
            let identity = identity.unwrap();
            prop_assert_eq!((identity.class, identity.ids, identity.driver), (class, (vendor, device), None));
        }
    }
}
