//! Today's programs continue on a machine that a release has repaired.

use hatrack_fixtures::is_root;
use hatrack_fixtures::released::{self, Release, facts, must_have};
use hatrack_repair_harness::TestHost;
use serde_json::Value;

use crate::host;
use crate::ledger::has_journal;

#[test]
fn commands_and_flags_of_the_releases_still_exist() {
    must_have("hatrack-keeper.txt", &released::usage(env!("CARGO_BIN_EXE_hatrack-keeper").as_ref()));
}

/// The machine boots with the files of a release. The time between two boots does not count, so nothing in them has aged.
async fn upgraded(release: Release) -> TestHost {
    let host = host("control-1").await;
    let mut config: toml::Table = host.read("ops.toml").parse().unwrap();
    config.extend(release.text("repair/ops.toml").parse::<toml::Table>().unwrap());
    std::fs::write(host.path("ops.toml"), config.to_string()).unwrap();
    let copy = r#"cp -r "$from"/{journal.jsonl,keeper.toml,checks} .; git clone -q --bare -b main "$from/ledger.bundle" ledger.git"#;
    host.with("from", release.file("repair")).ok(copy).await;
    host
}

async fn answer(host: &TestHost, line: &str, filter: &str) -> Value {
    serde_json::from_str(&host.ok(&format!("hatrack op {line} -o json | jq '{filter}'")).await).unwrap()
}

#[tokio::test]
async fn journal_and_ledger_of_a_release_are_continued() {
    if !is_root("systemd") {
        return;
    }
    for release in released::with("repair") {
        let host = upgraded(release).await;
        let old = release.text("repair/journal.jsonl");
        host.assert_output("hatrack-keeper check ledger ledger.git", 0, &format!("read {} lines", old.lines().count()))
            .await;
        host.ok("hatrack-keeper check policy").await;
        let released_head = host.ok("git -C ledger.git rev-parse main").await;

        let (apply, _ledger) = (host.start("apply").await, host.start("ledger").await);
        // The line of this boot is random, and its hash is the state version.
        let status = answer(&host, "status", ".stateVersion |= length").await;
        release.must_have("answers/op-status.txt", &facts(&status));
        release.must_have("answers/op-held.txt", &facts(&answer(&host, "held", ".").await));
        release.must_have("answers/op-log.txt", &released::shape(&answer(&host, "log -n 999", ".").await));

        host.assert_output("hatrack op ask format:sda --why x", 1, "not enabled").await;
        let (_, page) = apply.get("/metrics").await;
        must_have("metrics-of-the-keeper.txt", &released::metrics(&page));
        let samples = page.lines().filter(|line| !line.starts_with('#')).map(str::to_owned);
        release.must_have("answers/op-metrics.txt", &samples.collect());

        host.assert_output("hatrack op sign --yes --as-root $(hatrack op held -o name)", 0, "Done").await;
        assert_eq!(host.starts(), ["adb.service"]);
        assert!(host.read("journal.jsonl").starts_with(&old));
        has_journal(&host, "ledger.git", "control-1", &host).await;
        host.ok(&format!("git -C ledger.git merge-base --is-ancestor {released_head} main")).await;
        host.ok("hatrack-keeper check ledger ledger.git").await;
    }
}
