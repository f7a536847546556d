//! The loop that wears hats.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hatrack_api::cluster_node::HatAssignment;
use hatrack_service::log::FailureLog;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use tokio::sync::watch;
use tokio::time::sleep;

use super::desired::Limits;
use super::planner::{Devices, Planner};
use super::problems::Problems;
use super::record::{RecordStore, Stage};
use super::service_files::ServiceFiles;
use super::targets::Targets;
use super::{WearStatus, claims, holds, report};
use crate::cleanup::{Claims, States};
use crate::clock::{Clock, since_boot};
use crate::config::Config;
use crate::lease::LeaseStatus;
use crate::node_store::CachedNode;
use crate::observe::Observation;
use crate::ownership::Ownership;
use crate::shares::Overused;

/// The event loop's timers stop during suspend. The limit keeps a deadline that has passed meanwhile from being missed
/// for long.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

/// Most passes without a pause.
const MAX_PASSES: usize = 4;

/// What decides which hats are worn.
pub struct Inputs {
    pub node: watch::Receiver<CachedNode>,
    pub observations: watch::Receiver<Option<Arc<Observation>>>,
    pub lease: watch::Receiver<LeaseStatus>,
    pub cleanup: watch::Receiver<States>,
    pub overused: watch::Receiver<Overused>,
}

/// Wears the hats that are assigned to this machine.
pub struct Wearer {
    inputs: Inputs,
    clock: Arc<Clock>,
    status: watch::Sender<WearStatus>,
    claims: watch::Sender<Option<Claims>>,
    /// The longest wait after a problem.
    retry: Duration,
    store: RecordStore,
    planner: Planner,
    files: ServiceFiles,
    /// The folder of the holds of runs.
    holds: PathBuf,
    targets: Targets,
    problems: Problems,
    trouble: FailureLog,
}

impl Wearer {
    pub fn new(
        config: &Config,
        inputs: Inputs,
        clock: Arc<Clock>,
        status: watch::Sender<WearStatus>,
        claims: watch::Sender<Option<Claims>>,
    ) -> Self {
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        let store = RecordStore::load(&config.wear.folder, boot.trim());
        let limits = Limits {
            grace: config.wear.grace.get(),
            lease: config.lease.duration.get(),
            slack: config.wear.slack.get(),
            fence_wait: config.wear.fence_wait.get(),
        };
        Self {
            inputs,
            clock,
            status,
            claims,
            retry: config.backoff.max.get(),
            planner: Planner::new(limits),
            files: ServiceFiles { node: config.name.clone(), folder: config.wear.folder.clone() },
            holds: config.wear.holds.clone(),
            targets: Targets::new(config.wear.clone(), !store.file_exists()),
            store,
            problems: Problems::default(),
            trouble: FailureLog::default(),
        }
    }

    /// Runs until the task is dropped.
    pub async fn run(mut self) {
        loop {
            self.inputs.node.mark_unchanged();
            self.inputs.observations.mark_unchanged();
            self.inputs.lease.mark_unchanged();
            self.inputs.cleanup.mark_unchanged();
            self.inputs.overused.mark_unchanged();
            for _ in 0..MAX_PASSES {
                if !self.reconcile().await {
                    break;
                }
            }
            self.wait().await;
        }
    }

    /// Plans, acts and reports. Returns whether another pass may have something to do at once.
    async fn reconcile(&mut self) -> bool {
        let before = self.stages();
        let (assigned, lease) = (self.assigned(), self.inputs.lease.borrow().clone());
        // An earlier agent may have saved a hat as ended before it looked at the hold.
        holds::keep_held(&self.files.folder, &self.holds, &mut self.store.current);
        self.plan(assigned, &lease);
        self.claim();
        self.report();
        self.problems.common = self.act().await.err();
        holds::keep_held(&self.files.folder, &self.holds, &mut self.store.current);
        self.remove_ended();
        self.claim();
        for (problem, hint) in self.problems.each() {
            self.trouble.log("hats cannot be started or stopped", &Problem(problem.to_owned()), Some(hint));
        }
        if self.problems.is_empty() {
            self.trouble.log_end("hats can be started and stopped again");
        }
        self.report();
        self.problems.common.is_none() && before != self.stages()
    }

    fn plan(&mut self, assigned: Option<Vec<HatAssignment>>, lease: &LeaseStatus) {
        let observation = self.inputs.observations.borrow().clone();
        let devices = Devices {
            observation: observation.as_deref(),
            cleanup: &self.inputs.cleanup.borrow(),
            overused: &self.inputs.overused.borrow(),
        };

        self.planner.plan(&mut self.store.current, assigned, lease, devices, &self.clock, &self.files);
    }

