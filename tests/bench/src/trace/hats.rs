//! The jobs as requests, and the real decisions about them. Each job releases its hat when it is done, and machines stop hats at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result};
use hatrack_api::{HatBinding, HatPolicy};
use hatrack_hats::{Action, Moment, Periods, World, decide};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, from_value, json};

use super::{GPUS_PER_MACHINE, Job, MACHINES, Schedule, TERM};
use crate::fleet;

/// A Lease that is renewed this far ahead never runs out.
const FOR_EVER: Duration = Duration::from_hours(24 * 365 * 100);

/// The schedule under a policy with this spec.
pub(crate) fn decided(jobs: &[Job], policy: &Value) -> Result<Schedule> {
    let mut replay = Replay {
        jobs,
        world: rack(policy)?,
        starts: BTreeMap::new(),
        ends: BTreeSet::new(),
        promised: BTreeMap::new(),
    };
    let mut arrivals = jobs.iter().enumerate().peekable();
    let mut due = None;

    while replay.starts.len() < jobs.len() {
        let next = [arrivals.peek().map(|(_, job)| job.arrives), replay.ends.first().map(|(end, _)| *end), due];
        let now = moment(next.into_iter().flatten().min().context("jobs wait, and nothing is due")?)?;

        while let Some((number, job)) = arrivals.next_if(|(_, job)| job.arrives <= now.wall.as_second()) {
            for rank in 0..job.nodes() {
                replay.world.observe_binding(request(number, rank, job, now)?, now.steady);
            }
        }
        replay.release_finished(now);
        due = replay.settle(now)?;
    }

    let stop = i64::try_from(Periods::default().stop.as_secs())?;
    let missed_promises = replay.promised.iter().filter(|(job, latest)| replay.starts[*job] > **latest + stop).count();
    Ok(Schedule { starts: replay.starts.into_values().collect(), promises: replay.promised.len(), missed_promises })
}

struct Replay<'a> {
    jobs: &'a [Job],
    world: World,
    /// By the number of the job.
    starts: BTreeMap<usize, i64>,
    promised: BTreeMap<usize, i64>,
    /// When each running job is done.
    ends: BTreeSet<(i64, usize)>,
}

impl Replay<'_> {
    fn release_finished(&mut self, now: Moment) {
        for (_, job) in self.ends.extract_if(..=(now.wall.as_second(), usize::MAX), |_| true) {
            for rank in 0..self.jobs[job].nodes() {
                let Some(mut binding) = self.world.binding(&uid(job, rank)).cloned() else { continue };
                binding.metadata.deletion_timestamp = Some(Time(now.wall));
                self.world.observe_binding(binding, now.steady);
            }
        }
    }

    /// Decides until nothing more follows. Returns when the next decision is due.
    fn settle(&mut self, now: Moment) -> Result<Option<i64>> {
        loop {
            let plan = decide(&self.world, now);
            for action in &plan.actions {
                self.world.apply(action, now.steady);
                self.note(action, now)?;
            }
            self.world.conclude(plan.outlook);

            if !self.report_stops(now)? {
                return Ok(plan.wake_at.map(|at| at.wall.as_second()));
            }
        }
    }

    fn note(&mut self, action: &Action, now: Moment) -> Result<()> {
        let Action::SetStatus { binding, status } = action else { return Ok(()) };
        let job: usize = binding.split('.').next().unwrap_or_default().parse()?;

        if let Some(reservation) = &status.reservation {
            let latest = self.promised.entry(job).or_insert(i64::MAX);
            *latest = reservation.starts_by.0.as_second().min(*latest);
        }
        if status.phase.is_worn() && !self.starts.contains_key(&job) {
            self.starts.insert(job, now.wall.as_second());
            self.ends.insert((now.wall.as_second() + i64::from(self.jobs[job].duration), job));
        }
        Ok(())
    }

    /// Returns whether a machine had a hat to stop.
    fn report_stops(&mut self, now: Moment) -> Result<bool> {
        let stopping = self.world.nodes().filter(|(_, node)| node.hats().iter().any(|hat| !hat.is_worn()));
        let nodes: Vec<_> = stopping.map(|(_, node)| node.object()).collect();
        let has_any = !nodes.is_empty();

        for mut node in nodes {
            let status = node.status.get_or_insert_default();
            let stopped = status.hats.iter().flatten().filter(|hat| !hat.is_worn());
            let reports = stopped.map(|hat| json!({"binding": hat.binding, "state": "Stopped", "since": now.wall}));
            status.worn = from_value(reports.collect())?;
            self.world.observe_node(node, now.steady);
        }
        Ok(has_any)
    }
}

/// The hat has no warmup and no cooldown, as the example for training has none.
fn rack(policy: &Value) -> Result<World> {
    let mut world = World::default();
    world.observe_policy(HatPolicy::new("default", from_value(policy.clone())?));

    let mut hat =
        fleet::hat("trainer", &json!({"devices": [{"name": "gpu", "class": "gpu", "count": GPUS_PER_MACHINE}]}))?;
    hat.spec.term_seconds = Some(TERM.into());
    hat.spec.run = from_value(
        json!({"images": ["*"], "sizes": [{"name": "any", "cpu": 1, "memory": "1Gi"}], "maxNodes": MACHINES}),
    )?;
    world.observe_hat(hat);

    for number in 0..MACHINES {
        let gpu = |slot| json!({"name": format!("gpu-{slot}"), "class": "gpu", "health": {"state": "Ready", "reason": "NvmlReport"}});
        let devices: Vec<Value> = (0..GPUS_PER_MACHINE).map(gpu).collect();
        let metadata = json!({"name": fleet::machine(number)});

        let node = json!({"metadata": metadata, "spec": {"class": "gpu-worker"}, "status": {"devices": devices, "runs": true}});
        world.observe_node(from_value(node)?, Duration::ZERO);
        world.observe_lease(
            &from_value(json!({"metadata": metadata, "spec": {"renewTime": "2026-01-01T00:00:00.000000Z"}}))?,
            FOR_EVER,
        );
    }
    Ok(world)
}

fn request(number: usize, rank: u32, job: &Job, now: Moment) -> Result<HatBinding> {
    let uid = uid(number, rank);
    let metadata = json!({"name": uid, "namespace": "default", "uid": uid, "creationTimestamp": now.wall});
    let wearer = json!({"spiffeID": format!("spiffe://cluster.local/people/{}", job.team)});
    let mut spec =
        json!({"hat": "trainer", "wearer": wearer, "devices": [{"name": "gpu", "count": job.gpus_per_node()}]});

    if job.nodes() > 1 {
        let member = json!({"name": "job", "id": number.to_string(), "index": rank, "count": job.nodes()});
        spec["run"] = json!({"image": "any", "size": "any", "command": ["train"], "batch": {"member": member, "multiNode": true}});
    }
    Ok(from_value(json!({"metadata": metadata, "spec": spec}))?)
}

/// UIDs order the requests of one second.
fn uid(job: usize, rank: u32) -> String {
    format!("{job:06}.{rank}")
}

fn moment(second: i64) -> Result<Moment> {
    Ok(Moment { wall: Timestamp::from_second(second)?, steady: Duration::from_secs(second.try_into()?) })
}
