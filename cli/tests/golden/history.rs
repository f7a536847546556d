//! `hatrack history` on a folder. `tests/e2e` has Events and permissions.

use serde_json::json;

use crate::assert_golden;
use crate::golden::mcp::{self, Agent};
use crate::golden::society::{self, hat, minutes_before, policy, spiffe};
use crate::golden::transcript::Session;

/// Ada has trained for three hours while an agent waited, which still trains.
fn lab() -> Session {
    let mut session = Session::new();
    let gpus = json!({"maxWearers": 1, "requirements": {"devices": [{"name": "gpu", "class": "gpu", "count": 2}]}});
    let proposal = json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "Proposal",
        "metadata": {"name": "longer", "namespace": "farm", "creationTimestamp": minutes_before(-90)},
        "spec": {"proposer": spiffe("scout"), "action": "Patch", "patch": "{}", "rationale": "Wait\u{1b}[2J\nless",
            "target": {"apiVersion": "society.zeta.io/v1alpha1", "resource": "hats", "name": "trainer"}},
        "status": {"phase": "Applied", "risk": 70, "counted": false, "observedGeneration": 1, "message": "ada has approved it", "approvedAt": minutes_before(-100)}});
    society::write(&session.folder().join("lab"), &[policy(), hat("trainer", gpus), proposal]);
    session.set("USER", "ada").set("HATRACK_CLUSTER", "lab").machine("server-8gpu");
    for (pause, line) in [
        ("0s", "register --name a --root machine"),
        ("0s", "wear trainer --name night"),
        ("1h", "wear trainer --name scout -n farm --as-service-account farm/scout"),
        ("2h", "release night"),
        ("30m", "schedule"),
    ] {
        let output = session.advance(pause).command(line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }
    session
}

#[test]
fn the_timeline_and_the_sums_follow_the_filters() {
    let mut session = lab();
    session
        .run("history")
        .run("history --last 1 -o json")
        .run("history --usage")
        .run("history --usage -o json --hat trainer");
    for filter in
        ["--wearer ada", "--agent scout", "--agent other/scout", "--node a -o wide", "--since 13:00 --until 1h"]
    {
        session.run(&format!("history {filter}"));
    }
    session.run("history --usage --since 2h").run("history --usage --until 2026-02-03");
    session.run("history --since 10").run("history --since 23:59").run("history --since 1h --until 7d");
    assert_golden!("history", session);
}

#[test]
fn a_period_whose_records_were_deleted_is_not_shown_as_complete() {
    let mut session = lab();
    session.advance("9600h").run("schedule");
    session.run("history --usage --since 2026-01-01 --until 2026-03-01").run("history --usage --since 30d");
    assert_golden!("history-collected", session);
}

#[tokio::test]
async fn mcp_reads_it_without_the_right_to_write() {
    let session = lab();
    let agent = Agent::connect(&session, "", mcp::new()).await;
    let (_, text) = agent.call("history", json!({"agent": "scout", "since": "1d"})).await;
    assert!(
        text.contains(r#""patch hats.society.zeta.io/trainer: Wait\u{1b}[2J less""#) && !text.contains("people/ada"),
        "{text}"
    );
    assert!(text.starts_with("live; now is 2026-02-03 15:30:00 +00:00\n") && !text.contains('\u{1b}'), "{text}");
    assert!(agent.call("history", json!({"usage": true})).await.1.contains("6.00"));
    assert!(agent.call("history", json!({"since": "soon"})).await.1.contains("invalid value \"soon\" for `since`"));
}
