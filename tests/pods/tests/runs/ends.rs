//! Each end of a run takes the hat off, and the last line names it.

use std::fs;

use hatrack_pods::trials::Shared;
use hatrack_testbed::{Matcher, soon};
use http::Method;
use nix::sys::signal::Signal;
use serde_json::json;

use crate::lab::{Lab, STUBBORN, WAITS};

/// A command that makes a result first.
const WRITES: &str = "sh -c 'mkdir so-far; echo 1 >so-far/epoch; echo up; exec sleep 4242'";

pub async fn ctrl_c_stops_the_command_and_a_second_returns_at_once(lab: &mut Lab) {
    let run = lab.up("ada", &format!("plain --output so-far -- {WRITES}")).await;
    run.program.signal(Signal::SIGINT);
    run.ends(&[143], "the hat was taken off").await;
    lab.admin("rm so-far/epoch");
    let polite = "sh -c 'trap \"exit 0\" TERM; echo 1 >so-far; while echo up; do sleep 0.1; done'";
    let line = format!("rmdir so-far; hatrack run plain --no-files --output so-far -- {polite} | head -1");
    lab.expect("ada", &line, 1, &["no: ended with 0", "the hat was taken off"]);
    lab.admin("rm so-far");
    let run = lab.up("ada", &format!("plain -- {STUBBORN}")).await;
    run.program.signal(Signal::SIGINT);
    run.prints("asked").await;
    run.program.signal(Signal::SIGINT);
    run.ends(&[130], "interrupted").await;
}

pub async fn term_revocation_and_probation_end_the_run(lab: &mut Lab) {
    // The hat renews, but not for a run.
    let brief = lab.up("ada", &format!("brief --output so-far -- {WRITES}")).await;
    for (verdict, cause) in [("revoke", "the hat was revoked"), ("probation", "put on probation")] {
        let run = lab.up("ada", &format!("nvidia -- {WAITS}")).await;
        lab.expect("bob", &format!("hatrack verdict {} {verdict} --reason harmful", run.name), 0, &[]);
        run.ends(&[143], cause).await;
    }

    // The probation holds the next request too.
    lab.expect("ada", "hatrack wear nvidia --name next", 0, &[]);
    lab.until("ada", "kubectl get hatbinding next -o wide", |text| text.contains("on probation")).await;
    lab.expect("bob", "hatrack verdict next restore", 0, &[]);
    lab.expect("ada", "hatrack release next", 0, &[]);

    brief.ends(&[143], "the term of the hat has ended").await;
    assert_eq!(fs::read_to_string(lab.file("project/so-far/epoch")).unwrap(), "1\n");
}

pub async fn drain_memory_and_a_missing_program_are_named(lab: &mut Lab) {
    // A pod that ends at once can be gone before the controller looks, which then knows only that it was deleted.
    let run = lab.up("ada", &format!("nvidia -- {STUBBORN}")).await;
    lab.admin("kubectl drain node-1 --force --delete-emptydir-data --pod-selector society.zeta.io/run; kubectl uncordon node-1");
    run.ends(&[1, 137], "its pod was evicted").await;
    let hungry =
        "hatrack run plain --no-files --size tiny -- sh -c 'sleep 2; exec awk \"BEGIN { s = 1; while (1) s = s s }\"'";
    lab.expect("ada", hungry, 137, &["ran out of memory"]);
    lab.expect("ada", "hatrack run plain --no-files -- trainn", 128, &["could not start", "trainn"]);
}

pub async fn missing_image_full_node_and_cut_upload_take_the_hat_off(lab: &mut Lab) {
    let [image, full] = ["--image nowhere", "--size huge"]
        .map(|option| lab.begin("ada", &format!("hasty --no-files {option} -- true")));
    let files = json!({"sha256": "0".repeat(64), "bytes": 4096});
    let id = lab.admin("kubectl get hatpolicy default -o 'jsonpath={.spec.identities[?(@.user==\"ada\")].spiffeID}'");
    let run = json!({"image": hatrack_testbed::Cluster::BUSYBOX, "size": "small", "command": ["sleep", "4242"], "files": files});
    let binding = json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "HatBinding", "metadata": {"name": "cut"},
        "spec": {"hat": "plain", "wearer": {"spiffeID": id}, "run": run}});
    lab.expect("ada", &format!("echo '{binding}' | kubectl create --validate=false -f -"), 0, &[]);
    let objects = lab.objects("cut").await;
    let receiving = format!("kubectl get pods {objects} -o 'jsonpath={{..initContainerStatuses[0].state.running}}'");
    lab.until("admin", &receiving, |state| !state.is_empty()).await;
    lab.admin(&format!(
        "head -c 512 /dev/zero | kubectl attach -i -n society-runs -c files $(kubectl get pods {objects} -o name)"
    ));
    lab.expect("ada", "hatrack logs -f cut", 1, &["its files did not arrive: the archive is cut off"]);
    let name = image.name.clone();
    image.ends(&[1], "localhost/nowhere").await;
    full.ends(&[1], "has not started within 12 s: 0/1 nodes are available: 1 Insufficient cpu").await;
    lab.is_clean().await;
    lab.expect("ada", &format!("hatrack logs -f {name}"), 1, &["localhost/nowhere"]);
}

pub async fn ended_job_is_kept_for_a_day(lab: &mut Lab) {
    let run = lab.up("ada", &format!("nvidia -- {WAITS}")).await;
    let (name, objects) = (run.name.clone(), lab.objects(&run.name).await);
    run.program.signal(Signal::SIGINT);
    run.ends(&[143], "the hat was taken off").await;
    lab.is_clean().await;
    let job = lab.admin(&format!("kubectl get jobs {objects} -o 'jsonpath={{.items[0].metadata.name}}'"));
    let annotate = |note: &str| lab.admin(&format!("kubectl annotate -n society-runs job/{job} --overwrite {note}"));
    let has_ended = |time: &str| annotate(&format!("society.zeta.io/ended-at=$(date -u -d '{time} ago' +%FT%TZ)"));
    has_ended("23 hours");
    // When the controller reads the Job a second time, it has done all that the first look asked for.
    for look in 0..2 {
        lab.controller_link.clear();
        annotate(&format!("look={look}"));
        soon("a look at the Job", lab.controller_link.received(&Matcher::new(Method::GET, &job), 1)).await;
    }
    lab.expect("ada", &format!("hatrack logs {name}"), 0, &["up\n"]);
    // No event marks the end of the day.
    has_ended("86397 seconds");
    let left = format!("kubectl get jobs,pods,roles,rolebindings,resourceclaims {objects} -o name");
    lab.until("admin", &left, str::is_empty).await;
    lab.expect("ada", &format!("hatrack logs {name}"), 0, &["up\n", "ended with 143"]);
}
