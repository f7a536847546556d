//! `hatrack signal`.

use hatrack_api::pheromone::{Pheromone, PheromoneSpec};

use crate::args::Signal;
use crate::cluster::Cluster;
use crate::cluster::kind::Kind;
use crate::exit::Exit;
use crate::identity;
use crate::output::Printer;

pub async fn run(options: Signal, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let namespace = options.namespace.as_deref().unwrap_or_else(|| cluster.namespace());
    let spec = PheromoneSpec {
        type_: options.type_,
        source: identity::author(&cluster, namespace).await?,
        target: options.to,
        payload: options.payload.unwrap_or_default(),
        emitted_at: None,
        initial_intensity: options.intensity,
        half_life_minutes: options.half_life.as_secs_f64() / 60.0,
    };
    printer.ok(&emit(&cluster, namespace, spec).await?);
    Ok(Exit::Success)
}

/// Emits a signal, and says so.
pub async fn emit(cluster: &Cluster, namespace: &str, spec: PheromoneSpec) -> anyhow::Result<String> {
    let signal = Pheromone::new("signal-", spec);
    let signal = match cluster {
        Cluster::Folder(folder) => folder.emit(namespace, signal)?,
        Cluster::Kubernetes(kubernetes) => kubernetes.create_in(namespace, signal).await?,
    };
    Ok(format!("emitted {} as {}", signal.spec.type_, signal.key()))
}
