//! What is kept when something fails.

use std::time::Duration;

use hatrack_testbed::{FaultProxy, Program};
use nix::sys::signal::Signal;

use crate::lab::{Lab, WAITS};

/// One succeeds before its term ends, one fails, and one is stopped. The pods of the last two are gone before the controller is back.
pub async fn late_controller_finds_the_outcome(lab: &mut Lab) {
    let polite = "sh -c 'trap \"exit 0\" TERM; echo up; sleep 4242 & wait'";
    let fails = "sh -c 'echo up; until [ -e /dev/shm/done ]; do sleep 0.2; done; exit 3'";
    lab.up("good", &format!("plain --no-files --for 70s -- {WAITS}")).await;
    lab.up("bad", &format!("plain --no-files --requeue 1 -- {fails}")).await;
    lab.up("cut", &format!("gpu --no-files -- {polite}")).await;
    let bad = lab.pod("bad");

    lab.controller = None;
    lab.finish("good");
    lab.finish("bad");
    lab.admin(&format!(
        "kubectl wait --timeout 2m --for=jsonpath={{.status.phase}}=Failed {bad} && kubectl delete {bad}"
    ));
    lab.expect("ada", "hatrack release --now cut", 0, &[]);
    assert_eq!(lab.fetched("good", "result"), "so-far");

    let waiting = Program::start(&mut lab.shell("ada", "exec hatrack submit plain --name patient --no-files -- true"));
    waiting.says("waiting for the controller of runs").await;
    lab.until("admin", "kubectl get hatbinding good", |text| text.contains("Expired")).await;

    lab.start_controller();
    assert!(waiting.end().await.success());
    lab.ends("good", "Succeeded", &[]).await;
    lab.ends("bad", "Failed", &[]).await;
    lab.ends("cut", "Cancelled", &["the hat was taken off"]).await;
    lab.expect("ada", "hatrack logs -f bad", 3, &["up\n"]);
    lab.expect("ada", "hatrack logs -f cut", 1, &["ended with 0"]);
}

pub async fn revocation_memory_and_a_deleted_pod_keep_the_work(lab: &mut Lab) {
    let stubborn = "sh -c 'trap \"\" TERM; echo so-far >result; echo up; while :; do sleep 1; done'";
    let hungry = "sh -c 'echo so-far >result; echo up; sleep 2; exec awk \"BEGIN { s = 1; while (1) s = s s }\"'";
    lab.up("revoked", &format!("gpu --no-files --requeue 1 -- {stubborn}")).await;
    lab.up("hungry", &format!("plain --no-files --size tiny -- {hungry}")).await;
    lab.up("deleted", &format!("plain --no-files -- {WAITS}")).await;

    // The 120 s of its hat would end it with another cause.
    lab.expect("bob", "hatrack verdict revoked revoke --reason harmful", 0, &[]);
    lab.admin(&format!("kubectl delete {}", lab.pod("deleted")));

    lab.ends("revoked", "Cancelled", &["137", "the hat was revoked"]).await;
    lab.ends("hungry", "Failed", &["ran out of memory"]).await;
    lab.ends("deleted", "Interrupted", &["its pod was deleted"]).await;
    for name in ["revoked", "hungry", "deleted"] {
        assert_eq!(lab.fetched(name, "result"), "so-far");
        lab.expect("ada", &format!("hatrack logs {name}"), 0, &["up\n"]);
    }
}

pub async fn dead_client_submits_nothing(lab: &mut Lab) {
    let identity = lab.cluster.client_certificate("ada", &[], Duration::from_hours(1)).unwrap();
    let link = FaultProxy::start(&lab.cluster, &identity).unwrap();
    std::fs::copy(lab.cluster.kubeconfig_via(link.url(), &identity).unwrap(), lab.file("far")).unwrap();
    lab.admin("truncate -s 32M big");

    for (name, signal) in [("killed", Signal::SIGKILL), ("interrupted", Signal::SIGINT)] {
        link.hold_streams_after(1 << 20);
        let line = format!("exec hatrack submit gpu --name {name} --array 0-9 -- true");
        let client = Program::start(&mut lab.shell("far", &line));
        client.says("submit: sent").await;
        lab.until("ada", &format!("hatrack why {name}-0; true"), |text| {
            text.contains("its files are still being sent")
        })
        .await;

        client.signal(signal);
        client.end().await;
        link.cut().await;
        link.restore().unwrap();
    }

    lab.ends("interrupted", "1 Cancelled", &["withdrawn"]).await;
    tokio::time::sleep(Duration::from_mins(1)).await;
    lab.ends("killed", "1 Cancelled", &["withdrawn"]).await;
}

