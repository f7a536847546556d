//! `check contract`: whether an order would get through, and only one that the configuration allows.

use anyhow::{Result, ensure};
use hatrack_ops::config::Config;
use hatrack_ops::protocol::{Call, Query};
use hatrack_transport::nats::Nats;
use hatrack_transport::socket;

use super::or_error;
use crate::systemd::Systemd;

pub async fn check(config: &Config) -> Vec<String> {
    let mut findings = or_error("unknown", units(config).await);
    for (kind, part) in
        [("apply", apply(config).await), ("keeper", keeper(config).await), ("nats", Box::pin(nats(config)).await)]
    {
        findings.extend(or_error(kind, part.map(|()| Vec::new())));
    }
    findings
}

async fn units(config: &Config) -> Result<Vec<String>> {
    let units = Systemd::connect(&config.apply.bus).await?.operations().await?;
    let missing = config.operations.keys().filter(|name| !units.contains(&name.to_string()));
    let missing =
        missing.map(|name| format!("unit: {name} is enabled, but hatrack-op-{name}@.service is missing or masked"));
    let stray = units.iter().filter(|name| !config.operations.contains_key(name.as_str()));
    Ok(missing
        .chain(stray.map(|name| format!("unit: {name} is not enabled: remove hatrack-op-{name}@.service")))
        .collect())
}

async fn apply(config: &Config) -> Result<()> {
    let status = socket::call(&config.apply.socket, &Call::Query(Query::Status)).await?.status()?;
    ensure!(
        status.signers == config.signers && status.operations == config.operations,
        "hatrack-apply runs with other signers or operations than the configuration has: restart it"
    );
    ensure!(!status.stopped, "operations are stopped: `hatrack op resume` allows them");
    Ok(())
}

async fn keeper(config: &Config) -> Result<()> {
    let Some(keeper) = &config.keeper else { return Ok(()) };
    for machine in [&config.machine].into_iter().chain(&keeper.machines) {
        socket::call(&keeper.socket, &Call::Forward(machine.clone(), Query::Status)).await?.status()?;
    }
    Ok(())
}

async fn nats(config: &Config) -> Result<()> {
    if config.nats.is_some() {
        let nats = Nats::connect(config).await?;
        nats.check_streams().await?;
        nats.call(&config.machine, &Call::Query(Query::Status)).await?.status()?;
    }
    Ok(())
}
