//! Matches USB devices with adb transports.

use super::adb::{Check, Properties, State, Transport};
use super::address::is_word;
use super::identify::{self, UsbPhone};
use super::twins::Twins;
use crate::usb::Device;

/// A phone with its USB device and its adb transports, those on USB first.
#[derive(Debug, Clone)]
pub(super) struct Phone<'a> {
    pub(super) usb: Option<(&'a Device, UsbPhone)>,
    pub(super) transports: Vec<&'a Transport>,
}

/// Matches all phones. A transport on USB belongs to the device at its path, or else to the only one with its serial
/// number. A transport over TCP belongs to the phone with the same boot id, or else to the only one with the same
/// `ro.serialno`. Devices that are known not to be phones are left out with their transports.
pub(super) fn phones<'a>(usb: &'a [Device], transports: &'a [Transport], twins: &Twins) -> Vec<Phone<'a>> {
    let mut phones: Vec<Phone> = usb.iter().filter_map(on_bus).collect();
    let (wired, remote): (Vec<_>, Vec<_>) =
        transports.iter().filter(|transport| !transport.is_emulator()).partition(|transport| transport.is_wired());
    let (placed, others): (Vec<_>, Vec<_>) =
        wired.into_iter().partition(|transport| with_path(&phones, transport).is_some());
    for transport in placed.into_iter().chain(others) {
        let at = with_path(&phones, transport).or_else(|| with_usb_serial(&phones, transport));
        // adb can go on listing a phone at the port that it has left.
        let has_moved = || phones.iter().any(|phone| phone.usb_serial() == Some(&transport.serial));
        if at.is_some() || !(is_of_other(usb, transport) || has_moved()) {
            add(&mut phones, at, transport);
        }
    }
    for transport in remote {
        let at = with_boot_id(&phones, transport).or_else(|| with_own_serial(&phones, transport, twins));
        add(&mut phones, at, transport);
    }
    phones.retain(|phone| !phone.told().any(Properties::is_of_other));
    phones
}

fn add<'a>(phones: &mut Vec<Phone<'a>>, at: Option<usize>, transport: &'a Transport) {
    match at.and_then(|at| phones.get_mut(at)) {
        Some(phone) => phone.transports.push(transport),
        None => phones.push(Phone { usb: None, transports: vec![transport] }),
    }
}

fn on_bus(device: &Device) -> Option<Phone<'_>> {
    Some(Phone { usb: Some((device, identify::identify(device)?)), transports: Vec::new() })
}

fn with_path(phones: &[Phone], transport: &Transport) -> Option<usize> {
    phones.iter().position(|phone| phone.usb.is_some_and(|(device, _)| is_at_path(device, transport)))
}

/// Whether a device is at the path of a transport. With another serial number, it was connected after the transport was
/// created.
fn is_at_path(device: &Device, transport: &Transport) -> bool {
    let is_another = |serial: &String| !transport.serial.is_empty() && *serial != transport.serial;
    transport.devpath.as_ref() == Some(&device.sysfs_name) && !device.serial.as_ref().is_some_and(is_another)
}

/// Whether a transport on USB belongs to a device that is not a phone. Short lists have no path, so the serial number
/// is compared.
fn is_of_other(usb: &[Device], transport: &Transport) -> bool {
    let has_serial = |device: &Device| device.serial.as_deref().unwrap_or_default() == transport.serial;
    let is_its = |device: &Device| match transport.devpath {
        Some(_) => is_at_path(device, transport),
        None => has_serial(device),
    };
    usb.iter().any(|device| is_its(device) && identify::is_other(device))
}

fn with_usb_serial(phones: &[Phone], transport: &Transport) -> Option<usize> {
    only(phones, |phone| {
        let serial = phone.usb.map(|(device, _)| device.serial.as_deref().unwrap_or_default());
        phone.transports.is_empty() && serial == Some(&transport.serial)
    })
}

/// The serial number is compared too, because Androids in containers share the boot id of their host.
fn with_boot_id(phones: &[Phone], transport: &Transport) -> Option<usize> {
    let identity =
        |transport: &Transport| Some((transport.boot_id()?.to_owned(), transport.told.as_ref()?.serial.clone()?));
    let own = identity(transport)?;
    let is_same = |phone: &Phone| phone.transports.iter().any(|known| identity(known).as_ref() == Some(&own));
    only(phones, |phone| is_same(phone) && (is_own(&own.1) || phone.usb.is_some()))
}

