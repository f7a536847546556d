//! Detects phones and their modes among USB devices: by interfaces, then by vendor, then by product.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use serde::Deserialize;

use crate::usb::{Device, Interface};

/// The USB mode of a phone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// adb. The adb server decides whether it can be used.
    Adb,
    /// File transfer (MTP), without adb.
    Mtp,
    /// Picture transfer (PTP), without adb.
    Ptp,
    /// USB tethering, without adb.
    Tethering,
    /// MIDI, without adb.
    Midi,
    /// Webcam (UVC), without adb.
    Webcam,
    /// Android Open Accessory, without adb.
    Accessory,
    /// The boot loader with fastboot.
    Fastboot,
    /// Qualcomm's emergency download mode.
    Edl,
    /// MediaTek's preloader or boot ROM.
    Preloader,
    /// Unisoc's download mode.
    Download,
    /// Rockchip's loader or mask ROM.
    Rockusb,
    /// Samsung's download mode.
    Odin,
    /// A running iPhone, iPad, iPod or Watch.
    Apple,
    /// An Apple device in DFU mode.
    AppleDfu,
    /// An Apple device in recovery mode.
    AppleRecovery,
    /// An Apple device that is being restored.
    AppleRestore,
}

/// A USB device that is a phone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UsbPhone {
    /// Its mode.
    pub mode: Mode,
    /// The owner of its vendor id, if known.
    pub maker: Option<Maker>,
}

/// The owner of a vendor id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Maker {
    /// In lower case, `samsung`.
    pub name: &'static str,
    /// Whether phones by other manufacturers use the id, too.
    pub is_shared: bool,
}

/// Identifies a phone; `None` for any other device.
pub fn identify(device: &Device) -> Option<UsbPhone> {
    if is_other(device) {
        return None;
    }
    let by_vendor = || match VENDORS.of(device.vendor) {
        Some(vendor) => by_vendor(vendor, device),
        None => is_android_mtp(device).then_some(Mode::Mtp),
    };
    let mode = by_interface(device).or_else(by_vendor)?;
    Some(UsbPhone { mode, maker: maker(device.vendor) })
}

/// Whether a USB device is known not to be a phone, although it may speak adb or MTP: a modem, a camera, a watch, a
/// board.
pub fn is_other(device: &Device) -> bool {
    let listed = VENDORS.of(device.vendor);
    if listed.is_some_and(|vendor| vendor.is_other(device.product)) {
        return true;
    }
    let is_listed_phone = listed.is_some_and(|vendor| vendor.mode(device.product).is_some());
    !is_listed_phone && (VENDORS.makes_no_phones(device.vendor) || is_printer(device) || is_modem(device))
}

/// The owner of a vendor id, if phones use it.
pub fn maker(vendor: u16) -> Option<Maker> {
    VENDORS.of(vendor).map(|vendor| Maker { name: &vendor.name, is_shared: vendor.shared })
}

/// The mode by interfaces that only phones have.
fn by_interface(device: &Device) -> Option<Mode> {
    let mode = |interface: &Interface| match interface.triple {
        // adb needs a pair of bulk endpoints (AOSP `client/usb_linux.cpp`). The second triple is adb over a debug
        // cable.
        (0xff, 0x42, 0x01) | (0xdc, 0x02, 0x01) if interface.endpoints >= 2 => Some(Mode::Adb),
        (0xff, 0x42, 0x03) => Some(Mode::Fastboot),
        _ => None,
    };
    device.interfaces.iter().filter_map(mode).min()
}

/// Printers with a card slot offer PTP.
fn is_printer(device: &Device) -> bool {
    device.interfaces.iter().any(|interface| interface.triple.0 == 0x07)
}

/// Many modems run Linux with adb. They differ from phones by their ports: MBIM, a port for positions, or more than two
/// serial ports (Linux, `drivers/usb/serial/option.c` and the descriptors in its history).
fn is_modem(device: &Device) -> bool {
    const MBIM: (u8, u8, u8) = (0x02, 0x0e, 0x00);
    const POSITIONS: (u8, u8, u8) = (0xff, 0xff, 0x60);
    const MOST_OF_A_PHONE: usize = 2;
    let has = |triple: (u8, u8, u8)| device.interfaces.iter().any(|interface| interface.triple == triple);
    let is_serial = |interface: &&Interface| matches!(interface.triple, (0xff, 0x00, _) | (0xff, 0xff, 0x40));
    has(MBIM) || has(POSITIONS) || device.interfaces.iter().filter(is_serial).count() > MOST_OF_A_PHONE
}

