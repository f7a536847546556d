//! Computers, connections and programs fail while a run goes on.

use std::fs;
use std::time::Duration;

use hatrack_api::run::annotation::{CAUSE, POD};
use hatrack_pods::trials::Shared;
use hatrack_testbed::{FaultProxy, Matcher, Response, Server, soon};
use http::{Method, StatusCode};
use nix::sys::signal::Signal;
use tokio::time::sleep;

use crate::lab::{Lab, Running, WAITS};

pub async fn dead_laptop_loses_its_hat(lab: &mut Lab) {
    let running = lab.up("ada", &format!("nvidia --grace 10s -- {WAITS}")).await;
    let waiting = lab.begin("bob", "gated --no-files --grace 10s -- true");
    waiting.program.says("co-signer").await;
    let name = running.name.clone();
    drop((running, waiting));
    lab.is_clean().await;
    lab.expect("ada", &format!("hatrack logs {name}"), 0, &["up\n", "ended with 143", "the hat was taken off"]);
}

/// A command that prints one number after the other, until [`Lab::finish`].
const COUNTS: &str =
    "sh -c 'echo up; until [ -e /dev/shm/done ]; do echo $((n += 1)); sleep 0.2; done; echo $((n + 1)) last'";

async fn has_counted_each_number_once(run: Running) {
    let printed = run.ends(&[0], "ended with 0").await;
    let lines = printed.strip_suffix(" last\n").unwrap().lines().skip(1);
    assert!(lines.enumerate().all(|(index, line)| line == (index + 1).to_string()), "{printed}");
}

/// What an API server answers that has just started, and knows no role yet.
fn no_role() -> Response {
    let message = r#"it is forbidden: User "ada" cannot get this resource in the namespace "society-runs""#;
    Response::failure(StatusCode::FORBIDDEN, "Forbidden", message)
}

async fn has_refused(link: &FaultProxy, times: usize) {
    while link.requests().iter().filter(|request| request.status == Some(StatusCode::FORBIDDEN)).count() < times {
        sleep(Duration::from_millis(20)).await;
    }
}

/// One connection is closed, with a refusal before and after. The other is silent, and one of its commands ends meanwhile.
pub async fn connection_lost_for_a_minute_repeats_no_line(lab: &mut Lab) {
    let (closed, silent) = (lab.link("closed"), lab.link("silent"));
    let line = format!("plain --grace 10m -- {COUNTS}");
    let (first, second, short) =
        tokio::join!(lab.up("closed", &line), lab.up("silent", &line), lab.up("silent", &line));
    closed.cut().await;
    closed.clear();
    // The Job is asked for only while the store is out of reach.
    for part in ["/jobs/", "/portforward"] {
        closed.answer(Matcher::path(part), no_role(), usize::MAX);
    }
    closed.accept_connections().unwrap();
    // The last request shows that an answer about the Job has arrived.
    first.outlasts("the refusals", has_refused(&closed, 3)).await;
    closed.cut().await;
    silent.stall();
    // Longer than each timeout of the command line.
    tokio::join!(sleep(Duration::from_mins(1)), lab.finish(&short));
    first.program.says("the run goes on").await;
    closed.restore().unwrap();
    closed.answer(Matcher::path("/jobs/"), no_role(), 1);
    silent.restore().unwrap();
    for run in [first, second] {
        let newest = lab.admin(&format!("kubectl logs --tail 1 {}", lab.pod(&run).await));
        run.prints(&format!("\n{newest}\n")).await;
        lab.finish(&run).await;
        has_counted_each_number_once(run).await;
    }
    has_counted_each_number_once(short).await;
}

pub async fn one_refusal_does_not_end_the_run(lab: &mut Lab) {
    let link = lab.link("far");
    let run = lab.up("far", "plain -- sh -c 'echo up; until [ -e /dev/shm/done ]; do sleep 0.2; done'").await;
    link.cut().await;
    link.clear();
    for part in ["/jobs/", "/portforward", "society-runs/pods/"] {
        link.answer(Matcher::path(part), no_role(), 1);
    }
    link.accept_connections().unwrap();
    run.outlasts("the refusals", has_refused(&link, 3)).await;
    lab.finish(&run).await;
    assert_eq!(run.ends(&[0], "the command has ended").await, "up\n");
}

