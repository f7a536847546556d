//! The validation modes, and the files that the flake renders.

use hatrack_fixtures::is_root;

use crate::{SIGN_ALL, host};

#[tokio::test]
async fn the_contract_is_checked_and_shows_in_the_metrics() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let (apply, keeper) = (host.start("apply").await, host.start("keep").await);
    let findings =
        async |mode| apply.metric(&format!("hatrack_ops_check_findings{{mode=\"{mode}\"}}")).await.to_string();
    assert_eq!(findings("contract").await, "NaN");
    host.ok("hatrack-keeper check contract --record").await;
    assert_eq!(findings("contract").await, "0");

    drop(keeper);
    host.configure("operations.ghost = { arguments = ['*'], limit = { count = 1, per = '1h' } }");
    host.manager.unit("hatrack-op-stray@.service", "[Service]\nExecStart=/bin/true\n");
    for words in
        ["ghost is enabled, but", "stray is not enabled", "runs with other signers or operations", "keeper: no answer"]
    {
        host.assert_output("hatrack-keeper check contract --record", 1, words).await;
    }
    assert_eq!(findings("contract").await, "4");
    host.ok("hatrack-keeper check policy --record").await;
    host.assert_output("rm keeper.toml; hatrack-keeper check policy --record", 2, "failed to read").await;
    assert_eq!(findings("policy").await, "NaN");

    drop(apply);
    let _apply = host.start("apply").await;
    host.assert_output("hatrack op ask ghost:a --why x", 1, "systemd has no such unit").await;
}

#[tokio::test]
async fn files_are_read_as_the_flake_renders_and_as_people_save_them() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    for (text, file) in [("repair/ops", "a"), ("repair/keeper", "policy"), ("repair-connected/ops", "b")] {
        let json =
            std::fs::read(format!("{}/../../../tests/nix/texts/{text}.json", env!("CARGO_MANIFEST_DIR"))).unwrap();
        std::fs::write(host.path(file), serde_json::from_slice::<toml::Table>(&json).unwrap().to_string()).unwrap();
    }
    host.ok("hatrack-keeper check policy --config a policy; hatrack-keeper check policy --config b").await;

    host.policy(&SIGN_ALL.replace("restart", "risky"));
    host.assert_output("hatrack-keeper check policy", 1, "could hit all machines at once").await;
    host.assert_output("hatrack-keeper keep", 2, "could hit all machines at once").await;
    host.policy(&SIGN_ALL.replace("persona:*", "persona:oto"));
    host.assert_output("hatrack-keeper check policy", 1, "`persona:oto`, which is none of persona:otto, asker:pod")
        .await;
    host.policy(SIGN_ALL);
    host.ok("for file in ops.toml keeper.toml keeper pod; do sed 's/$/\\r/' $file | iconv -t UTF-16 >new; mv new $file; done").await;
    let _programs = (host.start("apply").await, host.start("keep").await);
    host.ok("hatrack op ask restart:a --why x --key pod").await;
    assert_eq!(host.ok("echo password=x | iconv -t UTF-16 | hatrack-keeper redact").await, "password=[removed]");
    host.assert_output("head -c 65M /dev/zero | hatrack-keeper redact", 2, "more than 64 MiB").await;
}
