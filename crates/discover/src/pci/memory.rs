//! Keeps facts about a card while it is suspended, idle, being reset, switched off or gone from the bus.

use hatrack_api::cluster_node::{Attribute, Device, HealthState, attribute};

use super::power::Power;
use super::{Function, link};
use crate::accelerator::families;
use crate::doubt::UNOBSERVED;
use crate::nvidia::procfs::EXCLUDED;

/// Adds facts from `previous`, the devices of an earlier scan, that cannot be determined now.
pub fn recall(devices: &mut [Device], previous: &[Device], functions: &[Function]) {
    for device in devices {
        let Some(function) = function_of(device, functions) else { continue };
        let Some(before) = previous.iter().find(|before| before.name == device.name) else { continue };
        recall_untold(device, before, function);
        if !function.hides_its_link() {
            continue;
        }
        recall_attributes(device, before, &link::ATTRIBUTES);
        if function.power != Power::On {
            recall_what_drivers_told(device, before);
        }
        let is_hidden = [link::NARROW, EXCLUDED].contains(&before.health.reason.as_str());
        if device.health.state == HealthState::Ready && is_hidden {
            device.health = before.health.clone();
        }
    }
}

fn function_of<'a>(device: &Device, functions: &'a [Function]) -> Option<&'a Function> {
    let Some(Attribute::String(address)) = device.attributes.get(attribute::PCI_BUS_ID) else { return None };
    functions.iter().find(|function| function.address == *address)
}

fn recall_attributes(device: &mut Device, before: &Device, names: &[&str]) {
    let known = names.iter().filter_map(|name| Some(((*name).to_owned(), before.attributes.get(*name)?.clone())));
    device.attributes.extend(known);
}

/// Keeps what a driver has told earlier and cannot tell now, unless something shows that card or driver is another one.
fn recall_untold(device: &mut Device, before: &Device, function: &Function) {
    let family = families::of_pci(function.vendor, function.device);
    let names: Vec<_> = match family {
        Some(family) => family.attributes.keys().map(String::as_str).collect(),
        None if function.driver.as_deref() == Some("amdgpu") => vec![attribute::SERIAL],
        None => return,
    };
    let is_equal = |name: &&str| device.attributes.get(*name) == before.attributes.get(*name);
    let differs =
        |name: &&str| [&*device, before].iter().all(|one| one.attributes.contains_key(*name)) && !is_equal(name);
    let is_same = [attribute::PCI_ID, attribute::DRIVER].iter().all(is_equal);
    if !is_same || names.iter().chain(&[attribute::DRIVER_VERSION]).any(differs) {
        return;
    }
    recall_attributes(device, before, &names);
    let mut symptoms = family.iter().flat_map(|family| &family.symptoms);
    if device.health.reason == UNOBSERVED && symptoms.any(|symptom| symptom.reason == before.health.reason) {
        device.health = before.health.clone();
    }
}

/// NVIDIA's driver reports model, UUID and minor number only while the GPU is awake.
fn recall_what_drivers_told(device: &mut Device, before: &Device) {
    recall_attributes(device, before, &[attribute::MODEL, attribute::UUID]);
    if device.attributes.get(attribute::DRIVER) == before.attributes.get(attribute::DRIVER) {
        device.nodes.clone_from(&before.nodes);
    }
}
