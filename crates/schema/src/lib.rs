//! Validates objects with the schema of the CRDs, as the API server does: types, patterns, limits and CEL rules.
//!
//! This crate is a part of the command line. Its items are not a stable interface.

use std::collections::HashMap;
use std::fmt;

use kube::CustomResourceExt;
use kube_cel::{CompiledSchema, Validator, compile_schema};
use regex::Regex;
use serde_json::{Map, Value, json};

/// An element of a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    Field(String),
    Element(usize),
}

pub struct Schema {
    tree: Value,
    patterns: HashMap<String, Regex>,
    rules: CompiledSchema,
    validator: Validator,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub path: Vec<Step>,
    pub message: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, step) in self.path.iter().enumerate() {
            match step {
                Step::Field(name) if index > 0 => write!(f, ".{name}")?,
                Step::Field(name) => f.write_str(name)?,
                Step::Element(element) => write!(f, "[{element}]")?,
            }
        }
        let separator = if self.path.is_empty() { "" } else { ": " };
        write!(f, "{separator}{}", self.message)
    }
}

impl Schema {
    pub fn of<K: CustomResourceExt>() -> Result<Self, serde_json::Error> {
        let crd = serde_json::to_value(K::crd())?;
        let mut schema = crd.pointer("/spec/versions/0/schema/openAPIV3Schema").cloned().unwrap_or_default();
        // The API server adds these fields to each schema.
        for (field, kind) in [("apiVersion", "string"), ("kind", "string"), ("metadata", "object")] {
            schema["properties"][field] = json!({"type": kind});
        }
        let mut patterns = HashMap::new();
        collect_patterns(&schema, &mut patterns);
        Ok(Self { rules: compile_schema(&schema), tree: schema, patterns, validator: Validator::new() })
    }

    /// Checks the structure of an object. Unknown fields are violations, although the API server drops them silently: they are usually misspelt.
    pub fn check(&self, object: &Value) -> Vec<Violation> {
        let mut found = Found { patterns: &self.patterns, path: Vec::new(), violations: Vec::new() };
        found.check(&self.tree, object);
        found.violations
    }

    /// Checks the CEL rules, including those for a change of `old`.
    pub fn check_rules(&self, object: &Value, old: Option<&Value>) -> Vec<Violation> {
        let broken = self.validator.validate_compiled(&self.rules, object, old).err();
        let broken = broken.map(kube_cel::ValidationErrors::into_vec).unwrap_or_default();
        broken.into_iter().map(|error| Violation { path: Vec::new(), message: error.message }).collect()
    }
}

fn collect_patterns(schema: &Value, patterns: &mut HashMap<String, Regex>) {
    if let Some(pattern) = schema["pattern"].as_str()
        && let Ok(compiled) = Regex::new(pattern)
    {
        patterns.insert(pattern.to_owned(), compiled);
    }
    match schema {
        Value::Object(fields) => fields.values().for_each(|value| collect_patterns(value, patterns)),
        Value::Array(elements) => elements.iter().for_each(|value| collect_patterns(value, patterns)),
        _ => {}
    }
}

struct Found<'a> {
    patterns: &'a HashMap<String, Regex>,
    path: Vec<Step>,
    violations: Vec<Violation>,
}

