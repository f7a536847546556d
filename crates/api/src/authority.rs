//! The permissions that a hat gives, and that a binding has.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Permissions of a wearer.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Authority {
    /// Namespaces in which the rules apply. System namespaces are ignored: nothing is granted there.
    /// If empty, the rules apply in the namespace of the binding.
    /// For a quorum-gated hat they then apply in the whole cluster, including system namespaces. Such a hat cannot grant access to secrets
    /// or into pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 64),
        inner(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))
    )]
    pub namespaces: Vec<String>,
    /// Rules as in a Kubernetes Role.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub rules: Vec<AuthorityRule>,
}

/// A rule as in a Kubernetes Role.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct AuthorityRule {
    /// Allowed verbs, such as `get`, `list`, `watch`, `create`, `update`, `patch` and `delete`. If empty, the rule allows nothing.
    #[schemars(length(max = 32), inner(length(min = 1, max = 63)))]
    pub verbs: Vec<String>,
    /// Plural names of the resources, with subresources as in `pods/log`. `*` allows reading everything except secrets and token reviews.
    /// If empty, the rule allows nothing.
    #[schemars(length(max = 64), inner(length(min = 1, max = 128)))]
    pub resources: Vec<String>,
    /// API groups of the resources. Defaults to the core group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253)))]
    pub api_groups: Vec<String>,
}
