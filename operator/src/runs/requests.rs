//! The requests about the runs of one kind.

use std::fmt::Debug;
use std::path::PathBuf;
use std::time::Duration;

use hatrack_api::HatBinding;
use hatrack_api::run::Kind;
use hatrack_client::Decoded;
use k8s_openapi::NamespaceResourceScope;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::objects::Origin;
use super::state;
use crate::api_error::{ApiError, Reason, with_timeout};
use crate::client::client;
use crate::config;
use crate::metrics::Metrics;

pub trait Object: Resource<DynamicType = ()> + Serialize + DeserializeOwned + Clone + Debug {}

impl<K> Object for K where K: Resource<DynamicType = ()> + Serialize + DeserializeOwned + Clone + Debug {}

pub trait Namespaced: Object<Scope = NamespaceResourceScope> {}

impl<K: Object<Scope = NamespaceResourceScope>> Namespaced for K {}

#[derive(Clone)]
pub struct Requests {
    pub client: Client,
    pub timeout: Duration,
    pub kind: Kind,
    namespace: String,
}

impl Requests {
    /// Without a kubeconfig, it uses the account of its pod.
    pub fn new(kubeconfig: Option<PathBuf>, kind: Kind) -> Self {
        let api = config::Api { kubeconfig, ..config::Api::default() };
        let client = client(&api, Metrics::new().requests.clone());

        Self { client, timeout: api.request_timeout.get(), kind, namespace: kind.namespace().to_owned() }
    }

    /// The same for another namespace than that of the runs.
    pub fn within(&self, namespace: &str) -> Self {
        Self { namespace: namespace.to_owned(), ..self.clone() }
    }

    fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// An object of a cluster-scoped kind.
    pub async fn whole<K: Object>(&self, name: &str) -> Result<Option<K>, ApiError> {
        let found = with_timeout(self.timeout, Api::<Decoded<K>>::all(self.client.clone()).get_opt(name)).await?;
        found.map(Decoded::whole).transpose().map_err(ApiError::Unreadable)
    }

    pub async fn get_in<K: Namespaced>(&self, namespace: &str, name: &str) -> Result<Option<Decoded<K>>, ApiError> {
        with_timeout(self.timeout, Api::namespaced(self.client.clone(), namespace).get_opt(name)).await
    }

    /// A binding, but not a newer one of the same name.
    pub async fn binding(
        &self,
        namespace: &str,
        name: &str,
        uid: &str,
    ) -> Result<Option<Decoded<HatBinding>>, ApiError> {
        Ok(self.get_in(namespace, name).await?.filter(|binding| binding.uid().as_deref() == Some(uid)))
    }

    /// The binding of a run, while its hat is worn.
    pub async fn worn(&self, origin: &Origin) -> Result<Option<HatBinding>, ApiError> {
        let found = self.binding(&origin.namespace, &origin.name, &origin.uid).await?;
        Ok(found.map(Decoded::whole).transpose().map_err(ApiError::Unreadable)?.filter(state::is_worn))
    }

    pub async fn get<K: Namespaced>(&self, name: &str) -> Result<Option<K>, ApiError> {
        self.get_in(&self.namespace, name).await?.map(Decoded::or_rest).transpose().map_err(ApiError::Unreadable)
    }

    pub async fn list<K: Namespaced>(&self, params: &ListParams) -> Result<Vec<K>, ApiError> {
        let api = Api::<Decoded<K>>::namespaced(self.client.clone(), &self.namespace);
        let found = with_timeout(self.timeout, api.list(params)).await?;
        found.into_iter().map(|object| object.or_rest().map_err(ApiError::Unreadable)).collect()
    }

    pub async fn create<K: Namespaced>(&self, object: Value) -> Result<K, ApiError> {
        let object = serde_json::from_value(object).map_err(|error| ApiError::Unbuildable(error.into()))?;
        with_timeout(self.timeout, self.api().create(&PostParams::default(), &object)).await
    }

    /// Creates an object unless it exists.
    pub async fn ensure<K: Namespaced>(&self, name: &str, object: Value) -> Result<K, ApiError> {
        match self.get(name).await? {
            Some(existing) => Ok(existing),
            None => self.create(object).await,
        }
    }

    /// Merges fields into an object, unless that has changed since it was read.
    pub async fn patch<K: Namespaced>(&self, object: &K, mut fields: Value) -> Result<K, ApiError> {
        fields["metadata"]["resourceVersion"] = json!(object.resource_version());
        let (name, params) = (object.name_any(), PatchParams::default());
        with_timeout(self.timeout, self.api().patch(&name, &params, &Patch::Merge(fields))).await
    }

    /// Adds annotations that do not depend on the version that was read.
    pub async fn annotate<K: Namespaced>(&self, object: &K, annotations: Value) -> Result<K, ApiError> {
        let patch = Patch::Merge(json!({"metadata": {"uid": object.uid(), "annotations": annotations}}));

        with_timeout(self.timeout, self.api().patch(&object.name_any(), &PatchParams::default(), &patch)).await
    }

    pub async fn set_status<K: Namespaced>(&self, object: &K, status: Value) -> Result<K, ApiError> {
        let (name, patch) = (object.name_any(), Patch::Merge(json!({"status": status})));
        with_timeout(self.timeout, self.api().patch_status(&name, &PatchParams::default(), &patch)).await
    }

    /// Deletes an object with what it owns, but not a newer one of the same name.
    pub async fn delete<K: Namespaced>(&self, object: &K) -> Result<(), ApiError> {
        self.delete_with(object, DeleteParams::background()).await
    }

    /// The same without waiting for a kubelet.
    pub async fn delete_now<K: Namespaced>(&self, object: &K) -> Result<(), ApiError> {
        self.delete_with(object, DeleteParams::background().grace_period(0)).await
    }

    async fn delete_with<K: Namespaced>(&self, object: &K, params: DeleteParams) -> Result<(), ApiError> {
        let params = params.preconditions(Preconditions { uid: object.uid(), resource_version: None });
        let api = Api::<Decoded<K>>::namespaced(self.client.clone(), &object.namespace().unwrap_or_default());
        match with_timeout(self.timeout, api.delete(&object.name_any(), &params)).await {
            Err(error) if error.reason() != Reason::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}
