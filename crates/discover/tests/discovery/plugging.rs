//! USB devices that are scanned while the kernel is still adding or already removing their files.

#![allow(clippy::unwrap_used, reason = "a test that fails has to say so")]

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::symlink;
use std::thread;

use hatrack_discover::inventory::{self, Answers, Inventory};
use hatrack_discover::names::Names;
use hatrack_discover::phone::adb::{Transport, View};
use hatrack_discover::usb;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use crate::rig::Rig;

const PHONE: &str = "sys/bus/usb/devices/1-1.1.1";

fn names(inventory: &Inventory) -> Vec<&str> {
    inventory.devices.iter().map(|device| device.name.as_str()).collect()
}

fn scanned_phone(rig: &Rig) -> Option<usb::Device> {
    usb::scan(&rig.root()).unwrap().into_iter().find(|device| device.sysfs_name == "1-1.1.1")
}

/// A Pixel, whose product id alone shows that it is a phone.
fn begin_to_plug_in(rig: &Rig) {
    rig.remove(&format!("{PHONE}/descriptors"))
        .set(&format!("{PHONE}/uevent"), "PRODUCT=18d1/4ee7/440\nTYPE=0/0/0")
        .set(&format!("{PHONE}/serial"), "PIXEL1");
}

#[test]
fn phone_is_named_by_its_serial_number_before_its_descriptors_appear() {
    let rig = Rig::of("phones-20");
    begin_to_plug_in(&rig);

    let inventory = rig.inventory(&Answers::default(), None);
    assert!(names(&inventory).contains(&"phone-pixel1"), "{:?}", names(&inventory));
}

#[test]
fn arriving_phone_is_not_taken_for_the_previous_one_at_its_port() {
    let rig = Rig::of("phones-20");
    let before = rig.inventory(&Answers::default(), None);
    assert!(names(&before).contains(&"phone-r5ct30abc1d"));

    begin_to_plug_in(&rig);
    let after = rig.inventory(&Answers::default(), Some(&before));
    assert!(!names(&after).contains(&"phone-r5ct30abc1d"));
}

#[test]
fn phone_in_its_boot_rom_is_the_latest_at_its_port_also_after_a_restart() {
    let rig = Rig::of("phones-20");
    let root = rig.root();
    let scan = |known: &mut Names, previous: Option<&Inventory>| {
        Inventory::compose(&root, inventory::scan(&root), &Answers::default(), known, previous)
    };

    let mut known = Names::default();
    let first = scan(&mut known, None);
    rig.set(&format!("{PHONE}/serial"), "R9LATER");
    let second = scan(&mut known, Some(&first));

    let mut loaded: Names = serde_json::from_value(serde_json::to_value(&known).unwrap()).unwrap();
    rig.remove(&format!("{PHONE}/serial"))
        .remove(&format!("{PHONE}/descriptors"))
        .set(&format!("{PHONE}/uevent"), "PRODUCT=5c6/9008/0\nTYPE=0/0/0");
    assert_eq!(names(&scan(&mut loaded, Some(&second))), names(&second));
}

#[test]
fn phone_that_is_unplugged_while_it_is_read_is_left_out() {
    let rig = Rig::of("phones-20");
    let folder = rig.tree().path().join(PHONE);
    let path = folder.join("descriptors");
    let descriptors = fs::read(&path).unwrap();

    // The pipe holds the scan between its reads of `uevent` and `serial`.
    fs::remove_file(&path).unwrap();
    mkfifo(&path, Mode::S_IRWXU).unwrap();
    thread::spawn(move || {
        let mut pipe = File::options().write(true).open(path).unwrap();
        for name in ["uevent", "serial"] {
            fs::remove_file(folder.join(name)).unwrap();
        }
        pipe.write_all(&descriptors).unwrap();
    });

    assert_eq!(scanned_phone(&rig), None);
    assert!(!rig.root().exists(format!("{PHONE}/serial")).unwrap(), "the scan has not reached the pipe");
}

#[test]
fn unplugged_superspeed_phone_keeps_its_slot_while_adb_lists_it() {
    let rig = Rig::of("pi4-coral-usb");
    let port = rig.tree().path().join("sys/bus/usb/devices/2-0:1.0/usb2-port3");
    fs::create_dir_all(&port).unwrap();
    symlink("../../../usb1/1-0:1.0/usb1-port2", port.join("peer")).unwrap();

    let transport = Transport { devpath: Some("2-3".to_owned()), ..Transport::default() };
    let inventory = rig.inventory(&Answers { adb: View::Listed(vec![transport]), ..Answers::default() }, None);
    assert!(names(&inventory).contains(&"phone-0000-01-00-0-2"), "{:?}", names(&inventory));
}

#[test]
fn phone_whose_serial_number_the_kernel_could_not_read_is_listed() {
    let rig = Rig::of("phones-20");
    rig.remove(&format!("{PHONE}/serial"));

    assert_eq!(scanned_phone(&rig).unwrap().serial, None);
}
