//! Replays a trace of jobs on a rack of five machines with four GPUs each.

mod fifo;
mod hats;

use std::collections::HashMap;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use jiff::civil::DateTime;

pub(crate) use self::fifo::first_in_first_out;
pub(crate) use self::hats::decided;

const MACHINES: usize = 5;
pub(crate) const GPUS_PER_MACHINE: u32 = 4;
const GPUS: f64 = 20.0;

/// Seconds. Shorter jobs are dropped.
const SHORTEST: u32 = 300;
/// Seconds of the hat's term, to which longer jobs are cut.
const TERM: u32 = 8 * 3600;

/// The part of the rack's time that the jobs of a slice ask for.
const LOAD: f64 = 0.9;
const JOBS_PER_SLICE: usize = 500;
const SLICES: usize = 37;

/// Times are in seconds.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub arrives: i64,
    pub duration: u32,
    pub gpus: u32,
    pub team: String,
}

impl Job {
    fn nodes(&self) -> u32 {
        self.gpus.div_ceil(GPUS_PER_MACHINE)
    }

    fn gpus_per_node(&self) -> u32 {
        self.gpus / self.nodes()
    }
}

/// What a scheduler has made of a slice.
#[derive(Default)]
pub(crate) struct Schedule {
    /// The start of each job.
    pub starts: Vec<i64>,
    pub promises: usize,
    pub missed_promises: usize,
}

/// The means over all slices. Waits are in minutes.
#[derive(Default)]
pub(crate) struct Figures {
    pub utilisation: f64,
    pub wait_of_all: f64,
    pub wait_of_light: f64,
    pub wait_of_wide: f64,
    pub promises: usize,
    pub missed_promises: usize,
}

/// Reads lines of `timestamp,duration,num_gpus,gpu_time,cluster` below a heading, and takes slices that are spread evenly over them. Jobs
/// are cut to the `widest` number of GPUs, and get equally many on each of their machines.
pub(crate) fn slices(path: &Path, widest: u32) -> Result<Vec<Vec<Job>>> {
    let text = std::fs::read_to_string(path).with_context(|| format!("failed to read {}", path.display()))?;
    let lines = (1..).zip(text.lines()).skip(1).filter(|(_, line)| !line.trim().is_empty());
    let jobs = lines.map(|(number, line)| job(line).with_context(|| format!("line {number} of {}", path.display())));

    let mut jobs: Vec<Job> = jobs.collect::<Result<_>>()?;
    jobs.retain(|job| job.duration >= SHORTEST && job.gpus > 0);
    jobs.sort_by_key(|job| job.arrives);
    for job in &mut jobs {
        job.gpus = job.gpus.min(widest);
        job.gpus = job.gpus_per_node() * job.nodes();
    }

    let count = (jobs.len() / JOBS_PER_SLICE).min(SLICES);
    ensure!(count > 0, "{} has fewer than {JOBS_PER_SLICE} jobs of at least {SHORTEST} s", path.display());

    Ok(jobs.chunks(jobs.len() / count).take(count).map(|jobs| scaled(&jobs[..JOBS_PER_SLICE])).collect())
}

fn job(line: &str) -> Result<Job> {
    let fields: Vec<&str> = line.split(',').map(str::trim).collect();
    let [time, duration, gpus, _, team] = fields[..] else {
        anyhow::bail!("it must have the five fields timestamp, duration, num_gpus, gpu_time and cluster");
    };
    let seconds: u64 = duration.split('.').next().unwrap_or_default().parse().context("the duration is no number")?;

    Ok(Job {
        arrives: time.parse::<DateTime>()?.duration_since(DateTime::ZERO).as_secs(),
        duration: seconds.try_into().unwrap_or(TERM).min(TERM),
        gpus: gpus.parse::<u32>().context("the number of GPUs is no number")?,
        team: team.to_owned(),
    })
}

/// The jobs with arrivals from 0 on, stretched so that they ask for [`LOAD`] of the rack.
#[expect(clippy::cast_precision_loss, clippy::cast_possible_truncation, reason = "these are seconds of some weeks")]
fn scaled(jobs: &[Job]) -> Vec<Job> {
    let first = jobs[0].arrives;
    let span = (jobs[jobs.len() - 1].arrives - first).max(1) as f64;
    let factor = work(jobs) / (LOAD * GPUS) / span;

    jobs.iter().map(|job| Job { arrives: ((job.arrives - first) as f64 * factor) as i64, ..job.clone() }).collect()
}

/// GPU seconds.
fn work(jobs: &[Job]) -> f64 {
    jobs.iter().map(|job| f64::from(job.duration * job.gpus)).sum()
}

/// For each job, whether its team has asked for at most four GPUs within the eight hours up to it.
fn light(jobs: &[Job]) -> Vec<bool> {
    let mut earlier: HashMap<&str, Vec<&Job>> = HashMap::new();

    let is_light = |job| {
        let job: &Job = job;
        let own = earlier.entry(&job.team).or_default();
        own.push(job);

        let recent = own.iter().rev().take_while(|other| job.arrives - other.arrives <= i64::from(TERM));
        recent.map(|other| other.gpus).sum::<u32>() <= GPUS_PER_MACHINE
    };
    jobs.iter().map(is_light).collect()
}

#[expect(clippy::cast_precision_loss, reason = "these are seconds of some weeks, and small counts")]
pub(crate) fn replay(slices: &[Vec<Job>], schedule: impl Fn(&[Job]) -> Result<Schedule>) -> Result<Figures> {
    let mut figures = Figures::default();
    let mut utilisations = vec![];
    let mut waits: [Vec<f64>; 3] = Default::default();

    for jobs in slices {
        let Schedule { starts, promises, missed_promises } = schedule(jobs)?;
        figures.promises += promises;
        figures.missed_promises += missed_promises;

        let end = jobs.iter().zip(&starts).map(|(job, start)| start + i64::from(job.duration)).max().unwrap_or(1);
        utilisations.push(work(jobs) / (GPUS * end as f64));

        for ((job, start), is_light) in jobs.iter().zip(&starts).zip(light(jobs)) {
            let groups = waits.iter_mut().zip([true, is_light, job.gpus >= GPUS_PER_MACHINE]);
            groups.filter(|(_, is_in)| *is_in).for_each(|(waits, _)| waits.push((start - job.arrives) as f64 / 60.0));
        }
    }

    let mean = |values: &[f64]| values.iter().sum::<f64>() / values.len().max(1) as f64;
    let [wait_of_all, wait_of_light, wait_of_wide] = waits.map(|waits| mean(&waits));
    Ok(Figures { utilisation: mean(&utilisations), wait_of_all, wait_of_light, wait_of_wide, ..figures })
}
