//! Temperatures that only a dead device reports.
//!
//! A register of a device that does not answer is read as all ones, and these drivers convert that to a temperature
//! without a check. The PCIe link can look healthy meanwhile.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use hatrack_api::cluster_node::Health;

use super::measurement::{Measurement, Quantity};
use super::readers::{Job, Readers};
use super::sysfs;
use crate::pci::Function;
use crate::root::Root;

/// The health reason of a device with such a temperature.
pub const DEAD_READING: &str = "DeadReading";

const CHECK_THE_CARD: &str = "check the card's power, seat and cooling";

struct Sign {
    driver: &'static str,
    /// The class of the folder with the sensor, below the device.
    class: &'static str,
    file: &'static str,
    /// In thousandths of a degree.
    readings: &'static [i32],
    /// What to do if it happens again.
    remedy: &'static str,
}

const SIGNS: [Sign; 4] = [
    // google/gasket-driver, `adc_to_millic` of 10 bits; google-coral/edgetpu#741 and #843.
    Sign {
        driver: "apex",
        class: "apex",
        file: "temp",
        readings: &[-89_700],
        remedy: "cool it better, add `pcie_aspm=off` to the kernel's command line, or use another slot",
    },
    // Linux, `vega10_thermal_get_temperature`: 9 bits; ethereum-mining/ethminer#1381. 255 °C is left out, because older
    // cards also report it when they are too cold to measure.
    Sign { driver: "amdgpu", class: "hwmon", file: "temp1_input", readings: &[511_000], remedy: CHECK_THE_CARD },
    // tenstorrent/tt-kmd, `tt_hwmon_read`: 16.16 bits. Older versions multiply 16 bits by 1000/16, or by 64.
    Sign {
        driver: "tenstorrent",
        class: "hwmon",
        file: "temp1_input",
        readings: &[65_535_999, 4_095_937, 4_194_240],
        remedy: CHECK_THE_CARD,
    },
    // memryx/mx3_driver_pub, `memx_temp_read`: 16 bits of kelvins. Every module has the first chip.
    Sign {
        driver: "memx_pcie_ai_chip",
        class: "hwmon",
        file: "temp1_input",
        readings: &[65_262_000],
        remedy: CHECK_THE_CARD,
    },
];

/// What is known of each device, by its path. It belongs to the process, as a thread that hangs in a driver does.
static KNOWN: Mutex<BTreeMap<String, Known>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct Known {
    /// The ids and the driver of the device, because another one may get its path.
    identity: String,
    sensor: Readers<Finding>,
    health: Option<Health>,
}

#[derive(Debug, Clone, Copy)]
enum Finding {
    Dead(i32),
    Normal,
    Unknown,
}

/// The health of a function whose temperature shows that it is dead. A suspended function is not read.
///
/// Only a normal reading ends it. A sensor that hangs delays one call by 3 s.
pub fn health(root: &Root, function: &Function) -> Option<Health> {
    let sign = sign_of(function.driver.as_deref()?)?;
    let folder = function.path("").trim_end_matches('/').to_owned();
    let key = root.resolve(&folder).to_string_lossy().into_owned();
    let all = || KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    let identity = format!("{} {:x?} {}", function.ids(), function.subsystem, sign.driver);
    let known = all().remove(&key).filter(|known| known.identity == identity);
    let mut known = known.unwrap_or_else(|| Known { identity, ..Known::default() });
    let rest = sysfs::rest(root, &folder);
    let job = Job { key: key.clone(), rest, read: move |root: &Root, _| sign.find(root, &folder) };
    match known.sensor.read(root, Instant::now(), vec![job]).get(&key) {
        Some(Finding::Dead(reading)) => known.health = Some(sign.health(*reading)),
        Some(Finding::Normal) => known.health = None,
        Some(Finding::Unknown) | None => {}
    }
    let health = known.health.clone();
    all().insert(key, known);
    health
}

/// Whether the device in this sysfs folder is dead, so that none of its sensors can be trusted. This can block.
pub(super) fn is_dead(root: &Root, folder: &str, driver: &str) -> bool {
    sign_of(driver).is_some_and(|sign| matches!(sign.find(root, folder), Finding::Dead(_)))
}

fn sign_of(driver: &str) -> Option<&'static Sign> {
    SIGNS.iter().find(|sign| sign.driver == driver)
}

impl Sign {
    fn find(&self, root: &Root, folder: &str) -> Finding {
        if sysfs::is_suspended(root, folder) == Some(true) {
            return Finding::Unknown;
        }
        let sensors = sysfs::below(root, &format!("{folder}/{}", self.class), "");
        let is_possible =
            |reading| Measurement::of(Quantity::Temperature, "", Some(f64::from(reading) / 1e3)).is_some();
        match sensors.first().and_then(|sensor| sysfs::told(root.value(format!("{sensor}/{}", self.file)))) {
            Some(reading) if self.readings.contains(&reading) => Finding::Dead(reading),
            Some(reading) if is_possible(reading) => Finding::Normal,
            _ => Finding::Unknown,
        }
    }

    fn health(&self, reading: i32) -> Health {
        let message = format!(
            "it reports {:.1} °C, which means that it no longer answers: power the machine off and on; if it happens \
             again, {}",
            f64::from(reading) / 1e3,
            self.remedy
        );
        Health::unusable(DEAD_READING, message)
    }
}
