//! Writes the parts of a pod as JSON.

use hatrack_api::build::REGISTRY;
use serde_json::{Value, json};

/// Kubernetes expands `$(NAME)` in commands and variables.
pub fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

/// Any process of a node could serve an image of `localhost`. A tag of the cluster's registry moves with each build. `None` is the default of
/// Kubernetes.
pub fn pull_policy(image: &str) -> Option<&'static str> {
    match image.split_once('/') {
        Some(("localhost", _)) => Some("Never"),
        Some((REGISTRY, name)) if !name.contains('@') => Some("Always"),
        _ => None,
    }
}

pub fn push(list: &mut Value, entry: Value) {
    if let Value::Array(list) = list {
        list.push(entry);
    }
}

pub fn selector(node: &str) -> Value {
    json!({"nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}]})
}