/// File transfer of a phone by an unknown manufacturer. Some watches also name the interface `MTP`, but only Android
/// always reports manufacturer, product and serial number.
fn is_android_mtp(device: &Device) -> bool {
    let says_who_it_is = device.manufacturer.is_some() && device.product_name.is_some() && device.serial.is_some();
    says_who_it_is && by_function(device) == Some(Mode::Mtp)
}

fn by_vendor(vendor: &Vendor, device: &Device) -> Option<Mode> {
    let listed = vendor.mode(device.product);
    if vendor.only_listed || listed.is_some_and(|mode| !mode.is_android()) {
        return listed;
    }
    // The interfaces take precedence over the product id. Without an adb interface, there is no adb.
    by_function(device).or(listed.filter(|mode| *mode != Mode::Adb || device.interfaces.is_empty()))
}

/// The mode by interfaces that cameras have, too. With a phone manufacturer's vendor id, they indicate a phone. Network
/// interfaces do not, because these manufacturers also sell modems and docks.
fn by_function(device: &Device) -> Option<Mode> {
    let mode = |interface: &Interface| {
        let is_mtp = interface.name.as_deref().is_some_and(|name| name.eq_ignore_ascii_case("mtp"));
        match interface.triple {
            (0x06, 0x01, 0x01) | (0xff, 0xff, 0x00) if is_mtp => Some(Mode::Mtp),
            (0x06, 0x01, 0x01) => Some(Mode::Ptp),
            _ => None,
        }
    };
    device.interfaces.iter().filter_map(mode).min()
}

impl Mode {
    /// All modes.
    pub const ALL: [Self; 17] = [
        Self::Adb,
        Self::Mtp,
        Self::Ptp,
        Self::Tethering,
        Self::Midi,
        Self::Webcam,
        Self::Accessory,
        Self::Fastboot,
        Self::Edl,
        Self::Preloader,
        Self::Download,
        Self::Rockusb,
        Self::Odin,
        Self::Apple,
        Self::AppleDfu,
        Self::AppleRecovery,
        Self::AppleRestore,
    ];