impl Found<'_> {
    fn add(&mut self, message: impl Into<String>) {
        self.violations.push(Violation { path: self.path.clone(), message: message.into() });
    }

    fn within(&mut self, step: Step, check: impl FnOnce(&mut Self)) {
        self.path.push(step);
        check(self);
        self.path.pop();
    }

    fn check(&mut self, schema: &Value, value: &Value) {
        if value.is_null() && schema["nullable"] == true {
            return;
        }
        if schema["x-kubernetes-int-or-string"] == true {
            if !(value.is_string() || value.is_i64() || value.is_u64()) {
                self.add("must be a string or an integer");
            }
            return;
        }
        match (schema["type"].as_str(), value) {
            (Some("object"), Value::Object(fields)) => self.check_object(schema, fields),
            (Some("array"), Value::Array(elements)) => self.check_array(schema, elements),
            (Some("string"), Value::String(text)) => self.check_string(schema, text),
            (Some("integer"), Value::Number(number)) if number.is_i64() || number.is_u64() => {
                self.check_number(schema, value);
            }
            (Some("number"), Value::Number(_)) => self.check_number(schema, value),
            (Some("boolean"), Value::Bool(_)) | (None, _) => {}
            (Some(wanted), _) => self.add(format!("must be {}, not {}", noun(wanted), noun(kind(value)))),
        }
    }

    fn check_object(&mut self, schema: &Value, fields: &Map<String, Value>) {
        for name in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            if !fields.contains_key(name) {
                self.add(format!("`{name}` is missing"));
            }
        }
        self.check_limits(schema, "Properties", fields.len(), "entries");
        let known = schema["properties"].as_object();
        let further = &schema["additionalProperties"];
        for (name, value) in fields {
            self.within(Step::Field(name.clone()), |found| match known.and_then(|known| known.get(name)) {
                Some(schema) => found.check(schema, value),
                None if further.is_object() => found.check(further, value),
                None if known.is_none() || schema["x-kubernetes-preserve-unknown-fields"] == true => {}
                None => found.add("unknown field"),
            });
        }
    }

    fn check_array(&mut self, schema: &Value, elements: &[Value]) {
        self.check_limits(schema, "Items", elements.len(), "elements");
        for (index, element) in elements.iter().enumerate() {
            self.within(Step::Element(index), |found| found.check(&schema["items"], element));
        }
    }

    fn check_string(&mut self, schema: &Value, text: &str) {
        if let Some(allowed) = schema["enum"].as_array() {
            let allowed: Vec<_> = allowed.iter().filter_map(Value::as_str).collect();
            if !allowed.contains(&text) {
                self.add(format!("must be one of {}, not `{text}`", allowed.join(", ")));
            }
        }
        self.check_limits(schema, "Length", text.chars().count(), "characters");
        let pattern = schema["pattern"].as_str().and_then(|pattern| self.patterns.get(pattern));
        if let Some(pattern) = pattern.filter(|pattern| !pattern.is_match(text)) {
            self.add(format!("`{text}` does not match `{pattern}`"));
        }
        if schema["format"] == "date-time" && text.parse::<k8s_openapi::jiff::Timestamp>().is_err() {
            self.add(format!("must be a time such as `2026-01-31T12:00:00Z`, not `{text}`"));
        }
    }

    fn check_number(&mut self, schema: &Value, value: &Value) {
        let value = value.as_f64().unwrap_or_default();
        if let Some(min) = schema["minimum"].as_f64().filter(|min| value < *min) {
            self.add(format!("must be at least {min}"));
        }
        if let Some(max) = schema["maximum"].as_f64().filter(|max| value > *max) {
            self.add(format!("must be at most {max}"));
        }
    }

    /// Checks limits such as `minItems` and `maxLength`.
    fn check_limits(&mut self, schema: &Value, of: &str, count: usize, noun: &str) {
        let limit = |end: &str| schema[format!("{end}{of}")].as_u64().and_then(|limit| usize::try_from(limit).ok());
        if let Some(min) = limit("min").filter(|min| count < *min) {
            self.add(format!("must have at least {min} {noun}, not {count}"));
        }
        if let Some(max) = limit("max").filter(|max| count > *max) {
            self.add(format!("must have at most {max} {noun}, not {count}"));
        }
    }
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

