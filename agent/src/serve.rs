//! The content of `/metrics` and `/readyz`.
//!
//! The agent is ready while the ClusterNode is up to date and the Lease is renewed.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hatrack_discover::root::Root;
use hatrack_service::endpoints::Endpoints;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::clock::{Clock, since_boot};
use crate::enroll::CertificateStatus;
use crate::lease::LeaseStatus;
use crate::metrics::{Metrics, Values};
use crate::node_store::NodeStore;
use crate::observe::{Activity, Observation};
use crate::ownership::Ownership;
use crate::publish::PublishStatus;
use crate::shares;
use crate::state::writer::SaveStatus;
use crate::wear::WearStatus;

/// A scan takes milliseconds. One that takes longer than this hangs in a driver.
const SCAN_HANGS: Duration = Duration::from_mins(1);

/// How long a scrape waits for measurements. Prometheus gives up after 10 s by default.
const MEASUREMENT_HANGS: Duration = Duration::from_secs(5);

/// The state of all tasks.
pub struct View {
    pub observations: watch::Receiver<Option<Arc<Observation>>>,
    pub activity: watch::Receiver<Activity>,
    pub node: NodeStore,
    pub publish: watch::Receiver<PublishStatus>,
    pub lease: watch::Receiver<LeaseStatus>,
    pub wear: watch::Receiver<WearStatus>,
    pub lease_duration: Duration,
    pub save: watch::Receiver<SaveStatus>,
    pub certificate: watch::Receiver<CertificateStatus>,
    pub clock: Arc<Clock>,
    pub metrics: Arc<Metrics>,
    /// The root of the scanned machine.
    pub root: PathBuf,
}

impl View {
    /// Whether this machine owns its ClusterNode.
    pub fn ownership(&self) -> Ownership {
        let observation = self.observations.borrow().clone();
        let ours = observation.as_ref().and_then(|observation| observation.inventory().hardware_id.as_deref());
        Ownership::of(&self.node.get(), ours)
    }

    /// `None` if the measurement fails or hangs.
    async fn measure<T: Send + 'static>(
        &self,
        what: &str,
        measure: impl FnOnce(&Metrics, &Root) -> T + Send + 'static,
    ) -> Option<T> {
        let (metrics, root) = (Arc::clone(&self.metrics), Root::at(&self.root));
        let measured = timeout(MEASUREMENT_HANGS, spawn_blocking(move || measure(&metrics, &root))).await;
        let ended = measured.inspect_err(|_| tracing::warn!("failed to measure {what} within {MEASUREMENT_HANGS:?}"));
        ended.ok()?.inspect_err(|error| tracing::error!(%error, "failed to measure {what}")).ok()
    }

    fn lease_age(&self) -> Option<Duration> {
        self.lease.borrow().renewed.map(|renewal| since_boot().saturating_sub(renewal.sent))
    }

    fn values(&self) -> Values {
        let observation = self.observations.borrow().clone();
        let devices = observation.as_ref().map(|observation| observation.inventory().devices.as_slice());
        Values {
            devices: devices.unwrap_or_default().iter().map(|device| (device.class, device.health.state)).collect(),
            hats: self.wear.borrow().worn.iter().flatten().map(|hat| hat.state).collect(),
            registered: matches!(&*self.publish.borrow(), PublishStatus::UpToDate),
            lease_age: self.lease_age().map_or(f64::NAN, |age| age.as_secs_f64()),
            clock_skew: self.clock.skew().map_or(f64::NAN, |skew| skew.as_secs_f64()),
            certificate_expires: self
                .certificate
                .borrow()
                .expires
                .map_or(f64::NAN, |at| at.as_duration().as_secs_f64()),
            state_kept: self.save.borrow().failure.is_none(),
        }
    }
}

impl Endpoints for View {
    /// Measures on other threads, because reading the files can take a while.
    async fn metrics(&self) -> Result<String, std::fmt::Error> {
        let observation = self.observations.borrow().clone();
        let host = self.measure("the machine", |metrics, root| {
            if metrics.host.measure(root) {
                metrics.upkeep.measure(root);
            }
        });
        let cards = self.measure("GPUs and accelerators", move |metrics, root| {
            let devices = observation.as_ref().map(|observation| observation.inventory().devices.as_slice());
            metrics.cards.measure(root, devices.unwrap_or_default())
        });
        let (_, cards) = tokio::join!(host, cards);
        self.metrics.cards.show(&cards.unwrap_or_default(), &shares::sums(&self.node.get()));
        if let Some(observation) = &*self.observations.borrow() {
            self.metrics.batteries.show(&observation.inventory().devices);
        }
        self.metrics.text(&self.values())
    }

    fn problems(&self) -> Vec<String> {
        let mut doubts = Vec::new();
        if let Some(why) = &self.certificate.borrow().failure {
            doubts.push(format!("the certificate is missing or was not renewed: {why}"));
        }
        match &*self.publish.borrow() {
            PublishStatus::UpToDate => {}
            PublishStatus::Waiting(why) | PublishStatus::Failed(why) => doubts.push(format!("not registered: {why}")),
        }
        let lease = self.lease.borrow().clone();
        if self.lease_age().is_none_or(|age| age >= self.lease_duration) {
            let why = lease.failure.unwrap_or_else(|| self.ownership().to_string());
            doubts.push(format!("the Lease is not renewed: {why}"));
        }
        if let Some(since) = self.activity.borrow().scanning_since
            && since.elapsed() > SCAN_HANGS
        {
            doubts.push(format!("the hardware scan has been running for {:?}", since.elapsed()));
        }
        doubts
    }
}
