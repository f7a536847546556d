//! The battery of a phone: what Android reports, and the limits that make a phone Degraded or Unusable.

use hatrack_api::cluster_node::Health;
use serde::{Deserialize, Serialize};

/// The reasons that a battery can give a phone. `hatrack-fleet` knows them by their first word.
pub const REASONS: [&str; 5] = [HOT, EMPTY, WARM, LOW, FAULTY];
const HOT: &str = "BatteryHot";
const EMPTY: &str = "BatteryEmpty";
const WARM: &str = "BatteryWarm";
const LOW: &str = "BatteryLow";
const FAULTY: &str = "BatteryFaulty";

/// Begins Android's part of `dumpsys battery` (AOSP `BatteryService.java`). Makers print parts of their own around it.
const HEADING: &str = "Current Battery Service state:";

/// Level and temperature of Android's stand-in for a battery (AOSP `BatteryMonitor.cpp`, `FAKE_BATTERY_CAPACITY`).
const FAKE: (i64, i64) = (42, 424);

/// In tenths of a degree. A sensor that is not connected reads one end of its scale, and Android shuts down at 68 °C.
const PLAUSIBLE_TEMPERATURES: std::ops::Range<i64> = -199..800;

/// One reading of a real battery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Battery {
    /// The charge in percent.
    pub level: Option<u8>,
    /// In tenths of a degree Celsius.
    pub temperature: Option<i16>,
    /// Android's verdict.
    pub health: BatteryHealth,
}

/// The constants `BATTERY_HEALTH_*` of Android's `BatteryManager`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum BatteryHealth {
    /// Not reported, or a value that Android does not define.
    Unknown,
    /// No fault.
    Good,
    /// Too hot to charge.
    Overheat,
    /// It holds no charge.
    Dead,
    /// Its voltage is too high.
    OverVoltage,
    /// Another fault.
    Failure,
    /// Too cold to charge.
    Cold,
}

impl BatteryHealth {
    fn from_number(number: i64) -> Self {
        match number {
            2 => Self::Good,
            3 => Self::Overheat,
            4 => Self::Dead,
            5 => Self::OverVoltage,
            6 => Self::Failure,
            7 => Self::Cold,
            _ => Self::Unknown,
        }
    }

    /// The name in metrics and messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Good => "good",
            Self::Overheat => "overheat",
            Self::Dead => "dead",
            Self::OverVoltage => "over_voltage",
            Self::Failure => "failure",
            Self::Cold => "cold",
        }
    }
}

/// What `dumpsys battery` says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Report {
    Real(Battery),
    /// After `dumpsys battery set` or `unplug`, the values no longer follow the battery.
    Frozen(Battery),
    NoBattery,
    /// Also values that no real battery has for long.
    Unreadable,
}

impl Report {
    pub(super) fn parse(output: &str) -> Self {
        let Some((_, state)) = output.split_once(HEADING) else { return Self::Unreadable };
        let text = |name: &str| {
            state.lines().find_map(|line| line.trim().strip_prefix(name)?.strip_prefix(':')).map(str::trim)
        };
        let number = |name: &str| text(name)?.parse::<i64>().ok();
        if text("present") == Some("false") {
            return Self::NoBattery;
        }
        let (level, temperature) = (number("level"), number("temperature"));
        if level.is_none() && temperature.is_none() {
            return Self::Unreadable;
        }
        let has_no_sensor = temperature.is_some_and(|tenths| !PLAUSIBLE_TEMPERATURES.contains(&tenths));
        if has_no_sensor || number("voltage") == Some(0) || level.zip(temperature) == Some(FAKE) {
            return Self::Unreadable;
        }
        let percent = |level: i64| level.checked_mul(100)?.checked_div(number("scale").unwrap_or(100));
        let report = if state.contains("(UPDATES STOPPED") { Self::Frozen } else { Self::Real };
        report(Battery {
            level: level.and_then(percent).and_then(|level| u8::try_from(level).ok()).filter(|level| *level <= 100),
            temperature: temperature.and_then(|tenths| i16::try_from(tenths).ok()),
            health: number("health").map_or(BatteryHealth::Unknown, BatteryHealth::from_number),
        })
    }
}

