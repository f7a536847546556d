//! Temperatures: `sys/class/hwmon` (kernel documentation, `hwmon/sysfs-interface.rst`), or the thermal zones if no chip
//! has a temperature.
//!
//! The crate sysinfo is not used here: it merges sensors with the same name, such as those of two equal disks, and
//! wakes suspended cards.

use std::time::{Duration, Instant};

use super::readers::{Job, Readers};
use super::sysfs::{self, told};
use super::{Temperature, dead};
use crate::root::Root;

const CHIPS: &str = "sys/class/hwmon";

/// Reads the temperatures of a machine. A chip that hangs hides no other.
#[derive(Debug, Default)]
pub(super) struct Temperatures {
    chips: Readers<Vec<Sensor>>,
}

#[derive(Debug, Clone)]
struct Sensor {
    /// Its name alone, with its device in sysfs (`nvme0`, `0000:03:00.0`), with its channel, and with its chip.
    names: [String; 4],
    /// Absent while it cannot be read, or not without waking the device.
    celsius: Option<f64>,
}

impl Sensor {
    fn new(name: String, device: &str, channel: &str, chip: &str, celsius: Option<f64>) -> Self {
        let of_device = format!("{name} {device}");
        let of_channel = format!("{of_device} {channel}");
        let of_chip = format!("{of_channel} {chip}");
        Self { names: [name, of_device, of_channel, of_chip], celsius }
    }
}

impl Temperatures {
    /// The sensors with a current temperature, each with the shortest name that no other has.
    pub(super) fn read(&mut self, root: &Root, now: Instant) -> Vec<Temperature> {
        let job = |chip: String| {
            let device = format!("{chip}/device");
            let is_suspended = sysfs::is_suspended(root, &device) == Some(true);
            let rest = if is_suspended { Duration::ZERO } else { sysfs::rest(root, &device) };
            Job { key: chip.clone(), rest, read: move |root: &Root, _| of_chip(root, &chip) }
        };
        let jobs = sysfs::below(root, CHIPS, "").into_iter().map(job).collect();
        let mut sensors: Vec<_> = self.chips.read(root, now, jobs).into_values().flatten().collect();
        if sensors.is_empty() {
            sensors = sysfs::zones(root).into_iter().map(|(zone, kind)| of_zone(root, &zone, kind)).collect();
        }
        let names = sysfs::distinct(&sensors.iter().map(|sensor| &sensor.names).collect::<Vec<_>>());
        let measured = |(sensor, one): (String, Sensor)| Some(Temperature { sensor, celsius: one.celsius? });
        names.into_iter().zip(sensors).filter_map(measured).collect()
    }
}

fn of_chip(root: &Root, chip: &str) -> Vec<Sensor> {
    let text = |name: &str| told(root.text(format!("{chip}/{name}"))).filter(|text| !text.is_empty());
    let inputs = sysfs::channels(&sysfs::below(root, chip, "temp"), "temp", &["input"]);
    let Some(first) = inputs.first().copied() else { return Vec::new() };
    let name = text("name").unwrap_or_default();
    let model = text("device/model");
    let folder = format!("{chip}/device");
    let device = told(root.link_name(&folder)).unwrap_or_else(|| sysfs::name(chip).to_owned());
    let driver = told(root.link_name(format!("{folder}/driver"))).unwrap_or_default();
    let answers = sysfs::is_suspended(root, &folder) != Some(true) && !dead::is_dead(root, &folder, &driver);
    let sensor = |input: u32| {
        let channel = format!("temp{input}");
        // The model alone names the first sensor without a label.
        let label = text(&format!("{channel}_label"));
        let label = label.or_else(|| (model.is_none() || input != first).then(|| channel.clone()));
        let words = [Some(name.as_str()), label.as_deref(), model.as_deref()];
        let name = words.into_iter().flatten().collect::<Vec<_>>().join(" ");
        let celsius = if answers { sysfs::celsius(root, &format!("{chip}/{channel}_input")) } else { None };
        Sensor::new(name, &device, &channel, sysfs::name(chip), celsius)
    };
    inputs.into_iter().map(sensor).collect()
}

