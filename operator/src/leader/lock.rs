//! One Lease, as a lock that expires.

use std::time::Duration;

use hatrack_api::SYSTEM_NAMESPACE;
use hatrack_client::Decoded;
use hatrack_service::clock::since_boot;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::Api;
use kube::api::{PatchParams, PostParams};
use serde_json::json;

use crate::api_error::{ApiError, Reason, with_timeout};
use crate::client::json_patch;
use crate::config::Config;

#[derive(Clone)]
pub struct LeaseLock {
    leases: Api<Lease>,
    name: String,
    identity: String,
    duration: Duration,
    timeout: Duration,
    /// The Lease after its last change, and when that was seen.
    seen: Option<(Lease, Duration)>,
}

impl LeaseLock {
    pub fn new(name: &str, identity: &str, config: &Config, client: kube::Client) -> Self {
        Self {
            leases: Api::namespaced(client, SYSTEM_NAMESPACE),
            name: name.to_owned(),
            identity: identity.to_owned(),
            duration: config.leader.duration.get(),
            timeout: config.api.request_timeout.get().min(config.leader.deadline.get()),
            seen: None,
        }
    }

    /// The holder that was last seen, unless it is this operator.
    pub fn other_holder(&self) -> Option<&str> {
        holder(&self.seen.as_ref()?.0).filter(|holder| *holder != self.identity)
    }

    /// Reads the Lease, to know when it expires.
    pub async fn observe(&mut self) -> Result<(), ApiError> {
        if let Some(lease) = read(&self.leases, &self.name, self.timeout).await? {
            self.remember(lease);
        }
        Ok(())
    }

    /// Takes the Lease if it is free, or renews it. Returns whether this operator holds it.
    pub async fn take_or_renew(&mut self) -> Result<bool, ApiError> {
        let known = read(&self.leases, &self.name, self.timeout).await?;
        if let Some(lease) = &known {
            let is_mine = self.remember(lease.clone());
            if !is_mine && !self.is_free() {
                return Ok(false);
            }
        }

        let mine = self.renewed(known.as_ref());
        let params = PostParams::default();
        let written = match known {
            Some(_) => with_timeout(self.timeout, self.leases.replace(&self.name, &params, &mine)).await,
            None => with_timeout(self.timeout, self.leases.create(&params, &mine)).await,
        };

        if written.as_ref().is_err_and(|failure| failure.reason() == Reason::Conflict) {
            self.seen = None;
        }
        Ok(self.remember(written?))
    }

    /// Fails if another operator holds the Lease. Unlike an update, the patch does not conflict with a renewal that is still under way.
    pub async fn release(&self) -> Result<(), ApiError> {
        let path = "/spec/holderIdentity";
        let operations = json!([{"op": "test", "path": path, "value": self.identity}, {"op": "remove", "path": path}]);
        let patch = json_patch(operations)?;

        with_timeout(self.timeout, self.leases.patch_metadata(&self.name, &PatchParams::default(), &patch))
            .await
            .map(drop)
    }

    /// Stores the Lease if it has changed. Returns whether this operator holds it.
    fn remember(&mut self, lease: Lease) -> bool {
        let mine = holder(&lease) == Some(self.identity.as_str());
        let is_known = self.seen.as_ref().is_some_and(|(seen, _)| seen.spec == lease.spec);
        if !is_known {
            self.seen = Some((lease, since_boot()));
        }
        mine
    }

    /// Whether the Lease has no holder or has expired.
    fn is_free(&self) -> bool {
        let Some((lease, since)) = &self.seen else { return false };
        let seconds = lease.spec.as_ref().and_then(|spec| spec.lease_duration_seconds).unwrap_or_default();
        let lasts = u64::try_from(seconds).map_or(self.duration, Duration::from_secs);
        holder(lease).is_none() || since_boot().saturating_sub(*since) > lasts.max(self.duration)
    }

    /// The Lease with this operator as its holder.
    fn renewed(&self, lease: Option<&Lease>) -> Lease {
        let before = lease.and_then(|lease| lease.spec.clone()).unwrap_or_default();
        let now = MicroTime(Timestamp::now());
        let is_mine = before.holder_identity.as_deref() == Some(self.identity.as_str());
        let spec = LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: Some(seconds(self.duration)),
            acquire_time: if is_mine { before.acquire_time.clone() } else { Some(now.clone()) },
            lease_transitions: Some(before.lease_transitions.unwrap_or(0).saturating_add(i32::from(!is_mine))),
            renew_time: Some(now),
            ..before
        };
        let new = || ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() };
        let metadata = lease.map_or_else(new, |lease| lease.metadata.clone());
        Lease { metadata, spec: Some(spec) }
    }
}

/// Times that cannot be read are left out. The election compares none with a clock, and the next leader replaces them.
async fn read(leases: &Api<Lease>, name: &str, timeout: Duration) -> Result<Option<Lease>, ApiError> {
    let leases = Api::<Decoded<Lease>>::namespaced(leases.clone().into_client(), SYSTEM_NAMESPACE);
    with_timeout(timeout, leases.get_opt(name)).await?.map(Decoded::or_rest).transpose().map_err(ApiError::Unreadable)
}

fn holder(lease: &Lease) -> Option<&str> {
    lease.spec.as_ref()?.holder_identity.as_deref().filter(|holder| !holder.is_empty())
}

/// Whole seconds, at least one, as the API requires.
fn seconds(duration: Duration) -> i32 {
    i32::try_from(duration.as_secs()).unwrap_or(i32::MAX).max(1)
}