/// When a battery makes its phone Degraded or Unusable. A limit stays exceeded until the reading is back by the
/// hysteresis.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Limits {
    /// Below this charge in percent, the phone is Degraded.
    pub low: u8,
    /// Below this charge in percent, the phone is Unusable. It must not be above `low`.
    pub empty: u8,
    /// Percentage points by which the charge must be above an exceeded limit again. With `low`, it must not exceed 100.
    pub level_hysteresis: u8,
    /// Above this temperature in °C, the phone is Degraded.
    pub warm: u8,
    /// Above this temperature in °C, the phone is Unusable. It must be between `warm` and 80.
    pub hot: u8,
    /// Degrees by which the battery must be below an exceeded limit again. `warm` less this must be at least 20.
    pub temperature_hysteresis: u8,
}

impl Default for Limits {
    /// Lithium-ion cells are commonly rated for charging up to 45 °C, and a phone on USB always charges.
    fn default() -> Self {
        Self { low: 20, empty: 10, level_hysteresis: 10, warm: 42, hot: 45, temperature_hysteresis: 3 }
    }
}

/// Why limits are invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidLimits {
    /// The levels are in the wrong order.
    #[error("battery.empty ({}) must not be above battery.low ({})", .0.empty, .0.low)]
    Levels(Limits),
    /// No battery could recover.
    #[error("battery.low ({}) plus battery.level-hysteresis ({}) must be at most 100", .0.low, .0.level_hysteresis)]
    LevelHysteresis(Limits),
    /// The temperatures are in the wrong order.
    #[error("battery.warm ({}) must not be above battery.hot ({})", .0.warm, .0.hot)]
    Temperatures(Limits),
    /// The temperature is not in degrees Celsius.
    #[error("battery.hot ({}) must be at most 80 °C", .0.hot)]
    TooHot(Limits),
    /// No battery could cool down enough.
    #[error(
        "battery.warm ({}) minus battery.temperature-hysteresis ({}) must be at least 20 °C",
        .0.warm, .0.temperature_hysteresis
    )]
    TemperatureHysteresis(Limits),
}

impl Limits {
    /// Refuses limits from which a phone could not recover.
    pub fn check(self) -> Result<(), InvalidLimits> {
        if self.empty > self.low {
            Err(InvalidLimits::Levels(self))
        } else if self.low.saturating_add(self.level_hysteresis) > 100 {
            Err(InvalidLimits::LevelHysteresis(self))
        } else if self.warm > self.hot {
            Err(InvalidLimits::Temperatures(self))
        } else if self.hot > 80 {
            Err(InvalidLimits::TooHot(self))
        } else if self.warm.saturating_sub(self.temperature_hysteresis) < 20 {
            Err(InvalidLimits::TemperatureHysteresis(self))
        } else {
            Ok(())
        }
    }

    /// The findings after a report, the worst first. `before` are those after the previous one; they stay as far as
    /// the report is unreadable. Frozen values add no finding, and end only those that they refute, so that a wearer's
    /// test of Doze does not cool a phone.
    pub(super) fn findings(self, report: Report, before: &[Health]) -> Vec<Health> {
        match report {
            Report::Real(battery) => self.exceeded_by(battery, before),
            Report::Frozen(battery) => {
                let mut findings = self.exceeded_by(battery, before);
                findings.retain(|finding| before.iter().any(|known| known.reason == finding.reason));
                for finding in &mut findings {
                    finding.message.push_str("; its values are frozen until `adb shell dumpsys battery reset`");
                }
                findings
            }
            Report::NoBattery => Vec::new(),
            Report::Unreadable => before.to_vec(),
        }
    }

