//! Predicts the next transitions: runs the scheduler on a copy of the cluster with a simulated clock.
//!
//! The forecast assumes that nobody changes the cluster, that nodes stay present or absent, and that they stop hats immediately,
//! except those that are stuck. Only [`start`] tells that a request waits for a node that is stopping one at present.

pub mod start;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hatrack_api::HatSwap;
use hatrack_api::cluster_node::WornHat;
use hatrack_api::hat_binding::Phase;
use hatrack_api::hat_swap::SwapEvent;
use hatrack_hats::explain::{Lack, Misfit};
use hatrack_hats::placement::NodeFit;
use hatrack_hats::throttles::Held;
use hatrack_hats::{Action, Moment, World, decide, why};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use crate::cluster::snapshot::{Snapshot, reported_hats};

/// Limit for decisions that follow from each other at the same time.
const MAX_ROUNDS: usize = 64;

/// Present nodes count as renewed this far ahead, so that the simulated clock need not stop for their Leases.
const FOR_EVER: Duration = Duration::from_hours(24 * 365 * 100);

/// How far the forecast looks ahead.
#[derive(Debug, Clone, Copy)]
pub struct Horizon {
    pub until: Timestamp,
    /// Maximum number of transitions, not counting those that are due now.
    pub transitions: usize,
}

pub struct Forecast {
    /// Transitions that are due now.
    pub now: Vec<HatSwap>,
    /// Later transitions in chronological order.
    pub later: Vec<HatSwap>,
    /// Whether the maximum number of transitions was reached.
    pub is_truncated: bool,
    /// Requests that still wait after the transitions that are due now, by UID.
    pub held: Vec<(String, Held)>,
    /// The cluster after the transitions that are due now.
    pub world: World,
}

/// Predicts the transitions from `now` on.
pub fn forecast(snapshot: &Snapshot, now: Moment, horizon: Horizon) -> Forecast {
    let mut ahead = Simulation::new(snapshot, snapshot.world(now), now, snapshot.stuck_hats(now.wall));
    let due = std::mem::take(&mut ahead.records);
    let world = ahead.world.clone();

    let is_open = |ahead: &Simulation| ahead.next.is_some_and(|next| next.wall <= horizon.until);
    while is_open(&ahead) && ahead.records.len() < horizon.transitions {
        ahead.advance();
    }

    let is_truncated = is_open(&ahead);
    let held = held(&world, now);
    Forecast { now: due, later: ahead.records, is_truncated, held, world }
}

/// The waiting requests with the first rule that holds them.
fn held(world: &World, now: Moment) -> Vec<(String, Held)> {
    let pending = |phase: Option<Phase>| phase.unwrap_or_default() == Phase::Pending;
    let waiting = world.bindings().filter(|(_, binding)| pending(binding.status.as_ref().map(|status| status.phase)));
    waiting.filter_map(|(uid, _)| Some((uid.to_owned(), why(world, uid, now)?.err()?))).collect()
}

/// Whether a node would fit if others did not use it.
pub fn is_taken(world: &World, (node, fit): &NodeFit) -> bool {
    fit.as_ref().is_err_and(|misfit| match (Lack::of(misfit), misfit) {
        (Some(lack), _) => [Lack::FreeCores, Lack::FreeMemory, Lack::FreeVolume, Lack::Reservation].contains(&lack),
        // Where the devices differ, the misfit is about one that is free.
        (None, Misfit::Selector { .. } | Misfit::TooSmall { .. }) => {
            world.node(node).is_some_and(|node| !node.hats().is_empty())
        }
        (None, _) => matches!(misfit, Misfit::InUse(_) | Misfit::TooFew { in_use: true, .. } | Misfit::Full),
    })
}

struct Simulation {
    world: World,
    at: Moment,
    /// When the next decision is due.
    next: Option<Moment>,
    records: Vec<HatSwap>,
    /// The nodes whose agents have something to report.
    assigned: BTreeSet<String>,
    /// The hats that never stop: their nodes by the UIDs of their bindings.
    stuck: BTreeMap<String, String>,
    /// A measure of the time that all decisions have taken.
    work: usize,
}

impl Simulation {
    /// The world of a snapshot, after the transitions that are due now.
    fn new(snapshot: &Snapshot, mut world: World, now: Moment, stuck: BTreeMap<String, String>) -> Self {
        snapshot.renew_leases(&mut world, now.after(FOR_EVER));

        let assigned = snapshot.nodes.iter().map(ResourceExt::name_any).collect();
        let mut simulation = Self { world, at: now, next: Some(now), records: vec![], assigned, stuck, work: 0 };
        simulation.advance();
        simulation
    }

    /// Goes to the next decision, and decides until nothing more follows at that time.
    fn advance(&mut self) {
        self.at = self.next.unwrap_or(self.at);

        for _ in 0..MAX_ROUNDS {
            let reported = self.report();
            let plan = decide(&self.world, self.at);
            self.work += 1 + plan.questions;

            // Without a minimum, the simulated clock might not advance.
            let wait = plan.wake_at.map(|at| at.steady.saturating_sub(self.at.steady).max(Duration::from_secs(1)));
            self.next = wait.map(|wait| self.at.after(wait));

            for action in &plan.actions {
                self.world.apply(action, self.at.steady);
                match action {
                    Action::Record(swap) if swap.spec.event != SwapEvent::Throttled => {
                        self.records.push((**swap).clone());
                    }
                    Action::Assign { node, .. } => _ = self.assigned.insert(node.clone()),
                    _ => {}
                }
            }
            self.world.conclude(plan.outlook);

            if plan.actions.is_empty() && !reported {
                break;
            }
        }
    }

    /// Updates what the nodes report about their hats. Returns whether anything changed.
    fn report(&mut self) -> bool {
        let mut changed = false;
        for name in std::mem::take(&mut self.assigned) {
            let Some(view) = self.world.node(&name) else { continue };
            let mut node = view.object();
            let is_stuck = |worn: &WornHat| self.stuck.get(&worn.binding) == Some(&name);
            let mut worn = reported_hats(&node, self.at.wall, |_| false);
            worn.retain(|worn| !is_stuck(worn));
            worn.extend(view.worn().iter().filter(|worn| is_stuck(worn)).cloned());

            if worn != view.worn() {
                node.status.get_or_insert_default().worn = Some(worn);
                let version = node.resource_version().and_then(|version| version.parse::<u64>().ok());
                node.metadata.resource_version = version.map(|version| (version + 1).to_string());
                self.world.observe_node(node, self.at.steady);
                changed = true;
            }
        }
        changed
    }
}
