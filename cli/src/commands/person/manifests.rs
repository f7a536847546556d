//! The manifests of a person, for Git.

use hatrack_api::hat_policy::{NAME, PersonIdentity};
use hatrack_api::{GROUP, VERSION};
use serde_json::{Value, json};

use crate::args::{Format, ManifestFormat};
use crate::output::Printer;
use crate::people::Roles;

/// Annotations in which kubectl and Argo CD keep their own state.
const BOOKKEEPING: [&str; 2] = ["kubectl.kubernetes.io/last-applied-configuration", "argocd.argoproj.io/tracking-id"];

const WHOLE_POLICY: &str = "the HatPolicy is complete, with the people and settings that the cluster has now: \
    keep one copy of it, and apply it before you print the next person";

/// After a client-side apply of this policy, that of `hatrack manifests` would remove all that it has.
const BY_HAND: &str = "to apply this by hand, use `kubectl apply --server-side --field-manager people -f -`";

/// Prints the roles, and the stored policy with the identity.
pub fn print(
    stored: &Value,
    identity: &PersonIdentity,
    roles: Option<&Roles>,
    format: ManifestFormat,
    printer: &Printer,
) -> anyhow::Result<()> {
    let mut objects = Vec::new();
    if let Some(roles) = roles {
        objects.extend([json!(roles.cluster_role), json!(roles.cluster_binding)]);
        objects.extend(roles.admin_binding.iter().map(|binding| json!(binding)));
        objects.extend(roles.namespaced.iter().flat_map(|(role, binding)| [json!(role), json!(binding)]));
    }
    objects.push(policy(stored, identity));
    match format {
        ManifestFormat::Json => {
            printer.structured(Format::Json, &json!({"apiVersion": "v1", "kind": "List", "items": objects}))?;
        }
        ManifestFormat::Yaml => {
            for object in &objects {
                printer.data("---\n")?;
                printer.structured(Format::Yaml, object)?;
            }
        }
    }
    printer.note(WHOLE_POLICY);
    if roles.is_some() {
        printer.hint(BY_HAND);
    }
    Ok(())
}

/// `kubectl apply` and kustomize replace a list of a custom resource as a whole, and `kubectl apply` removes the fields that a manifest no
/// longer has. A policy with only this person would remove the others, and the limits.
fn policy(stored: &Value, identity: &PersonIdentity) -> Value {
    let mut spec = stored["spec"].as_object().cloned().unwrap_or_default();
    let mut identities = stored["spec"]["identities"].as_array().cloned().unwrap_or_default();
    match identities.iter_mut().find(|known| known["user"] == identity.user) {
        Some(known) => *known = json!(identity),
        None => identities.push(json!(identity)),
    }
    spec.insert("identities".to_owned(), identities.into());
    let mut metadata = json!({"name": NAME});
    for field in ["labels", "annotations"] {
        let mut entries = stored["metadata"][field].as_object().cloned().unwrap_or_default();
        entries.retain(|key, _| !BOOKKEEPING.contains(&key.as_str()));
        if !entries.is_empty() {
            metadata[field] = entries.into();
        }
    }
    json!({"apiVersion": format!("{GROUP}/{VERSION}"), "kind": "HatPolicy", "metadata": metadata, "spec": spec})
}