    /// Messages have no readings, because each change of a message is a write.
    fn exceeded_by(self, battery: Battery, before: &[Health]) -> Vec<Health> {
        let had = |reason: &str| before.iter().any(|finding| finding.reason == reason);
        let charged = |limit: u8| limit.saturating_add(self.level_hysteresis);
        let cooled = |limit: u8| limit.saturating_sub(self.temperature_hysteresis);
        let is_below = |reason, limit| {
            let limit = if had(reason) { charged(limit) } else { limit };
            battery.level.map_or(had(reason), |level| level < limit)
        };
        let is_above = |reason, limit| {
            let limit = if had(reason) { cooled(limit) } else { limit };
            battery.temperature.map_or(had(reason), |tenths| tenths > i16::from(limit) * 10)
        };
        let heat = |limit, or: &str| {
            format!("its battery was above {limit} °C{or}: let it cool to {} °C, and give it more air", cooled(limit))
        };
        let charge = |limit| {
            format!(
                "its battery was below {limit} %: let it charge to {} %, and check its cable and hub",
                charged(limit)
            )
        };
        let fault = format!("Android reports the health of its battery as `{}`: inspect it", battery.health.as_str());
        let is_overheated = battery.health == BatteryHealth::Overheat;
        let is_faulty = !matches!(battery.health, BatteryHealth::Unknown | BatteryHealth::Good) && !is_overheated;
        let findings = [
            (
                is_overheated || is_above(HOT, self.hot),
                Health::unusable(HOT, heat(self.hot, " or reported overheating")),
            ),
            (is_below(EMPTY, self.empty), Health::unusable(EMPTY, charge(self.empty))),
            (is_above(WARM, self.warm), Health::degraded(WARM, heat(self.warm, ""))),
            (is_below(LOW, self.low), Health::degraded(LOW, charge(self.low))),
            (is_faulty, Health::degraded(FAULTY, fault)),
        ];
        findings.into_iter().filter_map(|(applies, finding)| applies.then_some(finding)).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn dump(lines: &str) -> String {
        format!(
            "{HEADING}\r\n  USB powered: true\r\n  Max charging voltage: 0\r\n  {}\r\n",
            lines.replace(", ", "\r\n  ")
        )
    }

    fn battery(level: u8, temperature: i16) -> Battery {
        Battery { level: Some(level), temperature: Some(temperature), health: BatteryHealth::Good }
    }

    /// The reasons after each of these reports.
    fn course(limits: Limits, reports: impl IntoIterator<Item = Report>) -> Vec<String> {
        let mut findings = Vec::new();
        let next = |report| {
            findings = limits.findings(report, &findings);
            findings.iter().map(|finding| &finding.reason["Battery".len()..]).collect::<Vec<_>>().join(" ")
        };
        reports.into_iter().map(next).collect()
    }

    #[test]
    fn reading_is_taken_from_the_part_of_android() {
        let own = dump("health: 2, present: true, level: 85, scale: 100, voltage: 4200, temperature: 301");
        let output = format!("Current OPLUS Battery Service state:\n  level: 1\n{own}Log:\n  level: 2\n");
        assert_eq!(Report::parse(&output), Report::Real(battery(85, 301)));
        let scaled = dump("health: 2, level: 100, scale: 200, temperature: -50");
        assert_eq!(Report::parse(&scaled), Report::Real(battery(50, -50)));
    }

    #[test]
    fn missing_and_emulated_batteries_trigger_nothing() {
        for lines in [
            "health: 4, present: false, level: 0, temperature: 0",
            "(UPDATES STOPPED -- use 'reset' to restart), present: true, level: 3, temperature: 520",
            "present: true, level: 42, temperature: 424",
            "health: 7, present: true, level: 1, temperature: -200",
            "health: 3, present: true, level: 50, temperature: 1250",
            "present: true, level: 0, voltage: 0, temperature: 250",
        ] {
            let report = Report::parse(&dump(lines));
            assert!(!matches!(report, Report::Real(_)), "{lines}");
            assert_eq!(course(Limits::default(), [report]), [""], "{lines}");
        }
    }

    #[test]
    fn impossible_values_are_unknown() {
        for output in ["", "sh: dumpsys: not found", HEADING, &dump("present: true, level: many")] {
            assert_eq!(Report::parse(output), Report::Unreadable, "{output}");
        }
        for lines in ["level: -2147483648", "level: 101", "level: 5, scale: 0", "level: 9223372036854775807"] {
            let unknown = Battery { level: None, health: BatteryHealth::Unknown, ..battery(0, 250) };
            assert_eq!(Report::parse(&dump(&format!("{lines}, temperature: 250"))), Report::Real(unknown), "{lines}");
        }
    }

    #[test]
    fn level_recovers_only_beyond_the_hysteresis() {
        let levels = [20, 19, 10, 9, 19, 20, 29, 30, 20].map(|level| Report::Real(battery(level, 300)));
        let expected = ["", "Low", "Low", "Empty Low", "Empty Low", "Low", "Low", "", ""];
        assert_eq!(course(Limits::default(), levels), expected);
    }

    #[test]
    fn temperature_recovers_only_beyond_the_hysteresis() {
        let readings = [420, 421, 450, 451, 421, 420, 391, 390, 420].map(|tenths| Report::Real(battery(80, tenths)));
        let expected = ["", "Warm", "Warm", "Hot Warm", "Hot Warm", "Warm", "Warm", "", ""];
        assert_eq!(course(Limits::default(), readings), expected);
    }

    #[test]
    fn findings_outlast_an_unreadable_report_but_not_the_battery() {
        let unknown = Battery { level: None, temperature: None, ..battery(0, 0) };
        let reports = [Report::Real(battery(15, 430)), Report::Unreadable, Report::Real(unknown), Report::NoBattery];
        assert_eq!(course(Limits::default(), reports), ["Warm Low", "Warm Low", "Warm Low", ""]);
    }

    #[test]
    fn frozen_values_end_only_the_findings_that_they_refute() {
        let reports =
            [Report::Real(battery(3, 520)), Report::Frozen(battery(100, 520)), Report::Frozen(battery(3, 300))];
        assert_eq!(course(Limits::default(), reports), ["Hot Empty Warm Low", "Hot Warm", ""]);
    }

    #[test]
    fn health_of_android_is_a_finding() {
        let reports =
            (0..=8).map(|health| Report::parse(&dump(&format!("health: {health}, level: 80, temperature: 300"))));
        let expected = ["", "", "", "Hot", "Faulty", "Faulty", "Faulty", "Faulty", ""];
        assert_eq!(course(Limits::default(), reports), expected);
    }

    #[test]
    fn widest_limits_find_nothing() {
        let limits = Limits { low: 0, empty: 0, warm: 80, hot: 80, ..Limits::default() };
        assert_eq!(limits.check(), Ok(()));
        assert_eq!(course(limits, [Report::Real(battery(0, 799))]), [""]);
    }

    #[test]
    fn limits_without_a_recovery_are_refused() {
        let valid = Limits::default();
        assert_eq!(valid.check(), Ok(()));
        for (limits, words) in [
            (Limits { empty: 21, ..valid }, "battery.empty (21) must not be above battery.low (20)"),
            (Limits { low: 91, ..valid }, "must be at most 100"),
            (Limits { hot: 41, ..valid }, "battery.warm (42) must not be above battery.hot (41)"),
            (Limits { hot: 113, ..valid }, "battery.hot (113) must be at most 80 °C"),
            (Limits { temperature_hysteresis: 23, ..valid }, "at least 20 °C"),
        ] {
            let error = limits.check().unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_output_does_not_panic(lines in "((level|scale|temperature|health): -?[0-9]{1,20}, |\\PC){0,8}") {
            _ = Limits::default().findings(Report::parse(&dump(&lines)), &[]);
        }
    }
}
