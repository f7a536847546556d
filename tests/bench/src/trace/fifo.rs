//! The peer without any cleverness: no job starts before an older one.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{GPUS_PER_MACHINE, Job, MACHINES, Schedule};

/// Each job takes the fullest machines that have room, as hats do.
pub(crate) fn first_in_first_out(jobs: &[Job]) -> Schedule {
    let mut free = [GPUS_PER_MACHINE; MACHINES];
    let mut running: BinaryHeap<Reverse<(i64, usize, u32)>> = BinaryHeap::new();
    let mut starts: Vec<i64> = vec![];

    for job in jobs {
        let mut now = job.arrives.max(starts.last().copied().unwrap_or(0));
        loop {
            while let Some(Reverse((_, machine, gpus))) = running.peek().copied().filter(|first| first.0.0 <= now) {
                free[machine] += gpus;
                running.pop();
            }

            let mut fitting: Vec<usize> = (0..MACHINES).filter(|at| free[*at] >= job.gpus_per_node()).collect();
            fitting.sort_by_key(|at| free[*at]);
            if let Some(machines) = fitting.get(..job.nodes() as usize) {
                for machine in machines {
                    free[*machine] -= job.gpus_per_node();
                    running.push(Reverse((now + i64::from(job.duration), *machine, job.gpus_per_node())));
                }
                break;
            }
            now = running.peek().map_or(now, |first| first.0.0);
        }
        starts.push(now);
    }
    Schedule { starts, ..Schedule::default() }
}
