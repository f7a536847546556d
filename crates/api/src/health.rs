//! The health of a hat on its node, by `status.worn`.

use crate::cluster_node::{WornHat, WornState};

/// Condition type of a HatBinding, written by the operator. It exists only while the hat has a [`Problem`], so a hat that works costs no write.
pub const CONDITION: &str = "Healthy";

/// Prefix of the agent's message about devices that are missing or unusable. Released programs know no such [`WornState`].
pub const DEGRADED_PREFIX: &str = "Degraded: ";

/// What follows the names of the devices in that message.
#[doc(hidden)]
pub const DEVICES_LOST: &str = " missing or unusable";

/// Reasons of the condition [`CONDITION`].
#[derive(strum::Display, strum::IntoStaticStr, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Reason {
    /// False: a unit has failed, even one of several, or the hat could not be started. The hat keeps its node and its
    /// devices.
    ///
    /// Remedy: correct the cause on the node and restart the unit, or run `hatrack release NAME`.
    Failed,
    /// False: the hat runs, but a device is missing or unusable, or the agent cannot reach systemd or write the files.
    /// A device that is only Degraded itself does not count.
    ///
    /// Remedy: `hatrack nodes NODE -o wide` shows what is wrong. The operator moves a hat whose device stays unusable.
    Degraded,
    /// False: the hat was taken off, and its units still run. Its devices are not free yet.
    ///
    /// Remedy: stop the units on the node. One without `PartOf=hat@HAT.target` does not stop with the hat.
    Stopping,
    /// Unknown: the node is not ready, so its last report may be outdated.
    ///
    /// Remedy: bring the machine and its agent back, or wait until the operator moves the hat.
    NodeSilent,
    /// Unknown: the agent waits for something before it starts the hat, such as the devices of another hat, or the end
    /// of the previous wearer's service.
    ///
    /// Remedy: wait.
    Starting,
}

impl Reason {
    /// All reasons, the worst first.
    pub const ALL: [Self; 5] = [Self::Failed, Self::Degraded, Self::Stopping, Self::NodeSilent, Self::Starting];

    /// The name in manifests.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// The reason with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| reason.as_str() == name)
    }

    /// The status of the condition.
    pub const fn status(self) -> &'static str {
        match self {
            Self::Failed | Self::Degraded | Self::Stopping => "False",
            Self::NodeSilent | Self::Starting => "Unknown",
        }
    }
}

/// Why a hat does not simply run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Problem<'a> {
    /// The kind of problem.
    pub reason: Reason,
    /// For people. The node has written it, so it is untrusted.
    pub message: &'a str,
}

impl<'a> Problem<'a> {
    /// The problem of a hat that should be worn on a node.
    pub fn of_worn(report: Option<&'a WornHat>, is_node_ready: bool) -> Option<Self> {
        if !is_node_ready {
            let message = "the node is not ready, so it is unknown whether the hat runs";
            return Some(Self { reason: Reason::NodeSilent, message });
        }
        match report? {
            report if report.state == WornState::Stopped => {
                Some(Self { reason: Reason::Failed, message: "the node has stopped the hat by itself" })
            }
            report => Self::reported(report),
        }
    }

    /// The problem of a hat that was taken off a node. Reports of other states are from before its end.
    pub fn of_ended(report: &'a WornHat) -> Option<Self> {
        Self::reported(report).filter(|problem| problem.reason == Reason::Stopping)
    }

    /// The problem that a report names.
    pub fn reported(report: &'a WornHat) -> Option<Self> {
        let message = report.message.as_str();
        let or = |default| if message.is_empty() { default } else { message };
        let (reason, message) = match (report.state, message.strip_prefix(DEGRADED_PREFIX)) {
            (WornState::Failed, _) => (Reason::Failed, or("a unit of the hat has failed")),
            (WornState::Stopping, _) => (Reason::Stopping, or("the units of the hat have not stopped yet")),
            (WornState::Stopped, _) => return None,
            (WornState::Starting | WornState::Running, _) if message.is_empty() => return None,
            (WornState::Starting | WornState::Running, Some(devices)) => (Reason::Degraded, devices),
            (WornState::Running, None) => (Reason::Degraded, message),
            (WornState::Starting, None) => (Reason::Starting, message),
        };
        Some(Self { reason, message })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn report(state: &str, message: &str) -> WornHat {
        let report = json!({"binding": "u", "state": state, "since": "2026-01-01T00:00:00Z", "message": message});
        serde_json::from_value(report).unwrap()
    }

    #[test]
    fn reports_have_their_reasons() {
        for (state, message, worn, ended) in [
            ("Running", "", None, None),
            ("Starting", "", None, None),
            ("Starting", "waiting for a renewal of the Lease", Some(Reason::Starting), None),
            ("Starting", "Degraded: gpu-0 missing or unusable", Some(Reason::Degraded), None),
            ("Running", "failed to connect to systemd", Some(Reason::Degraded), None),
            ("Failed", "Degraded: gpu-0 missing or unusable; a.service failed", Some(Reason::Failed), None),
            ("Stopping", "", Some(Reason::Stopping), Some(Reason::Stopping)),
            ("Stopped", "", Some(Reason::Failed), None),
        ] {
            let report = report(state, message);
            let found = [Problem::of_worn(Some(&report), true), Problem::of_ended(&report)];
            assert_eq!(found.map(|problem| problem.map(|problem| problem.reason)), [worn, ended], "{report:?}");
            assert!(found.iter().flatten().all(|problem| !problem.message.is_empty()), "{report:?}");
        }
    }

    #[test]
    fn report_of_a_silent_node_does_not_count() {
        for report in [None, Some(&report("Running", "")), Some(&report("Failed", "a.service failed"))] {
            assert_eq!(Problem::of_worn(report, false).unwrap().reason, Reason::NodeSilent);
        }
    }
}
