//! The images that the manifests name.

use hatrack_pods::{hatrack_image, operator_image};
use hatrack_testbed::{Cluster, Downloads, Image};
use serde_json::json;

pub async fn import_hatrack(cluster: &Cluster) {
    let downloads = Downloads::find().unwrap();
    for image in [operator_image(&downloads), hatrack_image(&downloads)] {
        cluster.import(image.unwrap()).await.unwrap();
    }
}

/// The example pulls two public images. A node of the tests reaches no registry, so it gets stand-ins under their names.
pub async fn import_stand_ins(cluster: &Cluster) {
    let downloads = Downloads::find().unwrap();
    let python = Image::new("docker.io/library/python:3.13-alpine", json!({"Env": ["PATH=/usr/bin"]}));
    cluster.import(python.copy("/", downloads.path("python"))).await.unwrap();
    cluster.import(Image::busybox("registry.k8s.io/pause:3.10", &downloads).unwrap()).await.unwrap();
}
