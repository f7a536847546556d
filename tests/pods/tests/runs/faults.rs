//! Computers, connections and programs fail while a run goes on.

use std::fs;
use std::time::Duration;

use hatrack_testbed::{FaultProxy, Matcher, Server, soon};
use http::Method;
use nix::sys::signal::Signal;
use tokio::time::sleep;

use crate::lab::{Lab, WAITS};

pub async fn dead_laptop_loses_its_hat(lab: &mut Lab) {
    let running = lab.up("ada", &format!("nvidia --grace 10s -- {WAITS}")).await;
    let waiting = lab.begin("bob", "gated --no-files --grace 10s -- true");
    waiting.program.says("co-signer").await;
    let name = running.name.clone();
    drop((running, waiting));
    lab.is_clean().await;
    lab.expect("ada", &format!("hatrack logs {name}"), 0, &["up\n", "ended with 143", "the hat was taken off"]);
}

pub async fn lost_connection_repeats_no_line(lab: &mut Lab) {
    let identity = lab.cluster.client_certificate("ada", &[], Duration::from_hours(1)).unwrap();
    let link = FaultProxy::start(&lab.cluster, &identity).unwrap();
    fs::copy(lab.cluster.kubeconfig_via(link.url(), &identity).unwrap(), lab.file("far")).unwrap();
    let counts =
        "sh -c 'echo up; until [ -e /dev/shm/done ]; do echo $((n += 1)); sleep 0.05; done; echo $((n + 1)) last'";
    let run = lab.up("far", &format!("plain -- {counts}")).await;
    let pod = lab.admin(&format!("kubectl get pods {} -o name", lab.objects(&run.name).await));
    link.cut().await;
    run.program.says("the run goes on").await;
    let later = format!("\n{}\n", run.printed().lines().count() + 40);
    lab.until("admin", &format!("kubectl logs -n society-runs {pod}"), |log| log.contains(&later)).await;
    link.restore().unwrap();
    run.prints(&later).await;
    lab.admin(&format!("kubectl exec -n society-runs {pod} -- touch /dev/shm/done"));
    let printed = run.ends(&[0], "ended with 0").await;
    let lines = printed.strip_suffix(" last\n").unwrap().lines().skip(1);
    assert!(lines.enumerate().all(|(index, line)| line == (index + 1).to_string()), "{printed}");
}

/// No answer to a write reaches the controller, and it is killed after each.
pub async fn controller_can_be_killed_after_each_write(lab: &mut Lab) {
    lab.controller = None;
    let writes = [Method::POST, Method::PATCH, Method::DELETE];
    for method in &writes {
        lab.controller_link.answer_late(Matcher::new(method.clone(), "/"), Duration::from_hours(1));
    }
    lab.expect("ada", "hatrack run nvidia --name once -d --no-files -- echo up", 0, &[]);
    let (objects, mut lives) = (lab.objects("once").await, 0);
    let state = format!("kubectl get hatbindings -o name; kubectl get jobs {objects} -o 'jsonpath={{..finalizers}}'");
    while !lab.admin(&state).is_empty() {
        lab.controller_link.clear();
        lab.start_controller();
        let written = async {
            while !lab.controller_link.requests().iter().any(|request| writes.contains(&request.method)) {
                sleep(Duration::from_millis(20)).await;
            }
        };
        soon("a write", written).await;
        // A write that is cut off before it has taken effect is only made again.
        sleep(Duration::from_millis(200)).await;
        (lab.controller, lives) = (None, lives + 1);
        assert!(lives < 100);
    }
    lab.controller_link.restore().unwrap();
    lab.start_controller();
    assert!(lives >= 9, "{lives} writes");
    assert_eq!(lab.admin(&format!("kubectl get pods {objects} -o name")).lines().count(), 1);
    assert_eq!(lab.expect("ada", "hatrack logs once 2>/dev/null", 0, &[]), "up");
}

pub async fn deleted_job_does_not_start_again(lab: &mut Lab) {
    let run = lab.up("ada", &format!("plain -- {WAITS}")).await;
    let objects = lab.objects(&run.name).await;
    lab.controller = None;
    lab.admin(&format!("kubectl delete jobs {objects} --wait=false"));
    lab.start_controller();
    assert_eq!(run.ends(&[1, 143], "its Job was deleted").await, "up\n");
    lab.until("admin", &format!("kubectl get jobs,pods,roles,rolebindings {objects} -o name"), str::is_empty).await;
}

fn set_grace(lab: &Lab, seconds: &str) {
    lab.admin(&format!(
        "kubectl patch hatpolicy default --type merge -p '{{\"spec\": {{\"nodeGraceSeconds\": {seconds}}}}}'"
    ));
}

pub async fn cut_off_machine_stops_the_run_and_it_starts_nowhere_else(lab: &mut Lab) {
    set_grace(lab, "15");
    let run = lab.up("ada", &format!("nvidia -- {WAITS}")).await;
    set_grace(lab, "null");
    let objects = lab.objects(&run.name).await;
    // Without the controller, the binding gets its node a second time.
    lab.controller = None;
    run.program.signal(Signal::SIGSTOP);
    lab.agent_link.cut().await;
    lab.commands_are_dead().await;
    let phase = format!("kubectl get hatbinding {} -o 'jsonpath={{.status.phase}}'", run.name);
    lab.until("admin", &phase, |phase| phase == "Pending").await;
    lab.agent_link.restore().unwrap();
    lab.until("admin", &phase, |phase| phase == "Active").await;
    lab.start_controller();
    lab.is_clean().await;
    run.program.signal(Signal::SIGCONT);
    assert_eq!(run.ends(&[143], "stopped renewing its Lease").await, "up\n");
    assert_eq!(lab.admin(&format!("kubectl get pods {objects} -o name")).lines().count(), 1);
}

/// The plugin ends the one after the grace, and the kubelet the other at its deadline.
pub async fn runs_end_without_the_api_server(lab: &mut Lab) {
    set_grace(lab, "15");
    let with_node = lab.up("ada", &format!("nvidia -- {WAITS}")).await;
    set_grace(lab, "null");
    let without = lab.up("bob", &format!("brief -- {WAITS}")).await;
    lab.cluster.stop(Server::ApiServer).unwrap();
    lab.commands_are_dead().await;
    lab.cluster.resume(Server::ApiServer).unwrap();
    with_node.ends(&[143], "").await;
    without.ends(&[143], "the term of the hat has ended").await;
}

pub async fn reboot_ends_the_run(lab: &mut Lab) {
    let run = lab.up("ada", &format!("plain -- {WAITS}")).await;
    lab.cluster.crash_node().await.unwrap();
    assert_eq!(run.ends(&[255], "its machine has restarted").await, "up\n");
}
