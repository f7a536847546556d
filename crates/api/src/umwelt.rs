//! `Umwelt`: the hats that agents may wear, and the signals that they sense.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Limits for all agents that name this Umwelt.
#[derive(CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "society.zeta.io",
    version = "v1alpha1",
    kind = "Umwelt",
    plural = "umwelts",
    namespaced,
    shortname = "uw",
    category = "society",
    doc = "Umwelt limits the hats that its agents may wear, and selects the signals that they sense.",
    status = "UmweltStatus",
    derive = "PartialEq",
    printcolumn(
        name = "Affordances",
        type_ = "string",
        json_path = ".spec.affordances",
        description = "Hats that its agents may wear"
    ),
    printcolumn(
        name = "Senses",
        type_ = "string",
        json_path = ".spec.senses",
        description = "Types of signals that its agents sense"
    ),
    printcolumn(
        name = "Agents",
        type_ = "integer",
        json_path = ".status.agents",
        description = "Number of its agents"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp",
        description = "Time since the creation"
    )
)]
#[allow(clippy::duplicated_attributes, reason = "printer columns may have the same type")]
pub struct UmweltSpec {
    /// Names of the hats that its agents may wear. `*` at the end stands for any text. If empty, they may wear none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 63), regex(pattern = r"^[-a-z0-9]*\*?$")))]
    pub affordances: Vec<String>,
    /// Types of the signals that its agents sense. `*` at the end stands for any text. If empty, they sense none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 32), regex(pattern = r"^[A-Z0-9_]*\*?$")))]
    pub senses: Vec<String>,
}

/// Whether an entry of `affordances` or `senses` includes a name.
pub fn includes(entry: &str, name: &str) -> bool {
    entry.strip_suffix('*').map_or(entry == name, |prefix| name.starts_with(prefix))
}

/// Observed state of an Umwelt, written by the operator.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct UmweltStatus {
    /// Number of agents that name this Umwelt.
    pub agents: i64,
    /// Affordances that include no existing hat.
    #[schemars(length(max = 64), inner(length(max = 63)))]
    pub unmatched: Vec<String>,
    /// The generation that this status is about.
    pub observed_generation: i64,
}
