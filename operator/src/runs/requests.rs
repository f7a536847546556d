//! The requests of the controller of runs.

use std::fmt::Debug;
use std::time::Duration;

use hatrack_api::{HatBinding, run};
use hatrack_client::Decoded;
use k8s_openapi::NamespaceResourceScope;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::api_error::{ApiError, Reason, with_timeout};

pub trait Object: Resource<DynamicType = ()> + Serialize + DeserializeOwned + Clone + Debug {}

impl<K> Object for K where K: Resource<DynamicType = ()> + Serialize + DeserializeOwned + Clone + Debug {}

pub trait Namespaced: Object<Scope = NamespaceResourceScope> {}

impl<K: Object<Scope = NamespaceResourceScope>> Namespaced for K {}

pub struct Requests {
    pub client: Client,
    pub timeout: Duration,
}

impl Requests {
    fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), run::NAMESPACE)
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

    /// An object in the namespace of runs.
    pub async fn get<K: Namespaced>(&self, name: &str) -> Result<Option<K>, ApiError> {
        self.get_in(run::NAMESPACE, name).await?.map(Decoded::or_rest).transpose().map_err(ApiError::Unreadable)
    }

    pub async fn list<K: Namespaced>(&self, params: &ListParams) -> Result<Vec<K>, ApiError> {
        let api = Api::<Decoded<K>>::namespaced(self.client.clone(), run::NAMESPACE);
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

    pub async fn set_status<K: Namespaced>(&self, object: &K, status: Value) -> Result<K, ApiError> {
        let (name, patch) = (object.name_any(), Patch::Merge(json!({"status": status})));
        with_timeout(self.timeout, self.api().patch_status(&name, &PatchParams::default(), &patch)).await
    }

    /// Deletes an object with what it owns, but not a newer one of the same name.
    pub async fn delete<K: Namespaced>(&self, object: &K) -> Result<(), ApiError> {
        let params =
            DeleteParams::background().preconditions(Preconditions { uid: object.uid(), resource_version: None });
        let api = Api::<Decoded<K>>::namespaced(self.client.clone(), &object.namespace().unwrap_or_default());
        match with_timeout(self.timeout, api.delete(&object.name_any(), &params)).await {
            Err(error) if error.reason() != Reason::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}
