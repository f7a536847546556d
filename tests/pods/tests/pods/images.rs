//! The images that the manifests name.

use hatrack_pods::{hatrack_image, operator_image};
use hatrack_testbed::{Cluster, Downloads, Image};
use serde_json::json;

use crate::lab::Lab;
use crate::{REPOSITORY, can_run};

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

#[tokio::test]
async fn pod_that_names_the_released_tag_gets_this_version() {
    if !can_run() {
        return;
    }
    let lab = Lab::start().await;
    let image = hatrack_image(&Downloads::find().unwrap()).unwrap();
    lab.cluster.import(image.filter(format!("{REPOSITORY}/packages/image-alias.sh"))).await.unwrap();
    lab.until("kubectl get serviceaccount default", |_| true);

    let version = env!("CARGO_PKG_VERSION");
    for (pod, tag) in [("released", "0.1.0"), ("current", version)] {
        let image = format!("--image localhost/hatrack:{tag} --image-pull-policy Never");
        lab.run(&format!("kubectl run {pod} {image} --restart Never -- --version"));
        lab.until(&format!("kubectl logs {pod}"), |output| output == format!("hatrack {version}"));
    }
}
