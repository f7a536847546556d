//! Serial numbers that several phones have.

use std::collections::BTreeSet;

use hatrack_api::cluster_node::{Device, DeviceClass, attribute};

use super::health::ZOMBIE;

/// The serial numbers that two phones have had at the same time. They are remembered while one of the two is away,
/// because it may come back at any time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Twins {
    anywhere: BTreeSet<String>,
    on_usb: BTreeSet<String>,
}

impl Twins {
    /// Adds the twins of a scan. A zombie may be the same phone at its previous port.
    pub(crate) fn note(&mut self, devices: &[Device]) {
        let phones = devices.iter().filter(|one| one.class == DeviceClass::Phone && one.health.reason != ZOMBIE);
        self.on_usb.extend(repeated(phones.clone().filter(|one| one.attributes.contains_key(attribute::USB_PATH))));
        self.anywhere.extend(repeated(phones));
    }

    pub(super) fn share(&self, serial: &str) -> bool {
        self.anywhere.contains(serial)
    }

    /// adb knows only phones on USB by their serial numbers.
    pub(super) fn share_on_usb(&self, serial: &str) -> bool {
        self.on_usb.contains(serial)
    }
}

fn repeated<'a>(phones: impl Iterator<Item = &'a Device>) -> impl Iterator<Item = String> {
    let mut seen = BTreeSet::new();
    let serials = phones.filter_map(|phone| phone.attributes.get(attribute::SERIAL).map(ToString::to_string));
    serials.filter(move |serial| !seen.insert(serial.clone()))
}
