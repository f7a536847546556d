//! `hatrack agents`.

use hatrack_api::{Agent, HatBinding};
use hatrack_society::health::Health;
use kube::ResourceExt;

use super::list;
use crate::args::Agents;
use crate::clock;
use crate::cluster::{Cluster, kubernetes};
use crate::exit::Exit;
use crate::output::Printer;
use crate::view::agents;

pub async fn run(options: &Agents, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let (mut found, namespace) = list::readable::<Agent>(&cluster, &options.namespace, printer).await?;
    found.retain(|agent| options.names.is_empty() || options.names.contains(&agent.name_any()));
    let bindings = match cluster.list_in::<HatBinding>(namespace).await {
        Err(error) if error.downcast_ref().is_some_and(kubernetes::Error::is_forbidden) => None,
        bindings => Some(bindings?),
    };
    let now = clock::now();
    let rows = agents::worst_first(&found, bindings.as_deref(), now);
    let health = |agent: &Agent| ("health", Health::of(agent, now).to_string().into());
    list::print_with(&found, health, &options.output, printer, |wide| agents::table(&rows, wide, now))?;
    printer.message(&agents::summary(&rows));
    list::report_ignored::<Agent>(&cluster, printer)?;
    Ok(list::report_not_found(&cluster, &options.names, &found, printer))
}
