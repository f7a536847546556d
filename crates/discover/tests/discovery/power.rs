//! Cards that are suspended, idle or switched off are healthy, and their known facts are kept.

#![allow(clippy::unwrap_used, reason = "a test that fails has to say so")]

use std::fs;

use hatrack_api::ClusterNodeSpec;
use hatrack_api::cluster_node::{Attribute, Class, Device, HealthState, condition};
use hatrack_discover::condition::evaluate;
use hatrack_discover::inventory::{self, Answers, Inventory};
use hatrack_discover::names::Names;
use hatrack_discover::root::Root;

fn scan(root: &Root, previous: Option<&Inventory>) -> Inventory {
    let mut names = previous.map(|inventory| Names::of_devices(&inventory.devices)).unwrap_or_default();
    Inventory::compose(root, inventory::scan(root), &Answers::default(), &mut names, previous)
}

fn gpu<'a>(inventory: &'a Inventory, name: &str) -> &'a Device {
    inventory.devices.iter().find(|device| device.name == name).unwrap()
}

#[test]
fn switched_off_gpu_says_how_to_switch_it_on() {
    let machine = hatrack_fixtures::machine("laptop-gpu-off").unwrap();
    let inventory = scan(&Root::at(machine.path()), None);
    assert_eq!(inventory.summary().gpus.as_deref(), Some("1/2"));
    let health = &gpu(&inventory, "gpu-0000-3b-00-0").health;
    assert_eq!((health.state, health.reason.as_str()), (HealthState::Unusable, "SwitchedOff"));
    for help in ["echo ON > /proc/acpi/bbswitch", "`nvidia`", "hardware.nvidiaOptimus.disable"] {
        assert!(health.message.contains(help), "{}", health.message);
    }
    let conditions = evaluate("yoga", &inventory, &ClusterNodeSpec::of(Class::Worker), None);
    let healthy = conditions.iter().find(|found| found.kind == condition::DEVICES_HEALTHY).unwrap();
    assert_eq!(healthy.status, "True", "{}", healthy.message);
}

/// A GPU of `server-8gpu`.
const GPU: &str = "gpu-0000-9d-00-0";
const INFORMATION: &str = "proc/driver/nvidia/gpus/0000:9d:00.0/information";
const FOLDER: &str = "sys/devices/pci0000:97/0000:97:01.0/0000:98:00.0/0000:99:03.0/0000:9d:00.0";

#[test]
fn facts_about_a_suspended_card_are_kept() {
    for lanes in ["16", "4"] {
        let machine = hatrack_fixtures::machine_copy("server-8gpu").unwrap();
        let root = Root::at(machine.path());
        machine.write(&format!("{FOLDER}/current_link_width"), format!("{lanes}\n")).unwrap();
        let awake = scan(&root, None);
        let is_narrow = gpu(&awake, GPU).health.reason == "PcieLinkNarrow";
        assert_eq!(is_narrow, lanes == "4");
        let told = fs::read(machine.path().join(INFORMATION)).unwrap();
        machine.write(&format!("{FOLDER}/power/runtime_status"), "suspended\n").unwrap();
        machine.write(INFORMATION, "Model: \t whoever reads this has woken it\n").unwrap();
        assert_eq!(scan(&root, Some(&awake)), awake, "{lanes} lanes");
        let started = scan(&root, None);
        machine.write(INFORMATION, told).unwrap();
        assert_eq!(gpu(&started, GPU).health.state, HealthState::Ready, "it resumes when it is used");
        assert_eq!(gpu(&started, GPU).attributes.get("pcieWidth"), None, "it is not known yet");
        machine.write(&format!("{FOLDER}/power/runtime_status"), "active\n").unwrap();
        assert_eq!(scan(&root, Some(&started)), awake);
    }
}

#[test]
fn idle_card_with_fewer_lanes_does_not_change() {
    let machine = hatrack_fixtures::machine_copy("server-8gpu").unwrap();
    let root = Root::at(machine.path());
    let link = |width: &str, speed: &str| {
        machine.write(&format!("{FOLDER}/current_link_width"), format!("{width}\n")).unwrap();
        machine.write(&format!("{FOLDER}/current_link_speed"), format!("{speed} GT/s PCIe\n")).unwrap();
    };
    let at_work = scan(&root, None);
    link("8", "2.5");
    assert_eq!(scan(&root, Some(&at_work)), at_work);
    let first = scan(&root, None);
    assert_eq!(gpu(&first, GPU).health.state, HealthState::Ready);
    assert_eq!(
        gpu(&first, GPU).attributes["pcieWidth"],
        Attribute::Int(8),
        "the current width, until the card is in use"
    );
    link("16", "32.0");
    assert_eq!(scan(&root, Some(&first)), at_work);
    link("8", "32.0");
    let missing = scan(&root, Some(&at_work));
    assert_eq!(gpu(&missing, GPU).health.reason, "PcieLinkNarrow");
    link("8", "2.5");
    assert_eq!(scan(&root, Some(&missing)), missing, "an idle card does not show that its lanes are back");
    link("16", "2.5");
    assert_eq!(gpu(&scan(&root, Some(&missing)), GPU).health.state, HealthState::Ready, "all lanes are back");
}
