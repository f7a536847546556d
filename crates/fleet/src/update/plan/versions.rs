//! The rules for what does not go back: minor versions of k3s, and Helm charts.

use super::Survey;
use crate::flake::{Host, System};
use crate::update::baseline::Baseline;
use crate::update::charts::{ChartChange, Charts, UNKNOWN, Versions};
use crate::update::machine::{Machine, minor};

impl Survey<'_> {
    /// The minor version of k3s that a server runs now.
    pub(super) fn k3s_of(&self, server: &str) -> Option<u32> {
        self.machine(server).ok()?.k3s
    }

    /// The one that it runs after this update.
    fn next_k3s_of(&self, server: &str) -> Option<u32> {
        self.systems.get(server).map_or_else(|| self.k3s_of(server), |system| minor(system.k3s.as_deref()?))
    }

    /// Applies the version skew policy of Kubernetes to a machine by itself. Returns whether a server gets the next minor version.
    pub(super) fn migrates(&self, host: &Host, before: Option<u32>, after: Option<u32>) -> Result<bool, String> {
        let Some(after) = after else { return Ok(false) };
        if host.is_server {
            let before = before.ok_or("it does not tell its version of k3s")?;
            if !(before..=before.saturating_add(1)).contains(&after) {
                return Err(format!(
                    "k3s cannot go from 1.{before} to 1.{after}, only one minor version up: set services.k3s.package"
                ));
            }
            return Ok(after != before);
        }
        // A server that is down must not hold the workers up, but one must have answered.
        match self.servers().filter_map(|name| Some((self.next_k3s_of(name)?, name))).min() {
            Some((minor, server)) if minor < after => {
                Err(format!("its k3s 1.{after} would be newer than that of {server}: update the servers first"))
            }
            None if self.servers().any(|name| !self.systems.contains_key(name)) => {
                Err("no server tells its version of k3s over ssh".into())
            }
            _ => Ok(false),
        }
    }

    /// API servers may differ by one minor version. The founder goes first, because a restore needs its snapshot.
    pub(super) fn check_other_servers(&self, host: &Host, after: u32) -> Result<(), String> {
        for other in self.servers().filter(|name| **name != host.name) {
            let now = self.k3s_of(other).ok_or(format!("the server {other} does not tell its version of k3s"))?;
            if now.saturating_add(1) < after {
                return Err(format!(
                    "its k3s 1.{after} would run beside 1.{now} of {other}: bring all servers to one minor version first"
                ));
            }
            if self.founder() == Some(other) && self.next_k3s_of(other) < Some(after) {
                return Err(format!(
                    "the founder {other} must get k3s 1.{after} first, because a restore needs its snapshot"
                ));
            }
        }
        Ok(())
    }

    fn charts(&self) -> Result<&Charts, String> {
        self.charts.as_ref().map_err(|why| format!("cannot check the Helm charts: {why}"))
    }

    /// The charts that a machine changes, and those whose jobs must have succeeded afterwards.
    pub(super) fn chart_changes(
        &self,
        host: &Host,
        machine: &Machine,
        to: &System,
    ) -> Result<(Vec<ChartChange>, Versions), String> {
        if !host.is_server {
            return Ok(Default::default());
        }
        let charts = self.charts()?;
        let changes = charts.changes(machine.charts.as_ref(), to.charts.as_ref());
        let mut awaited = to.charts.clone().unwrap_or_default();
        // A job that fails already must not stop every update. During a trial only its baseline can tell how it was before.
        let stored = machine.open_trial().map(|trial| Baseline::from_note(&trial.note).and_then(|it| it.awaited));
        awaited.retain(|name, _| match &stored {
            Some(stored) => stored.as_ref().is_none_or(|names| names.contains(name)),
            None => {
                changes.iter().any(|change| change.name == *name)
                    || charts.applied.get(name).is_some_and(|chart| chart.has_succeeded)
            }
        });
        Ok((changes, awaited))
    }

    pub(super) fn check_chart(&self, change: &ChartChange) -> Result<(), String> {
        self.charts()?.check_step(change)?;
        let ChartChange { name, to, .. } = change;
        for server in self.servers().filter(|_| to != UNKNOWN) {
            let charts = match self.systems.get(server) {
                Some(system) => system.charts.as_ref(),
                None => self.machine(server).ok().and_then(|machine| machine.charts.as_ref()),
            };
            let version = charts.map_or(Some(UNKNOWN), |charts| charts.get(name).map(String::as_str));
            if let Some(version) = version.filter(|version| version != to) {
                return Err(format!(
                    "{server} would replace the chart {name} {to} with its version ({version}) whenever k3s starts: \
                     update all servers to one version"
                ));
            }
        }
        Ok(())
    }
}
