//! How the operator's memory and the answers of `hatrack` grow with the signals in a namespace.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hatrack_api::Pheromone;
use hatrack_testbed::{ControlPlane, kubectl};
use kube::api::{Api, PostParams};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::{sleep, timeout};

use crate::operator::Operator;
use crate::process::{memory, program};
use crate::sample::Sample;
use crate::society::{NAMESPACE, Society, Wearer};
use crate::table::Table;
use crate::workload::write_all;

const COUNTS: [usize; 3] = [100, 1000, 10_000];
const RUNS: usize = 3;
const SOURCE: &str = "spiffe://cluster.local/people/bench";
const PATIENCE: Duration = Duration::from_mins(2);

pub(crate) async fn measure(table: &mut Table, plane: &ControlPlane) -> Result<()> {
    let society = Society::install(plane, Wearer::Person).await?;
    plane.install(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../k8s/agents")).await?;
    society.policy(&json!({"identities": [{"user": "hatrack-testbed", "spiffeID": SOURCE}]})).await?;
    let operator = Operator::at_rest(plane, &society).await?;
    let (home, kubeconfig) = (tempfile::tempdir()?, plane.kubeconfig_for(&plane.admin_identity()?)?);
    let command = |program: &Path, line: &str| {
        let mut command = Command::new(program);
        command.args(line.split(' ')).env_clear().env("KUBECONFIG", &kubeconfig).env("HOME", home.path());
        command
    };
    let (hatrack, signals) = (program("HATRACK_CLI")?, &Api::namespaced(society.admin().clone(), NAMESPACE));
    timeout(PATIENCE, catch_up(signals)).await??;
    let (without, mut made) = (operator.resident_megabytes()?, 0);
    for count in COUNTS {
        write_all((made..count).map(|number| async move { emit(signals, &format!("signal-{number}"), 1.0).await }))
            .await?;
        made = count;
        timeout(PATIENCE, catch_up(signals)).await??;
        let mut row =
            |what: &str, measured, baseline| table.beside(&format!("{count} signals: {what}"), measured, baseline);
        let resident = operator.resident_megabytes()?;
        row(
            "operator (RSS)",
            format!("{resident:.1} MB"),
            format!("{:.2} times that without signals", resident / without),
        );
        let (ours, theirs) =
            (list(command(&hatrack, "signals"), count)?, list(command(&kubectl()?, "get pheromones"), count)?);
        row("hatrack signals, median", format!("{ours:.0} ms"), format!("{:.2} times kubectl get", ours / theirs));
        let (bytes, time, resident) = timeout(PATIENCE, look(command(&hatrack, "mcp"))).await??;
        row(
            "answer of hatrack mcp",
            format!("{bytes} bytes"),
            format!("in {} ms, with {resident:.0} MB (RSS)", time.as_millis()),
        );
    }
    Ok(())
}

async fn emit(signals: &Api<Pheromone>, name: &str, intensity: f64) -> Result<()> {
    let spec = json!({"type": "WARNING", "source": SOURCE, "payload": "x".repeat(200), "initialIntensity": intensity, "halfLifeMinutes": 600});
    signals.create(&PostParams::default(), &Pheromone::new(name, serde_json::from_value(spec)?)).await?;
    Ok(())
}

/// When the operator has deleted a faded signal, it knows all earlier ones.
async fn catch_up(signals: &Api<Pheromone>) -> Result<()> {
    emit(signals, "faded", 0.0).await?;
    while signals.get_opt("faded").await?.is_some() {
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Milliseconds for a table of all signals.
fn list(mut command: Command, count: usize) -> Result<f64> {
    let sample = Sample::of(RUNS, || {
        ensure!(
            String::from_utf8(command.output()?.stdout)?.lines().count() == count + 1,
            "{command:?} lists too few signals"
        );
        Ok(())
    });
    Ok(sample?.median())
}

/// Size and time of the first live answer about signals, and the memory of the server.
async fn look(command: Command) -> Result<(usize, Duration, f64)> {
    let mut server = tokio::process::Command::from(command)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let (mut input, output) = server.stdin.take().zip(server.stdout.take()).context("the server has no pipes")?;
    let (mut answers, mut ids) = (BufReader::new(output).lines(), 0..);
    let mut ask = async |method: &str, params: Value| {
        input
            .write_all(
                format!("{}\n", json!({"jsonrpc": "2.0", "id": ids.next(), "method": method, "params": params}))
                    .as_bytes(),
            )
            .await?;
        anyhow::Ok(serde_json::from_str::<Value>(&answers.next_line().await?.context("the server has ended")?)?)
    };
    ask(
        "initialize",
        json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "bench", "version": "1"}}),
    )
    .await?;
    loop {
        let began = Instant::now();
        let answer = ask("resources/read", json!({"uri": "hatrack://signals"})).await?;
        if let Some(text) = answer["result"]["contents"][0]["text"].as_str().filter(|text| text.starts_with("live")) {
            return Ok((text.len(), began.elapsed(), memory(server.id().context("the server has ended")?)?.0));
        }
        sleep(Duration::from_millis(200)).await;
    }
}
