//! What `TCP_NODELAY` saves a short command: the connection of hatrack's programs beside kube's own.

use std::time::{Duration, Instant};

use anyhow::Result;
use hatrack_client::{connect_as_configured, kubeconfig};
use hatrack_testbed::ControlPlane;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Client;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::json;

use crate::sample::Sample;
use crate::table::Table;

const ROUNDS: usize = 50;

pub(crate) async fn measure(table: &mut Table, plane: &ControlPlane) -> Result<()> {
    let file = plane.kubeconfig_for(&plane.admin_identity()?)?;
    let config = kubeconfig::load(kubeconfig::read(&file)?, None).await?;
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        ours.push(command(connect_as_configured(config.clone())?).await?);
        theirs.push(command(Client::try_from(config.clone())?).await?);
    }
    let (ours, theirs) = (Sample::from_times(ours).median(), Sample::from_times(theirs).median());
    let baseline = format!("{theirs:.1} ms with kube's own connection: {:.1} times as long", theirs / ours);
    table.beside("connect, list and write, median", format!("{ours:.1} ms"), baseline);
    Ok(())
}

/// The time of a list and a write on a new connection.
async fn command(client: Client) -> Result<Duration> {
    let objects = Api::<ConfigMap>::default_namespaced(client);
    let empty = Patch::Apply(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "bare"}}));
    let start = Instant::now();
    objects.list(&ListParams::default()).await?;
    objects.patch("bare", &PatchParams::apply("hatrack-bench"), &empty).await?;
    Ok(start.elapsed())
}
