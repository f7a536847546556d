//! Changes to a node in Kubernetes, and its removal.

use hatrack_api::cluster_node::NodeLease;
use hatrack_api::{ClusterNode, SYSTEM_NAMESPACE, access};
use hatrack_client::Decoded;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::{DeleteParams, Patch, PatchParams, Preconditions};
use kube::{Api, ResourceExt};

use super::{Error, FIELD_MANAGER, Kubernetes, delete, failed};
use crate::cluster::node_change::NodeChange;

impl Kubernetes {
    pub async fn change_node(&self, node: &ClusterNode, change: NodeChange) -> Result<(), Error> {
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let patch = Patch::Merge(change.patch(node));
        let patched = self.api::<ClusterNode>().patch(&node.name_any(), &params, &patch).await;
        patched.map(drop).map_err(failed("change the node"))
    }

    /// Removes a node, and returns the kinds of the deleted objects. Access is deleted first, so that the agent cannot create the node
    /// again, and the node itself last, so that an interrupted removal can be repeated.
    pub async fn remove_node(&self, node: &ClusterNode) -> Result<Vec<&'static str>, Error> {
        const ACCESS: &str = "remove the access of the node";
        let name = node.name_any();
        let role = access::node_role_name(&name);
        let bindings: Api<ClusterRoleBinding> = Api::all(self.client.clone());
        let roles: Api<ClusterRole> = Api::all(self.client.clone());
        let leases: Api<Decoded<NodeLease>> = Api::namespaced(self.client.clone(), SYSTEM_NAMESPACE);
        let preconditions = Preconditions { uid: node.uid(), resource_version: None };
        let this_node = DeleteParams { preconditions: Some(preconditions), ..DeleteParams::default() };
        let any = DeleteParams::default();
        let mut removed = Vec::new();
        for (kind, is_removed) in [
            ("ClusterRoleBinding", delete(&bindings, &role, &any, ACCESS).await?),
            ("ClusterRole", delete(&roles, &role, &any, ACCESS).await?),
            ("Lease", delete(&leases, &name, &any, "remove the Lease of the node").await?),
            ("ClusterNode", delete(&self.api::<ClusterNode>(), &name, &this_node, "remove the node").await?),
        ] {
            removed.extend(is_removed.then_some(kind));
        }
        Ok(removed)
    }
}
