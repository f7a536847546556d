//! The task that finds the overused cards.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hatrack_discover::gauges::devices::DeviceGauges;
use hatrack_discover::gauges::measurement::Measurements;
use hatrack_discover::root::Root;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::{Overused, overused, sums};
use crate::node_store::CachedNode;
use crate::observe::Observation;

/// Measures the cards while any has a share.
pub struct Monitor {
    pub root: PathBuf,
    /// That of the measurements by NVML.
    pub period: Duration,
    pub node: watch::Receiver<CachedNode>,
    pub observations: watch::Receiver<Option<Arc<Observation>>>,
    pub nvml: watch::Receiver<Measurements>,
    pub overused: watch::Sender<Overused>,
}

impl Monitor {
    /// Runs until the task is dropped.
    pub async fn run(mut self) {
        let mut gauges = DeviceGauges::default();

        loop {
            let before = sums(&self.node.borrow_and_update());
            if before.is_empty() {
                self.publish(Overused::new());
                if self.node.changed().await.is_err() {
                    return;
                }
                continue;
            }

            sleep(self.period).await;
            let measured;
            (gauges, measured) = self.measure(gauges).await;

            let now = sums(&self.node.borrow());
            self.publish(overused(&measured, &before, now));
        }
    }

    /// It takes at most 3 s, on another thread.
    async fn measure(&self, mut gauges: DeviceGauges) -> (DeviceGauges, Measurements) {
        let root = Root::at(&self.root);
        let observation = self.observations.borrow().clone();
        let nvml = self.nvml.borrow().clone();

        let measured = spawn_blocking(move || {
            let devices = observation.as_ref().map(|observation| observation.inventory().devices.as_slice());
            let measured = gauges.sample(&root, devices.unwrap_or_default(), &nvml, Instant::now());
            (gauges, measured)
        });
        measured
            .await
            .inspect_err(|error| tracing::error!(%error, "failed to measure shared cards"))
            .unwrap_or_default()
    }

    fn publish(&self, overused: Overused) {
        self.overused.send_if_modified(|known| std::mem::replace(known, overused) != *known);
    }
}
