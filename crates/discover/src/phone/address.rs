//! The name by which `adb -s` selects one phone and no other (AOSP `transport.cpp`, `MatchesTarget`).
//!
//! A serial number is preferred, because it is valid at any port, and because tools such as Gradle accept nothing else.

use hatrack_api::cluster_node::{Device, attribute};

use super::adb::{Transport, View};
use super::merge::{Phone, is_own};
use super::twins::Twins;

/// A longer attribute would be cut.
const MAX_LENGTH: usize = 64;

/// Everything that a name could be confused with.
pub(super) struct Others<'a> {
    pub(super) phones: &'a [Phone<'a>],
    /// Includes devices that are not phones.
    pub(super) transports: &'a [Transport],
    pub(super) twins: &'a Twins,
}

impl Others<'_> {
    /// The name of a phone in adb, or the one that it will have when adb lists it.
    pub(super) fn name_of(&self, phone: &Phone) -> Option<String> {
        let Some(transport) = phone.preferred() else {
            let (device, _) = phone.usb?;
            let serial = device.serial.as_deref().filter(|serial| self.lasts(serial) && self.matches(serial) == 0);
            return Some(serial.map_or_else(|| self.bus_address(&device.sysfs_name), str::to_owned));
        };
        let serial = transport.serial.as_str();
        let lasting = (!transport.is_wired() || self.lasts(serial)).then_some(serial);
        // The last resort may have spaces, as names of wireless debugging do. It cannot stand in a list.
        let mut names = lasting.into_iter().chain(transport.bus_address.as_deref()).chain([serial]);
        names.find(|name| is_word(&name.replace(' ', "_")) && self.matches(name) == 1).map(str::to_owned)
    }

    /// Whether a USB serial number will still mean this phone after others were connected. adb reads a `:` as the
    /// start of a port.
    fn lasts(&self, serial: &str) -> bool {
        let has_it = |phone: &&Phone| phone.usb_serial() == Some(serial);
        let is_shared = self.twins.share_on_usb(serial) || self.phones.iter().filter(has_it).count() > 1;
        is_own(serial) && is_word(serial) && !serial.contains(':') && !is_shared
    }

    fn matches(&self, name: &str) -> usize {
        self.transports.iter().filter(|transport| transport.names().any(|own| own == name)).count()
    }

    fn bus_address(&self, sysfs_name: &str) -> String {
        let has_no_prefix =
            self.transports.iter().any(|known| known.devpath.is_some() && known.devpath == known.bus_address);
        format!("{}{sysfs_name}", if has_no_prefix { "" } else { "usb:" })
    }
}

/// Whether a name can stand in a list of the wearer's environment.
pub(super) fn is_word(name: &str) -> bool {
    (1..=MAX_LENGTH).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',')
}

/// Keeps the name that a phone had at this port. Without adb's list, it could only be guessed.
pub(super) fn recall(phone: &mut Device, previous: &[Device]) {
    let port = |device: &Device| device.attributes.get(attribute::USB_PATH).cloned();
    let before = previous.iter().find(|before| before.name == phone.name && port(before) == port(phone));
    if let Some(name) = before.and_then(|before| before.attributes.get(attribute::ADB_SERIAL)) {
        phone.attributes.insert(attribute::ADB_SERIAL.to_owned(), name.clone());
    }
}

/// The name that `adb -s` takes for a phone of an inventory.
pub fn adb_serial(phone: &Device) -> Option<String> {
    phone
        .attributes
        .get(attribute::ADB_SERIAL)
        .or_else(|| phone.attributes.get(attribute::SERIAL))
        .map(ToString::to_string)
}

/// The transport that a wearer of this phone uses.
pub(super) fn transport_of<'a>(phone: &Device, view: &'a View) -> Option<&'a Transport> {
    let (View::Listed(transports), Some(name)) = (view, adb_serial(phone)) else { return None };
    transports.iter().find(|transport| transport.names().any(|own| own == name))
}
