//! What a year of records costs the operator and the command line.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use hatrack_api::access::OPERATOR_USER;
use hatrack_api::{HatBinding, HatSwap, SYSTEM_NAMESPACE};
use hatrack_hats::record_cache::RecordCache;
use hatrack_hats::{Listed, Moment, World};
use hatrack_testbed::ControlPlane;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::{Api, DeleteParams};
use serde_json::{Value, json};

use crate::operator::Operator;
use crate::process::program;
use crate::sample::Sample;
use crate::society::{HAT, NAMESPACE, Society, Wearer, connect, create};
use crate::table::Table;
use crate::workload::write_all;

pub(crate) const WEARERS: [u32; 2] = [1, 1000];
const FEW: u32 = 1000;
const MANY: u32 = 100_000;
const LINES: [&str; 3] = ["hats", "why waiting", "plan"];
const RUNS: usize = 9;

/// The ConfigMap that says which records were announced.
const CHECKPOINT: &str = "hatrack-announced";

/// Time for an operator that has listed everything to write the statuses.
const SETTLE: Duration = Duration::from_secs(5);

pub(crate) async fn measure(table: &mut Table, plane: &ControlPlane, wearers: u32) -> Result<()> {
    let society = Society::install(plane, Wearer::Person).await?;
    // Each wearer is then in a cooldown, and the request waits for its own.
    society.policy(&json!({"throttles": {"cooldownSeconds": 86_400}})).await?;
    let request = json!({"metadata": {"name": "waiting"}, "spec": {"hat": HAT, "wearer": wearer(0)}});
    create(Api::<HatBinding>::namespaced(society.admin().clone(), NAMESPACE), request).await?;

    let identity = plane.client_certificate(OPERATOR_USER, &[], Duration::from_hours(1))?;
    let records = Api::<HatSwap>::namespaced(connect(plane, &identity).await?, SYSTEM_NAMESPACE);
    let maps = Api::<ConfigMap>::namespaced(society.admin().clone(), SYSTEM_NAMESPACE);
    let kubeconfig = plane.kubeconfig_for(&plane.admin_identity()?)?;
    let now = Timestamp::now();

    let mut times = Vec::new();
    for numbers in [0..FEW, FEW..MANY] {
        let title = format!("{} records of {wearers}", numbers.end);
        write_all(numbers.map(|number| create(records.clone(), record(number, wearers, now)))).await?;

        let began = Instant::now();
        let operator = Operator::at_rest(plane, &society).await?;
        let start = format!("ready after {:.1} s", began.elapsed().as_secs_f64());
        tokio::time::sleep(SETTLE).await;

        times.push(LINES.iter().map(|line| time(line, &kubeconfig)).collect::<Result<Vec<f64>>>()?);
        table.at_most(&format!("{title}: operator, peak RSS"), 100.0, operator.peak_megabytes()?, "MB", start);

        // Otherwise the next operator would take the further records for news, and announce them.
        drop(operator);
        if maps.get_opt(CHECKPOINT).await?.is_some() {
            maps.delete(CHECKPOINT, &DeleteParams::default()).await?;
        }
    }

    for ((line, few), many) in LINES.iter().zip(&times[0]).zip(&times[1]) {
        let beside = format!("{many:.0} ms; {few:.0} ms with {FEW} records");
        table.at_most(&format!("{MANY} records of {wearers}: hatrack {line}"), 2.0, many / few, "times", beside);
    }
    Ok(())
}

/// The median in milliseconds.
fn time(line: &str, kubeconfig: &Path) -> Result<f64> {
    let home = tempfile::tempdir()?;
    let mut command = Command::new(program("HATRACK_CLI")?);
    command.args(line.split(' ')).env_clear().env("KUBECONFIG", kubeconfig).env("HOME", home.path());

    let sample = Sample::of(RUNS, || {
        ensure!(String::from_utf8(command.output()?.stdout)?.contains(HAT), "`{line}` does not show the hat");
        Ok(())
    });
    Ok(sample?.median())
}

/// Ten times as many would take the API server more memory than this machine may have.
pub(crate) fn measure_in_memory(table: &mut Table, wearers: u32) -> Result<()> {
    let mut world = World::default();
    let mut cache = RecordCache::default();
    let listed = Listed { bindings: true, hats: true, ..Listed::default() };
    let now = Moment { wall: Timestamp::now(), steady: Duration::ZERO };

    let mut most = [0_u32; 2];
    for number in 0..10 * MANY {
        let mut swap: HatSwap = serde_json::from_value(record(number, wearers, now.wall))?;
        swap.metadata.resource_version = Some(number.to_string());
        cache.arrives(&mut world, &swap, listed, now);
        world.observe_swap(swap);

        if number % 100 == 99 {
            let most = &mut most[usize::from(number >= MANY)];
            *most = u32::try_from(world.swaps().count())?.max(*most);
        }
    }

    let title = format!("{} records of {wearers}: kept in memory", 10 * MANY);
    table.at_most(&title, 1.1, f64::from(most[1]) / f64::from(most[0]), "times", format!("{} of {MANY}", most[0]));
    Ok(())
}

fn wearer(number: u32) -> Value {
    json!({"spiffeID": format!("spiffe://cluster.local/people/p{number}")})
}

/// The beginning or the end of a run. The first runs are the newest, and a million records fill most of a year.
fn record(number: u32, wearers: u32, now: Timestamp) -> Value {
    let run = number / 2;
    // Names are in another order than times, as with the random UIDs of an API server.
    let uid = format!("{:08x}-0000-4000-8000-000000000000", run.reverse_bits());
    let at = now - SignedDuration::from_secs(60 * i64::from(run + 1) - 30 * i64::from(number % 2));

    let (event, reason, outcome) = if number.is_multiple_of(2) {
        ("SwapOn", "Admitted", json!({"phase": "Active", "nodeName": "gpu-1", "devices": ["gpu-0"], "boundAt": at}))
    } else {
        ("SwapOff", "Released", json!({"phase": "Released", "endedAt": at}))
    };

    json!({
        "metadata": {"name": format!("{uid}-{}", 1 + number % 2), "labels": {hatrack_api::HAT_LABEL: HAT}},
        "spec": {"hat": HAT, "wearer": wearer(run % wearers), "event": event, "occurredAt": at, "reason": reason, "outcome": outcome,
            "message": "bench is worn on node gpu-1", "bindingRef": {"name": format!("run-{run}"), "namespace": NAMESPACE, "uid": uid}},
    })
}