/// A phone that does not answer has no boot id, so a known twin must not be matched here.
fn with_own_serial(phones: &[Phone], transport: &Transport, twins: &Twins) -> Option<usize> {
    let serial = transport.told.as_ref()?.serial.as_deref().filter(|serial| is_own(serial) && !twins.share(serial))?;
    let at = only(phones, |phone| {
        phone.usb_serial() == Some(serial) || phone.told().any(|told| told.serial.as_deref() == Some(serial))
    })?;
    let is_another = |known: &&Transport| known.boot_id().zip(transport.boot_id()).is_some_and(|(a, b)| a != b);
    (!phones.get(at)?.transports.iter().any(is_another)).then_some(at)
}

/// The only matching phone; `None` if there are several.
fn only(phones: &[Phone], is_it: impl Fn(&Phone) -> bool) -> Option<usize> {
    let mut found = phones.iter().enumerate().filter(|(_, phone)| is_it(phone)).map(|(at, _)| at);
    found.next().filter(|_| found.next().is_none())
}

impl<'a> Phone<'a> {
    /// The USB serial number, unless it is a placeholder.
    pub(super) fn usb_serial(&self) -> Option<&'a str> {
        self.usb.and_then(|(device, _)| device.serial.as_deref()).filter(|serial| is_own(serial))
    }

    /// The transport that wearers get, and that decides the health: one that works, on USB if possible.
    pub(super) fn preferred(&self) -> Option<&'a Transport> {
        let rank = |transport: &&Transport| {
            let is_connected = transport.is_ready() && (self.usb.is_some() || !transport.is_wired());
            let has_name = transport.names().any(is_word);
            let answer = match transport.check {
                None | Some(Check::Running { .. } | Check::Booting) => 0,
                Some(Check::Pending) => 1,
                Some(Check::Silent) => 2,
            };
            if is_connected { (false, !has_name, answer) } else { (true, false, 0) }
        };
        self.transports.iter().copied().min_by_key(rank)
    }

    /// The properties that the phone reported over any transport.
    pub(super) fn told(&self) -> impl Iterator<Item = &'a Properties> {
        self.transports.iter().filter_map(|transport| transport.told.as_ref())
    }

    /// The serial number that identifies the phone. The USB serial number has precedence, because the boot loader
    /// reports it as well and it is known before adb has answered.
    pub(super) fn serial(&self) -> Option<&'a str> {
        let wired = || self.transports.iter().find(|transport| transport.is_wired()).map(|t| t.serial.as_str());
        let told = || self.told().find_map(|told| told.serial.as_deref());
        self.usb_serial().or_else(|| told().filter(|serial| is_own(serial))).or_else(|| wired().filter(|s| is_own(s)))
    }
}

/// Whether a serial number may be unique. Some manufacturers leave a sample or a repeated character, and an iPhone in
/// recovery mode reports a whole sentence.
pub(super) fn is_own(serial: &str) -> bool {
    const SAMPLES: [&str; 4] = ["0123456789abcdef", "0123456789", "1234567890", "unknown"];
    const LONGEST: usize = 64;
    let mut bytes = serial.bytes();
    let first = bytes.next();
    let varies = bytes.any(|byte| Some(byte) != first);
    varies && serial.len() <= LONGEST && !SAMPLES.iter().any(|sample| sample.eq_ignore_ascii_case(serial))
}

impl Transport {
    /// Whether it is on USB. Short lists have no path, so the form of the name is checked.
    pub(super) fn is_wired(&self) -> bool {
        self.devpath.is_some() || !(self.serial.contains(':') || self.serial.contains("._adb"))
    }

    fn boot_id(&self) -> Option<&str> {
        if let Some(Check::Running { boot_id, .. }) = &self.check { boot_id.as_deref() } else { None }
    }

    /// Whether adb can use it.
    fn is_ready(&self) -> bool {
        self.state == State::Device
    }

    fn is_emulator(&self) -> bool {
        self.devpath.is_none() && self.serial.starts_with("emulator-")
    }
}