    /// Whether Android is running, so that adb may reach the phone over TCP.
    pub fn is_android(self) -> bool {
        self <= Self::Accessory
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Vendor {
    name: String,
    id: Vec<u16>,
    #[serde(default)]
    modes: BTreeMap<Mode, Vec<u16>>,
    #[serde(default)]
    ranges: BTreeMap<Mode, (u16, u16)>,
    #[serde(default)]
    not_phones: Vec<u16>,
    #[serde(default)]
    not_phone_ranges: Vec<(u16, u16)>,
    #[serde(default)]
    only_listed: bool,
    #[serde(default)]
    shared: bool,
}

impl Vendor {
    fn mode(&self, product: u16) -> Option<Mode> {
        let listed = self.modes.iter().find(|(_, products)| products.contains(&product)).map(|(mode, _)| *mode);
        listed.or_else(|| self.ranges.iter().find(|(_, range)| is_within(**range, product)).map(|(mode, _)| *mode))
    }

    /// Whether the product is listed as something other than a phone.
    fn is_other(&self, product: u16) -> bool {
        self.not_phones.contains(&product) || self.not_phone_ranges.iter().any(|range| is_within(*range, product))
    }
}

fn is_within((first, last): (u16, u16), product: u16) -> bool {
    RangeInclusive::new(first, last).contains(&product)
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Vendors {
    vendor: Vec<Vendor>,
    /// Vendor ids that phones do not use, by kind of product.
    other_makers: BTreeMap<String, Vec<u16>>,
}

impl Vendors {
    fn of(&self, id: u16) -> Option<&Vendor> {
        self.vendor.iter().find(|vendor| vendor.id.contains(&id))
    }

    fn makes_no_phones(&self, id: u16) -> bool {
        self.other_makers.values().any(|ids| ids.contains(&id))
    }
}

/// The table is compiled in, and a test parses it.
static VENDORS: LazyLock<Vendors> = LazyLock::new(|| toml::from_str(include_str!("vendors.toml")).unwrap_or_default());

/// The old name of [`UsbPhone`].
#[deprecated(note = "renamed to `UsbPhone`")]
pub type Identity = UsbPhone;

#[cfg(test)]
mod tests {
    use super::*;

    fn device(vendor: u16, product: u16, triples: &[(u8, u8, u8)]) -> Device {
        let interface = |triple: &(u8, u8, u8)| Interface { triple: *triple, endpoints: 2, name: None };
        Device { vendor, product, interfaces: triples.iter().map(interface).collect(), ..Device::default() }
    }

    fn mode(vendor: u16, product: u16, triples: &[(u8, u8, u8)]) -> Option<Mode> {
        identify(&device(vendor, product, triples)).map(|identity| identity.mode)
    }

    const ADB: (u8, u8, u8) = (0xff, 0x42, 1);
    const PTP: (u8, u8, u8) = (6, 1, 1);
    const RNDIS: (u8, u8, u8) = (0xe0, 1, 3);
    const VENDOR_SPECIFIC: (u8, u8, u8) = (0xff, 0xff, 0xff);

    #[test]
    fn table_is_valid_without_duplicate_ids() {
        let vendors: Vendors = toml::from_str(include_str!("vendors.toml")).unwrap();
        let ids: Vec<_> = vendors.vendor.iter().flat_map(|vendor| vendor.id.clone()).collect();
        let ids: Vec<_> = ids.into_iter().chain(vendors.other_makers.into_values().flatten()).collect();
        assert_eq!(ids.iter().collect::<std::collections::BTreeSet<_>>().len(), ids.len());
        for vendor in &vendors.vendor {
            let mut products: Vec<_> = vendor.modes.values().flatten().chain(&vendor.not_phones).collect();
            products.sort();
            assert!(products.is_sorted_by(|a, b| a < b), "{} has a product twice", vendor.name);
        }
    }

    #[test]
    fn phones_are_identified_by_interface_then_vendor_then_product() {
        let cases = [
            ("Samsung with adb", mode(0x04e8, 0x6860, &[PTP, ADB]), Some(Mode::Adb)),
            ("the same id without adb", mode(0x04e8, 0x6860, &[PTP]), Some(Mode::Ptp)),
            ("adb of a maker that no list knows", mode(0x1234, 1, &[ADB]), Some(Mode::Adb)),
            ("adb over a debug cable", mode(0x18d1, 0x4ee7, &[(0xdc, 2, 1)]), Some(Mode::Adb)),
            ("fastboot of a maker that no list knows", mode(0x1234, 1, &[(0xff, 0x42, 3)]), Some(Mode::Fastboot)),
            ("an adb id while no configuration can be read", mode(0x18d1, 0x4ee7, &[]), Some(Mode::Adb)),
            ("an adb id without the interface", mode(0x18d1, 0x4ee7, &[(3, 0, 0)]), None),
            ("tethering by product id", mode(0x18d1, 0x4ee3, &[RNDIS]), Some(Mode::Tethering)),
            ("Odin", mode(0x04e8, 0x685d, &[(2, 2, 1), (10, 0, 0)]), Some(Mode::Odin)),
            ("EDL", mode(0x05c6, 0x9008, &[VENDOR_SPECIFIC]), Some(Mode::Edl)),
            ("accessory", mode(0x18d1, 0x2d00, &[VENDOR_SPECIFIC]), Some(Mode::Accessory)),
            ("accessory with adb", mode(0x18d1, 0x2d01, &[VENDOR_SPECIFIC, ADB]), Some(Mode::Adb)),
            ("iPhone", mode(0x05ac, 0x12a8, &[PTP, (0xff, 0xfe, 2)]), Some(Mode::Apple)),
            ("iPhone that shows pictures alone", mode(0x05ac, 0x12a8, &[PTP]), Some(Mode::Apple)),
            ("iPhone in DFU mode", mode(0x05ac, 0x1227, &[(0xfe, 1, 0)]), Some(Mode::AppleDfu)),
        ];
        for (name, found, expected) in cases {
            assert_eq!(found, expected, "{name}");
        }
    }

    #[test]
    fn other_devices_are_not_phones() {
        let cases = [
            ("Coral", mode(0x18d1, 0x9302, &[VENDOR_SPECIFIC])),
            ("Coral with anything", mode(0x18d1, 0x9302, &[ADB])),
            ("Apple keyboard", mode(0x05ac, 0x0267, &[(3, 1, 1)])),
            ("Apple T2", mode(0x05ac, 0x8600, &[(0xff, 0xfe, 2)])),
            ("camera", mode(0x04a9, 0x3218, &[PTP])),
            ("Samsung SSD", mode(0x04e8, 0x61f5, &[(8, 6, 0x50)])),
            ("Lenovo dock", mode(0x17ef, 0x3062, &[(2, 6, 0)])),
            ("Huawei modem", mode(0x12d1, 0x14db, &[RNDIS])),
            ("USB network card", mode(0x0bda, 0x8153, &[(0xff, 0xff, 0)])),
            ("adb triple without a pair of endpoints", {
                let mut device = device(0x1234, 1, &[ADB]);
                device.interfaces[0].endpoints = 1;
                identify(&device).map(|identity| identity.mode)
            }),
        ];
        for (name, found) in cases {
            assert_eq!(found, None, "{name}");
        }
    }

    /// Name, ids and interfaces of a device, from id lists and bug reports.
    type Known = (&'static str, u16, u16, &'static [(u8, u8, u8)]);

    #[test]
    fn modems_cameras_watches_printers_and_boards_are_not_phones() {
        const AT: (u8, u8, u8) = (0xff, 0, 0);
        const DIAGNOSIS: (u8, u8, u8) = (0xff, 0xff, 0x30);
        const SERIAL: (u8, u8, u8) = (0xff, 0xff, 0x40);
        const MBIM: (u8, u8, u8) = (2, 0x0e, 0);
        let others: [Known; 45] = [
            ("Quectel EC25", 0x2c7c, 0x0125, &[VENDOR_SPECIFIC, AT, AT, AT, ADB]),
            ("Quectel RM500Q", 0x2c7c, 0x0800, &[DIAGNOSIS, AT, AT, SERIAL, ADB]),
            ("SIMCom 8230C", 0x1e0e, 0x9071, &[DIAGNOSIS, AT, SERIAL, ADB]),
            ("SIMCom SIM7600", 0x1e0e, 0x9011, &[RNDIS, AT, AT, AT, AT, ADB]),
            ("Sierra EM8695", 0x1199, 0x90e4, &[DIAGNOSIS, ADB]),
            ("MeiG SLM828", 0x2dee, 0x4d22, &[DIAGNOSIS, SERIAL, SERIAL, ADB]),
            ("Rolling Wireless RW135", 0x33f8, 0x1003, &[MBIM, AT, ADB]),
            ("Telit LN940", 0x1bc7, 0x1900, &[AT, AT, AT, ADB]),
            ("Fibocom FM350", 0x0e8d, 0x7127, &[RNDIS, ADB]),
            ("Fibocom L610", 0x1782, 0x4d10, &[AT, ADB]),
            ("ZTE P685M", 0x19d2, 0x1275, &[VENDOR_SPECIFIC, AT, AT, ADB]),
            ("Quectel EC20 under Qualcomm's id", 0x05c6, 0x9215, &[VENDOR_SPECIFIC, AT, ADB]),
            ("Dell DW5826e, by its ports", 0x413c, 0x8217, &[DIAGNOSIS, ADB, (0xff, 0xff, 0x60), SERIAL]),
            ("a modem that no list knows, with MBIM", 0x0489, 0xe0b5, &[MBIM, AT, ADB]),
            ("a modem of a maker of phones, by its ports", 0x19d2, 0x1485, &[RNDIS, AT, AT, AT, ADB]),
            ("Samsung NX1", 0x04e8, 0x140c, &[PTP]),
            ("Samsung NX1000", 0x04e8, 0x1384, &[PTP]),
            ("Samsung YP-P2", 0x04e8, 0x5083, &[PTP]),
            ("Samsung C48x, a printer", 0x04e8, 0x347e, &[(7, 1, 2), PTP]),
            ("HP printer with a slot for cards", 0x03f0, 0xc52a, &[PTP, (7, 1, 2)]),
            ("Sony Walkman", 0x054c, 0x0325, &[PTP]),
            ("Ricoh Theta V", 0x05ca, 0x0368, &[PTP]),
            ("GoPro HERO8", 0x2672, 0x0049, &[PTP]),
            ("DJI controller", 0x2ca3, 0x1021, &[PTP, ADB]),
            ("Parrot Bebop", 0x19cf, 0x5038, &[PTP]),
            ("Kindle", 0x1949, 0x9981, &[PTP]),
            ("Nook GlowLight 3", 0x2080, 0x000b, &[ADB]),
            ("Boox Max 2", 0x2207, 0x000b, &[PTP, ADB]),
            ("Boox Nova", 0x2207, 0x0014, &[PTP]),
            ("Supernote A5X", 0x2207, 0x0031, &[PTP]),
            ("Tolino Vision 6", 0x4173, 0x8000, &[PTP]),
            ("Garmin Forerunner 965", 0x091e, 0x50db, &[PTP]),
            ("Garmin Fenix 7", 0x091e, 0x4f43, &[PTP]),
            ("Polar Grit X2", 0x0da4, 0x0014, &[PTP]),
            ("Pixel Watch 2", 0x18d1, 0x4e11, &[ADB]),
            ("Huawei Watch", 0x12d1, 0x1c2c, &[ADB]),
            ("Quest 2", 0x2833, 0x0183, &[PTP]),
            ("Quest 3 with adb", 0x2833, 0x0186, &[PTP, ADB]),
            ("Pico 4", 0x2d40, 0x00b7, &[PTP, ADB]),
            ("Switch", 0x057e, 0x201d, &[PTP]),
            ("Astell & Kern", 0x4102, 0x1113, &[PTP]),
            ("OP-1 field", 0x2367, 0x0102, &[PTP]),
            ("Arduino with Linux", 0x2341, 0x0078, &[ADB]),
            ("Linux gadget", 0x1d6b, 0x0104, &[ADB]),
            ("usb-mtp of QEMU", 0x46f4, 0x0004, &[PTP]),
        ];
        for (name, vendor, product, triples) in others {
            let device = android(&device(vendor, product, triples));
            assert_eq!((identify(&device), is_other(&device)), (None, true), "{name}");
        }
    }

    #[test]
    fn tablets_and_similar_phones_are_phones() {
        const DIAGNOSIS: &[(u8, u8, u8)] = &[(0xff, 0xff, 0x30), (0xff, 0, 0), (0xff, 0xff, 0x50), ADB];
        let phones: [(Known, Mode); 14] = [
            (("Fire HD 8", 0x1949, 0x0582, &[PTP, ADB]), Mode::Adb),
            (("Fire Max 11 without adb", 0x1949, 0x06b1, &[PTP]), Mode::Mtp),
            (("Qualcomm phone with diagnosis", 0x05c6, 0x9091, DIAGNOSIS), Mode::Adb),
            (("Xiaomi with diagnosis", 0x2717, 0x9091, DIAGNOSIS), Mode::Adb),
            (("Unisoc with more ports", 0x1782, 0x4003, &[(0xff, 0, 0), (0xff, 0, 0), (0xff, 0, 0), ADB]), Mode::Adb),
            (("Galaxy", 0x04e8, 0x6860, &[PTP]), Mode::Mtp),
            (("Xperia", 0x0fce, 0x01f9, &[PTP]), Mode::Mtp),
            (("Honor X8a", 0x339b, 0x107f, &[PTP]), Mode::Mtp),
            (("a maker that no list knows", 0x3360, 0x2008, &[PTP]), Mode::Mtp),
            (("Qualcomm, crashed", 0x05c6, 0x900e, &[VENDOR_SPECIFIC]), Mode::Edl),
            (("Qualcomm, crashed", 0x05c6, 0x9006, &[VENDOR_SPECIFIC]), Mode::Edl),
            (("MediaTek, boot ROM", 0x0e8d, 0x0003, &[(2, 2, 1)]), Mode::Preloader),
            (("MediaTek, preloader", 0x0e8d, 0x2001, &[(2, 2, 1)]), Mode::Preloader),
            (("MediaTek, preloader", 0x0e8d, 0x6000, &[(2, 2, 1)]), Mode::Preloader),
        ];
        for ((name, vendor, product, triples), mode) in phones {
            let device = android(&device(vendor, product, triples));
            assert_eq!(identify(&device).map(|identity| identity.mode), Some(mode), "{name}");
        }
    }

    /// Adds the strings that Android reports.
    fn android(device: &Device) -> Device {
        let mut device = device.clone();
        for interface in device.interfaces.iter_mut().filter(|interface| interface.triple == PTP) {
            interface.name = Some("MTP".to_owned());
        }
        let text = |text: &str| Some(text.to_owned());
        Device { manufacturer: text("a"), product_name: text("b"), serial: text("c"), ..device }
    }

    #[test]
    fn phone_of_an_unknown_vendor_needs_all_android_strings() {
        let whole = android(&device(0x3360, 0x2008, &[PTP]));
        let unnamed = Device { interfaces: device(0, 0, &[PTP]).interfaces, ..whole.clone() };
        let cases = [
            ("a camera, whose interface has no name", unnamed),
            ("no maker, as Garmin", Device { manufacturer: None, ..whole.clone() }),
            ("no product", Device { product_name: None, ..whole.clone() }),
            ("no serial number", Device { serial: None, ..whole.clone() }),
        ];
        assert!(identify(&whole).is_some());
        for (name, device) in cases {
            assert_eq!(identify(&device), None, "{name}");
        }
    }

    #[test]
    fn mtp_is_identified_by_its_name() {
        let mut phone = device(0x0fce, 0x01ff, &[(0xff, 0xff, 0)]);
        assert_eq!(identify(&phone), None);
        phone.interfaces[0].name = Some("MTP".to_owned());
        assert_eq!(identify(&phone), Some(UsbPhone { mode: Mode::Mtp, maker: maker(0x0fce) }));
    }
}
