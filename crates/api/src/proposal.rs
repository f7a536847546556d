//! `Proposal`: a change to one object that waits for approval.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::hat_binding::SPIFFE_ID_PATTERN;
use crate::patterns;

const IMMUTABLE: &str = "only spec.reviews of a proposal can change";

/// The change and its reviews. Only `reviews` can change.
// A rule on a field is skipped while the field is absent, so each immutable field is required or has a default.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "society.zeta.io",
    version = "v1alpha1",
    kind = "Proposal",
    plural = "proposals",
    namespaced,
    shortname = "prop",
    category = "society",
    doc = "Proposal is a change to one object. Its risk decides who has to approve it.",
    status = "ProposalStatus",
    derive = "PartialEq",
    selectable = ".status.phase",
    printcolumn(name = "Action", type_ = "string", json_path = ".spec.action", description = "Kind of the change"),
    printcolumn(
        name = "Resource",
        type_ = "string",
        json_path = ".spec.target.resource",
        description = "Resource of the target"
    ),
    printcolumn(
        name = "Target",
        type_ = "string",
        json_path = ".spec.target.name",
        description = "Name of the target"
    ),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", description = "State of the proposal"),
    printcolumn(name = "Risk", type_ = "integer", json_path = ".status.risk", description = "Risk in percent"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp",
        description = "Time since the creation"
    ),
    printcolumn(
        name = "Why",
        type_ = "string",
        json_path = ".status.message",
        description = "Reason of the phase",
        priority = 1
    )
)]
#[x_kube(
    validation = Rule::new("!has(oldSelf.reviews) || (has(self.reviews) && oldSelf.reviews.all(o, self.reviews.exists(n, n.by == o.by)))")
        .message("spec.reviews is append-only: a review cannot be taken back"),
    validation = Rule::new("(self.action == 'Patch') == (self.patch != '')").message("the action Patch needs spec.patch, and Delete has none"),
    validation = Rule::new("self.action != 'Delete' || has(self.target.uid)").message("the action Delete needs spec.target.uid")
)]
#[serde(rename_all = "camelCase")]
#[allow(clippy::duplicated_attributes, reason = "printer columns may have the same type")]
pub struct ProposalSpec {
    /// The author: its SPIFFE id or, for a service account of this namespace, its name.
    #[schemars(length(max = 512), regex(pattern = patterns::AUTHOR))]
    #[x_kube(validation = Rule::new("self == oldSelf").message(IMMUTABLE))]
    pub proposer: String,
    /// The object to change.
    #[x_kube(validation = Rule::new("self == oldSelf").message(IMMUTABLE))]
    pub target: Target,
    /// Kind of the change.
    #[x_kube(validation = Rule::new("self == oldSelf").message(IMMUTABLE))]
    pub action: ProposalAction,
    /// A JSON merge patch (RFC 7386), as text.
    #[serde(default)]
    #[schemars(length(max = 16384))]
    #[x_kube(validation = Rule::new("self == oldSelf").message(IMMUTABLE))]
    pub patch: String,
    /// Whether a low risk needs no review. This requires the verb `propose` on the target.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self == oldSelf").message(IMMUTABLE))]
    pub auto_merge: bool,
    /// Reason for the change, which reviewers see.
    #[serde(default)]
    #[schemars(length(max = 1024))]
    #[x_kube(validation = Rule::new("self == oldSelf").message(IMMUTABLE))]
    pub rationale: String,
    /// Seconds from the creation after which the change is no longer approved or applied.
    #[serde(default = "default_ttl")]
    #[schemars(range(min = 1, max = 2_592_000))]
    #[x_kube(validation = Rule::new("self == oldSelf").message(IMMUTABLE))]
    pub ttl_seconds: i64,
    /// Reviews. Append-only. Each reviewer adds its own entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["by".to_owned()]))]
    pub reviews: Vec<Review>,
}

/// Default of `ttlSeconds`.
pub const fn default_ttl() -> i64 {
    86400
}

/// An object. The patterns keep each part within its segment of a URL.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Target {
    /// API group and version, such as apps/v1.
    #[schemars(length(max = 317), regex(pattern = r"^([a-z0-9][-.a-z0-9]*/)?v[a-z0-9]+$"))]
    pub api_version: String,
    /// Plural name of the resource, such as deployments.
    #[schemars(length(max = 63), regex(pattern = patterns::LABEL))]
    pub resource: String,
    /// The namespace of the proposal. Absent for an object that has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = patterns::LABEL))]
    pub namespace: Option<String>,
    /// Name of the object.
    #[schemars(length(max = 253), regex(pattern = patterns::NAME))]
    pub name: String,
    /// UID of the object. Another object of the same name is not changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub uid: Option<String>,
}

impl Target {
    /// API group and version. The core group is empty.
    pub fn group_and_version(&self) -> (&str, &str) {
        self.api_version.split_once('/').unwrap_or(("", &self.api_version))
    }
}

/// Kind of a change.
#[derive(Serialize, Deserialize, JsonSchema, strum::Display, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposalAction {
    /// Merges `patch` into the target.
    Patch,
    /// Deletes the target.
    Delete,
}

/// A review of a proposal.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[x_kube(validation = Rule::new("self == oldSelf").message("a review is immutable"))]
pub struct Review {
    /// SPIFFE id of the reviewer.
    #[schemars(length(min = 12, max = 512), regex(pattern = SPIFFE_ID_PATTERN))]
    pub by: String,
    /// The reviewer's decision.
    pub decision: ReviewDecision,
    /// Reason, which the proposer sees.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub reason: Option<String>,
}

/// Decision of a reviewer.
#[derive(Serialize, Deserialize, JsonSchema, strum::Display, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReviewDecision {
    /// The change may be made.
    Approve,
    /// Ends the proposal.
    Reject,
}

/// State of a proposal. An applier writes `result`, and the operator everything else.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ProposalStatus {
    /// Phase of the proposal.
    pub phase: ProposalPhase,
    /// Risk in percent. It can rise while the proposal waits, and never falls.
    #[schemars(range(min = 0, max = 100))]
    pub risk: i64,
    /// Reason of the phase.
    #[schemars(length(max = 1024))]
    pub message: String,
    /// Time of the approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved_at: Option<Time>,
    /// Whether the approval still adds to the risk of other proposals. The proposal cannot be deleted meanwhile.
    pub counted: bool,
    /// The generation that this status is about.
    pub observed_generation: i64,
    /// Report of the applier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<ProposalResult>,
}

/// Phase of a proposal.
#[derive(Serialize, Deserialize, JsonSchema, strum::Display, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProposalPhase {
    /// It waits for a review.
    #[default]
    Pending,
    /// It waits for an applier.
    Approved,
    /// The change was made.
    Applied,
    /// The change could not be made.
    Failed,
    /// A reviewer or the operator has refused it.
    Rejected,
    /// Its time ended while it waited.
    Expired,
}

impl ProposalPhase {
    /// Whether the proposal waits.
    pub const fn is_open(self) -> bool {
        matches!(self, Self::Pending | Self::Approved)
    }
}

/// Report of an applier.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
pub struct ProposalResult {
    /// User name of the applier.
    #[schemars(length(max = 512))]
    pub by: String,
    /// Whether the change was made.
    pub applied: bool,
    /// Effect on the target, or the reason of the failure.
    #[schemars(length(max = 1024))]
    pub message: String,
}
