//! Answers the poll of a bridge.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use hatrack_ops::config::Config;
use hatrack_ops::protocol::Status;
use hatrack_service::untrusted::clean_to;
use serde_json::json;
use tokio::time::timeout;

use super::machine::Machine;
use crate::mesh::{Cursor, MAX_FINDINGS, Report, Settings, Update, short_hash};
use crate::{agent, check};

/// An update takes no further line once it has this many bytes of them. An update that fails is sent again as a whole.
const PAGE_SIZE: usize = 3 << 10;

/// Time for the report. The bridge gives a silent link up, and an agent that hangs must not keep the journal from it.
const REPORT_TIME: Duration = Duration::from_secs(5);

/// Findings that a machine without an IP link always has.
const EXPECTED: [&str; 2] = ["api-away:", "agent:"];

pub async fn answer(machine: &Machine, cursor: &Cursor) -> Update {
    let report = timeout(REPORT_TIME, report(&machine.config)).await.unwrap_or_else(|_| Report {
        devices: None,
        findings: Some("unknown: the agent or systemd does not answer".to_owned()),
    });
    let digest = digest(&machine.config);
    machine.with(|applier, state| {
        // Polls are answered on a full disk too.
        _ = applier.catch_up(&state);
        let entries = applier.journal().entries();
        let head = entries.iter().rposition(|entry| Some(short_hash(entry)) == cursor.head.as_deref());
        let mut missing = entries.iter().skip(head.map_or(0, |index| index + 1));
        let (mut lines, mut size) = (Vec::new(), 0);
        while size < PAGE_SIZE
            && let Some(entry) = missing.next()
        {
            size += entry.text.len();
            lines.push(entry.clone());
        }
        let settings = (cursor.settings != Some(digest))
            .then(|| Settings { digest, status: Status { held: Vec::new(), ..applier.status(&state, false) } });
        Update { report, lines, more: missing.next().is_some(), settings }
    })
}

/// Only this machine computes it. If a new build computes another, the settings are sent once more.
#[expect(clippy::cast_possible_truncation, reason = "a part of a hash is a hash")]
fn digest(Config { workspace, machine, operations, signers, .. }: &Config) -> u32 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(json!([workspace, machine, operations, signers]).to_string())
        as u32
}

async fn report(config: &Config) -> Report {
    let mut findings = check::machine::check(config).await;
    findings.retain(|finding| !EXPECTED.iter().any(|kind| finding.starts_with(kind)));
    let findings = (!findings.is_empty()).then(|| clean_to(&findings.join("; "), MAX_FINDINGS));
    Report { devices: devices(config).await, findings }
}

async fn devices(config: &Config) -> Option<[(u16, u16); 3]> {
    let (_, metrics) = agent::http_get(config.agent.as_ref()?, "/metrics").await.ok()?;
    let count = |class: &str, states: &[&str]| {
        let of_state = |state| {
            let name = format!("hatrack_agent_devices{{class=\"{class}\",state=\"{state}\"}} ");
            metrics.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok())
        };
        states.iter().filter_map(of_state).fold(0, u16::saturating_add)
    };
    let of_class = |class| (count(class, &["Ready", "Degraded"]), count(class, &["Ready", "Degraded", "Unusable"]));
    // Before its first scan, the agent shows no devices.
    metrics.contains("hatrack_agent_looks_total{").then(|| ["gpu", "phone", "accelerator"].map(of_class))
}
