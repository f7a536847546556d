//! The log of a pod during an outage.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use hatrack_testbed::{FaultProxy, Matcher, soon};

use super::lab::Lab;

/// The text log of the workload controller, from its start until it finds the API server gone.
async fn log_of_an_outage(lab: &Lab, level: &str) -> Vec<String> {
    let identity = lab.plane.admin_identity().unwrap();
    let proxy = FaultProxy::start(&lab.plane, &identity).unwrap();
    let mut command =
        lab.admin.command(&format!("timeout 5m hatrack-operator workloads --probe-image a --log {level}"));
    command.env("HATRACK_KUBECONFIG", lab.plane.kubeconfig_via(proxy.url(), &identity).unwrap());
    let mut controller = command.stderr(Stdio::piped()).spawn().unwrap();
    soon("the watches", proxy.answered(&Matcher::watch(), 6)).await;
    proxy.cut().await;
    let mut log = Vec::new();
    for line in BufReader::new(controller.stderr.take().unwrap()).lines().map(Result::unwrap) {
        let is_last = line.contains("failed to watch the cluster") && line.contains("Connection refused");
        log.push(line);
        if is_last {
            break;
        }
    }
    let pid = nix::unistd::Pid::from_raw(controller.id().cast_signed());
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).unwrap();
    controller.wait().unwrap();
    log
}

#[tokio::test(flavor = "multi_thread")]
async fn outage_is_logged_with_the_time_a_fitting_hint_and_no_raw_value() {
    let lab = Lab::with(&["agents/crds"]).await;
    let is_raw = |line: &String| line.contains("eof in poll");
    let log = log_of_an_outage(&lab, "info").await;
    assert!(log.last().unwrap().contains("check that the API server is running"), "{log:#?}");
    assert!(!log.iter().any(|line| is_raw(line) || line.contains("hatrack manifests")), "{log:#?}");
    for line in &log {
        line.split(' ').next().unwrap().parse::<k8s_openapi::jiff::Timestamp>().expect(line);
    }
    let log = log_of_an_outage(&lab, "info,kube_client=debug").await;
    assert!(log.iter().any(is_raw), "{log:#?}");
}
