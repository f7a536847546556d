//! Environment variables of a process that wears a hat. The agent writes them to a file, and `hatrack wear` passes them to its command.
//!
//! | variable | value |
//! |---|---|
//! | `HATRACK_HAT` | name of the hat |
//! | `HATRACK_BINDING` | UID of the binding |
//! | `HATRACK_WEARER` | SPIFFE id of the wearer |
//! | `HATRACK_NODE` | name of the node; absent if the hat needs no node |
//! | `HATRACK_EXPIRES_AT` | end of the term, RFC 3339; absent if the term is unlimited |
//! | `HATRACK_DEVICES` | names of the devices, separated by spaces; absent without devices |
//! | `HATRACK_DEVICE_NODES` | their paths in `/dev`, separated by spaces |
//! | `HATRACK_SHARE_BYTES` | the wearer's [share] of the memory of each; absent if it has them alone |
//! | `HATRACK_ANDROID_SERIALS` | the names that `adb -s` takes for the phones, separated by spaces |
//! | `ANDROID_SERIAL` | that name of the phone, if there is exactly one, because adb does not accept a list |
//! | `NVIDIA_VISIBLE_DEVICES`, `CUDA_VISIBLE_DEVICES` | UUIDs of the NVIDIA GPUs, separated by commas, for containers and for processes |
//!
//! A list of phones or UUIDs is absent if one of them is unknown, because an incomplete list would look complete.

use std::collections::BTreeMap;

use crate::cluster_node::{Device, DeviceClass, attribute};
use crate::share::{self, Share};

/// A hat that is worn, as far as its variables need it.
#[derive(Clone, Copy, Debug)]
pub struct Worn<'a> {
    /// Name of the hat.
    pub hat: &'a str,
    /// UID of the binding.
    pub binding: &'a str,
    /// SPIFFE id of the wearer.
    pub wearer: &'a str,
    /// Name of the node.
    pub node: Option<&'a str>,
    /// End of the term, RFC 3339.
    pub expires_at: Option<&'a str>,
    /// Names of the devices.
    pub devices: &'a [String],
}

