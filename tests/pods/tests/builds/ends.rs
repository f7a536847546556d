//! A runner is always destroyed. After each test, the cluster is searched for what is left of one.

use hatrack_pods::trials::Shared;
use nix::sys::signal::Signal;

use crate::lab::{Lab, ends};
use crate::registry::metric;

pub async fn ctrl_c_and_a_dead_client_end_the_runner(lab: &mut Lab) {
    let build = lab.waiting_build("").await;
    assert!(lab.remains().contains("layers"));
    build.signal(Signal::SIGINT);
    ends(build, 143, "the build has ended: the hat was taken off").await;
    lab.is_clean().await;
    drop(lab.waiting_build("--grace 10s").await);
}

/// A Go program answers SIGABRT as it does a panic: with a trace and the code 2.
pub async fn crashed_client_of_buildkit_is_started_once_more(lab: &mut Lab) {
    let crash = "timeout 60 sh -c 'until pidof buildctl; do sleep 0.1; done' | xargs kill -ABRT";
    let build = lab.waiting_build("").await;

    lab.on_node(crash);
    build.says("buildctl has crashed").await;
    lab.on_node(crash);

    build.says_last().await;
    assert_eq!(build.lines().iter().filter(|line| line.to_string().contains("buildctl has crashed")).count(), 1);
    assert_eq!(build.end().await.code(), Some(1));
}

pub async fn killed_controller_leaves_a_runner_only_until_it_is_back(lab: &mut Lab) {
    let build = lab.waiting_build("--grace 10s").await;
    lab.expect("ada", "hatrack build --check", 0, &["no runner was left"]);
    lab.builds = None;
    drop(build);
    lab.until("admin", "kubectl get hatbindings -o name", str::is_empty).await;
    lab.expect("ada", "hatrack build --check", 1, &["no: these runners were left: run-"]);
    assert!(metric(lab, "left_runners") > 0.0);
    lab.start_builds();
    lab.runners_are_dead().await;
    lab.expect("ada", "hatrack build --check", 0, &["no runner was left"]);

    // Also the pod of a build that has ended well.
    lab.until("admin", "kubectl get jobs -n society-builds -o 'jsonpath={..finalizers}'", str::is_empty).await;
    lab.builds = None;
    lab.have_ended("9 minutes");
    lab.expect("ada", "hatrack build --check", 1, &["no: these runners were left: run-"]);
    lab.start_builds();
}

/// Kubernetes evicts no pod while all nodes are lost, so the test does that.
pub async fn runner_of_a_lost_machine_is_removed(lab: &mut Lab) {
    let build = lab.waiting_build("").await;
    let runner = lab.runner();
    assert_eq!(lab.admin(&format!("kubectl get {runner} -o 'jsonpath={{..tolerationSeconds}}'")), "60 60");
    lab.on_node("kill -STOP $(pidof kubelet)");
    lab.admin(&format!("kubectl delete {runner} --wait=false"));
    ends(build, 1, "its pod was deleted").await;
    lab.have_ended("5 minutes");
    lab.until(
        "admin",
        "kubectl get hatbindings -o name; kubectl get jobs,pods -n society-builds -o name",
        str::is_empty,
    )
    .await;
    lab.on_node("kill -CONT $(pidof kubelet)");
    lab.admin("kubectl wait --for=condition=Ready --timeout=2m nodes --all");
    lab.find_registry().await;
}

pub async fn reboot_ends_the_runner(lab: &mut Lab) {
    let build = lab.waiting_build("").await;
    lab.cluster.crash_node().await.unwrap();
    ends(build, 255, "its machine has restarted").await;
    assert_eq!(lab.jobs(), 1);
    lab.find_registry().await;
}
