//! `hatrack doctor` on the two kubelets. The GPU has a stand-in for its library. The cluster has no name server, no way out, no provisioner, and
//! nothing that enforces a NetworkPolicy.

use std::process::Command;

use hatrack_pods::doctor::{LEFT, examine, expect, name_admin};
use hatrack_pods::runs::GPU;
use hatrack_testbed::{Downloads, Image, Program};
use nix::sys::signal::Signal;
use serde_json::json;

use crate::lab::{Lab, WAITS};

const IMAGE: &str = "localhost/python:3.13";

const DEEP: &str =
    "hatrack doctor --deep --no-ssh --timeout 1m --wait 3m --image localhost/python:3.13 --skip runs.internet";

/// Lets NVIDIA's CDI file mount the library, with a fault of `libcuda.c`. Without one, the file has no library.
fn set_driver(lab: &Lab, fault: Option<&str>) {
    let mount =
        json!({"hostPath": "/run/libcuda.so.1", "containerPath": "/usr/lib/libcuda.so.1", "options": ["ro", "bind"]});
    let edits = fault.map_or_else(
        || json!({"env": ["BY_TOOLKIT=yes"]}),
        |fault| json!({"env": [format!("FAULT={fault}")], "mounts": [mount]}),
    );
    let spec =
        json!({"cdiVersion": "0.6.0", "kind": "nvidia.com/gpu", "devices": [{"name": GPU, "containerEdits": edits}]});

    std::fs::write(lab.cluster.path("/run/cdi/nvidia.json"), spec.to_string()).unwrap();
}

async fn prepare(lab: &Lab) {
    let python =
        Image::new(IMAGE, json!({"Env": ["PATH=/usr/bin"]})).copy("/", Downloads::find().unwrap().path("python"));
    let found = Command::new("cc").arg("-print-file-name=libffi.so.8").output().unwrap().stdout;
    let for_ctypes = std::fs::canonicalize(String::from_utf8(found).unwrap().trim_end()).unwrap();
    lab.cluster.import(python.copy("/usr/lib/libffi.so.8", for_ctypes)).await.unwrap();

    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", concat!(env!("CARGO_MANIFEST_DIR"), "/../support/fake-cuda/libcuda.c"), "-o"]);
    assert!(compile.arg(lab.file("libcuda.so.1")).status().unwrap().success());
    // A container cannot run a file of the node's /run.
    lab.on_node(&format!("ln -sf {} /run/libcuda.so.1", lab.file("libcuda.so.1").display()));

    name_admin(lab);
}

pub async fn pods_show_what_the_network_does(lab: &mut Lab) {
    prepare(lab).await;
    lab.place_on(1);

    let findings = examine(lab, "admin", &format!("{DEEP},gpus node-2"));
    expect(&findings, &[("node-2 kubernetes.node", "passed"), ("node-2 images.pull", "unknown: its Node is cordoned")]);

    lab.admin("kubectl uncordon node-2");
    let findings = examine(lab, "admin", &format!("{DEEP},gpus"));
    lab.place_on(1);
    for node in ["node-1", "node-2"] {
        for check in [
            "kubernetes.node",
            "addons.pods",
            "images.pull",
            "network.kubelet",
            "network.streams",
            "network.traffic",
            "network.pod-service",
        ] {
            expect(&findings, &[(&format!("{node} {check}"), "passed")]);
        }
    }
    expect(
        &findings,
        &[("node-1 runs.dns", "failed"), ("node-1 runs.isolation", "failed: a run can reach other pods, so")],
    );
    expect(&findings, &[("node-2 runs.dns", "notApplicable"), ("the cluster storage.volume", "notApplicable")]);
    assert_eq!(lab.admin(LEFT), "");

    let findings = examine(lab, "admin", &format!("{DEEP},gpus node-1").replace(IMAGE, "localhost/missing:1"));
    expect(
        &findings,
        &[("node-1 images.pull", "failed: it cannot get the image"), ("node-1 network.traffic", "unknown")],
    );
    assert_eq!(lab.admin(LEFT), "");
}

pub async fn a_run_computes_on_the_free_gpu(lab: &mut Lab) {
    prepare(lab).await;
    let gpus = format!("{DEEP} --only gpus node-1");

    for (fault, compute) in [
        (Some("none"), "passed: CUDA computes on gpu-"),
        (Some("802"), "failed: cuInit has failed with CUDA error 802"),
        (Some("wrong"), "failed: a computation on gpu-"),
        (None, "failed: a run cannot load CUDA"),
    ] {
        set_driver(lab, fault);
        expect(&examine(lab, "admin", &gpus), &[("node-1 gpus.compute", compute), ("node-1 gpus.release", "passed")]);
        assert_eq!(lab.admin(LEFT), "");
    }

    expect(&examine(lab, "ada", &gpus), &[("node-1 gpus.compute", "unknown")]);
    set_driver(lab, Some("none"));
    expect(&examine(lab, "ada", &format!("{gpus} --hat gpu")), &[("node-1 gpus.compute", "passed")]);
    set_driver(lab, None);

    lab.expect("ada", &format!("hatrack submit gpu --name busy --no-files -- {WAITS}"), 0, &[]);
    lab.until("ada", "hatrack logs busy", |log| log.contains("up")).await;
    expect(&examine(lab, "admin", &gpus), &[("node-1 gpus.compute", "unknown: all its GPUs are in use")]);
    lab.finish("busy");
    lab.expect("ada", "hatrack logs -f busy", 0, &[]);
}

