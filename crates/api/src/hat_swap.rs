//! `HatSwap`: the immutable record of a transition. Writing it commits the transition.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::hat_binding::{Phase, SPIFFE_ID_PATTERN};
use crate::resources::Resources;
use crate::share::Share;

/// A transition of a HatBinding.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "society.zeta.io",
    version = "v1alpha1",
    kind = "HatSwap",
    plural = "hatswaps",
    namespaced,
    shortname = "hs",
    category = "society",
    doc = "HatSwap is the immutable record of one transition of a HatBinding.",
    derive = "PartialEq",
    selectable = ".spec.hat",
    printcolumn(name = "Hat", type_ = "string", json_path = ".spec.hat", description = "Name of the hat"),
    printcolumn(name = "Event", type_ = "string", json_path = ".spec.event", description = "Kind of the transition"),
    printcolumn(
        name = "Wearer",
        type_ = "string",
        json_path = ".spec.wearer.spiffeID",
        description = "Identity of the wearer"
    ),
    printcolumn(
        name = "When",
        type_ = "date",
        json_path = ".spec.occurredAt",
        description = "Time since the transition"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".spec.reason",
        description = "Reason of the transition"
    )
)]
#[x_kube(validation = Rule::new("self == oldSelf").message("a HatSwap is immutable: it says what happened"))]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
#[allow(clippy::duplicated_attributes, reason = "printer columns may have the same type")]
pub struct HatSwapSpec {
    /// Name of the hat.
    #[schemars(length(min = 1, max = 63))]
    pub hat: String,
    /// The wearer.
    pub wearer: SwapWearer,
    /// Kind of the transition.
    pub event: SwapEvent,
    /// Time of the transition.
    pub occurred_at: Time,
    /// Machine-readable reason, as one word.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub reason: Option<String>,
    /// Explanation for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,
    /// The HatBinding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binding_ref: Option<BindingRef>,
    /// Name of the rule that holds the request. Only for the event `Throttled`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub throttle_name: Option<String>,
    /// Previous wearer of the hat, if a term has ended or the hat has passed on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_wearer: Option<PreviousWearer>,
    /// Status of the binding after the transition. An operator that finds the record without this status completes the transition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
}

/// The wearer of a transition.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SwapWearer {
    /// SPIFFE id of the wearer.
    #[serde(rename = "spiffeID")]
    #[schemars(length(min = 12, max = 512), regex(pattern = SPIFFE_ID_PATTERN))]
    pub spiffe_id: String,
}

/// Kind of a transition.
#[derive(
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
    strum::IntoStaticStr,
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
)]
pub enum SwapEvent {
    /// The hat was put on with full authority.
    SwapOn,
    /// The hat was taken off.
    SwapOff,
    /// The hat was put on with read-only authority until the warmup ends.
    WarmupBegin,
    /// The warmup ended, and the wearer got full authority.
    WarmupEnd,
    /// A supervisor reduced the authority to read-only.
    Probation,
    /// The request has enough co-signers, or uses the bootstrap exception.
    QuorumGrant,
    /// A rule holds the request. This is not a transition.
    Throttled,
}

impl SwapEvent {
    /// The name in manifests.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Reference to a HatBinding.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BindingRef {
    /// Name of the binding.
    #[schemars(length(max = 253))]
    pub name: String,
    /// Namespace of the binding.
    #[schemars(length(max = 63))]
    pub namespace: String,
    /// UID of the binding.
    #[schemars(length(max = 64))]
    pub uid: String,
}

/// The previous wearer of a hat.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PreviousWearer {
    /// SPIFFE id of the previous wearer.
    #[serde(rename = "spiffeID")]
    #[schemars(length(min = 12, max = 512), regex(pattern = SPIFFE_ID_PATTERN))]
    pub spiffe_id: String,
    /// Time when the previous wearer took the hat off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked_at: Option<Time>,
}

/// The fields of a binding's status that a transition sets. They have the same names and meanings as in the status.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    /// Phase after the transition.
    pub phase: Phase,
    /// Node after the transition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 51))]
    pub node_name: Option<String>,
    /// Devices after the transition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 63)))]
    pub devices: Vec<String>,
    /// Share of these devices after the transition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Share>,
    /// Cores and memory after the transition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// Time when the hat was put on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_at: Option<Time>,
    /// Time since which the wearer has worn the hat without a pause, if bindings overlap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worn_since: Option<Time>,
    /// End of the warmup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warmup_ends_at: Option<Time>,
    /// End of the term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// Time when the binding ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// End of the time in which effects of the hat are still attributed to this wearer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sticky_attribution_ends_at: Option<Time>,
}
