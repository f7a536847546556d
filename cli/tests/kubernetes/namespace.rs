//! A namespace of a test's own, with service accounts and objects.

use std::fmt::Debug;
use std::path::PathBuf;

use hatrack_admission_tests::eventually;
use hatrack_testbed::unique;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::core::v1;
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::PostParams;
use kube::{Api, Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, from_value, json};

use super::{Cluster, PATIENCE};

pub struct Namespace<'a> {
    cluster: &'a Cluster,
    admin: Client,
    pub name: String,
}

impl<'a> Namespace<'a> {
    pub async fn create(cluster: &'a Cluster) -> Self {
        let (admin, name) = (cluster.plane.admin().await.unwrap(), unique("lab"));
        let namespace: v1::Namespace = from_value(json!({"metadata": {"name": name}})).unwrap();
        Api::all(admin.clone()).create(&PostParams::default(), &namespace).await.unwrap();
        Self { cluster, admin, name }
    }

    pub fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        Api::namespaced(self.admin.clone(), &self.name)
    }

    pub async fn add<K>(&self, mut object: Value)
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned,
    {
        (object["apiVersion"], object["kind"]) = (json!(K::api_version(&())), json!(K::kind(&())));
        self.api::<K>().create(&PostParams::default(), &from_value(object).unwrap()).await.unwrap();
    }

    /// The kubeconfig of a service account with a ClusterRole in this namespace. The role must allow to list `resource`.
    pub async fn account(&self, name: &str, role: &str, resource: &str) -> PathBuf {
        let (plane, user) = (&self.cluster.plane, format!("system:serviceaccount:{}:{name}", self.name));
        let binding = json!({
            "metadata": {"name": name},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
            "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": self.name}],
        });
        self.add::<RoleBinding>(binding).await;
        let attributes =
            json!({"namespace": self.name, "group": hatrack_api::GROUP, "resource": resource, "verb": "list"});
        let review: SubjectAccessReview =
            from_value(json!({"metadata": {}, "spec": {"user": user, "resourceAttributes": attributes}})).unwrap();
        eventually("the role is in effect", async || {
            let answer = Api::all(self.admin.clone()).create(&PostParams::default(), &review).await.unwrap();
            answer.status.unwrap().allowed.then_some(())
        })
        .await;
        let kubeconfig = plane.kubeconfig_for(&plane.client_certificate(&user, &[], PATIENCE * 10).unwrap()).unwrap();
        let mut document: Value = serde_json::from_slice(&std::fs::read(&kubeconfig).unwrap()).unwrap();
        document["contexts"][0]["context"]["namespace"] = json!(self.name);
        std::fs::write(&kubeconfig, document.to_string()).unwrap();
        kubeconfig
    }
}