pub async fn cut_copy_of_results_goes_on(lab: &mut Lab) {
    let link = lab.link("far");
    link.hold_streams_after(1 << 20);
    let run = lab.begin("far", "nvidia --no-files --output model -- sh -c 'yes | head -c 3000000 >model'");
    run.program.says("run: received").await;

    // The devices are free before the copy is done.
    lab.is_clean().await;
    link.cut().await;
    run.program.says("trying again").await;
    link.restore().unwrap();

    run.ends(&[0], "the command has ended").await;
    assert!(fs::read_to_string(lab.file("project/model")).unwrap() == "y\n".repeat(1_500_000));
    lab.admin("rm model");
}

pub async fn refused_role_does_not_keep_the_hat_on(lab: &mut Lab) {
    let refusal = Response::failure(StatusCode::FORBIDDEN, "Forbidden", "roles is forbidden: exceeded quota");
    lab.controller_link.answer(Matcher::new(Method::POST, "/roles"), refusal, usize::MAX);
    lab.expect("ada", "hatrack run nvidia -d --no-files -- true", 0, &[]);
    lab.controller.as_ref().unwrap().says("the wearer cannot read the Job of a run").await;
    lab.is_clean().await;
    lab.controller_link.restore().unwrap();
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
        // A write that is cut off before it has taken effect is only made again. Each life is longer, so that a slow machine gets there too.
        sleep(Duration::from_millis(200 + 50 * lives)).await;
        (lab.controller, lives) = (None, lives + 1);
        assert!(lives < 100);
    }
    lab.controller_link.restore().unwrap();
    lab.start_controller();
    assert!(lives >= 9, "{lives} writes");
    assert_eq!(lab.admin(&format!("kubectl get pods {objects} -o name")).lines().count(), 1);
    assert_eq!(lab.expect("ada", "hatrack logs once 2>/dev/null", 0, &[]), "up");
    lab.expect("ada", "hatrack runs once", 0, &["Succeeded"]);
}

/// Otherwise `hatrack run` could report a failure, without output, for a short command that has succeeded.
pub async fn slow_controller_names_the_pod_before_the_end(lab: &mut Lab) {
    let run = lab.up("ada", "plain -- sh -c 'echo up; until [ -e /dev/shm/done ]; do sleep 1; done'").await;
    let objects = lab.objects(&run.name).await;
    let uid = objects.rsplit('=').next().unwrap();

    // The Job becomes one whose pod the controller has not seen.
    run.program.signal(Signal::SIGSTOP);
    lab.controller = None;
    let forget = format!("kubectl annotate jobs {objects} {POD}- -o 'jsonpath={{.metadata.resourceVersion}}'");
    let version = lab.admin(&forget);
    lab.finish(&run).await;
    let phase = format!("kubectl get pods {objects} -o 'jsonpath={{..phase}}'");
    lab.until("admin", &phase, |phase| phase == "Succeeded").await;

    lab.start_controller();
    let query = format!("watch=1&timeoutSeconds=1&resourceVersion={version}&fieldSelector=metadata.name=run-{uid}");
    let watch = format!("kubectl get --raw '/apis/batch/v1/namespaces/society-runs/jobs?{query}'");
    let changes = lab.until("admin", &watch, |changes| changes.contains(CAUSE)).await;
    let end = changes.lines().find(|change| change.contains(CAUSE)).unwrap();
    assert!(end.contains(&format!("\"{POD}\":")), "the end was written before the pod");

    run.program.signal(Signal::SIGCONT);
    assert_eq!(run.ends(&[0], "ended with 0").await, "up\n");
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
    let name = run.name.clone();
    assert_eq!(run.ends(&[255], "its machine has restarted").await, "up\n");

    lab.is_clean().await;
    lab.until("ada", &format!("hatrack logs {name}"), |text| {
        text.starts_with("up\n") && text.contains("may have a gap")
    })
    .await;
    lab.stores_are_ready();
}
