//! `hatrack signals`.

use hatrack_api::{Agent, Pheromone, Umwelt};
use hatrack_society::signals::{Decay, Senses, strongest_first};

use super::list;
use crate::args::Signals;
use crate::clock;
use crate::cluster::Cluster;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::output::Printer;
use crate::view::signals;

pub async fn run(options: &Signals, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let mut all = match &options.agent {
        Some(name) => sensed(&cluster, &list::one(&cluster, &options.namespace, name, printer).await?).await?,
        None => list::readable(&cluster, &options.namespace, printer).await?.0,
    };
    for signal in &mut all {
        signal.metadata.managed_fields = None;
    }
    let now = clock::now();
    let selected = all.iter().filter(|signal| options.type_.as_ref().is_none_or(|wanted| *wanted == signal.spec.type_));
    let found: Vec<Pheromone> = strongest_first(selected, now).into_iter().cloned().collect();
    let intensity = |signal: &Pheromone| ("intensity", Decay::of(signal).intensity(now).into());
    list::print_with(&found, intensity, &options.output, printer, |wide| signals::table(&found, wide, now))?;
    printer.message(&format!("{} {}", found.len(), if found.len() == 1 { "signal" } else { "signals" }));
    list::report_ignored::<Pheromone>(&cluster, printer)?;
    Ok(Exit::Success)
}

async fn sensed(cluster: &Cluster, agent: &Agent) -> anyhow::Result<Vec<Pheromone>> {
    let namespace = agent.metadata.namespace.as_deref();
    let (umwelts, mut signals) = tokio::try_join!(cluster.list_in::<Umwelt>(namespace), cluster.list_in(namespace))?;
    let senses = Senses::of(agent, &umwelts).map_err(|missing| {
        CommandError::refused(missing.to_string(), "create it, or correct spec.umwelt of the agent")
    })?;
    signals.retain(|signal| senses.include(signal));
    Ok(signals)
}