    fn claim(&self) {
        let claims = self.assigned().map(|assigned| claims::of(&assigned, &self.store.current));

        self.claims.send_if_modified(|known| std::mem::replace(known, claims) != *known);
    }

    fn stages(&self) -> Vec<Stage> {
        self.store.current.records.values().map(|record| record.stage).collect()
    }

    /// The assigned hats; `None` while they are unknown.
    fn assigned(&self) -> Option<Vec<HatAssignment>> {
        let observation = self.inputs.observations.borrow().clone();
        let ours = observation.as_ref().and_then(|observation| observation.inventory().hardware_id.clone());
        // The assignments use device names that this machine has not restored yet.
        let names_are_new = observation.is_some_and(|observation| observation.state.names_are_new);
        let node = self.inputs.node.borrow();
        match (Ownership::of(&node, ours.as_deref()), &*node) {
            (Ownership::Ours, CachedNode::Present(node)) if !names_are_new => {
                Some(node.status.as_ref().and_then(|status| status.hats.clone()).unwrap_or_default())
            }
            (Ownership::AnotherMachine { .. }, _) => Some(Vec::new()),
            _ => None,
        }
    }

    /// Saves the records, writes the files, and starts and stops targets. The error concerns all hats.
    async fn act(&mut self) -> Result<(), String> {
        let saved = self.store.save();
        let observation = self.inputs.observations.borrow().clone();
        self.problems.files = self.files.write(&self.store.current, observation.as_deref());
        self.targets.reconcile(&mut self.store, &mut self.problems, saved.is_ok()).await?;
        saved
    }

    /// Removes the files of ended hats, and the records of those that are no longer assigned.
    fn remove_ended(&mut self) {
        let assigned: Option<BTreeSet<String>> =
            self.assigned().map(|assigned| assigned.into_iter().map(|hat| hat.binding).collect());
        let files = &self.files;
        self.store.current.records.retain(|uid, record| {
            if record.stage != Stage::Ended {
                return true;
            }
            files.remove(record);
            assigned.as_ref().is_none_or(|assigned| assigned.contains(uid))
        });
        if let Err(error) = self.store.save() {
            tracing::debug!(error, "the records of hats were not saved");
        }
    }

    /// Publishes the status if it has changed.
    fn report(&mut self) {
        let now = self.clock.now();
        let now = Time(Timestamp::from_second(now.as_second()).unwrap_or(now));
        let observation = self.inputs.observations.borrow().clone();
        let Self { store, planner, targets, problems, inputs, .. } = self;
        let worn = report::worn(
            &mut store.current,
            planner,
            targets,
            problems,
            Devices {
                observation: observation.as_deref(),
                cleanup: &inputs.cleanup.borrow(),
                overused: &inputs.overused.borrow(),
            },
            &now,
        );
        let is_known = self.assigned().is_some();
        if is_known {
            report::log_changes(&self.store.current, self.status.borrow().worn.as_deref().unwrap_or_default(), &worn);
        }
        let next_fence = self.inputs.lease.borrow().next_fence;
        let cleared_fence = next_fence.filter(|fence| {
            let mut live = self.store.current.records.values().filter(|record| record.stage != Stage::Ended);
            live.all(|record| record.transitions == *fence)
        });
        self.status.send_if_modified(|status| {
            let worn = if is_known { Some(worn) } else { status.worn.clone() };
            let new = WearStatus { worn, cleared_fence };
            let has_changed = *status != new;
            *status = new;
            has_changed
        });
    }

    /// Waits for a change of the inputs or of a unit, or until the next deadline or check.
    async fn wait(&mut self) {
        let now = since_boot();
        let deadline = self.planner.next.map(|at| at.saturating_sub(now).min(LONGEST_WAIT));
        let retry = (!self.problems.is_empty()).then_some(self.retry);
        let check = self.targets.next_check(&self.store.current);
        let limit = [deadline, retry, check, holds::next_check(&self.store.current, now)].into_iter().flatten().min();
        let Self { inputs: Inputs { node, observations, lease, cleanup, overused }, targets, .. } = self;
        tokio::select! {
            Ok(()) = node.changed() => {}
            Ok(()) = observations.changed() => {}
            Ok(()) = lease.changed() => {}
            Ok(()) = cleanup.changed() => {}
            Ok(()) = overused.changed() => {}
            () = targets.changed() => {}
            () = sleep(limit.unwrap_or(Duration::MAX)), if limit.is_some() => {}
            else => std::future::pending().await,
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Problem(String);
