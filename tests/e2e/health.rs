//! A service of a real systemd fails, and everybody who looks is told.

use std::path::Path;
use std::process::Command;

use hatrack_api::{Hat, access};
use hatrack_fixtures::{is_root, machine_copy};
use hatrack_testbed::{Manager, Program, program, soon, unique};
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::Api;
use kube::api::{DynamicObject, ListParams};
use kube::core::ApiResource;
use serde_json::json;
use tokio::time::{Duration, sleep};

use crate::cluster::{Cluster, create, until};
use crate::person::Person;

const FAILED: &str = "hatrack_operator_unhealthy_hats{reason=\"Failed\"}";

/// Starts the agent of another machine, which has a service manager.
async fn agent(cluster: &Cluster, name: &str, (root, folder): (&Path, &Path), manager: &Manager) -> Program {
    let (role, binding) = access::node(name);
    create::<ClusterRole>(Api::all(cluster.admin.clone()), json!(role)).await;
    create::<ClusterRoleBinding>(Api::all(cluster.admin.clone()), json!(binding)).await;
    let kubeconfig = cluster.plane.kubeconfig_for(&cluster.plane.node_identity(name).unwrap()).unwrap();
    let text = format!(
        "name = \"{name}\"\nclass = \"gpu-worker\"\nroot = \"{}\"\nstate-dir = \"{state}/state\"\nlisten = \"127.0.0.1:0\"\n\
         [api]\nkubeconfig = \"{}\"\n[lease]\nperiod = \"1500ms\"\nduration = \"5s\"\n[nvml]\nmode = \"off\"\n\
         [wear]\nfolder = \"{state}/hats\"\nbus = \"{}\"\n[backoff]\nmin = \"20ms\"\nmax = \"2s\"\n",
        root.display(),
        kubeconfig.display(),
        manager.bus(),
        state = folder.display(),
    );
    std::fs::create_dir_all(folder.join("hats")).unwrap();
    std::fs::write(folder.join("agent.toml"), text).unwrap();
    let mut command = Command::new(program("hatrack-agent").unwrap());
    command.args(["run", "--log-format", "json", "--config"]).arg(folder.join("agent.toml"));
    Program::start(command.env("HATRACK_LOG", "info"))
}

async fn is_warned(cluster: &Cluster, binding: &str, words: &str) {
    let events: Api<Event> = Api::namespaced(cluster.admin.clone(), &cluster.namespace);
    let is_wanted = |event: &Event| {
        (event.type_.as_deref(), event.reason.as_deref()) == (Some("Warning"), Some("Failed"))
            && event.regarding.as_ref().is_some_and(|of| of.name.as_deref() == Some(binding))
            && event.note.as_ref().is_some_and(|note| note.contains(words))
    };
    let asked = async {
        while !events.list(&ListParams::default()).await.unwrap().iter().any(is_wanted) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    soon("an Event", asked).await;
}

#[tokio::test]
async fn failed_service_shows_everywhere_until_it_runs_again() {
    if !is_root("systemd") {
        return;
    }
    let (cluster, manager) = (Cluster::start().await, Manager::start().await);
    let (machine, folder) = (machine_copy("server-8gpu").unwrap(), tempfile::tempdir().unwrap());
    let (node, hat, mended) = (unique("node"), unique("quick"), folder.path().join("mended"));
    let start = format!("ExecStart=/bin/sh -c 'test -e {} && exec sleep 1000'", mended.display());
    // Without `PartOf=`, so that it outlasts the hat.
    manager.unit("job.service", &format!("[Service]\n{start}\n"));
    manager.enable(&hat, "job.service");
    let agent = agent(&cluster, &node, (machine.path(), folder.path()), &manager).await;
    agent.ready().await;

    // A hat needs no `authority`. Released programs require the field, so the API server has to add it.
    let hats = Api::<DynamicObject>::all_with(cluster.admin.clone(), &ApiResource::erase::<Hat>(&()));
    let spec = json!({"requirements": {"node": [format!("node.name == '{node}'")]}});
    let object =
        json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "Hat", "metadata": {"name": hat}, "spec": spec});
    create(hats.clone(), object).await;
    assert_eq!(hats.get(&hat).await.unwrap().data["spec"]["authority"], json!({}));

    let ada = Person::arrives(&cluster, "ada").await;
    ada.may("wear", &hat).await;
    ada.is_known_to_wear(&hat).await;
    let namespace = &cluster.namespace;
    ada.does(&format!("wear {hat} -n {namespace} --name q4")).await;
    let (why, failure) =
        (format!("why q4 -n {namespace}"), "job.service failed: see `journalctl --user -u job.service`");
    for line in ["bindings", "hats", "nodes -o wide"] {
        ada.until_told(line, &[&format!("Failed: {failure}")]).await;
    }
    assert_eq!(ada.until_told(&why, &[failure]).await.code, 1);
    is_warned(&cluster, "q4", failure).await;
    cluster.operator.reaches(FAILED, 1.0).await;
    assert!(agent.says("a hat does not work").await.to_string().contains(failure));

    std::fs::write(mended, "").unwrap();
    manager.run(&["restart", "job.service"]);
    agent.says("a hat works again").await;
    let is_healthy = |binding: &hatrack_api::HatBinding| {
        binding.status.iter().flat_map(|status| &status.conditions).all(|condition| condition.type_ != "Healthy")
    };
    until(&cluster.bindings(), "q4", "healthy", is_healthy).await;
    let works = async {
        while ada.types(&why).await.code != 0 {
            sleep(Duration::from_millis(50)).await;
        }
    };
    soon("exit code 0", works).await;

    ada.does(&format!("release q4 -n {namespace}")).await;
    for line in ["hats", "nodes -o wide"] {
        ada.until_told(line, &["Stopping: waiting for job.service to stop"]).await;
    }
}