fn of_zone(root: &Root, zone: &str, kind: String) -> Sensor {
    Sensor::new(kind, sysfs::name(zone), "temp", sysfs::name(zone), sysfs::celsius(root, &format!("{zone}/temp")))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    const ZONES: &str = "sys/class/thermal";

    struct Machine(tempfile::TempDir);

    impl Machine {
        fn new() -> Self {
            Self(tempfile::tempdir().unwrap())
        }

        /// A hwmon chip and its device.
        fn chip(self, chip: &str, device: &str, files: &[(&str, &str)]) -> Self {
            let folder = self.0.path().join(CHIPS).join(chip);
            let of = self.0.path().join("sys/devices").join(device);
            fs::create_dir_all(&folder).unwrap();
            fs::create_dir_all(of.join("power")).unwrap();
            symlink(&of, folder.join("device")).unwrap();
            for (name, content) in files {
                fs::write(folder.join(name), content).unwrap();
            }
            self
        }

        fn read(&self) -> Vec<(String, i64)> {
            let read = Temperatures::default().read(&Root::at(self.0.path()), Instant::now());
            #[allow(clippy::cast_possible_truncation, reason = "tests have whole degrees")]
            let told = read.into_iter().map(|one| (one.sensor, one.celsius.round() as i64));
            told.collect()
        }
    }

    fn found(sensors: &[(&str, i64)]) -> Vec<(String, i64)> {
        sensors.iter().map(|(sensor, celsius)| ((*sensor).to_owned(), *celsius)).collect()
    }

    #[test]
    fn equal_sensors_of_two_devices_are_listed_separately() {
        let disk = |celsius| [("name", "nvme\n"), ("temp1_label", "Composite\n"), ("temp1_input", celsius)];
        let model = |machine: &Machine, device: &str| {
            fs::write(machine.0.path().join("sys/devices").join(device).join("model"), "SSD 980  \n").unwrap();
        };
        let machine =
            Machine::new().chip("hwmon0", "nvme0", &disk("31000\n")).chip("hwmon1", "nvme1", &disk("64000\n"));
        model(&machine, "nvme0");
        model(&machine, "nvme1");
        let both = [("nvme Composite SSD 980 nvme0", 31), ("nvme Composite SSD 980 nvme1", 64)];
        assert_eq!(machine.read(), found(&both));
    }

    #[test]
    fn equal_labels_of_one_device_are_listed_separately() {
        let other = [("name", "dell_smm"), ("temp1_label", "Other"), ("temp1_input", "31000")];
        let both = [other.as_slice(), &[("temp2_label", "Other"), ("temp2_input", "64000")]].concat();
        let machine = Machine::new().chip("hwmon0", "smm", &both);
        assert_eq!(machine.read(), found(&[("dell_smm Other smm temp1", 31), ("dell_smm Other smm temp2", 64)]));
        let machine = Machine::new().chip("hwmon0", "smm", &other).chip("hwmon1", "smm", &other);
        let of_chips = [("dell_smm Other smm temp1 hwmon0", 31), ("dell_smm Other smm temp1 hwmon1", 31)];
        assert_eq!(machine.read(), found(&of_chips));
    }

    #[test]
    fn temperature_of_a_dead_card_is_left_out() {
        let machine = Machine::new().chip("hwmon0", "card", &[("name", "amdgpu"), ("temp1_input", "511000")]);
        let card = machine.0.path().join("sys/devices/card");
        symlink(machine.0.path().join(CHIPS), card.join("hwmon")).unwrap();
        symlink("../drivers/amdgpu", card.join("driver")).unwrap();
        assert_eq!(machine.read(), []);
        fs::write(card.join("hwmon/hwmon0/temp1_input"), "51000").unwrap();
        assert_eq!(machine.read(), found(&[("amdgpu temp1", 51)]));
    }

    #[test]
    fn card_that_may_sleep_is_not_read_at_each_scrape() {
        let files =
            [("temp1_input", "40000"), ("device/power/control", "auto"), ("device/power/autosuspend_delay_ms", "5000")];
        let machine = Machine::new().chip("hwmon0", "card", &files);
        let (root, start, mut temperatures) = (Root::at(machine.0.path()), Instant::now(), Temperatures::default());
        let mut after = |seconds| temperatures.read(&root, start + Duration::from_secs(seconds));
        let first = after(0);
        fs::write(machine.0.path().join(CHIPS).join("hwmon0/temp1_input"), "50000").unwrap();
        assert_eq!(after(12), first);
        assert!(after(13)[0].celsius > first[0].celsius);
    }

    #[test]
    fn sensors_are_named_by_label_model_or_number() {
        let machine = Machine::new()
            .chip(
                "hwmon0",
                "coretemp.0",
                &[
                    ("name", "coretemp"),
                    ("temp1_label", "Package id 0"),
                    ("temp1_input", "45000"),
                    ("temp2_label", "Core 0"),
                    ("temp2_input", "44000"),
                    ("temp3_label", "Core 1"),
                ],
            )
            .chip("hwmon1", "1-0050", &[("name", "jc42"), ("temp1_input", "-5000"), ("in0_input", "12")])
            .chip("hwmon2", "0:0:0:0", &[("name", "drivetemp"), ("temp1_input", "30000"), ("temp2_input", "31000")]);
        fs::write(machine.0.path().join("sys/devices/0:0:0:0/model"), "WD").unwrap();
        let expected = [
            ("coretemp Package id 0", 45),
            ("coretemp Core 0", 44),
            ("jc42 temp1", -5),
            ("drivetemp WD", 30),
            ("drivetemp temp2 WD", 31),
        ];
        assert_eq!(machine.read(), found(&expected));
    }

    #[test]
    fn sensors_of_a_suspended_card_are_not_read() {
        let edge = [("name", "amdgpu"), ("temp1_label", "edge"), ("temp1_input", "40000")];
        let machine = Machine::new().chip("hwmon0", "0000:03:00.0", &edge).chip("hwmon1", "0000:04:00.0", &edge);
        let status = |text| fs::write(machine.0.path().join("sys/devices/0000:03:00.0/power/runtime_status"), text);
        status("suspended\n").unwrap();
        assert_eq!(
            machine.read(),
            found(&[("amdgpu edge 0000:04:00.0", 40)]),
            "the name does not depend on the other sensor"
        );
        status("active\n").unwrap();
        assert_eq!(machine.read().len(), 2);
    }

    #[test]
    fn thermal_zones_are_used_without_hwmon_temperatures() {
        let machine = Machine::new().chip("hwmon0", "rpi_volt", &[("name", "rpi_volt"), ("in0_lcrit_alarm", "0")]);
        let zone = machine.0.path().join(ZONES).join("thermal_zone0");
        fs::create_dir_all(&zone).unwrap();
        fs::create_dir_all(machine.0.path().join(ZONES).join("cooling_device0")).unwrap();
        fs::write(zone.join("type"), "cpu-thermal\n").unwrap();
        fs::write(zone.join("temp"), "52000\n").unwrap();
        assert_eq!(machine.read(), found(&[("cpu-thermal", 52)]));
    }
}
