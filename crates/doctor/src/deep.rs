//! The work of `--deep`.
//!
//! | module | work |
//! |---|---|
//! | [`sandbox`] | a namespace that exists only for the pods below |
//! | [`network`] | two pods on each member: one serves and fetches, the other is confined as runs are |
//! | [`volume`] | a volume that one pod writes and another reads |
//! | [`gpu`] | an ordinary run on the free GPUs of each machine, before and after a [`reload`] of systemd |
//! | [`build`] | a small build on each member and for each platform, whose image each member pulls |
//! | [`alert`], [`grafana`] | a test alert and a query, on the host that monitors |

pub mod alert;
mod build;
mod gpu;
pub mod grafana;
mod network;
mod own_command;
mod reload;
mod sandbox;
mod stop;
mod volume;

use std::collections::BTreeMap;

use hatrack_checks::facts::Cluster;
use hatrack_checks::report::Finding;
use hatrack_checks::{Check, Known, Verdict};

use self::sandbox::Sandbox;
pub use self::stop::Stop;
use crate::api::Api;
use crate::examine::Examination;
use crate::options::Deep;

/// Plain glibc, with nothing of CUDA in it.
const IMAGE: &str = "docker.io/library/python:3.13-slim";

pub struct Work<'a> {
    pub api: &'a Api,
    pub cluster: &'a Cluster,
    pub machines: &'a [&'a str],
    pub examination: &'a Examination<'a>,
}

#[derive(Default)]
pub struct Findings {
    pub cluster: Vec<Finding>,
    pub machines: BTreeMap<String, Vec<Finding>>,
}

impl Findings {
    fn add(&mut self, machine: &str, check: &Check, verdict: Verdict) {
        self.machines.entry(machine.to_owned()).or_default().push(Finding::of(check, verdict));
    }
}

impl Work<'_> {
    /// The pods come first, so that the runs find their image on the machines.
    pub async fn run(&self) -> Findings {
        let mut findings = Findings::default();
        let Some(deep) = &self.examination.options.deep else { return findings };

        Box::pin(self.with_pods(deep, &mut findings)).await;
        let (of_gpus, of_builds) = tokio::join!(Box::pin(gpu::run(self, deep)), Box::pin(build::run(self, deep)));
        for (machine, check, verdict) in of_gpus {
            findings.add(machine, check, verdict);
        }
        for (machine, of_machine) in of_builds.machines {
            findings.machines.entry(machine).or_default().extend(of_machine);
        }
        findings.cluster.extend(of_builds.cluster);
        findings
    }

    fn wants(&self, check: &Check) -> bool {
        self.examination.options.selection.has(check.name)
    }

    fn note(&self, text: &str) {
        (self.examination.note)(text);
    }

    /// The namespace is removed afterwards, also after Ctrl-C.
    async fn in_sandbox<T>(&self, deep: &Deep, work: impl AsyncFnOnce(&Sandbox<'_>) -> T) -> Known<T> {
        let sandbox = Sandbox::new(self.api, deep);
        let worked = async {
            self.cluster.nodes.as_ref().map_err(Clone::clone)?;
            sandbox.open(self.cluster).await?;
            self.note(&format!("starting pods in the namespace {}", sandbox.name));
            Ok(work(&sandbox).await)
        };

        let worked = self.examination.stop.unless_stopped(worked).await;
        if let Err(left) = sandbox.close().await {
            self.note(&left);
        }
        worked
    }

    async fn with_pods(&self, deep: &Deep, findings: &mut Findings) {
        if !network::CHECKS.into_iter().chain(volume::CHECKS).any(|check| self.wants(check)) {
            return;
        }

        let both = async |sandbox: &Sandbox<'_>| {
            tokio::join!(Box::pin(network::run(self, sandbox)), Box::pin(volume::run(self, sandbox)))
        };
        match self.in_sandbox(deep, both).await {
            Ok((of_network, of_volumes)) => {
                findings.machines = of_network.machines;
                findings.cluster = of_volumes;
            }
            Err(gap) => {
                let verdict = || Err(gap.clone().into());
                findings.cluster.extend(volume::CHECKS.map(|check| Finding::of(check, verdict())));
                for machine in self.machines {
                    for check in network::CHECKS {
                        findings.add(machine, check, verdict());
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use hatrack_checks::{Judge, layers};

    use super::*;

    #[test]
    fn each_deep_check_has_its_work() {
        let done = network::CHECKS.into_iter().chain(volume::CHECKS).chain(gpu::CHECKS).chain(build::CHECKS);
        let mut done: Vec<&str> = done.map(|check| check.name).collect();
        let in_cluster = layers::checks().filter(|check| matches!(check.judge, Judge::NodeWork | Judge::ClusterWork));
        let mut listed: Vec<&str> = in_cluster.map(|check| check.name).collect();

        done.sort_unstable();
        listed.sort_unstable();
        assert_eq!(done, listed);
    }
}
