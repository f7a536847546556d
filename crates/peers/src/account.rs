//! A peer, and the objects that stand for it in the cluster.

use std::collections::BTreeSet;

use hatrack_api::peer::{HATS, KEY, NAMESPACE, PROFILE};
use hatrack_api::{GROUP, HatBinding};
use hatrack_ops::key::PublicKey;
use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, RoleRef, Subject};
use kube::ResourceExt;
use kube::api::ObjectMeta;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Peer {
    pub name: String,
    /// `None` if the annotation is not one key without options. The peer then cannot log in.
    pub key: Option<PublicKey>,
    /// RBAC alone would also allow the hats that all service accounts may wear.
    pub hats: BTreeSet<String>,
    pub profile: Option<String>,
    /// UID and resource version of the account, so that a write undoes no removal that came after the reading.
    pub version: Option<(String, String)>,
}

impl Peer {
    /// `None` for another account, such as `default`.
    pub fn of(account: &ServiceAccount) -> Option<Self> {
        let annotations = account.annotations();
        let key = annotations.get(KEY).filter(|_| account.metadata.deletion_timestamp.is_none())?.trim();
        let hats = annotations.get(HATS).into_iter().flat_map(|hats| hats.split(',')).map(str::trim);
        Some(Self {
            name: account.name_any(),
            key: key.parse().ok().filter(|_| !key.contains(['\n', '\r'])),
            hats: hats.filter(|hat| !hat.is_empty()).map(str::to_owned).collect(),
            profile: annotations.get(PROFILE).cloned(),
            version: account.uid().zip(account.resource_version()),
        })
    }

    pub fn named(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    pub fn user(&self) -> String {
        format!("system:serviceaccount:{NAMESPACE}:{}", self.name)
    }

    pub fn role_name(&self) -> String {
        format!("hatrack:peer:{}", self.name)
    }

    /// `k8s/peers/fence.yaml` allows no other name.
    pub fn binding_name(&self, hat: &str) -> String {
        format!("{}.{hat}", self.name)
    }

    /// The hat of a binding, if that is one of this peer. The binding need not be readable.
    pub fn hat_of<'a>(&self, binding: &'a ObjectMeta) -> Option<&'a str> {
        binding.name.as_deref()?.strip_prefix(&self.name)?.strip_prefix('.')
    }

    pub fn owns(&self, binding: &HatBinding) -> bool {
        self.hat_of(&binding.metadata).is_some()
    }

    pub fn account(&self) -> ServiceAccount {
        let hats = Vec::from_iter(self.hats.clone()).join(",");
        let key = self.key.map(String::from).unwrap_or_default();
        let annotations = [(KEY, Some(key)), (HATS, Some(hats)), (PROFILE, self.profile.clone())];
        let annotations = annotations.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        let (uid, resource_version) = self.version.clone().unzip();
        ServiceAccount {
            metadata: ObjectMeta {
                uid,
                resource_version,
                annotations: Some(annotations.collect()),
                ..metadata(self.name.clone())
            },
            automount_service_account_token: Some(false),
            ..ServiceAccount::default()
        }
    }

    pub fn role(&self) -> ClusterRole {
        // A rule without names would be one for all hats.
        let rule = (!self.hats.is_empty()).then(|| PolicyRule {
            api_groups: Some(vec![GROUP.to_owned()]),
            resources: Some(vec!["hats".to_owned()]),
            resource_names: Some(self.hats.iter().cloned().collect()),
            verbs: vec!["wear".to_owned()],
            ..PolicyRule::default()
        });
        ClusterRole { metadata: metadata(self.role_name()), rules: Some(Vec::from_iter(rule)), aggregation_rule: None }
    }

    pub fn role_binding(&self) -> ClusterRoleBinding {
        let (kind, namespace) = ("ServiceAccount".to_owned(), Some(NAMESPACE.to_owned()));
        ClusterRoleBinding {
            metadata: metadata(self.role_name()),
            role_ref: RoleRef {
                api_group: "rbac.authorization.k8s.io".to_owned(),
                kind: "ClusterRole".to_owned(),
                name: self.role_name(),
            },
            subjects: Some(vec![Subject { kind, namespace, name: self.name.clone(), api_group: None }]),
        }
    }
}

fn metadata(name: String) -> ObjectMeta {
    let labels = [("app.kubernetes.io/managed-by".to_owned(), "hatrack-peer".to_owned())];
    ObjectMeta { name: Some(name), labels: Some(labels.into()), ..ObjectMeta::default() }
}
