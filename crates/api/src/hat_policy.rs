//! `HatPolicy`: the limits of the whole cluster. There is one object, named `default`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::hat_binding::{HatBinding, SPIFFE_ID_PATTERN, Verdict, VerdictAction};
use crate::hat_swap::BindingRef;

/// Name of the only HatPolicy.
pub const NAME: &str = "default";

/// Limits of the whole cluster. An empty `spec` means the defaults.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "society.zeta.io",
    version = "v1alpha1",
    kind = "HatPolicy",
    plural = "hatpolicies",
    shortname = "hp",
    category = "society",
    doc = "HatPolicy defines the limits of the whole cluster. There is one object, named default.",
    status = "HatPolicyStatus",
    derive = "PartialEq",
    validation = Rule::new("self.metadata.name == 'default'").message("there is one HatPolicy, and its name is default"),
    printcolumn(name = "Active Hats", type_ = "integer", json_path = ".status.activeHats", description = "Hats that are currently worn"),
    printcolumn(name = "Active Bindings", type_ = "integer", json_path = ".status.activeBindings", description = "Bindings whose hat is currently worn"),
    printcolumn(name = "Swaps 24h", type_ = "integer", json_path = ".status.swapsLast24h", description = "Number of HatSwaps in the last 24 hours"),
    printcolumn(name = "Reconciled", type_ = "date", json_path = ".status.lastReconciledAt", description = "Time since the last decision of the operator"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp", description = "Time since the creation")
)]
#[serde(rename_all = "camelCase")]
pub struct HatPolicySpec {
    /// Limits of hats and wearers. A Hat can override some of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttles: Option<PolicyThrottles>,

    /// Who gets the devices when several requests wait. Defaults to `Fair`, except in a cluster that is older than this field: see
    /// `status.sharingByDefault`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharing: Option<Sharing>,

    /// Days for which HatSwaps are kept. Defaults to 365.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 36500))]
    pub swap_retention_days: Option<i64>,

    /// Where HatSwaps are announced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tick_emit: Option<TickEmit>,

    /// Trust domain of SPIFFE ids, without `spiffe://`. Defaults to `cluster.local`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = "^[a-z0-9._-]+$"))]
    pub trust_domain: Option<String>,

    /// Seconds without a renewed Lease after which a node stops its hats. Defaults to 300.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 86400))]
    pub node_grace_seconds: Option<i64>,

    /// Seconds for which a binding is kept after its end. Unlimited if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub ttl_seconds_after_end: Option<i64>,

    /// SPIFFE ids of people, by user name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["user".to_owned()]))]
    pub identities: Vec<PersonIdentity>,

    /// Whether people need the verb `supervise` or `assign` on a hat to take it off somebody else. Service accounts and the controllers of
    /// Kubernetes are not restricted. Defaults to true, except in a cluster that is older than this field: see `status.restrictReleaseByDefault`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restrict_release: Option<bool>,

    /// The first wearer of a quorum-gated hat. This binding needs no co-signers until the hat has once had its quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<Bootstrap>,

    /// The kind of token that `hatrack token create` makes. Defaults to `ServiceAccount`, except in a cluster that is older than this field: see
    /// `status.enrollmentTokenByDefault`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enrollment_token: Option<EnrollmentToken>,
}

/// Kind of the token with which a machine enrolls.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EnrollmentToken {
    /// The token of a service account that may only request certificates. It needs an agent of version 0.2.0 or newer.
    ServiceAccount,
    /// A bootstrap token of Kubernetes. Every agent can use it, but k3s also accepts it for joining the cluster as a Node.
    Bootstrap,
}

/// Who gets the devices when several requests wait.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sharing {
    /// Wearers take turns, and a request that others would pass gets a reservation. Hats that only give devices are outside the default
    /// warmup, cooldown and limit of bindings.
    Fair,
    /// The oldest request that fits goes first, and nothing is reserved.
    Oldest,
}

impl HatPolicy {
    /// Who gets the devices when several requests wait. A policy without a status is that of a new cluster.
    pub fn sharing(&self) -> Sharing {
        let by_default = match &self.status {
            Some(status) => status.sharing_by_default.unwrap_or(Sharing::Oldest),
            None => Sharing::Fair,
        };

        self.spec.sharing.unwrap_or(by_default)
    }

