//! The files that the services of a hat read.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use hatrack_api::cluster_node::{Device, HatAssignment};
use hatrack_api::environment::{self, Worn};
use serde_json::json;

use super::record::Stage;
use super::wearer_id::WearerId;

/// Services read the files through the group `hatrack`.
pub const MODE: u32 = 0o640;

/// The content of both files of a binding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Texts {
    /// For `EnvironmentFile=` and for shells.
    pub environment: String,
    /// For programs.
    pub json: String,
}

/// Builds the files of a binding. `devices` are the assigned devices that the machine has. While the hat ends, its
/// phase is `Ending`.
pub fn texts(node: &str, assignment: &HatAssignment, devices: &[&Device], transitions: i32, stage: Stage) -> Texts {
    let phase = if stage == Stage::Ending { "Ending" } else { &assignment.phase };
    let expires = assignment.expires_at.as_ref().map(|time| time.0.to_string());
    let worn = Worn {
        hat: &assignment.name,
        binding: &assignment.binding,
        wearer: &assignment.wearer,
        node: Some(node),
        expires_at: expires.as_deref(),
        devices: &assignment.devices,
    };
    let of_agents = [("HATRACK_FENCING_TOKEN", transitions.to_string()), ("HATRACK_PHASE", phase.to_owned())];
    let variables = environment::of(worn, devices.iter().copied())
        .into_iter()
        .chain(environment::of_share(assignment.share))
        .chain(of_agents);
    let environment = variables
        .filter(|(_, value)| !value.chars().any(char::is_control))
        .fold(String::new(), |text, (name, value)| text + &format!("{name}={}\n", quoted(&value)));
    let mut document = json!({
        "hat": assignment.name, "binding": assignment.binding, "wearer": assignment.wearer, "phase": phase,
        "expiresAt": expires, "fencingToken": transitions, "devices": devices,
    });
    if let Some(share) = assignment.share {
        document["share"] = json!(share);
    }
    if let Some(key) = &assignment.tunnel_key {
        document["tunnelKey"] = json!(key);
    }
    // Not before the units have started, which may prepare the devices, and not with a part of them.
    if assignment.run == Some(true) {
        document["mayRun"] = json!(stage == Stage::Worn && devices.len() == assignment.devices.len());
    }
    Texts { environment, json: format!("{document:#}\n") }
}

/// Quotes a value for systemd (systemd.exec(5), `EnvironmentFile=`) and for shells. Values include serial numbers,
/// which devices choose and which must not define another variable.
fn quoted(value: &str) -> String {
    let mut text = String::from("\"");
    for character in value.chars() {
        if "\"\\$`".contains(character) {
            text.push('\\');
        }
        text.push(character);
    }
    text.push('"');
    text
}

/// Writes both files if they have changed.
pub fn write(folder: &Path, id: &WearerId, texts: &Texts) -> io::Result<()> {
    for (extension, text) in [("json", &texts.json), ("env", &texts.environment)] {
        let path = id.file(folder, extension);
        if hatrack_service::file::read(&path, text.len() as u64).is_ok_and(|known| known == text.as_bytes()) {
            continue;
        }
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent)?;
            fs::set_permissions(parent, fs::Permissions::from_mode(0o750))?;
        }
        replace(&path, text.as_bytes())?;
    }
    Ok(())
}

