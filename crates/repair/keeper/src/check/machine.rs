//! `check machine`: what is wrong on this machine. Its findings wake the personas.

use std::path::Path;

use anyhow::{Context, Result};
use hatrack_ops::config::Config;
use hatrack_service::Period;
use nix::sys::statvfs::statvfs;

use super::or_error;
use crate::agent;
use crate::systemd::Systemd;

/// A persona must not be woken by its own failure, or by that of an operation, which the journal has.
const IGNORED_UNITS: [&str; 3] = ["hatrack-persona-", "hatrack-wake-", "hatrack-op-"];

/// A disk with less free space is nearly full.
const MIN_FREE: u64 = 512 << 20;

pub async fn check(config: &Config) -> Vec<String> {
    [of_agent(config).await, units(config).await, disk(config)]
        .into_iter()
        .flat_map(|part| or_error("unknown", part))
        .collect()
}

async fn of_agent(config: &Config) -> Result<Vec<String>> {
    let Some(agent) = &config.agent else { return Ok(Vec::new()) };
    let ((_, metrics), (is_ready, problems)) =
        (agent::http_get(agent, "/metrics").await?, agent::http_get(agent, "/readyz").await?);
    let describe = |away: std::time::Duration| format!("api-away: no answer for {}", Period::from_secs(away.as_secs()));
    let mut findings =
        or_error("unknown", agent::api_away(agent, &metrics).map(|away| away.map(describe).into_iter().collect()));
    findings.extend(problems.lines().filter(|_| !is_ready).map(|problem| format!("agent: {problem}")));
    let unusable = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("hatrack_agent_devices{class=\"")?.split_once("\",state=\"Unusable\"} "));
    findings.extend(unusable.map(|(class, count)| format!("device: {count} of class {class} cannot be used")));
    Ok(findings)
}

async fn units(config: &Config) -> Result<Vec<String>> {
    let failed = Systemd::connect(&config.apply.bus).await?.failed_units().await?;
    let counted = failed.iter().filter(|unit| !IGNORED_UNITS.iter().any(|prefix| unit.starts_with(prefix)));
    Ok(counted.map(|unit| format!("unit: {unit} has failed")).collect())
}

fn disk(config: &Config) -> Result<Vec<String>> {
    let journal = std::path::absolute(&config.apply.journal)?;
    let folder = journal.parent().unwrap_or(Path::new("/"));
    let disk = statvfs(folder).with_context(|| format!("failed to measure the disk of `{}`", folder.display()))?;
    let free = disk.blocks_available().saturating_mul(disk.fragment_size());
    Ok((free < MIN_FREE)
        .then(|| format!("disk: {} MiB are free for `{}`", free >> 20, folder.display()))
        .into_iter()
        .collect())
}
