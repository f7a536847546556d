//! The sensors that a device's driver registers with hwmon.

use super::sysfs::{self, told};
use crate::root::Root;

/// The sensors of one device. Their names are distinct.
pub(super) struct Sensors {
    /// In degrees Celsius.
    pub temperatures: Vec<(String, f64)>,
    pub power: Vec<(String, Power)>,
}

/// What a sensor of power reports.
pub(super) enum Power {
    Watts(f64),
    /// The energy since some point in time. Intel's drivers offer nothing else.
    Joules(f64),
}

/// A sensor's possible names, from the shortest, and its value.
type Sensor<T> = ([String; 4], Option<T>);

/// Reads the chips below a device's sysfs folder. This can wake the device.
pub(super) fn read(root: &Root, device: &str) -> Sensors {
    let (mut temperatures, mut power) = (Vec::new(), Vec::new());
    for chip in sysfs::below(root, &format!("{device}/hwmon"), "hwmon") {
        let files = sysfs::below(root, &chip, "");
        let text = |file: &str| told(root.text(format!("{chip}/{file}"))).filter(|text| !text.is_empty());
        let millionths = |file: String| sysfs::number(root, &format!("{chip}/{file}"), 1e6);
        let chip_name = text("name").unwrap_or_default();
        let names = |label: Option<String>, channel: String| {
            let label = label.unwrap_or_else(|| channel.clone());
            let last = format!("{label} {} {channel}", sysfs::name(&chip));
            [label.clone(), format!("{label} {chip_name}"), format!("{label} {channel}"), last]
        };
        for n in sysfs::channels(&files, "temp", &["input"]) {
            let celsius = sysfs::celsius(root, &format!("{chip}/temp{n}_input"));
            temperatures.push((names(text(&format!("temp{n}_label")), format!("temp{n}")), celsius));
        }
        let with_watts = sysfs::channels(&files, "power", &["average", "input"]);
        for n in &with_watts {
            let watts = millionths(format!("power{n}_average")).or_else(|| millionths(format!("power{n}_input")));
            power.push((names(text(&format!("power{n}_label")), format!("power{n}")), watts.map(Power::Watts)));
        }
        for n in sysfs::channels(&files, "energy", &["input"]).into_iter().filter(|n| !with_watts.contains(n)) {
            let joules = millionths(format!("energy{n}_input"));
            power.push((names(text(&format!("energy{n}_label")), format!("power{n}")), joules.map(Power::Joules)));
        }
    }
    Sensors { temperatures: named(temperatures), power: named(power) }
}

/// Sensors without a value count too, so that a name does not depend on them.
fn named<T>(sensors: Vec<Sensor<T>>) -> Vec<(String, T)> {
    let names = sysfs::distinct(&sensors.iter().map(|(names, _)| names).collect::<Vec<_>>());
    names.into_iter().zip(sensors).filter_map(|(name, (_, value))| Some((name, value?))).collect()
}