/// Removes both files, and the hat's folder after its last wearer.
pub fn remove(folder: &Path, id: &WearerId) -> io::Result<()> {
    for extension in ["env", "json"] {
        match fs::remove_file(id.file(folder, extension)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    // Fails while another wearer has files there.
    _ = fs::remove_dir(folder.join(&id.hat));
    Ok(())
}

/// Replaces a file atomically. No fsync: the folder is in memory.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let fresh = path.with_extension("new");
    let written =
        OpenOptions::new().write(true).create(true).truncate(true).mode(MODE).open(&fresh).and_then(|mut file| {
            file.write_all(content).and_then(|()| file.set_permissions(fs::Permissions::from_mode(MODE)))
        });
    let done = written.and_then(|()| fs::rename(&fresh, path));
    if done.is_err() {
        _ = fs::remove_file(&fresh);
    }
    done
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(value: serde_json::Value) -> Device {
        serde_json::from_value(value).unwrap()
    }

    fn assignment() -> HatAssignment {
        let assignment = json!({
            "binding": "u", "name": "h", "wearer": "spiffe://a/b", "phase": "Active", "devices": ["gpu-a", "phone-b"],
            "expiresAt": "2026-01-01T00:00:00Z",
        });
        serde_json::from_value(assignment).unwrap()
    }

    #[test]
    fn environment_names_the_hat_and_its_devices() {
        let health = json!({"state": "Ready", "reason": "Ok"});
        let gpu = device(json!({
            "name": "gpu-a", "class": "gpu", "nodes": ["/dev/nvidia0"], "health": health,
            "attributes": {"vendor": {"string": "nvidia"}, "uuid": {"string": "GPU-1"}},
        }));
        let phone = |serial: &str| {
            device(json!({
                "name": "phone-b", "class": "phone", "nodes": ["/dev/bus/usb/003/017"], "health": health,
                "attributes": {"serial": {"string": serial}},
            }))
        };
        let one = phone("R58");
        let text = texts("gpu-1", &assignment(), &[&gpu, &one], 7, Stage::Worn).environment;
        let expected = "ANDROID_SERIAL=\"R58\"\nCUDA_VISIBLE_DEVICES=\"GPU-1\"\nHATRACK_ANDROID_SERIALS=\"R58\"\n\
             HATRACK_BINDING=\"u\"\nHATRACK_DEVICES=\"gpu-a phone-b\"\n\
             HATRACK_DEVICE_NODES=\"/dev/nvidia0 /dev/bus/usb/003/017\"\nHATRACK_EXPIRES_AT=\"2026-01-01T00:00:00Z\"\n\
             HATRACK_HAT=\"h\"\nHATRACK_NODE=\"gpu-1\"\nHATRACK_WEARER=\"spiffe://a/b\"\nNVIDIA_VISIBLE_DEVICES=\"GPU-1\"\n\
             HATRACK_FENCING_TOKEN=\"7\"\nHATRACK_PHASE=\"Active\"\n";
        assert_eq!(text, expected);
        let ending = texts("gpu-1", &assignment(), &[&gpu, &one], 7, Stage::Ending).environment;
        assert!(ending.contains("HATRACK_PHASE=\"Ending\"\n"));
    }

    #[test]
    fn a_run_may_start_after_the_units_and_with_all_devices() {
        let gpu = device(json!({"name": "gpu-a", "class": "gpu", "health": {"state": "Ready", "reason": "Ok"}}));
        let may_run = |run, devices: &[&Device], stage| {
            let assignment = HatAssignment { run, devices: vec!["gpu-a".to_owned()], ..assignment() };
            serde_json::from_str::<serde_json::Value>(&texts("n", &assignment, devices, 0, stage).json).unwrap()["mayRun"]
                == true
        };
        assert!(may_run(Some(true), &[&gpu], Stage::Worn));
        assert!(!may_run(None, &[&gpu], Stage::Worn) && !may_run(Some(true), &[], Stage::Worn));
        assert!(!may_run(Some(true), &[&gpu], Stage::Starting) && !may_run(Some(true), &[&gpu], Stage::Ending));
    }

    #[test]
    fn serial_number_cannot_define_another_variable() {
        let health = json!({"state": "Ready", "reason": "Ok"});
        for (serial, line) in [
            ("a\nLD_PRELOAD=/x", None),
            ("a$(reboot)`b`", Some("ANDROID_SERIAL=\"a\\$(reboot)\\`b\\`\"")),
            ("a\"b\\", Some("ANDROID_SERIAL=\"a\\\"b\\\\\"")),
            ("a\" LD_PRELOAD=\"x", None),
        ] {
            let attributes = json!({"serial": {"string": serial}});
            let phone =
                device(json!({"name": "phone-b", "class": "phone", "health": health, "attributes": attributes}));
            let assignment = HatAssignment { devices: vec!["phone-b".to_owned()], ..assignment() };
            let text = texts("n", &assignment, &[&phone], 0, Stage::Worn).environment;
            let found = text.lines().find(|line| line.starts_with("ANDROID_SERIAL"));
            assert_eq!(found, line, "{text}");
            assert!(!text.lines().any(|line| line.starts_with("LD_PRELOAD")), "{text}");
        }
    }

    #[test]
    fn files_are_group_readable_and_removed_with_their_folder() {
        let folder = tempfile::tempdir().unwrap();
        let id = WearerId::of(&assignment()).unwrap();
        write(folder.path(), &id, &texts("n", &assignment(), &[], 0, Stage::Worn)).unwrap();
        let file = id.file(folder.path(), "env");
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
        assert_eq!(fs::read_dir(folder.path().join("h")).unwrap().count(), 2, "no temporary file is left");
        remove(folder.path(), &id).unwrap();
        assert!(!folder.path().join("h").exists());
        remove(folder.path(), &id).unwrap();
    }
}
