//! `Memory`: a volume that can outlive its agent.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::patterns;

/// Default of `compostDays`.
pub const COMPOST_DAYS: i64 = 30;

/// The volume, and how long it is kept without its owner.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "society.zeta.io",
    version = "v1alpha1",
    kind = "Memory",
    plural = "memories",
    namespaced,
    shortname = "mem",
    category = "society",
    doc = "Memory is a PersistentVolumeClaim of the same name that can outlive its agent.",
    status = "MemoryStatus",
    derive = "PartialEq",
    printcolumn(name = "Owner", type_ = "string", json_path = ".spec.owner", description = "Name of the Agent"),
    printcolumn(name = "Size", type_ = "string", json_path = ".spec.size", description = "Size of the volume"),
    printcolumn(
        name = "Retention",
        type_ = "string",
        json_path = ".spec.retention",
        description = "Effect of deleting the owner"
    ),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", description = "State of the memory"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp",
        description = "Time since the creation"
    ),
    printcolumn(
        name = "Problem",
        type_ = "string",
        json_path = ".status.problem",
        description = "Why the claim is not as specified"
    )
)]
#[x_kube(
    validation = Rule::new("self.owner == oldSelf.owner").message("spec.owner is immutable"),
    validation = Rule::new("has(self.storageClass) == has(oldSelf.storageClass) && (!has(self.storageClass) || self.storageClass == oldSelf.storageClass)")
        .message("spec.storageClass is immutable"),
    validation = Rule::new("!quantity(self.size).isLessThan(quantity(oldSelf.size))").message("spec.size can only grow"),
    validation = Rule::new("!has(self.compostDays) || self.retention == 'Compost'").message("spec.compostDays needs the retention Compost")
)]
#[serde(rename_all = "camelCase")]
#[allow(clippy::duplicated_attributes, reason = "printer columns may have the same type")]
pub struct MemorySpec {
    /// Name of the Agent. Immutable.
    #[schemars(length(max = 63), regex(pattern = patterns::LABEL))]
    pub owner: String,
    /// Size of the volume, such as 1Gi. It can only grow.
    #[schemars(length(max = 16), regex(pattern = r"^[0-9]+(\.[0-9]+)?[MGT]i?$"))]
    pub size: String,
    /// Storage class. Defaults to that of the cluster. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = patterns::NAME))]
    pub storage_class: Option<String>,
    /// Effect of deleting the owner: Retain keeps the claim, Compost keeps it for `compostDays`, and Delete deletes it.
    #[serde(default)]
    pub retention: Retention,
    /// Days for which Compost keeps the claim. Defaults to 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 3650))]
    pub compost_days: Option<i64>,
}

/// Effect of deleting the owner of a memory.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Retention {
    /// The claim is kept.
    #[default]
    Retain,
    /// The claim is deleted unless the owner returns in time.
    Compost,
    /// The claim is deleted.
    Delete,
}

/// Observed state of a memory, written by the workload controller.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MemoryStatus {
    /// Phase of the memory.
    pub phase: MemoryPhase,
    /// Time from which `compostDays` count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub composting_since: Option<Time>,
    /// Why the claim is not as specified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub problem: Option<String>,
    /// The generation that this status is about.
    pub observed_generation: i64,
}

/// Phase of a memory.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemoryPhase {
    /// The owner has not existed yet.
    #[default]
    Pending,
    /// The owner exists.
    Owned,
    /// The owner is gone, and the claim is kept.
    Retained,
    /// The owner is gone, and the claim is kept for a while.
    Composting,
    /// The owner and the claim are gone.
    Forgotten,
}
