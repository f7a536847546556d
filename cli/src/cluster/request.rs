//! A new request for a hat.

use std::time::Duration;

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::{DeviceCount, HatBindingSpec, Heartbeat, ServiceAccountRef, Wearer};
use hatrack_api::run::Run;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::clock;

#[derive(Debug, Clone, Default)]
pub struct HatRequest {
    pub namespace: String,
    /// Name of the binding. If absent, it is generated from the name of the hat.
    pub name: Option<String>,
    pub hat: String,
    /// SPIFFE id of the wearer.
    pub spiffe_id: String,
    /// Service account that gets the authority.
    pub account: Option<ServiceAccountRef>,
    /// The only node on which the hat may be worn.
    pub node: Option<String>,
    /// Lower counts than those of the hat.
    pub devices: Vec<DeviceCount>,
    /// A shorter term than that of the hat, in seconds.
    pub term: Option<i64>,
    pub tunnel_key: Option<String>,
    pub run: Option<Run>,
    /// How long the heartbeat may stop. Without it, the binding has none.
    pub grace: Option<Duration>,
}

impl HatRequest {
    pub fn binding(&self) -> HatBinding {
        let wearer = Wearer { spiffe_id: self.spiffe_id.clone(), service_account_ref: self.account.clone() };
        let requested_at = Some(Time(clock::now()));
        let heartbeat = self.grace.map(|grace| Heartbeat {
            at: requested_at.clone(),
            grace_seconds: grace.as_secs().try_into().unwrap_or(i64::MAX),
        });
        let spec = HatBindingSpec {
            hat: self.hat.clone(),
            wearer,
            node_name: self.node.clone(),
            devices: self.devices.clone(),
            term_seconds: self.term,
            tunnel_key: self.tunnel_key.clone(),
            run: self.run.clone(),
            heartbeat,
            requested_at,
            ..HatBindingSpec::default()
        };
        let mut binding = HatBinding::new("", spec);
        binding.metadata.name.clone_from(&self.name);
        binding.metadata.generate_name = self.name.is_none().then(|| format!("{}-", self.hat));
        binding
    }
}
