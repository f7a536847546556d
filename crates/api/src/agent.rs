//! `Agent`: an AI agent. It acts as the service account of the same name.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::patterns;

/// The ceiling of an agent's authority and, if hatrack starts it, its program.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "society.zeta.io",
    version = "v1alpha1",
    kind = "Agent",
    plural = "agents",
    namespaced,
    shortname = "ag",
    category = "society",
    doc = "Agent is an AI agent. It acts as the service account of the same name, and gets its authority from hats.",
    status = "AgentStatus",
    derive = "PartialEq",
    validation = Rule::new("!self.metadata.name.contains('.') && self.metadata.name.size() <= 63").message("the name must be a DNS label of at most 63 characters"),
    printcolumn(name = "Umwelt", type_ = "string", json_path = ".spec.umwelt", description = "Ceiling of its hats"),
    printcolumn(name = "Workload", type_ = "string", json_path = ".status.workload.state", description = "State of its Deployment"),
    printcolumn(name = "Reported", type_ = "string", json_path = ".status.health.state", description = "Last result of its probe"),
    printcolumn(name = "Checked", type_ = "date", json_path = ".status.health.checkedAt", description = "Time since that result"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp", description = "Time since the creation")
)]
#[x_kube(validation = Rule::new("has(self.template) || !(has(self.memory) || has(self.probe))")
    .message("spec.memory and spec.probe need spec.template: they are added to its pod"))]
#[serde(rename_all = "camelCase")]
#[allow(clippy::duplicated_attributes, reason = "printer columns may have the same type")]
pub struct AgentSpec {
    /// Purpose of the agent. `hatrack` shows it to people and to other agents, and finds agents by it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub description: Option<String>,
    /// Name of the Umwelt that limits its hats and signals. If absent, they are unlimited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = patterns::NAME))]
    pub umwelt: Option<String>,
    /// Pod template of its program, as in a Deployment. If absent, the program runs elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "pod_template")]
    pub template: Option<Map<String, Value>>,
    /// Name of a Memory that this agent owns. It is mounted at /memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = patterns::NAME))]
    pub memory: Option<String>,
    /// The model to test from within the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe: Option<Probe>,
}

/// The API server checks the template as a part of the Deployment. A copy of its schema would lack the fields of newer versions.
fn pod_template(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true, "x-kubernetes-map-type": "atomic"})
}

/// Options of `hatrack probe`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Probe {
    /// Base address of an OpenAI-compatible API, which usually ends with /v1. It has no user name or password.
    #[schemars(length(max = 1024), regex(pattern = r"^https?://[^\s/@]+(/\S*)?$"))]
    pub url: String,
    /// Name of the model.
    #[schemars(length(min = 1, max = 256))]
    pub model: String,
    /// Name of a Secret whose entry `key` is the API key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = patterns::NAME))]
    pub key_secret: Option<String>,
    /// Seconds between two questions.
    #[serde(default = "seconds::<900>")]
    #[schemars(range(min = 60, max = 86400))]
    pub period_seconds: i64,
    /// Seconds after which a right answer is Slow.
    #[serde(default = "seconds::<5>")]
    #[schemars(range(min = 1, max = 3600))]
    pub slow_seconds: i64,
    /// Seconds to wait for an answer.
    #[serde(default = "seconds::<60>")]
    #[schemars(range(min = 1, max = 3600))]
    pub timeout_seconds: i64,
    /// Limit of an answer in tokens, including reasoning. If absent, it is 1024.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 131_072))]
    pub max_tokens: Option<i64>,
    /// Name of a ConfigMap whose entry `ca.crt` has the CA certificates to trust, instead of the public ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = patterns::NAME))]
    pub ca_config_map: Option<String>,
    /// Address of a proxy for the requests to the model. It has no user name or password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024), regex(pattern = r"^https?://[^\s/@]+/?$"))]
    pub proxy: Option<String>,
}

const fn seconds<const N: i64>() -> i64 {
    N
}

/// Observed state of an agent.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
pub struct AgentStatus {
    /// Last report of the probe. Only the agent's service account writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthReport>,
    /// State of the Deployment. Only the workload controller writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<Workload>,
}

/// A report of the probe.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct HealthReport {
    /// Result of the last questions. Readers show Silent instead if the report is older than two periods.
    pub state: ProbeState,
    /// Time of the result by the probe's clock.
    #[schemars(regex(pattern = patterns::TIME))]
    pub checked_at: Time,
    /// Seconds until the next report.
    #[schemars(range(min = 1, max = 86400))]
    pub period_seconds: i64,
    /// Milliseconds from the question to the result.
    #[schemars(range(min = 0, max = 1_000_000_000))]
    pub latency_millis: i64,
    /// Reason of a state other than Ok.
    #[serde(default)]
    #[schemars(length(max = 1024))]
    pub message: String,
}

/// Result of a probe.
#[derive(Serialize, Deserialize, JsonSchema, strum::Display, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeState {
    /// The answer was right and in time.
    Ok,
    /// The answer was late, the model is busy, or it has missed one question.
    Slow,
    /// The model gives no right answers.
    Unresponsive,
}

/// The Deployment of an agent.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Workload {
    /// State of the Deployment.
    pub state: WorkloadState,
    /// Reason of a state other than Running.
    #[schemars(length(max = 1024))]
    pub message: String,
    /// The generation of the Agent that this state is about.
    pub observed_generation: i64,
}

/// State of the Deployment of an agent.
#[derive(Serialize, Deserialize, JsonSchema, strum::Display, Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadState {
    /// No pod of the current template is available yet.
    Starting,
    /// A pod of the current template is available.
    Running,
    /// The Deployment was scaled to 0.
    Stopped,
    /// The Deployment or its pod cannot be created, or does not start.
    Failed,
}
