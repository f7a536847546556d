//! Gauges of the phones' batteries, from the newest check of each phone.

use hatrack_api::cluster_node::{Device, DeviceClass};
use hatrack_discover::phone::{adb, adb_serial};
use prometheus_client::registry::{Registry, Unit};
use tokio::sync::watch;

use super::measured::{Measured, show};

/// Gauges of batteries.
#[derive(Debug, Default)]
pub struct Batteries {
    /// The newest readings. No task waits for them, so that they cause no scan.
    pub readings: watch::Sender<adb::Batteries>,
    level: Measured,
    temperature: Measured,
    health: Measured,
}

impl Batteries {
    pub(super) fn register(&self, registry: &mut Registry) {
        let ratio = Unit::Other("ratio".to_owned());
        registry.register_with_unit("battery_level", "Charge of a phone's battery, 0 to 1", ratio, self.level.clone());
        let help = "Temperature of a phone's battery";
        registry.register_with_unit("battery_temperature", help, Unit::Celsius, self.temperature.clone());
        registry.register("battery_health", "1 for the health of a phone's battery that Android reports: good, overheat, dead, over_voltage, failure, cold or unknown", self.health.clone());
    }

    /// Replaces all values. A phone without a reading has none.
    pub fn show(&self, devices: &[Device]) {
        let readings = self.readings.borrow();
        let phones = devices.iter().filter(|device| device.class == DeviceClass::Phone);
        let read = |phone: &Device| Some((vec![("device", phone.name.clone())], readings.get(&adb_serial(phone)?)?));
        let all = || phones.clone().filter_map(read);
        show(&self.level, all().filter_map(|(labels, one)| Some((labels, f64::from(one.level?) / 100.0))));
        show(&self.temperature, all().filter_map(|(labels, one)| Some((labels, f64::from(one.temperature?) / 10.0))));
        let health = all().map(|(labels, one)| [labels, vec![("health", one.health.as_str().to_owned())]].concat());
        show(&self.health, health.map(|labels| (labels, 1.0)));
    }
}

#[cfg(test)]
mod tests {
    use hatrack_discover::phone::battery::{Battery, BatteryHealth};
    use serde_json::json;

    use super::*;

    impl Batteries {
        /// Sets every gauge.
        pub(in super::super) fn show_everything(&self) {
            let battery = Battery { level: Some(50), temperature: Some(300), health: BatteryHealth::Good };
            self.readings.send_replace([("a".to_owned(), battery)].into());
            let (attributes, health) =
                (json!({"serial": {"string": "a"}}), json!({"state": "Ready", "reason": "AdbDevice"}));
            let phone = json!({"name": "phone-a", "class": "phone", "attributes": attributes, "health": health});
            self.show(&[serde_json::from_value(phone).unwrap()]);
        }
    }
}
