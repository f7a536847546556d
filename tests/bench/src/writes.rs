//! Every request to the API server that bindings cause, from its audit log.

use std::io::{self, Write};
use std::time::Duration;

use anyhow::{Context, Result};
use hatrack_api::access::OPERATOR_USER;
use hatrack_testbed::{AuditEvent, AuditLog, PrivateControlPlane};
use jiff::Timestamp;
use tokio::time::sleep;

use crate::operator::Operator;
use crate::sample::Sample;
use crate::society::{GPUS, Society, Wearer};
use crate::workload::burst;

/// Numbers of bindings that are created at once.
const BURSTS: [usize; 3] = [1, 100, 10_000];

/// The operator is done when it has been silent for so long.
const SILENCE: Duration = Duration::from_secs(3);

/// Each cause, the resource that it writes, and what it waits for. A binding is Active with its status.
const CAUSES: [(&str, &str, &str); 12] = [
    (REQUEST, "", ""),
    ("record", "hatswaps", "the request, and the plan before"),
    ("status", "hatbindings/status", "the record"),
    ("node", "clusternodes/status", "the statuses of its plan"),
    ("role", "roles", "the statuses of its plan"),
    ("role binding", "rolebindings", "the role"),
    ("counts of the hat", "hats/status", "nodes and roles of its plan"),
    ("counts of the policy", "hatpolicies/status", "nodes and roles of its plan"),
    ("label", "nodes", "the node; no plan waits for it"),
    ("event", "events", "the record, and the event before; no plan waits for it"),
    ("checkpoint", "configmaps", "the events; no plan waits for it"),
    (OTHER, "", "reads, and other or failed writes"),
];
const REQUEST: &str = "request";
const OTHER: &str = "other";

struct Request {
    cause: &'static str,
    received: Timestamp,
    answered: Timestamp,
}

/// Prints a table for each burst.
pub(crate) async fn measure(plane: &PrivateControlPlane) -> Result<()> {
    let society = Society::install(plane, Wearer::ServiceAccount).await?;
    society.join(BURSTS.iter().sum::<usize>() / GPUS + 1).await?;
    let _operator = Operator::at_rest(plane, &society).await?;
    let mut log = plane.audit_log();
    // The API server prepares a kind at its first write.
    burst(&society, 1).await?;
    until_silent(&mut log).await?;
    for bindings in BURSTS {
        burst(&society, bindings).await?;
        print(bindings, &until_silent(&mut log).await?)?;
    }
    Ok(())
}

async fn until_silent(log: &mut AuditLog) -> Result<Vec<Request>> {
    let mut requests = Vec::new();
    loop {
        sleep(SILENCE).await;
        let before = requests.len();
        for event in log.read_on()? {
            if let Some(cause) = cause(&event) {
                requests.push(Request { cause, received: event.received.parse()?, answered: event.answered.parse()? });
            }
        }
        if requests.len() == before {
            return Ok(requests);
        }
    }
}

/// `None` for what happens without bindings too: watches, discovery, the leader's Lease and the tests of the fence.
fn cause(event: &AuditEvent) -> Option<&'static str> {
    if event.verb == "create" && event.resource == "hatbindings" {
        return Some(REQUEST);
    }
    if event.user != OPERATOR_USER
        || event.verb == "watch"
        || ["", "leases"].contains(&event.resource.as_str())
        || event.uri.contains("dryRun")
    {
        return None;
    }
    let has_written = event.status < 300 && !["get", "list"].contains(&event.verb.as_str());
    let known = CAUSES.iter().find(|(_, resource, _)| has_written && *resource == event.resource);
    Some(known.map_or(OTHER, |(cause, ..)| cause))
}

fn print(bindings: usize, requests: &[Request]) -> Result<()> {
    let start = requests.iter().map(|request| request.received).min().context("the audit log has no request")?;
    let since = |time: Timestamp| time.duration_since(start).as_millis_f64();
    let mut out = io::stdout().lock();
    let title = format!("{bindings} at once");
    writeln!(out, "{title:<20} requests  median ms   p99 ms    from ms   until ms  waits for")?;
    for (cause, _, waits_for) in CAUSES {
        let own = || requests.iter().filter(|request| request.cause == cause);
        let first = own().map(|request| request.received).min().map(since);
        let Some((from, until)) = first.zip(own().map(|request| request.answered).max().map(since)) else { continue };
        let times = own().map(|request| request.answered.duration_since(request.received).unsigned_abs());
        let times = Sample::from_times(times.collect());
        let (count, median, p99) = (own().count(), times.median(), times.quantile(0.99));
        writeln!(out, "{cause:<20} {count:>8} {median:>10.1} {p99:>8.1} {from:>10.1} {until:>10.1}  {waits_for}")?;
    }
    Ok(writeln!(out, "{:<20} {:>8}\n", "all", requests.len())?)
}
