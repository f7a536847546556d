//! The Lease that lets one update run at a time.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context as _, Result};
use hatrack_api::SYSTEM_NAMESPACE;
use hatrack_client::Decoded;
use hatrack_service::error::refusal;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::Api;
use kube::api::PostParams;
use tokio::sync::Mutex;

use crate::cluster::{REQUEST_TIME, readable};
use crate::process::within;

/// The Leases of machines are in the same namespace. Their names have no dot.
const NAME: &str = "hatrack.update";
const SECONDS: i32 = 60;
const RENEWAL: Duration = Duration::from_secs(10);

pub struct UpdateLease {
    /// Two writes of this run at once would conflict.
    api: Mutex<Api<Lease>>,
    holder: String,
}

impl UpdateLease {
    pub fn new(api: Api<Lease>) -> Self {
        let computer = nix::unistd::gethostname().unwrap_or_default();
        Self { api: Mutex::new(api), holder: format!("process {} on {}", std::process::id(), computer.display()) }
    }

    /// Fails if another run holds it. It writes nothing.
    pub async fn check(&self) -> Result<()> {
        within(REQUEST_TIME, self.available(&*self.api.lock().await)).await.map(drop)
    }

    /// Takes or renews it.
    pub async fn hold(&self) -> Result<()> {
        self.write(Some(self.holder.clone())).await
    }

    /// A renewal may fail while a server restarts. No machine is begun without one that has succeeded.
    pub async fn renew(&self) -> Infallible {
        loop {
            tokio::time::sleep(RENEWAL).await;
            _ = self.hold().await;
        }
    }

    /// If this fails, it expires.
    pub async fn release(&self) {
        _ = self.write(None).await;
    }

    async fn available(&self, api: &Api<Lease>) -> Result<Option<Lease>> {
        let api = Api::<Decoded<Lease>>::namespaced(api.clone().into_client(), SYSTEM_NAMESPACE);
        let lease = api.get_opt(NAME).await.context("cannot read the Lease of updates")?.map(readable).transpose()?;
        if let Some(LeaseSpec { holder_identity: Some(holder), renew_time: Some(renewed), .. }) =
            lease.as_ref().and_then(|it| it.spec.as_ref())
            && *holder != self.holder
            && Timestamp::now().duration_since(renewed.0) < SignedDuration::from_secs(SECONDS.into())
        {
            let hint = format!("wait for it; if it was killed, its Lease expires within {SECONDS} seconds");
            return Err(refusal(format!("another update is running: {holder}"), hint));
        }
        Ok(lease)
    }

    async fn write(&self, holder_identity: Option<String>) -> Result<()> {
        let api = self.api.lock().await;
        within(REQUEST_TIME, async {
            let mut lease = self.available(&api).await?.unwrap_or_default();
            lease.spec = Some(LeaseSpec {
                holder_identity,
                lease_duration_seconds: Some(SECONDS),
                renew_time: Some(MicroTime(Timestamp::now())),
                ..LeaseSpec::default()
            });
            let written = match lease.metadata.name.replace(NAME.to_owned()) {
                Some(_) => api.replace(NAME, &PostParams::default(), &lease).await,
                None => api.create(&PostParams::default(), &lease).await,
            };
            written.map(drop).context("cannot write the Lease of updates")
        })
        .await
    }
}
