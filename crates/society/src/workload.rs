//! The Deployment of an Agent: its template, with its service account, its memory and its probe.
//!
//! The template stays JSON, so that the API server sees every field: those of newer versions, and misspelt ones.

use hatrack_api::agent::{Probe, WorkloadState};
use hatrack_api::{Agent, Memory};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Resource, ResourceExt};
use serde_json::{Map, Value, json};

use crate::MANAGED_BY;

/// Label of the pods with the name of their Agent.
const AGENT_LABEL: &str = "society.zeta.io/agent";

const MEMORY_VOLUME: &str = "hatrack-memory";
const MEMORY_PATH: &str = "/memory";
const KEY_VOLUME: &str = "hatrack-probe-key";
const KEY_PATH: &str = "/run/hatrack-probe";
const CA_VOLUME: &str = "hatrack-probe-ca";
const CA_PATH: &str = "/run/hatrack-probe-ca";

/// Why an Agent has no Deployment.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(String);

type Object = Map<String, Value>;

/// The Deployment; `None` without a template. `memory` is the one that the agent names, if it exists.
pub fn deployment(agent: &Agent, memory: Option<&Memory>, probe_image: &str) -> Result<Option<Value>, Invalid> {
    let Some(mut template) = agent.spec.template.clone() else { return Ok(None) };
    let name = agent.name_any();
    map(map(&mut template, "metadata")?, "labels")?.insert(AGENT_LABEL.to_owned(), json!(name));
    let pod = map(&mut template, "spec")?;
    if list(pod, "containers")?.is_empty() {
        return Err(Invalid("the template has no spec.containers".to_owned()));
    }
    if pod.insert("serviceAccountName".to_owned(), json!(name)).is_some_and(|other| other != name) {
        return Err(Invalid(format!("the agent runs as the service account {name}: remove serviceAccountName")));
    }
    match (&agent.spec.memory, memory.map(|memory| &memory.spec.owner)) {
        (None, _) => {}
        (Some(memory), None) => return Err(Invalid(format!("there is no Memory {memory}: create it"))),
        (Some(memory), Some(owner)) if *owner == name => add_memory(pod, memory)?,
        (Some(memory), Some(owner)) => {
            return Err(Invalid(format!("the Memory {memory} belongs to the agent {owner}")));
        }
    }
    if let Some(probe) = &agent.spec.probe {
        add_probe(pod, agent, probe, probe_image)?;
    }
    let owner = agent.owner_ref(&()).map(|owner| OwnerReference { controller: Some(true), ..owner });
    Ok(Some(json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "labels": {MANAGED_BY.0: MANAGED_BY.1}, "ownerReferences": owner.as_slice()},
        // Without `replicas`, so that people can scale it to 0. Recreate, because two pods would write to one memory.
        "spec": {"selector": {"matchLabels": {AGENT_LABEL: name}}, "strategy": {"type": "Recreate"}, "template": template},
    })))
}

fn add_memory(pod: &mut Object, claim: &str) -> Result<(), Invalid> {
    list(pod, "volumes")?.push(json!({"name": MEMORY_VOLUME, "persistentVolumeClaim": {"claimName": claim}}));
    for field in ["initContainers", "containers"] {
        let containers = pod.get_mut(field).and_then(Value::as_array_mut).into_iter().flatten();
        for container in containers.filter_map(Value::as_object_mut) {
            let mounts = list(container, "volumeMounts")?;
            if mounts.iter().all(|mount| mount["name"] != MEMORY_VOLUME) {
                mounts.push(json!({"name": MEMORY_VOLUME, "mountPath": MEMORY_PATH}));
            }
        }
    }
    Ok(())
}

