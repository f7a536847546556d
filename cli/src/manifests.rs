//! The objects of `k8s/` at the time of the build, as kustomize makes them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Deserialize;
use serde_json::Value;

/// Path below `k8s/`, and content.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/manifests.rs"));

/// The fields that the embedded kustomizations use. `tests/manifests` compares the result with kustomize.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Kustomization {
    #[serde(default)]
    common_annotations: BTreeMap<String, String>,
    resources: Vec<PathBuf>,
}

/// The objects of a file, or of a folder with a kustomization, in their order. The empty path is `k8s/`.
pub fn objects(path: &Path) -> anyhow::Result<Vec<Value>> {
    let invalid = || format!("the built-in manifest k8s/{} is invalid", path.display());
    if let Some(text) = file(path) {
        return serde_saphyr::from_multiple(text).with_context(invalid);
    }
    let text = file(&path.join("kustomization.yaml"))
        .with_context(|| format!("k8s/{} was missing when this program was built", path.display()))?;
    let kustomization: Kustomization = serde_saphyr::from_str(text).with_context(invalid)?;
    let mut all = Vec::new();
    for resource in &kustomization.resources {
        all.extend(objects(&path.join(resource))?);
    }
    for object in &mut all {
        for (name, value) in &kustomization.common_annotations {
            object["metadata"]["annotations"][name] = value.as_str().into();
        }
    }
    Ok(all)
}

fn file(path: &Path) -> Option<&'static str> {
    FILES.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| *text)
}
