//! Cards whose drivers cannot tell their attributes or their state for a while.

#![allow(clippy::unwrap_used, reason = "a helper of a test fails the test")]

use hatrack_api::cluster_node::{Attribute, Device, attribute};
use hatrack_discover::inventory::{self, Answers, Inventory};
use hatrack_discover::names::Names;
use hatrack_discover::root::Root;

use crate::changed::Changed;

const SERIAL: &str = "0100018231707037";

/// A card among many, with the result of the last scan.
struct Card {
    changed: Changed,
    address: &'static str,
    names: Names,
    inventory: Inventory,
}

impl Card {
    fn at(address: &'static str) -> Self {
        let changed = Changed::of("every-accelerator", address);
        Self { changed, address, names: Names::default(), inventory: Inventory::default() }
    }

    fn path(&self, file: &str) -> String {
        format!("sys/bus/pci/devices/{}/{file}", self.address)
    }

    /// A file in the card's folder of a class.
    fn of_class(&self, class: &str, file: &str) -> String {
        let names = Root::at(self.changed.machine.path()).entries(self.path(class)).unwrap().unwrap();
        format!("{class}/{}/{file}", names[0])
    }

    fn fail(&self, file: &str) {
        self.changed.machine.make_unreadable(&self.path(file)).unwrap();
    }

    fn scan(&mut self) -> Device {
        let root = Root::at(self.changed.machine.path());
        let facts = inventory::scan(&root);
        self.inventory = Inventory::compose(&root, facts, &Answers::default(), &mut self.names, Some(&self.inventory));
        assert_eq!(self.inventory.doubts, [], "the other devices are observed");
        let is_it =
            |device: &&Device| device.attributes.get(attribute::PCI_BUS_ID) == Some(&Attribute::string(self.address));
        self.inventory.devices.iter().find(is_it).unwrap().clone()
    }
}

fn serial(device: &Device) -> Option<String> {
    device.attributes.get(attribute::SERIAL).map(ToString::to_string)
}

#[test]
fn serial_that_cannot_be_read_is_kept_and_stops_no_device() {
    for (address, class, file) in
        [("0000:26:00.0", Some("tenstorrent"), "tt_serial"), ("0000:47:00.0", None, "unique_id")]
    {
        let mut card = Card::at(address);
        let file = class.map_or_else(|| file.to_owned(), |class| card.of_class(class, file));
        card.fail(&file);
        assert_eq!(serial(&card.scan()), None);
        card.changed.own(&file, SERIAL);
        assert_eq!(serial(&card.scan()).as_deref(), Some(SERIAL));
        let before = card.inventory.devices.clone();
        card.fail(&file);
        card.scan();
        assert_eq!(card.inventory.devices, before);
        card.changed.uevent("DRIVER", "vfio-pci");
        assert_eq!(serial(&card.scan()), None, "another driver");
    }
}

#[test]
fn another_card_in_the_slot_inherits_no_serial() {
    let mut card = Card::at("0000:26:00.0");
    let file = card.of_class("tenstorrent", "tt_serial");
    card.changed.own(&file, SERIAL);
    card.scan();
    card.fail(&file);
    card.changed.own(&card.of_class("tenstorrent", "tt_card_type"), "another");
    assert_eq!(serial(&card.scan()), None);
}

#[test]
fn dead_card_keeps_its_attributes() {
    let mut coral = Card::at("0000:05:00.0");
    let file = coral.of_class("apex", "unique_id");
    coral.changed.own(&file, SERIAL);
    let alive = coral.scan();
    coral.changed.own(&file, &"f".repeat(32));
    assert_eq!(coral.scan(), alive, "before its temperature shows it");

    let mut card = Card::at("0000:26:00.0");
    let file = card.of_class("tenstorrent", "tt_fw_bundle_ver");
    card.changed.own(&file, "80.17.0.0");
    let alive = card.scan();
    card.changed.own(&file, "255.255.255.255").own("hwmon/hwmon3/temp1_input", "65535999");
    let dead = card.scan();
    assert_eq!((dead.health.reason.as_str(), dead.attributes), ("DeadReading", alive.attributes));
}

#[test]
fn state_that_cannot_be_read_concerns_one_card_and_ends_no_fault() {
    let mut gaudi = Card::at("0000:15:00.0");
    gaudi.fail("status");
    assert_eq!(gaudi.scan().health.reason, "Unobserved");
    gaudi.changed.own("status", "Malfunction");
    assert_eq!(gaudi.scan().health.reason, "Malfunction");
    gaudi.fail("status");
    assert_eq!(gaudi.scan().health.reason, "Malfunction");
    gaudi.changed.own("status", "Operational");
    assert_eq!(gaudi.scan().health.reason, "DriverBound");
}
