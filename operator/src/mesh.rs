//! Writes the reports of machines behind a radio, which their bridges publish on NATS, to `status.mesh`.
//!
//! Nothing else is written, and nothing is decided by that field. A bridge repeats its last report, so one that is dropped comes again.

use std::collections::HashMap;
use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use futures::StreamExt;
use hatrack_api::cluster_node::MeshReport;
use hatrack_api::{ClusterNode, GROUP, VERSION};
use hatrack_client::Decoded;
use hatrack_service::log::FailureLog;
use hatrack_service::untrusted::clean_to;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Api;
use kube::api::Patch;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use crate::announce::nats::connect;
use crate::api_error::with_timeout;
use crate::client::apply;
use crate::clock::now;
use crate::context::Context;
use crate::observe::ClusterState;

const FIELD_MANAGER: &str = "hatrack-operator-mesh";

/// Largest report, in bytes.
const MAX_SIZE: usize = 2 << 10;

/// Shortest time between two writes for one node.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

pub struct ReportWriter {
    context: Context,
    /// The subjects, without the name of the machine.
    prefix: String,
    written: HashMap<String, Instant>,
    /// By node, the last time that its bridge has named, and the one that stands for it.
    heard: HashMap<String, (Time, Time)>,
}

impl ReportWriter {
    /// `None` unless the configuration asks for reports.
    pub fn new(context: &Context) -> Option<Self> {
        let prefix = format!("ops.report.{}.", context.config.nats.mesh_workspace.as_ref()?);
        Some(Self { context: context.clone(), prefix, written: HashMap::new(), heard: HashMap::new() })
    }

    /// Runs until it is aborted.
    pub async fn run(mut self) {
        _ = self.context.cache.subscribe().wait_for(ClusterState::is_synced).await;
        let (mut backoff, mut failures) = (self.context.config.backoff.start(), FailureLog::default());
        loop {
            let Err(error) = Box::pin(self.listen()).await;
            failures.log(
                "failed to listen for reports by radio",
                error.as_ref(),
                Some("see `nats` in the configuration"),
            );
            sleep(backoff.next_delay()).await;
        }
    }

    /// The client connects and subscribes again by itself.
    async fn listen(&mut self) -> Result<Infallible> {
        let nats = &self.context.config.nats;
        let client = timeout(nats.timeout.get(), connect(nats, nats.timeout.get())).await??;
        let mut messages = client.subscribe(format!("{}*", self.prefix)).await?;
        tracing::info!("listening for reports by radio");
        let mut failures = FailureLog::default();
        while let Some(message) = messages.next().await {
            let name = message.subject.strip_prefix(&self.prefix).unwrap_or_default();
            if let Err(error) = self.write(name, &message.payload).await {
                let error = anyhow::anyhow!(clean_to(&format!("{name}: {error:#}"), 500));
                failures.log("dropped a report by radio", error.as_ref(), None);
            }
        }
        bail!("the subscription has ended")
    }

    async fn write(&mut self, name: &str, payload: &[u8]) -> Result<()> {
        ensure!(payload.len() <= MAX_SIZE, "the report has more than {MAX_SIZE} bytes");
        let mut report: MeshReport = serde_json::from_slice(payload).context("failed to parse the report")?;
        let world = self.context.cache.world();
        let node = world.node(name).filter(|node| node.is_registered());
        let node = &node.context("it has no ClusterNode: apply the one of `nix build .#nodes`")?.node;
        ensure!(node.spec.revoked != Some(true), "it is revoked");
        // A time in the future would keep a silent machine heard, also if each repetition counted as of now.
        let known = self.heard.remove(name).filter(|(named, _)| *named == report.heard_at);
        let times = known.unwrap_or_else(|| (report.heard_at.clone(), Time(report.heard_at.0.min(now().wall))));
        report.heard_at = times.1.clone();
        self.heard.insert(name.to_owned(), times);
        self.written.retain(|_, at| at.elapsed() < WRITE_INTERVAL);
        if self.written.contains_key(name)
            || node.status.as_ref().and_then(|status| status.mesh.as_ref()) == Some(&report)
        {
            return Ok(());
        }
        self.written.insert(name.to_owned(), Instant::now());
        let object = Patch::Apply(json!({
            "apiVersion": format!("{GROUP}/{VERSION}"), "kind": "ClusterNode", "metadata": {"name": name},
            "status": {"mesh": report},
        }));
        let nodes: Api<Decoded<ClusterNode>> = Api::all(self.context.client.clone());
        let limit = self.context.config.api.request_timeout.get();
        with_timeout(limit, nodes.patch_status(name, &apply(FIELD_MANAGER), &object)).await?;
        Ok(())
    }
}
