//! `Pheromone`: a signal that fades. It has no status, because readers compute its intensity.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::patterns;

/// A message, and how fast it fades. Immutable.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "society.zeta.io",
    version = "v1alpha1",
    kind = "Pheromone",
    plural = "pheromones",
    namespaced,
    shortname = "ph",
    category = "society",
    doc = "Pheromone is a signal to the agents of a namespace. It fades, and causes no action.",
    derive = "PartialEq",
    printcolumn(name = "Type", type_ = "string", json_path = ".spec.type", description = "Type of the signal"),
    printcolumn(name = "Source", type_ = "string", json_path = ".spec.source", description = "Its author"),
    printcolumn(
        name = "Target",
        type_ = "string",
        json_path = ".spec.target",
        description = "The agent that it is for"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp",
        description = "Time since the creation"
    )
)]
#[x_kube(validation = Rule::new("self == oldSelf").message("a signal is immutable: emit a new one"))]
#[serde(rename_all = "camelCase")]
#[allow(clippy::duplicated_attributes, reason = "printer columns may have the same type")]
pub struct PheromoneSpec {
    /// A word in capitals, such as WARNING. Umwelts select signals by it.
    #[serde(rename = "type")]
    #[schemars(length(max = 32), regex(pattern = "^[A-Z][A-Z0-9_]*$"))]
    pub type_: String,
    /// The author: its SPIFFE id or, for a service account of this namespace, its name.
    #[schemars(length(max = 512), regex(pattern = patterns::AUTHOR))]
    pub source: String,
    /// Name of the Agent that the signal is for. If absent, it is for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = patterns::LABEL))]
    pub target: Option<String>,
    /// The message.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub payload: String,
    /// Time from which the signal fades, if that is before its creation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = patterns::TIME))]
    pub emitted_at: Option<Time>,
    /// Intensity at first.
    #[serde(default = "default_intensity")]
    #[schemars(range(min = 0, max = 1))]
    pub initial_intensity: f64,
    /// Minutes in which the intensity falls by half.
    #[serde(default = "default_half_life")]
    #[schemars(range(min = 0.1, max = 10080))]
    // For an integer, the API server rounds the minimum down to 0.
    #[x_kube(validation = Rule::new("self > 0.0").message("must be at least 0.1"))]
    pub half_life_minutes: f64,
}

/// Default of `initialIntensity`.
pub const fn default_intensity() -> f64 {
    1.0
}

/// Default of `halfLifeMinutes`.
pub const fn default_half_life() -> f64 {
    10.0
}
