//! `hatrack doctor` with the real registry, BuildKit, containerd and crictl.

use std::collections::BTreeMap;
use std::fs;

use hatrack_api::build::{REGISTRY, TOKENS};
use hatrack_pods::doctor::{LEFT, examine, expect, name_admin};
use hatrack_testbed::{Program, program, soon};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::lab::Lab;
use crate::registry::{start_registry, stop_registry};

const DOCTOR: &str = "hatrack doctor --no-ssh --timeout 1m";

fn failed(findings: &BTreeMap<String, String>) -> Vec<&str> {
    findings.iter().filter(|(_, found)| found.starts_with("failed")).map(|(check, _)| check.as_str()).collect()
}

pub async fn a_registry_that_is_away_is_named_alone(lab: &mut Lab) {
    let sound = examine(lab, "admin", DOCTOR);
    expect(&sound, &[("the cluster builds.registry", "passed"), ("the cluster builds.runner", "passed")]);

    stop_registry(lab).await;
    let mut broken = examine(lab, "admin", DOCTOR);
    start_registry(lab).await;

    broken.retain(|check, _| !failed(&sound).contains(&check.as_str()));
    assert_eq!(failed(&broken), ["the cluster builds.registry"]);
}

pub async fn a_build_fetches_and_the_node_pulls_it(lab: &mut Lab) {
    name_admin(lab);
    let deep = format!("{DOCTOR} --deep --wait 3m --only builds");
    let page = format!("{deep} --url {}/healthz", TOKENS.rsplit_once('/').unwrap().0);

    let findings = examine(lab, "admin", &page);
    expect(
        &findings,
        &[("the cluster builds.build", "passed: it has worked for amd64 on node-1"), ("node-1 builds.pull", "passed")],
    );

    let findings = examine(lab, "ada", &page);
    expect(
        &findings,
        &[("the cluster builds.build", "passed"), ("node-1 builds.pull", "unknown: it needs an administrator")],
    );

    let findings = examine(lab, "admin", &format!("{deep} --url http://nowhere.invalid/"));
    expect(&findings, &[("the cluster builds.build", "failed: a step of a build"), ("node-1 builds.pull", "unknown")]);

    // The node forgets that the registry has no TLS, between the build, which goes on by itself, and the pull.
    lab.until("admin", "kubectl get hatbindings -A -o name", str::is_empty).await;
    let doctor = Program::start(&mut lab.shell("admin", &format!("exec {deep} --skip runs.internet >&2")));
    lab.until("admin", "kubectl get hatbindings -A -o name", |found| !found.is_empty()).await;
    doctor.signal(Signal::SIGSTOP);
    lab.until("admin", "kubectl get hatbindings -A -o name", str::is_empty).await;

    lab.on_node("rm /run/testbed/registries/*/hosts.toml");
    doctor.signal(Signal::SIGCONT);

    doctor.says("builds.pull: it cannot pull from the cluster's registry").await;
    assert_eq!(doctor.end().await.code(), Some(1));
    lab.cluster.pull_by_http(REGISTRY).unwrap();
    assert_eq!(lab.admin(LEFT), "");
}

pub async fn containerd_says_whether_an_image_is_pinned(lab: &mut Lab) {
    let root = lab.file("host");
    fs::create_dir_all(root.join("etc/hatrack")).unwrap();
    let imported = |image: &str, socket: &str| {
        fs::write(root.join("etc/hatrack/doctor.json"), json!({"images": [image]}).to_string()).unwrap();
        let k3s =
            format!("#!/bin/sh\nshift; exec {}/crictl --runtime-endpoint unix://{socket} \"$@\"", lab.tools.display());
        lab.admin(&format!("echo '{k3s}' >../host/k3s; chmod +x ../host/k3s"));

        let doctor =
            format!("{} doctor --local --timeout 1m --only images.imported", program("hatrack").unwrap().display());
        let report: Value =
            lab.on_node(&format!("PATH={0} {doctor} --root {0} -o json || true", root.display())).parse().unwrap();
        let finding = &report["machines"][0]["findings"][0];
        format!("{}: {}", finding["outcome"].as_str().unwrap(), finding["message"].as_str().unwrap())
    };
    let image = "docker.io/moby/buildkit:v0.31.1";
    let socket = "/run/containerd/containerd.sock";

    assert_eq!(imported("localhost/none:1", socket), "failed: it lacks the image localhost/none:1");
    assert!(imported(image, socket).contains("is not pinned"));
    assert!(imported(image, "/run/none.sock").starts_with("unknown"));

    // That is how k3s pins what it imports.
    lab.on_node(&format!("ctr --namespace k8s.io images label {image} io.cri-containerd.pinned=pinned"));
    soon("the pin", async {
        while !imported(image, socket).starts_with("passed") {
            tokio::task::yield_now().await;
        }
    })
    .await;
}
