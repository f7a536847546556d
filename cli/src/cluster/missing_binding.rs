//! The error for a binding that does not exist. People often type the name of the hat, or leave out the namespace.

use std::path::Path;

use hatrack_api::HatBinding;
use kube::ResourceExt;

use super::kind::Kind;
use super::{Cluster, NotFound};
use crate::errors::CommandError;
use crate::hints::cluster_option;
use crate::view::{bindings, wearer};

/// Maximum number of bindings in a hint.
const MAX_NAMED: usize = 5;

/// Passes a result on. If its binding was not found in the namespace, the error names those that may be meant.
pub async fn explained<T>(result: anyhow::Result<T>, cluster: &Cluster, namespace: &str) -> anyhow::Result<T> {
    let missing = match result {
        Ok(value) => return Ok(value),
        Err(failure) => failure.downcast::<NotFound>()?,
    };
    // Only the hint needs these lists, so a user who may read neither gets the general one.
    let others: Vec<HatBinding> = match cluster.list_in(None).await {
        Ok(all) => all,
        Err(_) => cluster.list_in(Some(namespace)).await.unwrap_or_default(),
    };
    Err(error(&missing.name, Some(namespace), &others, cluster.folder()))
}

/// The error, whose hint names those of `others` that may be meant. `namespace` is the one that was searched, or `None` for all.
pub fn error(name: &str, namespace: Option<&str>, others: &[HatBinding], folder: Option<&Path>) -> anyhow::Error {
    let plain = NotFound { noun: HatBinding::NOUN, name: name.to_owned(), folder: folder.map(Path::to_owned) };
    let mut meant: Vec<&HatBinding> = others.iter().filter(|other| other.name_any() == name).collect();
    let mut intro = "another namespace has a binding of this name".to_owned();
    let mut list = format!("hatrack bindings {name}");
    if meant.is_empty() {
        meant.extend(others.iter().filter(|other| other.spec.hat == name));
        intro = format!("{name} is a hat; name one of its bindings");
        list = format!("hatrack bindings --hat {name}");
    }
    if meant.is_empty() {
        return plain.into();
    }
    let is_elsewhere = |binding: &HatBinding| namespace.is_some() && binding.namespace().as_deref() != namespace;
    meant.sort_by_key(|binding| (bindings::phase(binding).is_ended(), is_elsewhere(binding), binding.key()));
    let describe = |binding: &&HatBinding| {
        let option = binding.namespace().filter(|_| is_elsewhere(binding)).map(|other| format!("-n {other} "));
        let (who, phase) = (wearer::short(&binding.spec.wearer.spiffe_id), bindings::phase(binding));
        format!("`{}{}` ({who}, {phase})", option.unwrap_or_default(), binding.name_any())
    };
    let named: Vec<String> = meant.iter().take(MAX_NAMED).map(describe).collect();
    let rest = match meant.len() - named.len() {
        0 => String::new(),
        more => format!(", and {more} more, which `{list}{}` lists", cluster_option(folder)),
    };
    CommandError::refused(plain.to_string(), format!("{intro}: {}{rest}", named.join(", "))).into()
}