pub async fn run_goes_on_without_the_store_and_fails_without_its_files(lab: &mut Lab) {
    lab.up("alone", &format!("plain -- {WAITS}")).await;
    lab.expect("ada", "hatrack submit hasty --name needy --after alone -- true", 0, &[]);
    lab.expect(
        "ada",
        "hatrack submit hasty --name patient --after alone --from alone --no-files --requeue 20 -- cat result",
        0,
        &[],
    );
    lab.set_stores(false).await;

    lab.expect("ada", "hatrack submit plain -- true", 2, &["no store is running", "nothing is queued"]);
    lab.finish("alone");
    lab.ends("alone", "Succeeded", &[]).await;
    lab.ends("needy", "Failed", &["its files did not arrive", "is not running"]).await;
    lab.expect("ada", "hatrack fetch needy", 1, &["has not started"]);

    lab.until("admin", "kubectl get hatbindings -o name", |text| !text.lines().any(|line| line.ends_with("/patient")))
        .await;
    lab.expect("ada", "hatrack runs remove alone", 1, &["begins with the files of alone"]);

    // This one waits for the store.
    lab.expect("ada", "hatrack submit plain --name later --no-files --from alone:result -- cat result", 0, &[]);
    lab.until("admin", "kubectl get pods -n society-runs", |text| text.contains("Init:0/1")).await;
    lab.set_stores(true).await;
    for name in ["later", "patient"] {
        lab.expect("ada", &format!("hatrack logs -f {name}"), 0, &["so-far\n"]);
    }
}

pub async fn follower_waits_for_a_log_that_moves(lab: &mut Lab) {
    let resumes = "sh -c 'test -e result && exec echo moved; touch result; echo up; exec sleep 4242'";
    lab.up("mover", &format!("plain --no-files --requeue 1 -- {resumes}")).await;
    lab.expect("ada", "hatrack submit plain --name next --no-files --after mover -- echo at-last", 0, &[]);
    let id = |name: &str| lab.admin(&format!("hatrack runs {name} -o json | jq -r '.runs[0].id'"));

    // The record is in this state if the pod of a run was deleted before the controller saw it start.
    let record = format!("kubectl get configmap -n society-store run-{} -o json", id("next"));
    lab.admin(&format!("{record} | jq '.data.record |= (fromjson | .isKept = true | tojson)' | kubectl replace -f -"));
    let early = Program::start(&mut lab.shell("ada", "exec hatrack logs -f next >../early"));
    early.says("no store has files of next").await;

    // A follower that has slept through a move asks a store that has deleted the files.
    let late = Program::start(&mut lab.shell("ada", "exec hatrack logs -f mover >../late"));
    lab.until("ada", "cat ../late", |text| text.contains("up")).await;
    let out = lab.on(1, &format!("find /var/lib/hatrack-store -path '*/{}/out'", id("mover")));
    lab.on(1, &format!("mv {out} {out}.away"));
    late.says("node-1 does not have the files of the run").await;
    lab.on(1, &format!("mv {out}.away {out}"));

    lab.place_on(2);
    lab.admin(&format!("kubectl delete {}", lab.pod("mover")));
    lab.ends("mover", "Succeeded", &["node-2"]).await;

    assert!(late.end().await.success());
    assert!(early.end().await.success());
    assert_eq!(lab.admin("cat ../late ../early"), "up\nmoved\nat-last");
}

pub async fn reboot_keeps_the_work_and_a_lost_disk_the_outcome(lab: &mut Lab) {
    let resumes = "sh -c 'test -e result && exec cat result; echo so-far >result; echo up; exec sleep 4242'";
    lab.up("plain", &format!("plain --no-files -- {WAITS}")).await;
    lab.up("again", &format!("plain --no-files --requeue 1 -- {resumes}")).await;

    lab.cluster.crash_node().await.unwrap();
    lab.ends("plain", "Interrupted", &["its machine has restarted"]).await;
    lab.ends("again", "Succeeded", &["attempt 2 of 2"]).await;
    lab.expect("ada", "hatrack logs again", 0, &["up\nso-far\n", "may have a gap"]);
    assert_eq!(lab.fetched("plain", "result"), "so-far");

    lab.on(1, "rm -r /var/lib/hatrack-store/volume/wearers");
    lab.expect("ada", "hatrack fetch plain result", 1, &["node-1 does not have the files of the run"]);
    lab.expect("ada", "hatrack runs plain", 0, &["Interrupted"]);
}
