//! What a machine behind a radio has reported.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The last report of a machine behind a radio, in the words of its bridge. Nothing is decided by it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct MeshReport {
    /// When the bridge received the report.
    pub heard_at: Time,
    /// Time between two reports. The machine counts as silent after three periods.
    #[schemars(range(min = 1, max = 86400))]
    pub period_seconds: i32,
    /// Usable and present GPUs, such as `1/1`. Absent if the machine could not tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^[0-9]{1,5}/[0-9]{1,5}$"))]
    pub gpus: Option<String>,
    /// Usable and present phones. Absent if the machine could not tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^[0-9]{1,5}/[0-9]{1,5}$"))]
    pub phones: Option<String>,
    /// Usable and present accelerators. Absent if the machine could not tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^[0-9]{1,5}/[0-9]{1,5}$"))]
    pub accelerators: Option<String>,
    /// The first findings of `hatrack-keeper check machine`, except those about the connection to the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 300))]
    pub findings: Option<String>,
}