/// The pods of the network come first, and a colleague takes the GPU meanwhile.
pub async fn a_gpu_that_was_taken_since_the_start_gets_no_run(lab: &mut Lab) {
    prepare(lab).await;
    let line = format!("exec {DEEP} --only network.kubelet,network.traffic,gpus.compute node-1 >&2");
    let doctor = Program::start(&mut lab.shell("admin", &line));
    doctor.says("starting pods").await;
    doctor.signal(Signal::SIGSTOP);

    lab.up("late", &format!("gpu --no-files -- {WAITS}")).await;
    doctor.signal(Signal::SIGCONT);
    doctor.says("all its GPUs are in use").await;
    doctor.end().await;

    lab.finish("late");
    lab.expect("ada", "hatrack logs -f late", 0, &[]);
}

/// The kubelets have no systemd, so a stand-in for ssh does to the run what a reload may do.
pub async fn a_run_computes_again_after_a_reload(lab: &mut Lab) {
    prepare(lab).await;
    set_driver(lab, Some("none"));
    let line = format!("PATH=$PWD/../reload:$PATH {} --only gpus node-1", DEEP.replace("--no-ssh ", ""));

    for (reload, outcome) in [
        ("cat /proc/uptime", "passed"),
        ("echo refused >&2; exit 255", "unknown: cannot reload systemd: refused"),
        (": >../libcuda.so.1; cat /proc/uptime", "failed: a run loses its GPUs"),
    ] {
        let ssh = format!("#!/bin/sh\ncase \"$*\" in *daemon-reload*) {reload} ;; esac");
        lab.admin(&format!("mkdir -p ../reload && echo '{ssh}' >../reload/ssh && chmod +x ../reload/ssh"));

        expect(&examine(lab, "admin", &line), &[("node-1 gpus.compute", "passed"), ("node-1 gpus.reload", outcome)]);
    }
    set_driver(lab, None);
}

/// The test is the provisioner, and makes volumes of a folder of the node.
pub async fn a_volume_is_written_read_and_given_up(lab: &mut Lab) {
    prepare(lab).await;
    let default = json!({"storageclass.kubernetes.io/is-default-class": "true"});
    lab.apply(&json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "example.org/test",
        "metadata": {"name": "folders", "annotations": default}}));

    for (mode, outcome) in [("777", "ok      storage.volume"), ("755", "cannot write a volume of folders")] {
        lab.on_node(&format!("rm -rf /var/lib/volume; mkdir -m {mode} /var/lib/volume"));
        let doctor = Program::start(&mut lab.shell("admin", &format!("exec {DEEP} --only storage.volume -o wide >&2")));

        let claims = "kubectl get pvc -A -o 'jsonpath={.items[?(@.metadata.name==\"readwriteonce\")].metadata}'";
        let claim: serde_json::Value = lab.until("admin", claims, |found| !found.is_empty()).await.parse().unwrap();
        let name = format!("pvc-{}", claim["uid"].as_str().unwrap());
        let spec = json!({"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "folders",
            "hostPath": {"path": "/var/lib/volume"}, "persistentVolumeReclaimPolicy": "Retain",
            "claimRef": {"namespace": claim["namespace"], "name": claim["name"], "uid": claim["uid"]}});
        lab.apply(&json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}));

        doctor.says(outcome).await;
        doctor.end().await;
        let policy = format!("kubectl get pv {name} -o 'jsonpath={{.spec.persistentVolumeReclaimPolicy}}'");
        assert_eq!(lab.admin(&policy), "Delete");
        lab.admin(&format!("kubectl delete pv {name}"));
        assert_eq!(lab.admin(LEFT), "");
    }
    lab.admin("kubectl delete storageclass folders");
}

pub async fn ctrl_c_leaves_nothing(lab: &mut Lab) {
    prepare(lab).await;
    set_driver(lab, Some("hang"));

    for (only, running) in [
        ("network", "kubectl get pods -A -o name | grep server-"),
        ("gpus", "hatrack bindings | grep 'doctor.*Active'"),
    ] {
        let doctor = Program::start(&mut lab.shell("admin", &format!("exec {DEEP} --only {only}")));
        lab.until("admin", running, |_| true).await;
        doctor.signal(Signal::SIGINT);

        assert_eq!(doctor.end().await.code(), Some(130));
        assert_eq!(lab.admin(LEFT), "");
    }
    set_driver(lab, None);
}
