//! `hatrack graph`.

use std::io::Write;
use std::process::{Command, Stdio};

use hatrack_api::Hat;
use hatrack_hats::graph;
use k8s_openapi::jiff::Timestamp;

use super::list;
use crate::args::{Format, Graph};
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::snapshot::{self, Records, Snapshot};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::output::Printer;
use crate::reading::{self, Answer, Wish};
use crate::view::{age, tree};

pub async fn run(options: &Graph, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    // A picture is for people, and has a title if it is old.
    let wish = Wish { last_known: options.last_known.last_known, format: Format::Table };
    let wanted = if options.tree { Records::NewestOf(&[]) } else { Records::Successions };
    match reading::read(&cluster, wish, async |cluster: &Cluster| cluster.snapshot(wanted).await).await? {
        Answer::Live(snapshot) => {
            printer.data(&text(options, &snapshot, None)?)?;
            Ok(Exit::Success)
        }
        Answer::LastKnown(known, reason) => {
            printer.data(&known.text(|snapshot, seen_at| text(options, snapshot, Some(seen_at)))?)?;
            let hats = known.map(|snapshot| snapshot.hats);
            list::end_with_last_known::<Hat>(&cluster, &[], &hats, reason, printer)
        }
    }
}

fn text(options: &Graph, snapshot: &Snapshot, seen_at: Option<Timestamp>) -> anyhow::Result<String> {
    let now = clock::now();
    if options.tree {
        let seen = seen_at.map(|at| age::seen(at, now)).unwrap_or_default();
        return Ok(seen + &tree::text(snapshot, now));
    }
    let world = snapshot.world(snapshot::now());
    let dot = match seen_at {
        Some(at) => graph::titled_dot(&world, &format!("last known state, {}", age::ago(at, now))),
        None => graph::dot(&world),
    };
    Ok(if options.svg { svg(&dot)? } else { dot })
}

/// Draws a graph with Graphviz.
fn svg(dot: &str) -> Result<String, CommandError> {
    let failed = || CommandError::failed("failed to draw the graph with `dot`");
    let hint = "install Graphviz, or use `--tree` for a tree in the terminal";
    let mut command = Command::new("dot");
    let process = command.arg("-Tsvg").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut process = process.map_err(|error| failed().with_hint(hint).caused_by(error))?;
    if let Some(mut input) = process.stdin.take() {
        input.write_all(dot.as_bytes()).map_err(|error| failed().caused_by(error))?;
    }
    let output = process.wait_with_output().map_err(|error| failed().caused_by(error))?;
    if !output.status.success() {
        return Err(failed().caused_by(output.status.to_string()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
