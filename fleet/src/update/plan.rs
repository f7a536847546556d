//! Who is updated, how and in which order: a pure function of the flake, the machines and the cluster.

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::cluster_node::Class;

use super::baseline::Baseline;
use super::machine::{Machine, minor};
use crate::cluster::{Member, Members};
use crate::flake::{Host, System};

/// Everything that a plan is made from.
pub struct Survey<'a> {
    pub hosts: &'a [Host],
    /// The systems of the hosts that are to be updated.
    pub systems: BTreeMap<String, System>,
    /// These hosts and all servers, or why they could not be asked.
    pub machines: BTreeMap<String, Result<Machine, String>>,
    pub members: Members,
    pub skipped: &'a [String],
    pub at_once: usize,
    pub no_way_back: bool,
}

#[derive(Debug)]
pub struct Plan {
    pub stages: Vec<Stage>,
    pub up_to_date: Vec<String>,
    /// The machines whose loss stops the run.
    pub watched: BTreeSet<String>,
    pub servers: Vec<String>,
}

/// A stage begins when the one before has succeeded.
#[derive(Debug)]
pub struct Stage {
    pub changes: Vec<Change>,
    pub at_once: usize,
}

#[derive(Debug)]
pub struct Change {
    pub host: Host,
    pub from: String,
    pub to: System,
    pub how: How,
    /// A server gets another minor version of k3s. Once that has written to etcd, the old one must not return.
    pub migrates: bool,
}

#[derive(Debug)]
pub enum How {
    Switch,
    Reboot,
    /// A reboot with the new system as the default.
    NoWayBack,
    /// An earlier run has begun the trial.
    Continue(Baseline),
}

impl Plan {
    pub fn changes(&self) -> impl Iterator<Item = &Change> {
        self.stages.iter().flat_map(|stage| &stage.changes)
    }
}

impl Survey<'_> {
    /// The plan, or every reason against one.
    pub fn plan(&self) -> Result<Plan, Vec<String>> {
        let (mut changes, mut up_to_date, mut obstacles) = (Vec::new(), Vec::new(), Vec::new());
        for host in self.hosts {
            match self.systems.get(&host.name).map(|system| self.change(host, system)) {
                None => {}
                Some(Ok(Some(change))) => changes.push(change),
                Some(Ok(None)) => up_to_date.push(host.name.clone()),
                Some(Err(obstacle)) => obstacles.push(format!("{}: {obstacle}", host.name)),
            }
        }
        if !obstacles.is_empty() {
            return Err(obstacles);
        }
        let names = self.hosts.iter().map(|host| &host.name).filter(|name| !self.skipped.contains(name));
        let watched = names.filter(|name| self.systems.contains_key(*name) || self.is_up(name)).cloned().collect();
        Ok(Plan {
            stages: stages(changes, self.at_once),
            up_to_date,
            watched,
            servers: self.servers().cloned().collect(),
        })
    }

    fn is_up(&self, name: &str) -> bool {
        self.members.get(name).is_some_and(Member::is_up)
    }

    /// The servers that are installed.
    fn servers(&self) -> impl Iterator<Item = &String> {
        self.hosts.iter().filter(|host| host.serves && self.members.contains_key(&host.name)).map(|host| &host.name)
    }

    fn machine(&self, name: &str) -> Result<&Machine, String> {
        let seen = self.machines.get(name).ok_or("it was not asked")?;
        seen.as_ref().map_err(|why| format!("cannot check it over ssh: {why}"))
    }

    fn change(&self, host: &Host, to: &System) -> Result<Option<Change>, String> {
        if !self.members.contains_key(&host.name) {
            return Err("it has never registered in this cluster".into());
        }
        let machine = self.machine(&host.name)?;
        let how = if let Some(trial) = machine.open_trial() {
            let baseline = Baseline::from_note(&trial.note).filter(|_| trial.system == to.path);
            How::Continue(baseline.ok_or("another system is on trial: wait, or run `hatrack-trial back` there")?)
        } else if !self.is_up(&host.name) {
            return Err("it is not Ready".into());
        } else if machine.system != machine.default && machine.trial.is_none() {
            return Err("it does not run its boot default: reboot it, or finish with `nixos-rebuild switch`".into());
        } else if machine.system == to.path {
            return Ok(None);
        } else if machine.boot_hash.as_ref() == Some(&to.boot_hash) {
            How::Switch
        } else if to.boots_once {
            How::Reboot
        } else if self.no_way_back {
            How::NoWayBack
        } else {
            return Err(
                "it must reboot, and its boot loader cannot try a system once: allow that with --no-way-back".into()
            );
        };
        let before = if let How::Continue(baseline) = &how { baseline.k3s } else { machine.k3s };
        let migrates = self.migrates(host, before, to.k3s.as_deref().and_then(minor))?;
        Ok(Some(Change { host: host.clone(), from: machine.system.clone(), to: to.clone(), how, migrates }))
    }

    /// Applies the version skew policy of Kubernetes.
    fn migrates(&self, host: &Host, before: Option<u32>, after: Option<u32>) -> Result<bool, String> {
        let Some(after) = after else { return Ok(false) };
        if host.serves {
            let before = before.ok_or("it does not tell its version of k3s")?;
            if !(before..=before.saturating_add(1)).contains(&after) {
                return Err(format!(
                    "k3s cannot go from 1.{before} to 1.{after}, only one minor version up: set services.k3s.package"
                ));
            }
            return Ok(after != before);
        }
        // A server that is down must not hold the workers up, but one must have answered.
        let left_out: Vec<_> = self.servers().filter(|name| !self.systems.contains_key(*name)).collect();
        match left_out.iter().filter_map(|name| Some((self.machine(name).ok()?.k3s?, name))).min() {
            Some((minor, server)) if minor < after => {
                Err(format!("its k3s 1.{after} would be newer than that of {server}: update the servers first"))
            }
            None if !left_out.is_empty() && left_out.len() == self.servers().count() => {
                Err("no server tells its version of k3s over ssh".into())
            }
            _ => Ok(false),
        }
    }
}

/// Open trials; servers; one machine of each class, so that a bad driver meets only one; the rest. Raspberry Pis come last.
fn stages(changes: Vec<Change>, at_once: usize) -> Vec<Stage> {
    let mut stages = [usize::MAX, 1, 1, at_once, 1, at_once].map(|at_once| Stage { changes: Vec::new(), at_once });
    let [open, servers, first, rest, first_pi, other_pis] = &mut stages;
    let mut tried = BTreeSet::new();
    for change in changes {
        let stage = match (&change.how, change.host.class) {
            (How::Continue(_), _) => &mut *open,
            _ if change.host.serves => servers,
            (_, Class::PiAiHat) if tried.insert(Class::PiAiHat) => first_pi,
            (_, Class::PiAiHat) => other_pis,
            (_, class) if tried.insert(class) => first,
            _ => rest,
        };
        stage.changes.push(change);
    }
    stages.into_iter().filter(|stage| !stage.changes.is_empty()).collect()
}