    /// The kind of new enrollment tokens. Every operator writes a status at once, so a policy without one is that of a new cluster.
    pub fn enrollment_token(&self) -> EnrollmentToken {
        let by_default = match &self.status {
            Some(status) => status.enrollment_token_by_default.unwrap_or(EnrollmentToken::Bootstrap),
            None => EnrollmentToken::ServiceAccount,
        };

        self.spec.enrollment_token.unwrap_or(by_default)
    }
}

/// Limits of hats and wearers. Absent fields have the values of [`throttle`].
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PolicyThrottles {
    /// Seconds after a wearer takes a hat off before the same wearer can get it again. Defaults to 300, and with fair sharing to 0 for a hat
    /// that only gives devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub cooldown_seconds: Option<i64>,
    /// Seconds after a wearer takes a hat off in which its effects are still attributed to that wearer. Defaults to 600.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub sticky_attribution_seconds: Option<i64>,
    /// Seconds with read-only authority before a hat becomes Active. Defaults to 180, and with fair sharing to 0 for a hat that only gives
    /// devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub warmup_seconds: Option<i64>,
    /// Maximum number of bindings of one wearer that have not ended. Defaults to 3, which with fair sharing leaves out the hats that only give
    /// devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub max_bindings_per_wearer: Option<i64>,
    /// Maximum number of Hats created within 24 hours that can be worn. Further new Hats have to wait. The four Hats that are
    /// installed with the HatPolicy do not count. Defaults to 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub max_new_hats_per_day: Option<i64>,
    /// Number of co-signers of a quorum-gated hat without `quorumSize`. Defaults to 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub quorum_default_size: Option<i64>,
}

/// Defaults of the fields of a HatPolicy.
pub mod throttle {
    /// Seconds.
    pub const COOLDOWN_SECONDS: i64 = 300;
    /// Seconds.
    pub const STICKY_ATTRIBUTION_SECONDS: i64 = 600;
    /// Seconds.
    pub const WARMUP_SECONDS: i64 = 180;
    /// Bindings.
    pub const MAX_BINDINGS_PER_WEARER: i64 = 3;
    /// Hats.
    pub const MAX_NEW_HATS_PER_DAY: i64 = 5;
    /// Co-signers.
    pub const QUORUM_DEFAULT_SIZE: i64 = 3;
    /// Days.
    pub const SWAP_RETENTION_DAYS: i64 = 365;
    /// Seconds.
    pub const NODE_GRACE_SECONDS: i64 = 300;
    /// SPIFFE trust domain.
    pub const TRUST_DOMAIN: &str = "cluster.local";
    /// Subject on NATS.
    pub const NATS_SUBJECT: &str = "zeta.society.hats.ticks";
}

/// Where HatSwaps are announced.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct TickEmit {
    /// NATS subject of the messages, if the operator has a NATS server. Defaults to `zeta.society.hats.ticks`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256), regex(pattern = r"^[^\s*>.]+(\.[^\s*>.]+)*$"))]
    pub nats_subject: Option<String>,
    /// Whether the operator logs each HatSwap. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enable_loki_structured_logs: Option<bool>,
    /// Whether the operator creates an Event on the binding for each HatSwap. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enable_events: Option<bool>,
}

/// The SPIFFE id of a person.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PersonIdentity {
    /// User name that the API server authenticates.
    #[schemars(length(min = 1, max = 256))]
    pub user: String,
    /// SPIFFE id of the person.
    #[serde(rename = "spiffeID")]
    #[schemars(length(min = 12, max = 512), regex(pattern = SPIFFE_ID_PATTERN))]
    pub spiffe_id: String,
    /// Whether this user gets the authority of the hats that its SPIFFE id wears. Defaults to false. Setting it requires the verb `bind` on
    /// ClusterRoles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant_authority: Option<bool>,
}

/// The only exception to the quorum.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Bootstrap {
    /// Name of the hat.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub hat: String,
    /// SPIFFE id of the first wearer.
    #[schemars(length(min = 12, max = 512), regex(pattern = SPIFFE_ID_PATTERN))]
    pub wearer: String,
}

