//! Tests of the decisions, and a simulation of the gate.

#![allow(
    clippy::unwrap_used,
    clippy::needless_pass_by_value,
    reason = "a test fails by panicking; JSON is written in place"
)]

mod agents;
mod deprecated;
mod proposals;
mod released;
mod signals;
mod simulation;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

const DAY: i64 = 86400;

/// A time, in seconds after the creation of the objects.
fn at(seconds: i64) -> Timestamp {
    "2026-01-01T00:00:00Z".parse::<Timestamp>().unwrap() + SignedDuration::from_secs(seconds)
}

/// An object `lab/scout`, with the fields of `spec` and `more`.
fn object<K: serde::de::DeserializeOwned>(mut spec: Value, more: Value) -> K {
    spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let metadata =
        json!({"name": "scout", "namespace": "lab", "uid": "1", "generation": 1, "creationTimestamp": at(0)});
    serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
}
