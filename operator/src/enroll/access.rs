//! The access of a machine to its own objects: the ClusterRole `hatrack:node:NAME` and its binding.

use std::time::Duration;

use hatrack_api::access::{self, node_role_name};
use hatrack_client::Decoded;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client};
use serde::de::DeserializeOwned;

use crate::api_error::{ApiError, with_timeout};

/// Field manager in `metadata.managedFields`.
const FIELD_MANAGER: &str = "hatrack-operator";

/// Reads and grants the access of machines.
pub struct Access {
    client: Client,
    timeout: Duration,
}

impl Access {
    pub fn new(client: Client, timeout: Duration) -> Self {
        Self { client, timeout }
    }

    /// Whether the ClusterRoleBinding exists.
    pub async fn has_binding(&self, node: &str) -> Result<bool, ApiError> {
        Ok(self.find::<ClusterRoleBinding>(&node_role_name(node)).await?.is_some())
    }

    /// Whether the ClusterRole exists.
    pub async fn has_role(&self, node: &str) -> Result<bool, ApiError> {
        Ok(self.find::<ClusterRole>(&node_role_name(node)).await?.is_some())
    }

    /// Reads an object by listing it. Unlike a GET, this fails if the kind does not exist.
    pub async fn find<K>(&self, name: &str) -> Result<Option<Decoded<K>>, ApiError>
    where
        K: kube::Resource<DynamicType = (), Scope = k8s_openapi::ClusterResourceScope>
            + Clone
            + DeserializeOwned
            + std::fmt::Debug,
    {
        let only = ListParams::default().fields(&format!("metadata.name={name}"));
        let found = with_timeout(self.timeout, Api::<Decoded<K>>::all(self.client.clone()).list(&only)).await?;
        Ok(found.items.into_iter().next())
    }

    /// Grants the access. Creates the binding first, because a role without a binding means that somebody removed the access.
    pub async fn grant(&self, node: &str) -> Result<(), ApiError> {
        let (role, binding) = access::node(node);
        let (name, params) = (node_role_name(node), PatchParams::apply(FIELD_MANAGER).force());
        let bindings: Api<ClusterRoleBinding> = Api::all(self.client.clone());
        with_timeout(self.timeout, bindings.patch(&name, &params, &Patch::Apply(binding))).await?;
        let roles: Api<ClusterRole> = Api::all(self.client.clone());
        with_timeout(self.timeout, roles.patch(&name, &params, &Patch::Apply(role))).await?;
        Ok(())
    }
}
