//! The bridge: stands in on NATS for machines behind a radio. It has no key, so it can order nothing.

mod journal_copy;
mod remote;
mod replica;

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::select_all;
use hatrack_ops::config::Config;
use hatrack_transport::nats::{Nats, Stream};
use tokio::time::timeout;

use self::remote::Remote;
use crate::arguments::Bridge;

/// Time after which the last report is published again, for an operator that was away. It costs no airtime.
const REPUBLISH_INTERVAL: Duration = Duration::from_secs(30);

pub async fn run(config: &Config, options: &Bridge) -> Result<Infallible> {
    ensure!(config.nats.is_some(), "the bridge needs NATS: set hatrack.ops.nats.url");
    ensure!((1..=86400).contains(&options.period.get().as_secs()), "`--period` must be from 1s to 24h");
    for (index, name) in options.machines.iter().enumerate() {
        ensure!(
            *name != config.machine && !options.machines[..index].contains(name),
            "{name} is this machine, or is named twice: correct hatrack.mesh.machines"
        );
    }
    std::fs::create_dir_all(&options.state_dir)
        .with_context(|| format!("failed to create the folder `{}`", options.state_dir.display()))?;
    tokio::spawn(hatrack_service::systemd::report(String::new));
    tracing::info!("taking orders for the radio");
    // A connection for each, so that a permission that is missing for one machine stops no other.
    let stand_in = async |name| {
        let remote = Remote::new(&config.workspace, name, options);
        tokio::select! {
            never = remote.poll_regularly() => never,
            never = Nats::stay_connected(config, async |nats| Box::pin(session(&remote, nats)).await) => never,
        }
    };
    Ok(select_all(options.machines.iter().map(|name| Box::pin(stand_in(name)))).await.0)
}

async fn session(remote: &Remote<'_>, nats: &Nats) -> Result<Infallible> {
    if remote.replica.borrow().copy.is_lost() {
        let lines = nats.audited_lines(remote.name, journal_copy::MAX_SIZE).await?;
        remote.replica.send_modify(|replica| replica.copy.restore(lines));
    }
    tokio::select! {
        ended = nats.serve_queries(remote.name, async |query| remote.answer(&query).await) => ended,
        ended = nats.serve_queue(Stream::Orders, remote.name, async |token| remote.deliver(token).await) => ended,
        ended = publish(remote, nats) => ended,
    }
}

/// Publishes the report, and the lines that the stream lacks.
async fn publish(remote: &Remote<'_>, nats: &Nats) -> Result<Infallible> {
    let mut replica = remote.replica.subscribe();
    loop {
        let report = replica.borrow_and_update().report(remote.period);
        // A copy that the machine has not confirmed may be older than the stream.
        if let Some(report) = report {
            nats.publish_report(remote.name, &report).await?;
            let (_, last) = nats.last(Stream::Audit, remote.name.as_str()).await?.unwrap_or_default();
            let missing = replica.borrow().copy.after(&last).to_vec();
            for entry in &missing {
                nats.publish_line(remote.name, entry).await?;
            }
        }
        _ = timeout(REPUBLISH_INTERVAL, replica.changed()).await;
    }
}