/// The container passes the level `restricted` of Pod Security.
fn add_probe(pod: &mut Object, agent: &Agent, probe: &Probe, image: &str) -> Result<(), Invalid> {
    // The kubelet expands `$(NAME)` in arguments and variables.
    let literal = |text: &str| text.replace('$', "$$");
    let mut arguments = vec![
        "probe".to_owned(),
        format!("--url={}", literal(&probe.url)),
        format!("--model={}", literal(&probe.model)),
        format!("--every={}s", probe.period_seconds),
        format!("--slow={}s", probe.slow_seconds),
        format!("--timeout={}s", probe.timeout_seconds),
        format!("--report={}/{}", agent.namespace().unwrap_or_default(), agent.name_any()),
    ];
    let mut container = json!({
        "name": "hatrack-probe",
        "image": image,
        "resources": {"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": "200m", "memory": "64Mi"}},
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": 65532,
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    });
    // Such an image is imported on the node. A pull would take it from any process that listens on the node's port 80 or 443.
    if image.starts_with("localhost/") {
        container["imagePullPolicy"] = json!("Never");
    }
    let (mut mounts, mut variables) = (Vec::new(), Vec::new());
    if let Some(secret) = &probe.key_secret {
        let secret = json!({"secretName": secret, "items": [{"key": "key", "path": "key"}]});
        list(pod, "volumes")?.push(json!({"name": KEY_VOLUME, "secret": secret}));
        mounts.push(json!({"name": KEY_VOLUME, "mountPath": KEY_PATH, "readOnly": true}));
        arguments.push(format!("--key-file={KEY_PATH}/key"));
    }
    arguments.extend(probe.max_tokens.map(|limit| format!("--max-tokens={limit}")));
    if let Some(name) = &probe.ca_config_map {
        let map = json!({"name": name, "items": [{"key": "ca.crt", "path": "ca.crt"}]});
        list(pod, "volumes")?.push(json!({"name": CA_VOLUME, "configMap": map}));
        mounts.push(json!({"name": CA_VOLUME, "mountPath": CA_PATH, "readOnly": true}));
        variables.push(json!({"name": "SSL_CERT_FILE", "value": format!("{CA_PATH}/ca.crt")}));
    }
    // In a pod, the client of the API server ignores these variables.
    if let Some(proxy) = &probe.proxy {
        variables.extend(["HTTP_PROXY", "HTTPS_PROXY"].map(|name| json!({"name": name, "value": literal(proxy)})));
    }
    container["args"] = json!(arguments);
    for (field, values) in [("volumeMounts", mounts), ("env", variables)] {
        if !values.is_empty() {
            container[field] = json!(values);
        }
    }
    list(pod, "containers")?.push(container);
    Ok(())
}

fn map<'a>(parent: &'a mut Object, field: &str) -> Result<&'a mut Object, Invalid> {
    or_empty(parent, field, json!({}))
        .as_object_mut()
        .ok_or_else(|| Invalid(format!("`{field}` in the template must be a map")))
}

fn list<'a>(parent: &'a mut Object, field: &str) -> Result<&'a mut Vec<Value>, Invalid> {
    or_empty(parent, field, json!([]))
        .as_array_mut()
        .ok_or_else(|| Invalid(format!("`{field}` in the template must be a list")))
}

fn or_empty<'a>(parent: &'a mut Object, field: &str, empty: Value) -> &'a mut Value {
    let value = parent.entry(field).or_insert(Value::Null);
    if value.is_null() {
        *value = empty;
    }
    value
}

/// The state of a stored Deployment, and its reason.
pub fn state(deployment: &Deployment) -> (WorkloadState, String) {
    if deployment.spec.as_ref().and_then(|spec| spec.replicas) == Some(0) {
        return (WorkloadState::Stopped, "the Deployment is scaled to 0".to_owned());
    }
    let status =
        deployment.status.clone().filter(|status| status.observed_generation == deployment.metadata.generation);
    let status = status.unwrap_or_default();
    for failure in [("ReplicaFailure", "True"), ("Progressing", "False")] {
        if let Some(found) = status.conditions.iter().flatten().find(|found| (&*found.type_, &*found.status) == failure)
        {
            return (WorkloadState::Failed, found.message.clone().unwrap_or_default());
        }
    }
    if status.available_replicas > Some(0) && status.updated_replicas == status.replicas {
        return (WorkloadState::Running, String::new());
    }
    (WorkloadState::Starting, "no pod is available yet".to_owned())
}
