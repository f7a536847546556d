//! Checks that Android runs on a phone, and reads its battery, with one shell command.

use hatrack_api::cluster_node::Health;

use super::connection::MAX_OUTPUT;
use crate::phone::battery::{Battery, Limits, Report};

/// Old phones and those of some makers set only the second property.
pub(super) const COMMAND: &str = "for p in sys.boot_completed dev.bootcomplete; do echo \"$p=$(getprop $p)\"; done; \
    echo \"boot_id=$(cat /proc/sys/kernel/random/boot_id)\"; dumpsys battery; echo end=1";

/// What the shell and `dumpsys` (AOSP `dumpsys.cpp`) print if Android's services hang or die.
const FAILURES: [&str; 4] = ["DUMP TIMEOUT", "Error with service", "Error dumping service", "can't fork"];

const UUID_LENGTH: usize = 36;

/// The result of the newest check of a connection. It has no readings, so it changes only when a state does.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Check {
    /// The first check is running.
    Pending,
    /// The phone does not answer in time.
    Silent,
    /// Android has not finished its start.
    Booting,
    /// Android runs.
    Running {
        /// The kernel's random id of this boot. It tells whether two connections lead to the same phone.
        boot_id: Option<String>,
        /// What is wrong with the battery, the worst first.
        findings: Vec<Health>,
    },
}

/// The checks of one connection.
#[derive(Debug)]
pub(super) struct Checks {
    limits: Limits,
    findings: Vec<Health>,
}

impl Checks {
    pub(super) fn new(limits: Limits) -> Self {
        Self { limits, findings: Vec::new() }
    }

    /// Evaluates the output of the command. `None` if the phone has not run it to its end.
    pub(super) fn evaluate(&mut self, output: &str) -> Option<(Check, Option<Battery>)> {
        let value = |name: &str| output.lines().find_map(|line| line.trim().strip_prefix(name)?.strip_prefix('='));
        if value("end").is_none() && (output.len() as u64) < MAX_OUTPUT {
            return None;
        }
        let has_booted = value("sys.boot_completed")? == "1" || value("dev.bootcomplete")? == "1";
        // The properties stay set while Android's services are stopped or restart.
        if !has_booted || output.contains("Can't find service: battery") {
            return Some((Check::Booting, None));
        }
        if FAILURES.iter().any(|failure| output.contains(failure)) {
            return None;
        }
        let report = Report::parse(output);
        self.findings = self.limits.findings(report, &self.findings);
        let boot_id = value("boot_id").filter(|id| id.len() == UUID_LENGTH).map(str::to_owned);
        let battery = if let Report::Real(battery) = report { Some(battery) } else { None };
        Some((Check::Running { boot_id, findings: self.findings.clone() }, battery))
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Runs the command in a real shell, with these functions for Android's programs.
    fn checked(getprop: &str, dumpsys: &str) -> Option<Check> {
        let script = format!("getprop() {{ {getprop}; }}; dumpsys() {{ {dumpsys}; }}; {COMMAND}");
        let output = Command::new("sh").args(["-c", &script]).output().unwrap().stdout;
        Checks::new(Limits::default()).evaluate(&String::from_utf8(output).unwrap()).map(|(check, _)| check)
    }

    #[test]
    fn android_runs_after_either_property_is_set() {
        for getprop in ["[ $1 != sys.boot_completed ] || echo 1", "[ $1 != dev.bootcomplete ] || echo 1"] {
            let check = checked(getprop, "echo Permission Denial");
            assert!(
                matches!(&check, Some(Check::Running { boot_id: Some(_), findings }) if findings.is_empty()),
                "{check:?}"
            );
        }
    }

    #[test]
    fn output_that_was_cut_at_the_limit_is_an_answer() {
        let output = format!("sys.boot_completed=1\n{}", "log\n".repeat(20_000));
        assert!(Checks::new(Limits::default()).evaluate(&output).is_some());
    }

    #[test]
    fn android_without_its_services_is_booting() {
        assert_eq!(checked(":", ":"), Some(Check::Booting));
        assert_eq!(checked("echo 0", ":"), Some(Check::Booting));
        assert_eq!(checked("echo 1", r#"echo "Can't find service: $1""#), Some(Check::Booting));
    }

    #[test]
    fn failed_shell_and_hanging_service_are_no_answer() {
        assert_eq!(checked("echo 1", "echo \"*** SERVICE 'battery' DUMP TIMEOUT (10000ms) EXPIRED ***\""), None);
        assert_eq!(checked("echo 1", "echo Error dumping service info: DEAD_OBJECT"), None);
        assert_eq!(checked("echo 1", "exit"), None);
        for output in ["", "/system/bin/sh: can't fork - try again", "sys.boot_completed=\nend=1"] {
            assert_eq!(Checks::new(Limits::default()).evaluate(output), None, "{output}");
        }
    }
}
