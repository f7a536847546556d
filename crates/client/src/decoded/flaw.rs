//! Why an object cannot be read, and the command that mends it.

use std::fmt;

use hatrack_api::SYSTEM_NAMESPACE;
use hatrack_api::access::OPERATOR_USER;
use hatrack_service::untrusted::clean_to;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource;
use kube::core::ObjectMeta;
use serde_json::json;

/// Longest text from an object in a message, in characters.
const MAX_QUOTED: usize = 200;

/// Most fields that one command removes. If there are more, the next report has the next ones.
const MAX_REMOVED: usize = 8;

/// Why an object cannot be read. Its texts are short and have no control characters.
#[derive(Debug, Clone, PartialEq)]
pub struct Flaw(Box<Details>);

#[derive(Debug, Clone, PartialEq)]
struct Details {
    object: ObjectReference,
    /// With its group, as kubectl takes it.
    resource: String,
    fields: Vec<String>,
    /// Whether the object can be read without these fields.
    has_rest: bool,
    reason: String,
}

impl Flaw {
    pub(super) fn new<K: Resource<DynamicType = ()>>(
        metadata: &ObjectMeta,
        fields: Vec<String>,
        has_rest: bool,
        error: &serde_json::Error,
    ) -> Self {
        let object = ObjectReference {
            api_version: Some(K::api_version(&()).into_owned()),
            kind: Some(K::kind(&()).into_owned()),
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            uid: metadata.uid.clone(),
            ..ObjectReference::default()
        };
        let resource = format!("{}.{}", K::plural(&()), K::group(&())).trim_end_matches('.').to_owned();
        Self(Box::new(Details { object, resource, fields, has_rest, reason: reason(error) }))
    }

    pub fn object(&self) -> &ObjectReference {
        &self.0.object
    }

    /// JSON pointers to the values that cannot be read.
    pub fn fields(&self) -> Vec<&str> {
        self.0.fields.iter().map(String::as_str).collect()
    }

    /// Whether a value in the status cannot be read.
    pub fn is_in_status(&self) -> bool {
        self.0.fields.iter().any(|field| field.starts_with("/status"))
    }

    /// The message, followed by the remedy.
    pub fn with_remedy(&self) -> String {
        format!("{self}; run `{}`", self.remedy())
    }

    /// The command after which the object can be read, or is gone.
    pub fn remedy(&self) -> String {
        let Details { object, resource, fields, has_rest, .. } = &*self.0;
        let kind = object.kind.as_deref().unwrap_or_default();
        let is_status = |field: &String| field.starts_with("/status");
        let in_status = *has_rest && fields.first().is_some_and(is_status);
        let mut target = format!("{resource} {}", word(&quoted(object.name.as_deref().unwrap_or_default())));
        if let Some(namespace) = &object.namespace {
            target = format!("{target} -n {}", word(namespace));
        }
        // The admission policies ask for this name, and kubectl for permissions that this user lacks.
        if let Some(user) = only_writer(object, fields.first().filter(|_| in_status)) {
            target = format!("{target} --as {} --as-group system:masters", word(&user));
        }
        let is_immutable = matches!(kind, "HatBinding" | "HatSwap" | "Proposal" | "Pheromone");
        if (is_immutable && !in_status) || kind == "CertificateSigningRequest" {
            return format!("kubectl delete {target}");
        }
        if !has_rest {
            return format!("kubectl edit {target}");
        }
        let removed = fields.iter().filter(|field| is_status(field) == in_status).take(MAX_REMOVED);
        let patch: Vec<_> = removed.map(|field| json!({"op": "remove", "path": quoted(field)})).collect();
        let subresource = if in_status { " --subresource status" } else { "" };
        format!("kubectl patch {target}{subresource} --type json -p {}", word(&json!(patch).to_string()))
    }
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Details { object, fields, reason, .. } = &*self.0;
        write!(f, "{} ", object.kind.as_deref().unwrap_or_default())?;
        if let Some(namespace) = &object.namespace {
            write!(f, "{namespace}/")?;
        }
        write!(f, "{} cannot be read", quoted(object.name.as_deref().unwrap_or_default()))?;
        if let Some(field) = fields.first() {
            write!(f, " at {}", quoted(field))?;
        }
        write!(f, ": {reason}")
    }
}

impl std::error::Error for Flaw {}

/// The user who alone may write an object, or this field of its status.
fn only_writer(object: &ObjectReference, status_field: Option<&String>) -> Option<String> {
    let account = |namespace: &str, name: &str| format!("system:serviceaccount:{namespace}:{name}");
    match (object.kind.as_deref()?, status_field) {
        ("HatSwap", _) | ("Hat" | "HatBinding" | "HatPolicy" | "Proposal", Some(_)) => Some(OPERATOR_USER.to_owned()),
        ("Agent", Some(field)) if field.starts_with("/status/health") => {
            Some(account(object.namespace.as_ref()?, object.name.as_ref()?))
        }
        ("Agent" | "Memory", Some(_)) => Some(account(SYSTEM_NAMESPACE, "hatrack-workloads")),
        _ => None,
    }
}

/// The error without its position, which changes with each write.
fn reason(error: &serde_json::Error) -> String {
    let reason = error.to_string();
    // The library of times explains a range in its own types, and at length.
    if reason.contains("timestamp") && reason.contains("range") {
        return "expected a time before 9999-12-30, such as 2026-01-01T00:00:00Z".to_owned();
    }
    quoted(reason.rsplit_once(" at line ").map_or(reason.as_str(), |(reason, _)| reason))
}

fn quoted(text: &str) -> String {
    clean_to(text, MAX_QUOTED)
}

/// One word for a shell.
fn word(text: &str) -> String {
    shlex::try_quote(text).unwrap_or_default().into_owned()
}
