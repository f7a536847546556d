//! The lender's requests to its API server.

use std::fmt::Debug;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use hatrack_api::hat_binding::{FINALIZER, HatBindingSpec, Heartbeat, Wearer};
use hatrack_api::peer::{LENDERS, NAMESPACE};
use hatrack_api::{Hat, HatBinding};
use hatrack_client::kubeconfig::without_secrets;
use hatrack_client::{ClientCertificate, Decoded, connect_as_configured};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, ServiceAccount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, Config, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::account::Peer;

const FIELD_MANAGER: &str = "hatrack";

/// Without it, a request would wait forever on a connection that has died without an error.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Cluster {
    config: Config,
    client: Client,
    /// A client without a read timeout, because a watch is silent while nothing changes.
    watch_client: Client,
    certificate: Option<ClientCertificate>,
}

/// The bindings of peers, with the permissions of one of them.
pub struct Bindings(Api<Decoded<HatBinding>>);

fn connect(config: &Config) -> Result<Client> {
    connect_as_configured(config.clone()).map_err(without_secrets).context("failed to use the kubeconfig")
}

impl Cluster {
    pub fn connect(mut config: Config) -> Result<Self> {
        let watch_client = connect(&config)?;
        config.read_timeout = Some(READ_TIMEOUT);
        config.reset_reader_on_write = true;

        Ok(Self { client: connect(&config)?, watch_client, certificate: ClientCertificate::of(&config), config })
    }

    /// When the lender's own certificate expires, if that is soon.
    pub fn access_ends(&self) -> Option<Timestamp> {
        let ending = self.certificate.as_ref().filter(|certificate| certificate.ends_soon(Timestamp::now()));

        ending.map(|certificate| certificate.expires)
    }

    pub fn as_peer(&self, peer: &Peer) -> Result<Bindings> {
        let mut config = self.config.clone();
        config.auth_info.impersonate = Some(peer.user());

        Ok(Bindings(Api::namespaced(connect(&config)?, NAMESPACE)))
    }

    pub async fn peers(&self) -> Result<Vec<Peer>> {
        let api = Api::<ServiceAccount>::namespaced(self.client.clone(), NAMESPACE);
        let accounts = api.list(&ListParams::default()).await.context("failed to list peers")?;

        Ok(accounts.iter().filter_map(Peer::of).collect())
    }

    pub async fn bindings(&self) -> Result<Vec<Decoded<HatBinding>>> {
        let api = Api::namespaced(self.client.clone(), NAMESPACE);

        Ok(api.list(&ListParams::default()).await.context("failed to list bindings")?.items)
    }

    /// Without those that cannot be read, which the operator reports.
    pub async fn hats_with_a_port(&self) -> Result<Vec<Hat>> {
        let api = Api::<Decoded<Hat>>::all(self.client.clone());
        let hats = api.list(&ListParams::default()).await.context("failed to list hats")?;

        Ok(hats.into_iter().filter_map(|hat| hat.whole().ok()).filter(|hat| hat.spec.port.is_some()).collect())
    }

    /// An object of a cluster-scoped kind.
    pub async fn get<K>(&self, name: &str) -> Result<K>
    where
        K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
    {
        let found = Api::<Decoded<K>>::all(self.client.clone()).get(name).await;

        Ok(found.with_context(|| format!("failed to get the {} {name}", K::kind(&())))?.or_rest()?)
    }

    /// An item whenever a peer or one of its bindings may have changed. It never ends.
    pub fn changes(&self) -> BoxStream<'static, ()> {
        let accounts = Api::<ServiceAccount>::namespaced(self.watch_client.clone(), NAMESPACE);
        let bindings = Api::<Decoded<HatBinding>>::namespaced(self.watch_client.clone(), NAMESPACE);

        let accounts = watcher(accounts, watcher::Config::default()).default_backoff().map(drop);
        let bindings = watcher(bindings, watcher::Config::default()).default_backoff().map(drop);
        stream::select(accounts, bindings).boxed()
    }

    pub async fn publish(&self, host: &str, invitation: &str) -> Result<()> {
        let api = Api::<ConfigMap>::namespaced(self.client.clone(), NAMESPACE);
        let patch = Patch::Merge(json!({"data": {host: invitation}}));

        api.patch(LENDERS, &PatchParams::default(), &patch).await.context("failed to publish the address for peers")?;
        Ok(())
    }
}

impl Bindings {
    /// Returns the UID. The binding names no service account, so the operator grants no role.
    pub async fn request(self, name: &str, hat: &str, spiffe_id: String, grace: Duration) -> Result<String> {
        let now = Some(Time(Timestamp::now()));
        let spec = HatBindingSpec {
            hat: hat.to_owned(),
            wearer: Wearer { spiffe_id, service_account_ref: None },
            heartbeat: Some(Heartbeat { at: now.clone(), grace_seconds: grace.as_secs().try_into()? }),
            requested_at: now,
            ..HatBindingSpec::default()
        };
        let mut binding = HatBinding::new(name, spec);
        binding.finalizers_mut().push(FINALIZER.to_owned());

        let api = Api::<HatBinding>::namespaced(self.0.into_client(), NAMESPACE);
        let params = PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };
        let created = api.create(&params, &binding).await.context("failed to create the binding")?;
        created.uid().context("the binding has no UID")
    }

    pub async fn beat(&self, binding: &HatBinding) -> Result<()> {
        self.patch_heartbeat(binding, json!({"at": Time(Timestamp::now())})).await
    }

    pub async fn end_heartbeat(&self, binding: &HatBinding) -> Result<()> {
        self.patch_heartbeat(binding, Value::Null).await
    }

    async fn patch_heartbeat(&self, binding: &HatBinding, heartbeat: Value) -> Result<()> {
        if binding.spec.heartbeat.is_none() {
            return Ok(());
        }

        let is_beat = !heartbeat.is_null();
        let patch = Patch::Merge(json!({"metadata": {"uid": binding.uid()}, "spec": {"heartbeat": heartbeat}}));
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        match self.0.patch(&binding.name_any(), &params, &patch).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
            // An older program has dropped the heartbeat.
            Err(kube::Error::Api(status))
                if is_beat && status.is_invalid() && !status.message.contains("denied request") =>
            {
                Ok(())
            }
            patched => patched.map(drop).context("failed to write the heartbeat"),
        }
    }

    /// Deletes a binding, but not a newer one of the same name.
    pub async fn release(&self, binding: &Decoded<HatBinding>) -> Result<()> {
        let preconditions = Preconditions { uid: binding.uid(), resource_version: None };
        let params = DeleteParams { preconditions: Some(preconditions), ..DeleteParams::default() };

        match self.0.delete(&binding.name_any(), &params).await {
            Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => Ok(()),
            deleted => deleted.map(drop).context("failed to delete the binding"),
        }
    }
}
