//! Names of the roles that the operator creates, and the rules of one node: a ClusterRole and a ClusterRoleBinding, limited by `resourceNames`.
//!
//! `k8s/policies/operator-fence.yaml` allows the operator only these names, this label and exactly these rules.
//!
//! Deleting the ClusterRoleBinding ends the node's access at once, even if its certificate is still valid. `create` is limited by name as well:
//! a server-side apply is authorized with the name from its path. A POST has no name and is refused.

use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::{GROUP, NODE_USER_PREFIX};

/// User name of the operator's client certificate.
pub const OPERATOR_USER: &str = "society:operator";

/// Service account of an operator that runs as a pod, in [`crate::SYSTEM_NAMESPACE`].
pub const OPERATOR_ACCOUNT: &str = "hatrack-operator";

/// Label and value on every role that the operator creates for a hat.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "hatrack-operator");

/// Label and value on a role binding that the operator creates for people. The fence compares its users with the HatPolicy.
pub const FOR_PEOPLE: (&str, &str) = ("society.zeta.io/grantee", "person");

/// Condition of a worn HatBinding whose hat has authority. It exists only while it is False: nobody gets the authority, and the message has the
/// remedy. The hat is worn all the same.
pub const AUTHORIZED: &str = "Authorized";

/// Reason of [`AUTHORIZED`]: the wearer is neither a service account nor a person with `grantAuthority`.
pub const NO_SUBJECT: &str = "NoSubject";

/// Reason of [`AUTHORIZED`]: the admission policies are of a version that allows no grants to people.
pub const FENCE_OUTDATED: &str = "FenceOutdated";

/// Name of the roles and role bindings that the operator creates for a HatBinding.
pub fn hat_role_name(hat: &str, binding_uid: &str) -> String {
    format!("hatrack:hat:{hat}:{binding_uid}")
}

/// The hat and the HatBinding's UID from the name of such a role; `None` for any other role.
pub fn hat_of_role_name(name: &str) -> Option<(&str, &str)> {
    name.strip_prefix("hatrack:hat:")?.split_once(':')
}

/// Name of the ClusterRole and the ClusterRoleBinding of a node.
pub fn node_role_name(node: &str) -> String {
    format!("hatrack:node:{node}")
}

/// The ClusterRole of a node, and the ClusterRoleBinding that grants it.
pub fn node(node: &str) -> (ClusterRole, ClusterRoleBinding) {
    let may = |group: &str, resources: &[&str], verbs: &[&str]| PolicyRule {
        api_groups: Some(vec![group.to_owned()]),
        resources: Some(owned(resources)),
        resource_names: Some(vec![node.to_owned()]),
        verbs: owned(verbs),
        ..PolicyRule::default()
    };
    let metadata = ObjectMeta { name: Some(node_role_name(node)), ..ObjectMeta::default() };
    let role = ClusterRole {
        metadata: metadata.clone(),
        rules: Some(vec![
            may(GROUP, &["clusternodes"], &["create", "get", "list", "patch", "watch"]),
            may(GROUP, &["clusternodes/status"], &["get", "patch"]),
            may("coordination.k8s.io", &["leases"], &["create", "get", "patch", "update"]),
        ]),
        ..ClusterRole::default()
    };
    let rbac = "rbac.authorization.k8s.io".to_owned();
    let binding = ClusterRoleBinding {
        metadata,
        role_ref: RoleRef { api_group: rbac.clone(), kind: "ClusterRole".to_owned(), name: node_role_name(node) },
        subjects: Some(vec![Subject {
            api_group: Some(rbac),
            kind: "User".to_owned(),
            name: format!("{NODE_USER_PREFIX}{node}"),
            namespace: None,
        }]),
    };
    (role, binding)
}

fn owned(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}