/// Observed state of the cluster's hats, written by the operator.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct HatPolicyStatus {
    /// Time of the operator's last decision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_reconciled_at: Option<Time>,
    /// Number of hats that are currently worn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub active_hats: Option<i64>,
    /// Number of bindings in phase Warmup, Active or Probation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub active_bindings: Option<i64>,
    /// Number of HatSwaps in the last 24 hours.
    #[serde(rename = "swapsLast24h", default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub swaps_last_24h: Option<i64>,
    /// Names of the hats whose exception in `spec.bootstrap` is over, because they have had their quorum. It stays over if the Hat is created again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(max = 63)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub bootstrapped: Vec<String>,
    /// Hats created in the last 24 hours that count towards `maxNewHatsPerDay`, oldest first. Deleted Hats still count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1024))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub new_hats: Vec<NewHat>,
    /// The value of an absent `spec.restrictRelease`. The operator sets it in a HatPolicy that has no status yet, so an upgrade leaves it absent,
    /// which means false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restrict_release_by_default: Option<bool>,
    /// The value of an absent `spec.enrollmentToken`. The operator sets it in a HatPolicy that has no status yet, so an upgrade leaves it absent,
    /// which means `Bootstrap`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enrollment_token_by_default: Option<EnrollmentToken>,
    /// The value of an absent `spec.sharing`. The operator sets it in a HatPolicy that has no status yet, so an upgrade leaves it absent, which
    /// means `Oldest`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharing_by_default: Option<Sharing>,
    /// The verdicts that decide who is on probation, now or later. They are copied from the bindings, and apply after those are deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub verdicts: Vec<WearerVerdict>,
    /// HatSwaps from before this time may have been deleted. Absent until the first one is older than `swapRetentionDays`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub swaps_complete_since: Option<Time>,
    /// For each hat, the HatSwaps that a client needs in order to explain and predict decisions. Only present if there are thousands of HatSwaps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub swap_index: Option<Vec<SwapsOfHat>>,
    /// Conditions by type.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".to_owned()]))]
    pub conditions: Vec<Condition>,
}

/// A Hat that was created in the last 24 hours. It may have been deleted since.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct NewHat {
    /// Name of the Hat.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// `metadata.creationTimestamp` of the Hat.
    pub created_at: Time,
}

/// A verdict Probation or Restore, which applies to all bindings of a wearer for a hat.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct WearerVerdict {
    /// Name of the hat.
    #[schemars(length(max = 63))]
    pub hat: String,
    /// SPIFFE id of the wearer.
    #[schemars(length(max = 512))]
    pub wearer: String,
    /// The HatBinding on which the verdict was given.
    pub binding_ref: BindingRef,
    /// SPIFFE id of the supervisor.
    #[schemars(length(max = 512))]
    pub by: String,
    /// Action of the verdict.
    pub action: VerdictAction,
    /// Reason that the supervisor has given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub reason: Option<String>,
    /// Time from which the verdict applies.
    pub at: Time,
}

impl WearerVerdict {
    /// The copy of one of a binding's verdicts.
    pub fn of(binding: &HatBinding, verdict: &Verdict) -> Self {
        let metadata = &binding.metadata;

        Self {
            hat: binding.spec.hat.clone(),
            wearer: binding.spec.wearer.spiffe_id.clone(),
            binding_ref: BindingRef {
                name: metadata.name.clone().unwrap_or_default(),
                namespace: metadata.namespace.clone().unwrap_or_default(),
                uid: metadata.uid.clone().unwrap_or_default(),
            },
            by: verdict.by.clone(),
            action: verdict.action,
            reason: verdict.reason.clone(),
            at: verdict.at.clone(),
        }
    }
}

/// Names of HatSwaps of one hat.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct SwapsOfHat {
    /// Name of the hat.
    #[schemars(length(max = 63))]
    pub hat: String,
    /// Its newest HatSwaps, and those on which a cooldown, a succession or a turn depends.
    #[schemars(length(max = 2048), inner(length(max = 253)))]
    pub names: Vec<String>,
}
