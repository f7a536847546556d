//! From request to Active, beside kube-scheduler with the same devices on the same API server. Each runs while the other does not.

use anyhow::Result;
use hatrack_testbed::ControlPlane;

use crate::operator::Operator;
use crate::replay::Replay;
use crate::sample::Sample;
use crate::scheduler::Scheduler;
use crate::society::{GPUS, Society, Wearer};
use crate::table::Table;
use crate::workload::{Workload, burst, singles};

/// Numbers of machines, who asks, and whether a request comes with the finalizer. A pod gets no role, so a person is the closer comparison.
pub(crate) const ROUNDS: [(usize, Wearer, bool); 5] = [
    (50, Wearer::Person, true),
    (50, Wearer::ServiceAccount, true),
    (50, Wearer::Person, false),
    (LARGE, Wearer::Person, true),
    (LARGE, Wearer::ServiceAccount, true),
];

/// From so many machines on, hatrack shall be three times as fast as kube-scheduler.
const LARGE: usize = 1000;

/// Requests that open connections and fill caches before anything is timed.
const WARM_UP: usize = 32;
const SINGLES: usize = 100;
/// Requests at once, if there are GPUs for them.
const BURST: usize = 1000;

pub(crate) async fn measure(
    table: &mut Table,
    plane: &ControlPlane,
    (machines, wearer, has_finalizer): (usize, Wearer, bool),
) -> Result<()> {
    let society = Society::install(plane, wearer).await?;
    let society = if has_finalizer { society } else { society.without_finalizer() };
    society.join(machines).await?;
    let bare = society.bare_writes().await?;
    let (their_times, their_rate) = run(&Scheduler::start(plane, society.admin(), machines).await?, machines).await?;
    let operator = Operator::at_rest(plane, &society).await?;
    let (times, rate) = run(&society, machines).await?;
    drop(operator);
    let ceiling = burst(&Replay::new(plane, &society).await?, burst_size(machines)).await?;

    // The binding, its record and status; then a role and its binding.
    let (who, writes) = match wearer {
        Wearer::Person => ("people", 3.0),
        Wearer::ServiceAccount => ("service accounts", 5.0),
    };
    let (how, writes) = if has_finalizer { ("", writes) } else { (", no finalizer", writes + 1.0) };
    let peer = |figure: String| format!("kube-scheduler {figure}");
    let title = format!("Active per second, {machines} machines, {who}{how}");
    table.beside(&title, format!("{rate:.0}/s"), peer(format!("{their_rate:.0}/s")));
    let baseline = format!("{ceiling:.0}/s, {:.1} times kube-scheduler", ceiling / their_rate);
    let share = 100.0 * rate / ceiling;
    match wearer {
        Wearer::Person => table.at_least("  share of its writes without an operator", 90.0, share, "%", baseline),
        Wearer::ServiceAccount => {
            table.beside("  share of those writes, without its roles", format!("{share:.0} %"), baseline);
        }
    }
    if machines < LARGE {
        table.beside("  times kube-scheduler", format!("{:.2} times", rate / their_rate), String::new());
    } else {
        table.at_least("  times kube-scheduler", 3.0, rate / their_rate, "times", String::new());
    }
    let share = format!("{:.0} %", 100.0 * rate * writes / bare);
    table.beside(
        "  share of the bare write rate",
        share,
        format!("{bare:.0} bare writes/s, {writes} writes for a binding"),
    );
    let quantile = |times: &Sample, share| format!("{:.1} ms", times.quantile(share));
    table.beside("  created -> Active, median", quantile(&times, 0.5), peer(quantile(&their_times, 0.5)));
    table.at_most("  created -> Active, p99", 1000.0, times.quantile(0.99), "ms", peer(quantile(&their_times, 0.99)));
    Ok(())
}

async fn run(workload: &impl Workload, machines: usize) -> Result<(Sample, f64)> {
    burst(workload, WARM_UP).await?;
    Ok((singles(workload, SINGLES).await?, burst(workload, burst_size(machines)).await?))
}

fn burst_size(machines: usize) -> usize {
    BURST.min(machines * GPUS - WARM_UP - SINGLES)
}
