//! The order in which Argo CD applies `k8s/`.
//!
//! Argo CD sorts what it applies by wave, then by kind (namespaces first, then definitions), and waits for the health of a wave
//! before the next.

use std::path::{Path, PathBuf};

use kube::ResourceExt;
use kube::api::DynamicObject;

use crate::kubectl::built;
use crate::printed::print;
use crate::{k8s, kustomization_in, named};

fn wave(object: &DynamicObject) -> i32 {
    let annotations = object.metadata.annotations.as_ref();
    let wave = annotations.and_then(|annotations| annotations.get("argocd.argoproj.io/sync-wave"));
    wave.map_or(0, |wave| wave.parse().unwrap())
}

/// What has to be there before an object of this kind does what it is for.
fn expected(object: &DynamicObject) -> i32 {
    match object.types.as_ref().unwrap().kind.as_str() {
        // It comes with its roles, because `hatrack manifests rbac` must work alone on a cluster of 0.1.0.
        "Namespace" if object.metadata.name.as_deref() == Some("society-enrollment") => 3,
        "Namespace" | "CustomResourceDefinition" => 0,
        "ConfigMap" | "HatPolicy" | "NetworkPolicy" => 1,
        "ValidatingAdmissionPolicy" | "ValidatingAdmissionPolicyBinding" => 2,
        "Service" | "ServiceAccount" | "ClusterRole" | "ClusterRoleBinding" | "Role" | "RoleBinding" => 3,
        // The store's claims are bound at once. Any other may wait for its first pod.
        "PersistentVolume" | "PersistentVolumeClaim" if object.name_any().starts_with("hatrack-store") => 3,
        "Deployment" | "PersistentVolumeClaim" => 4,
        // Their health waits for machines and people, and the last wave is the one that Argo CD does not wait for.
        "ClusterNode" | "CronJob" | "DaemonSet" | "Hat" | "HatBinding" => 5,
        other => panic!("in which wave is a {other} applied?"),
    }
}

#[tokio::test]
async fn each_kind_has_its_wave_and_kubectl_goes_in_the_same_order() {
    for folder in ["", "operator", "agents", "runs", "builds", "peers"] {
        let objects = built(&k8s(folder)).await;
        for object in &objects {
            assert_eq!(wave(object), expected(object), "{}", named(object));
        }
        assert!(objects.is_sorted_by_key(wave), "{:#?}", objects.iter().map(named).collect::<Vec<_>>());
    }
}

/// As docs/argocd.md has it: hatrack's manifests, the machines of the flake, and what people write without a word of waves.
#[tokio::test]
async fn machines_hats_and_bindings_of_a_repository_come_last() {
    let repository = tempfile::tempdir().unwrap();
    let place = |name: &str| repository.path().join(name);
    let copy = |from: PathBuf, to: &str| std::fs::copy(from, place(to)).unwrap();
    let machines = Path::new(env!("CARGO_MANIFEST_DIR")).join("../nix/texts/nodes");
    copy(machines.join("gpu-1.yaml"), "gpu-1.yaml");
    copy(k8s("hats/policy.yaml"), "policy.yaml");
    for file in ["hat.yaml", "binding.yaml"] {
        copy(k8s("hats/examples/trainer").join(file), file);
    }
    print("core", repository.path()).await;
    let resources = "  - hatrack.yaml\n  - gpu-1.yaml\n  - hat.yaml\n  - binding.yaml\n";
    let guide = kustomization_in("argocd.md").replace("hats/policy.yaml", "policy.yaml");
    std::fs::write(place("kustomization.yaml"), guide.replace("  - hatrack.yaml\n", resources)).unwrap();

    let objects = built(repository.path()).await;
    for object in &objects {
        assert_eq!(wave(object), expected(object), "{}", named(object));
    }
    assert_eq!(objects.iter().filter(|object| wave(object) == 5).count(), 7);
}
