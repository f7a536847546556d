//! Fair sharing beside the order by age: what it costs, and what it gives to the teams of a trace.

use std::path::Path;
use std::time::Instant;

use anyhow::Result;
use hatrack_api::HatPolicy;
use hatrack_hats::decide;
use serde_json::{from_value, json};

use crate::fleet;
use crate::placement::{carry_out, timed};
use crate::sample::Sample;
use crate::table::Table;
use crate::trace::{self, Figures};

const MACHINES: usize = 1000;
const REQUESTS: usize = 2 * MACHINES;
const ROUNDS: usize = 15;

pub(crate) fn measure(table: &mut Table) -> Result<()> {
    measure_rate(table)?;
    measure_sweep(table)?;

    if let Some(path) = std::env::var_os("HATRACK_TRACE") {
        measure_trace(table, Path::new(&path))?;
        return measure_jobs(table, Path::new(&path));
    }
    table.beside("waiting times in a trace", "not measured".to_owned(), "HATRACK_TRACE names no file".to_owned());
    Ok(())
}

/// The two orders take turns, and the best round of each counts, so that other work on the machine slows neither alone.
fn measure_rate(table: &mut Table) -> Result<()> {
    let (mut fair, now) = fleet::world(MACHINES)?;
    fleet::ask(&mut fair, now, 0..REQUESTS)?;
    let mut oldest = fair.clone();
    oldest.observe_policy(HatPolicy::new("default", from_value(json!({"sharing": "Oldest"}))?));

    let mut best = [0.0_f64; 2];
    for _ in 0..ROUNDS {
        for (world, best) in [&fair, &oldest].into_iter().zip(&mut best) {
            *best = best.max(timed(world, now, REQUESTS)?.0);
        }
    }

    let [fair, oldest] = best;
    let beside = format!("{fair:.0}/s by turns, {oldest:.0}/s by age");
    table.at_least("placements by turns, 1,000 x 8 GPUs", 90.0, 100.0 * fair / oldest, "%", beside);
    Ok(())
}

fn measure_sweep(table: &mut Table) -> Result<()> {
    let milliseconds =
        |requests| anyhow::Ok(Sample::from_times((0..5).map(|_| sweep(requests)).collect::<Result<_>>()?).median());
    let small = milliseconds(1_000)?;
    let large = milliseconds(10_000)?;

    let beside = format!("{large:.0} ms beside {small:.0} ms");
    table.at_most("10,000 requests of one wearer, beside 1,000", 12.0, large / small, "times", beside);
    Ok(())
}

/// The time to take in the requests of one wearer on five machines, to answer them, and to fill a sixth machine.
fn sweep(requests: usize) -> Result<std::time::Duration> {
    let (mut world, now) = fleet::world(5)?;
    world.observe_policy(HatPolicy::new("default", from_value(json!({}))?));

    let request = |number| {
        let metadata = json!({"name": format!("run-{number}"), "namespace": "default", "uid": uid(number), "creationTimestamp": now.wall});
        from_value(
            json!({"metadata": metadata, "spec": {"hat": "small", "wearer": {"spiffeID": "spiffe://cluster.local/people/ann"}}}),
        )
    };
    let bindings: Vec<_> = (0..requests).map(request).collect::<Result<_, _>>()?;

    let start = Instant::now();
    for binding in bindings {
        world.observe_binding(binding, now.steady);
    }
    let plan = decide(&world, now);
    carry_out(&mut world, now, plan);

    fleet::add_machine(&mut world, now, 5)?;
    let plan = decide(&world, now);
    carry_out(&mut world, now, plan);
    Ok(start.elapsed())
}

fn uid(number: usize) -> String {
    format!("00000000-0000-0000-0000-{number:012}")
}

fn measure_trace(table: &mut Table, path: &Path) -> Result<()> {
    let slices = trace::slices(path, trace::GPUS_PER_MACHINE)?;
    let under = |policy| trace::replay(&slices, |jobs| trace::decided(jobs, &policy));

    let fair = under(json!({}))?;
    let others = [
        ("by age", under(json!({"sharing": "Oldest"}))?),
        (
            "by age without a limit",
            under(json!({"sharing": "Oldest", "throttles": {"maxBindingsPerWearer": 1_000_000}}))?,
        ),
        ("FIFO", trace::replay(&slices, |jobs| Ok(trace::first_in_first_out(jobs)))?),
    ];
    let beside = |figure: fn(&Figures) -> f64| {
        others.each_ref().map(|(name, figures)| format!("{:.1} {name}", figure(figures))).join(", ")
    };

    let title = format!("GPUs in use, {} slices of the trace", slices.len());
    table.at_least(&title, 75.0, 100.0 * fair.utilisation, "%", beside(|it| 100.0 * it.utilisation));
    table.at_most("mean wait of light users", 80.0, fair.wait_of_light, "min", beside(|it| it.wait_of_light));
    table.at_most("mean wait of all", 350.0, fair.wait_of_all, "min", beside(|it| it.wait_of_all));
    table.beside("mean wait for four GPUs", format!("{:.0} min", fair.wait_of_wide), beside(|it| it.wait_of_wide));

    let missed = f64::from(u32::try_from(fair.missed_promises)?);
    table.at_most("promised start times that are missed", 0.0, missed, "", format!("{} were promised", fair.promises));
    Ok(())
}

/// The same trace with jobs on up to four machines.
fn measure_jobs(table: &mut Table, path: &Path) -> Result<()> {
    let slices = trace::slices(path, 4 * trace::GPUS_PER_MACHINE)?;
    let fair = trace::replay(&slices, |jobs| trace::decided(jobs, &json!({})))?;
    let fifo = trace::replay(&slices, |jobs| Ok(trace::first_in_first_out(jobs)))?;

    let beside = format!("{:.1} % beside {:.1} %", 100.0 * fair.utilisation, 100.0 * fifo.utilisation);
    table.at_least(
        "GPUs in use with jobs of up to 16, beside FIFO",
        100.0,
        100.0 * fair.utilisation / fifo.utilisation,
        "%",
        beside,
    );

    let waits = |it: &Figures| format!("{:.0}, {:.0} and {:.0} min", it.wait_of_light, it.wait_of_all, it.wait_of_wide);
    table.beside(
        "their mean wait: light users, all, four GPUs or more",
        waits(&fair),
        format!("FIFO: {}", waits(&fifo)),
    );

    let missed = f64::from(u32::try_from(fair.missed_promises)?);
    table.at_most(
        "their promised start times that are missed",
        0.0,
        missed,
        "",
        format!("{} were promised", fair.promises),
    );
    Ok(())
}