/// The variables, sorted by name. `known` are the devices of the node.
pub fn of<'a>(worn: Worn<'_>, known: impl IntoIterator<Item = &'a Device>) -> Vec<(&'static str, String)> {
    let known: BTreeMap<&str, &Device> = known.into_iter().map(|device| (device.name.as_str(), device)).collect();
    let devices: Vec<&Device> = worn.devices.iter().filter_map(|name| known.get(name.as_str()).copied()).collect();
    let is_complete = devices.len() == worn.devices.len();
    let of_class = |class| devices.iter().copied().filter(move |device: &&Device| device.class == class);
    let gpus = of_class(DeviceClass::Gpu).filter(|gpu| is_nvidia(gpu));
    let gpus = all(gpus, &[attribute::UUID]).filter(|_| is_complete);
    let phones = all(of_class(DeviceClass::Phone), &[attribute::ADB_SERIAL, attribute::SERIAL]).filter(|_| is_complete);
    // Alone, a name may have spaces.
    let phone = match of_class(DeviceClass::Phone).collect::<Vec<_>>()[..] {
        [phone] if is_complete => phone.attributes.get(attribute::ADB_SERIAL).map(ToString::to_string),
        _ => None,
    };
    let phone = phone.or_else(|| phones.as_ref().filter(|phones| phones.len() == 1)?.first().cloned());
    let nodes: Vec<&str> = devices.iter().flat_map(|device| &device.nodes).map(String::as_str).collect();
    let text = |text: &str| Some(text.to_owned());
    let list = |words: &[String], between: &str| (!words.is_empty()).then(|| words.join(between));
    let variables = [
        ("ANDROID_SERIAL", phone),
        ("CUDA_VISIBLE_DEVICES", gpus.as_ref().and_then(|gpus| list(gpus, ","))),
        ("HATRACK_ANDROID_SERIALS", phones.as_ref().and_then(|phones| list(phones, " "))),
        ("HATRACK_BINDING", text(worn.binding)),
        ("HATRACK_DEVICES", list(worn.devices, " ")),
        ("HATRACK_DEVICE_NODES", (!nodes.is_empty()).then(|| nodes.join(" "))),
        ("HATRACK_EXPIRES_AT", worn.expires_at.and_then(text)),
        ("HATRACK_HAT", text(worn.hat)),
        ("HATRACK_NODE", worn.node.and_then(text)),
        ("HATRACK_WEARER", text(worn.wearer)),
        ("NVIDIA_VISIBLE_DEVICES", gpus.as_ref().and_then(|gpus| list(gpus, ","))),
    ];
    variables.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

/// The further variable of a wearer that has a share.
pub fn of_share(share: Option<Share>) -> Option<(&'static str, String)> {
    Some((share::VARIABLE, share?.bytes.to_string()))
}

/// Changes the variables for a command that reaches its phones through a tunnel, at this port of its own loopback.
pub fn adapt_to_tunnel(variables: &mut Vec<(&'static str, String)>, port: u16) {
    const OF_THE_MACHINE: [&str; 3] = ["CUDA_VISIBLE_DEVICES", "HATRACK_DEVICE_NODES", "NVIDIA_VISIBLE_DEVICES"];
    variables.retain(|(name, _)| !OF_THE_MACHINE.contains(name));

    // With an address, as opposed to `localhost`, adb starts no server of its own when the tunnel has closed. Java tools know only the port.
    variables.push(("ADB_SERVER_SOCKET", format!("tcp:127.0.0.1:{port}")));
    variables.push(("ANDROID_ADB_SERVER_PORT", port.to_string()));
}

/// The first of these attributes for all devices, if each of them has one and no value contains a separator.
fn all<'a>(devices: impl Iterator<Item = &'a Device>, names: &[&str]) -> Option<Vec<String>> {
    let has_no_separator =
        |text: &String| !text.is_empty() && !text.contains(|c: char| c == ',' || c.is_whitespace() || c.is_control());
    let first = |device: &Device| names.iter().find_map(|name| device.attributes.get(*name)).map(ToString::to_string);
    devices.map(|device| first(device).filter(has_no_separator)).collect()
}

fn is_nvidia(gpu: &Device) -> bool {
    gpu.attributes.get(attribute::VENDOR).is_some_and(|vendor| vendor.to_string().eq_ignore_ascii_case("nvidia"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn device(name: &str, class: &str, attributes: &Value) -> Device {
        let device = json!({"name": name, "class": class, "attributes": attributes, "nodes": [format!("/dev/{name}")],
            "health": {"state": "Ready", "reason": "DriverBound"}});
        serde_json::from_value(device).unwrap()
    }

    fn machine() -> Vec<Device> {
        let gpu = |uuid: &str| json!({"vendor": {"string": "NVIDIA"}, "uuid": {"string": uuid}});
        vec![
            device("gpu-0", "gpu", &gpu("GPU-a")),
            device("gpu-1", "gpu", &gpu("GPU-b")),
            device("gpu-2", "gpu", &json!({"vendor": {"string": "NVIDIA"}})),
            device("gpu-3", "gpu", &json!({"vendor": {"string": "AMD"}})),
            device("phone-1", "phone", &json!({"serial": {"string": "R58M1"}})),
            device("phone-2", "phone", &json!({"serial": {"string": "R58M2"}})),
            device("phone-3", "phone", &json!({"serial": {"string": "R58 M3"}})),
            device("phone-4", "phone", &json!({"serial": {"string": "R58M1"}, "adbSerial": {"string": "usb:1-2"}})),
            device("phone-5", "phone", &json!({"adbSerial": {"string": "adb-A (2)._adb-tls-connect._tcp"}})),
        ]
    }

    fn variables(devices: &[&str]) -> Vec<String> {
        let devices: Vec<String> = devices.iter().map(|name| (*name).to_owned()).collect();
        let worn = Worn {
            hat: "repair",
            binding: "uid",
            wearer: "spiffe://x/a",
            node: Some("gpu-1"),
            expires_at: Some("2026-01-31T12:00:00Z"),
            devices: &devices,
        };
        of(worn, &machine()).into_iter().map(|(name, value)| format!("{name}={value}")).collect()
    }

    #[test]
    fn a_hat_without_a_node_has_no_device_variables() {
        let worn = Worn {
            hat: "observer",
            binding: "uid",
            wearer: "spiffe://x/a",
            node: None,
            expires_at: None,
            devices: &[],
        };
        let names: Vec<_> = of(worn, &[]).into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["HATRACK_BINDING", "HATRACK_HAT", "HATRACK_WEARER"]);
    }

    #[test]
    fn devices_are_passed_in_the_variables_of_adb_and_cuda() {
        assert_eq!(
            variables(&["gpu-0", "gpu-1", "phone-1"]),
            [
                "ANDROID_SERIAL=R58M1",
                "CUDA_VISIBLE_DEVICES=GPU-a,GPU-b",
                "HATRACK_ANDROID_SERIALS=R58M1",
                "HATRACK_BINDING=uid",
                "HATRACK_DEVICES=gpu-0 gpu-1 phone-1",
                "HATRACK_DEVICE_NODES=/dev/gpu-0 /dev/gpu-1 /dev/phone-1",
                "HATRACK_EXPIRES_AT=2026-01-31T12:00:00Z",
                "HATRACK_HAT=repair",
                "HATRACK_NODE=gpu-1",
                "HATRACK_WEARER=spiffe://x/a",
                "NVIDIA_VISIBLE_DEVICES=GPU-a,GPU-b",
            ]
        );
    }

    #[test]
    fn a_phone_is_passed_by_its_name_in_adb() {
        assert!(variables(&["phone-4"]).contains(&"ANDROID_SERIAL=usb:1-2".to_owned()));
        assert!(variables(&["phone-2", "phone-4"]).contains(&"HATRACK_ANDROID_SERIALS=R58M2 usb:1-2".to_owned()));
        assert_eq!(
            variables(&["phone-5"])[..2],
            ["ANDROID_SERIAL=adb-A (2)._adb-tls-connect._tcp", "HATRACK_BINDING=uid"]
        );
    }

    #[test]
    fn an_incomplete_list_is_left_out() {
        let names = |devices: &[&str]| variables(devices).join("\n");
        assert!(!names(&["gpu-0", "gpu-2"]).contains("VISIBLE"), "a GPU without a UUID");
        assert!(!names(&["phone-1", "phone-3"]).contains("SERIAL"), "a serial number with a space");
        assert!(!names(&["gpu-0", "gone"]).contains("VISIBLE"), "a device that the node does not have");
        assert!(
            names(&["gpu-0", "gpu-3"]).contains("NVIDIA_VISIBLE_DEVICES=GPU-a"),
            "GPUs of other vendors are not in the list"
        );
        let several = names(&["phone-1", "phone-2"]);
        assert!(several.contains("HATRACK_ANDROID_SERIALS=R58M1 R58M2") && !several.contains("ANDROID_SERIAL="));
    }
}