fn noun(kind: &str) -> &str {
    match kind {
        "object" => "a map",
        "array" => "a list",
        "string" => "a string",
        "integer" => "an integer",
        "number" => "a number",
        "boolean" => "a boolean",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use hatrack_api::{ClusterNode, Hat, HatBinding, HatPolicy, HatSwap};
    use serde_json::json;

    use super::*;

    fn node() -> Value {
        json!({
            "apiVersion": "society.zeta.io/v1alpha1",
            "kind": "ClusterNode",
            "metadata": {"name": "gpu-1", "labels": {"a": "b"}},
            "spec": {"class": "gpu-worker", "hardwareID": "A1", "expects": {"gpus": 8}},
            "status": {
                "hats": [{"binding": "b", "name": "executor", "wearer": "w", "phase": "Active"}],
                "devices": [{
                    "name": "gpu-1", "class": "gpu", "attributes": {"model": {"string": "H100"}},
                    "capacity": {"memory": {"value": "80Gi"}}, "health": {"state": "Ready", "reason": "DriverBound"},
                }],
            },
        })
    }

    fn with(pointer: &str, value: Value) -> Value {
        let mut node = node();
        let (parent, field) = pointer.rsplit_once('/').unwrap();
        node.pointer_mut(parent).unwrap()[field] = value;
        node
    }

    fn messages(violations: &[Violation]) -> Vec<String> {
        violations.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn all_cel_rules_compile() {
        let schemas = [
            (Schema::of::<ClusterNode>().unwrap(), 3),
            (Schema::of::<Hat>().unwrap(), 4),
            (Schema::of::<HatBinding>().unwrap(), 7),
            (Schema::of::<HatSwap>().unwrap(), 1),
            (Schema::of::<HatPolicy>().unwrap(), 1),
        ];
        for (schema, least) in schemas {
            let errors: Vec<_> = schema.rules.compilation_errors().iter().map(ToString::to_string).collect();
            assert!(errors.is_empty(), "{errors:?}");
            let rules = schema.tree.to_string().matches("\"rule\":").count();
            assert!(rules >= least, "the schema has {rules} rules");
        }
    }

    #[test]
    fn violations_name_the_field() {
        let schema = Schema::of::<ClusterNode>().unwrap();
        assert_eq!(messages(&schema.check(&node())), Vec::<String>::new());
        let cases = [
            (
                "/spec/class",
                json!("gpu"),
                "spec.class: must be one of control-plane, gpu-worker, phone-orchestrator, pi-ai-hat, worker, not `gpu`",
            ),
            ("/spec/clas", json!("gpu"), "spec.clas: unknown field"),
            ("/spec/hardwareID", json!(12), "spec.hardwareID: must be a string, not an integer"),
            (
                "/spec/hardwareID",
                json!("-x"),
                "spec.hardwareID: `-x` does not match `^$|^[A-Za-z0-9]([A-Za-z0-9.:_-]*[A-Za-z0-9])?$`",
            ),
            ("/spec/expects/gpus", json!(-1), "spec.expects.gpus: must be at least 0"),
            ("/spec/expects/gpus", json!(257), "spec.expects.gpus: must be at most 256"),
            ("/spec/unschedulable", json!("yes"), "spec.unschedulable: must be a boolean, not a string"),
            (
                "/status/devices/0/name",
                json!("x".repeat(64)),
                "status.devices[0].name: must have at most 63 characters, not 64",
            ),
            (
                "/status/devices/0/attributes/model",
                json!({"text": 1}),
                "status.devices[0].attributes.model.text: unknown field",
            ),
            ("/status/devices/0/capacity/memory", json!({}), "status.devices[0].capacity.memory: `value` is missing"),
            (
                "/status/devices/0/capacity/memory/value",
                json!(1.5),
                "status.devices[0].capacity.memory.value: must be a string or an integer",
            ),
            ("/status/devices", json!({}), "status.devices: must be a list, not a map"),
            (
                "/status/hats/0/expiresAt",
                json!("tomorrow"),
                "status.hats[0].expiresAt: must be a time such as `2026-01-31T12:00:00Z`, not `tomorrow`",
            ),
        ];
        for (pointer, value, message) in cases {
            let found = messages(&schema.check(&with(pointer, value)));
            assert!(found.contains(&message.to_owned()), "{pointer}: {found:?}");
        }
    }

    #[test]
    fn cel_rules_are_checked_as_by_the_api_server() {
        let schema = Schema::of::<ClusterNode>().unwrap();
        let broken = |new: &Value, old: Option<&Value>| messages(&schema.check_rules(new, old));
        assert_eq!(broken(&node(), None), Vec::<String>::new());
        assert_eq!(broken(&node(), Some(&node())), Vec::<String>::new());
        let name = with("/metadata/name", json!("gpu.1"));
        assert_eq!(
            broken(&name, None),
            ["the name must be a DNS label of at most 51 characters, so that it fits a certificate"]
        );
        let other = with("/spec/hardwareID", json!("B2"));
        assert_eq!(
            broken(&other, Some(&node())),
            ["spec.hardwareID is pinned: clear it first if another machine shall take this name"]
        );
        let cleared = with("/spec/hardwareID", json!(""));
        assert_eq!(broken(&cleared, Some(&node())), Vec::<String>::new());
        assert_eq!(broken(&other, Some(&cleared)), Vec::<String>::new());
        let class = with("/spec/class", json!("worker"));
        assert_eq!(
            broken(&class, Some(&node())),
            ["spec.class cannot change while hats are worn: cordon the node and let them end first"]
        );
        assert_eq!(broken(&class, Some(&with("/status/hats", json!([])))), Vec::<String>::new());
    }
}
