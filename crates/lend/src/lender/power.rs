//! Whether the computer runs on a battery. logind has such a property, but answers "no" if it cannot tell.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, Result};

/// `supplies` is the class in sysfs.
pub fn is_on_battery(supplies: &Path) -> Result<bool> {
    let entries = match fs::read_dir(supplies) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        entries => entries.with_context(|| format!("failed to list {}", supplies.display()))?,
    };
    let (mut batteries, mut chargers) = (Vec::new(), Vec::new());
    for entry in entries {
        let supply = entry?.path();
        let read = |name: &str| match fs::read_to_string(supply.join(name)) {
            Ok(text) => Ok(text.trim().to_owned()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
            Err(error) => Err(error).with_context(|| format!("failed to read {}", supply.join(name).display())),
        };
        // That of a mouse, or an empty bay.
        if read("scope")? == "Device" || read("present")? == "0" {
            continue;
        }
        match read("type")?.as_str() {
            "Battery" | "UPS" => batteries.push(read("status")?),
            _ => chargers.push(matches!(read("online")?.as_str(), "1" | "2")),
        }
    }
    // A battery's status is late by seconds, and a port that charges a phone is online too. So both must agree.
    let is_fed = |status: &String| match status.as_str() {
        "Discharging" => false,
        "Charging" | "Full" | "Not charging" if chargers.is_empty() => true,
        _ => chargers.contains(&true),
    };
    Ok(!batteries.iter().all(is_fed))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(supplies: &[&str]) -> Result<bool> {
        let class = tempfile::tempdir().unwrap();
        for (number, supply) in supplies.iter().enumerate() {
            for (name, value) in supply.split(' ').filter_map(|pair| pair.split_once('=')) {
                let file = class.path().join(format!("{number}/{name}"));
                fs::create_dir_all(file.parent().unwrap()).unwrap();
                fs::write(file, format!("{value}\n")).unwrap();
            }
        }
        is_on_battery(class.path())
    }

    #[test]
    fn only_a_battery_of_the_computer_counts() {
        let (full, draining) = ("type=Battery status=Full", "type=Battery status=Discharging");
        let mouse = "type=Battery scope=Device status=Discharging";
        for supplies in [
            &[][..],
            &[mouse, "type=USB online=0"],
            &[full, "type=Mains online=1"],
            &[full],
            &["type=Battery present=0"],
        ] {
            assert!(!with(supplies).unwrap(), "{supplies:?}");
        }
        for supplies in
            [&[full, "type=Mains online=0"][..], &[draining, "type=USB online=1"], &["type=Battery status=Unknown"]]
        {
            assert!(with(supplies).unwrap(), "{supplies:?}");
        }
        assert!(with(&["type=Battery status/unreadable=1"]).is_err());
    }
}
