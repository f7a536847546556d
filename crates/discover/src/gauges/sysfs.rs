//! The files that all drivers share: hwmon (kernel documentation, `hwmon/sysfs-interface.rst`), thermal zones and runtime
//! power management (`ABI/testing/sysfs-devices-power`).

use std::time::Duration;

use crate::root::{Root, Unreadable};

const ZONES: &str = "sys/class/thermal";

/// Skips a sensor that cannot be read now.
pub(super) fn told<T>(read: Result<Option<T>, Unreadable>) -> Option<T> {
    read.inspect_err(|error| tracing::debug!(%error, "failed to read a sensor")).ok().flatten()
}

/// The number in a file, divided by `per_unit`.
pub(super) fn number(root: &Root, path: &str, per_unit: f64) -> Option<f64> {
    told(root.value::<f64>(path)).filter(|number| number.is_finite()).map(|number| number / per_unit)
}

/// The temperature in a file, which has thousandths of a degree.
pub(super) fn celsius(root: &Root, path: &str) -> Option<f64> {
    number(root, path, 1e3)
}

/// The paths in a folder whose names start with `prefix`.
pub(super) fn below(root: &Root, folder: &str, prefix: &str) -> Vec<String> {
    let names = told(root.entries(folder)).unwrap_or_default();
    names.iter().filter(|name| name.starts_with(prefix)).map(|name| format!("{folder}/{name}")).collect()
}

/// The last part of a path.
pub(super) fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The sorted numbers of a chip's channels that have a file such as `temp1_input`.
pub(super) fn channels(files: &[String], kind: &str, items: &[&str]) -> Vec<u32> {
    let channel = |file: &String| {
        let (number, item) = name(file).strip_prefix(kind)?.split_once('_')?;
        number.parse().ok().filter(|_| items.contains(&item))
    };
    let mut channels: Vec<_> = files.iter().filter_map(channel).collect();
    channels.sort_unstable();
    channels.dedup();
    channels
}

/// The folders of all thermal zones, with their types.
pub(super) fn zones(root: &Root) -> Vec<(String, String)> {
    let typed = |zone: String| told(root.text(format!("{zone}/type"))).map(|kind| (zone, kind));
    below(root, ZONES, "thermal_zone").into_iter().filter_map(typed).collect()
}

/// Whether the kernel has suspended a device or is about to; `None` if it does not tell. Reading a sensor of such a
/// device wakes it, or fails.
pub(super) fn is_suspended(root: &Root, device: &str) -> Option<bool> {
    let status = told(root.text(format!("{device}/power/runtime_status")))?;
    Some(status == "suspended" || status == "suspending")
}

/// The time between two reads that lets an idle device fall asleep, because each read restarts its delay. It is more
/// than twice the delay: the gauges of the machine and those of the device read it independently, and so does
/// the rare scan.
pub(super) fn rest(root: &Root, device: &str) -> Duration {
    let may_sleep = told(root.text(format!("{device}/power/control"))).is_some_and(|control| control == "auto");
    // The file cannot be read if the driver has no delay, and is negative if the device never sleeps.
    let delay = || root.value::<u32>(format!("{device}/power/autosuspend_delay_ms")).ok().flatten();
    let delay = if may_sleep { delay().unwrap_or(0) } else { 0 };
    Duration::from_millis(u64::from(delay) * 5 / 2)
}

/// Gives each sensor the first of its names that no other sensor has in that place, or else its last.
pub(super) fn distinct<const N: usize>(sensors: &[&[String; N]]) -> Vec<String> {
    let chosen = |names: &&[String; N]| {
        let is_alone = |place: &usize| sensors.iter().filter(|other| other[*place] == names[*place]).count() == 1;
        names[(0..N).find(is_alone).unwrap_or(N - 1)].clone()
    };
    sensors.iter().map(chosen).collect()
}
