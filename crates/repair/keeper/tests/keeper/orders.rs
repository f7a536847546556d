//! hatrack-apply and systemd.

use hatrack_fixtures::faketime::shifted;
use hatrack_fixtures::is_root;
use hatrack_ops::protocol::{Call, Query};
use hatrack_ops::validated::Action;
use hatrack_testbed::Program;
use hatrack_transport::socket;
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;

use crate::host;

#[tokio::test]
async fn each_outcome_comes_with_the_words_of_its_unit() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let apply = host.start("apply").await;
    host.assert_output("hatrack op ask restart:a-b/c@d:e.f --why x", 0, "ordered by root").await;
    host.assert_output("hatrack op ask restart:skip --why x --key ada", 1, "ordered by ada: there is no need").await;
    assert!(!host.path("undone").exists());
    host.assert_output("hatrack op ask restart:fail --why x", 1, "it is beyond repair").await;
    assert!(host.path("undone").exists());
    host.assert_output("hatrack op ask restart:crash --why x", 1, "journalctl _SYSTEMD_INVOCATION_ID=").await;
    // Nothing on this bus says whether the clock is synchronized.
    host.assert_output(&shifted("-1h", "hatrack op ask restart:late --why x --key ada"), 1, "is not valid at").await;
    assert_eq!(host.starts(), ["a-b/c@d:e.f", "skip", "fail", "crash"]);
    let outcomes = host.ok("hatrack op log -o json | jq -c '[.lines[].outcome | values]'").await;
    assert_eq!(outcomes, r#"["Done","Skipped","Failed","Failed"]"#);
    let (_, metrics) = apply.get("/metrics").await;
    for line in ["operations_total{operation=\"restart\",outcome=\"Failed\"} 2\n", "hatrack_ops_persons_only 1\n"] {
        assert!(metrics.contains(line), "{metrics}");
    }
    let escaped = host.ok("systemd-escape --template hatrack-op-restart@.service a-b/c@d:e.f").await;
    assert_eq!("restart:a-b/c@d:e.f".parse::<Action>().unwrap().unit(), escaped);
}

#[tokio::test]
async fn an_operation_outlives_the_program_that_started_it() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let apply = host.start("apply").await;
    host.assert_output("hatrack op ask restart:wait1 --why x --no-wait --key ada", 0, "Started as").await;
    host.assert_output("hatrack op ask restart:other --why x", 1, "restart:wait1 still runs").await;
    drop(apply);
    host.assert_output("hatrack op status", 2, "systemctl status hatrack-apply").await;
    host.ok("touch wait1; printf '{\"cut off' >>journal.jsonl").await;
    let apply = host.start("apply").await;
    host.until("hatrack op log -n 1 | grep Done").await;
    let token = host.ok("jq -r 'select(.event == \"Started\").proof.token' journal.jsonl").await;
    let again = socket::call(&host.path("order"), &Call::Deliver(token)).await.unwrap();
    assert!(format!("{again:?}").contains("Done"), "{again:?}");

    host.ok("hatrack op ask restart:wait2 --why x --no-wait").await;
    host.until("grep wait2 starts").await;
    drop(apply);
    host.manager.run(&["stop", "hatrack-op-restart@wait2.service"]);
    let _apply = host.start("apply").await;
    host.until("hatrack op log -n 1 | grep Interrupted").await;
    assert_eq!(host.starts(), ["wait1", "wait2"]);
}

/// The other way round, a crash in between would let the order start again.
#[tokio::test]
async fn a_unit_starts_only_after_its_line_is_written() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let apply = Program::start(&mut host.command("trap '' XFSZ; exec hatrack-keeper --log-format json apply"));
    apply.says("taking ").await;
    host.ok("hatrack op ask restart:before --why x").await;
    let limit = |bytes: &str| format!("prlimit --pid {} --fsize={bytes}:", apply.pid());
    host.ok(&limit("$(stat --format %s journal.jsonl)")).await;
    host.assert_output("hatrack op ask restart:unrecorded --why x", 1, "File too large").await;
    host.ok(&limit("unlimited")).await;
    host.ok("hatrack op ask restart:after --why x").await;
    assert_eq!(host.starts(), ["before", "after"]);
}

#[tokio::test]
async fn a_run_by_hand_is_not_taken_for_that_of_an_order() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let _apply = host.start("apply").await;
    host.manager.run(&["start", "hatrack-op-restart@a.service"]);
    host.ok("hatrack op ask restart:a --why x").await;
    assert_eq!(host.starts(), ["a", "a"]);
    host.manager.run(&["start", "--no-block", "hatrack-op-restart@wait.service"]);
    host.assert_output("hatrack op ask restart:wait --why x", 1, "started it by hand").await;
}

#[tokio::test]
async fn a_journal_that_is_changed_in_use_or_foreign_is_not_opened() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let apply = host.start("apply").await;
    host.ok("hatrack op ask restart:a --why honest; cp journal.jsonl whole").await;
    host.assert_output("hatrack-keeper apply", 2, "another process has it open").await;
    host.assert_output(": >journal.jsonl; hatrack op ask restart:b --why x", 1, "cut it short").await;
    host.assert_output(
        "mv journal.jsonl short; cp whole short; hatrack op ask restart:b --why x",
        1,
        "moved or replaced",
    )
    .await;
    drop(apply);
    host.assert_output("sed s/honest/forged/ whole >journal.jsonl; hatrack-keeper apply", 2, "line 3 is damaged").await;
    host.assert_output("sed 1d whole >journal.jsonl; hatrack-keeper apply", 2, "hint: keep it as evidence").await;
    host.configure("machine = 'renamed'");
    host.assert_output("cp whole journal.jsonl; hatrack-keeper apply", 2, "is the journal of control-1").await;
}

#[tokio::test]
async fn one_user_cannot_crowd_out_another() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let _apply = host.start("apply").await;
    let path = host.path("order");
    let large = socket::call(&path, &Call::Deliver("a".repeat(33 << 10))).await.unwrap();
    assert!(format!("{large:?}").contains("more than 32768 bytes"), "{large:?}");
    let mut idle = Vec::new();
    for _ in 0..17 {
        idle.push(UnixStream::connect(&path).await.unwrap());
    }
    assert_eq!(idle[16].read(&mut [0]).await.unwrap(), 0);
    assert!(socket::call(&path, &Call::Query(Query::Status)).await.is_err());
    host.assert_output("otto op status", 0, "control-1 in home: idle").await;
}
