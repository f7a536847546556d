//! Persons with ssh and ssh-agent, who follow the playbooks.

use hatrack_site::{Desk, playbook};

use crate::site;

#[tokio::test]
async fn a_person_is_let_in_repairs_and_is_off_boarded() {
    let site = site("control-1").await;
    let (desk, without) = (Desk::of(&site).await, site.read("ops.toml"));
    let [make, add, status] = playbook("Let a person in");
    desk.script("type-in", "echo passphrase").await;
    desk.with("SSH_ASKPASS", "type-in").with("SSH_ASKPASS_REQUIRE", "force").ok(&format!("{make}\n{add}")).await;
    site.configure(&format!(
        "signers.bob = {{ key = '{}', scopes = ['restart:*'] }}",
        site.public_key("desk/.ssh/orders")
    ));
    let apply = site.start("apply").await;
    desk.says(&status, 0, "bob     person  restart:*").await;

    let [look, log, ask] = playbook("The API server hangs");
    desk.says(&look, 0, "found nothing wrong with the machine").await;
    desk.says(&log, 0, "Up").await;
    desk.says(&ask, 0, "ordered by bob").await;
    desk.says("hatrack op ask risky:a --why x --on control-1", 1, "bob may not decide risky:a").await;
    desk.says("hatrack op ask risky:a --why x --on control-1 --key .ssh/orders", 2, "has a passphrase").await;
    desk.says("hatrack op ask restart:a --why x --on gpu-1", 2, "the machine that answers is control-1, not gpu-1")
        .await;
    desk.says("hatrack op held --ssh root@control-1", 2, "add `--on MACHINE`").await;
    assert_eq!(site.starts(), ["k3s.service"]);

    drop(apply);
    desk.says(&status, 2, "failed to reach hatrack-apply").await;
    std::fs::write(site.path("ops.toml"), without).unwrap();
    let _apply = site.start("apply").await;
    let [status, deeds] = playbook("Off-board a person");
    assert!(!desk.ok(&status).await.contains("bob"));
    desk.says(&deeds, 0, "Started restart:k3s.service").await;
}

#[tokio::test]
async fn held_requests_are_decided_while_the_keeper_is_stopped() {
    let site = site("control-1").await;
    let (_apply, keeper, desk) = (site.start("apply").await, site.start("keep").await, Desk::of(&site).await);
    let words = "$(touch pwned); \"Done\" -- größer";
    let first = site.with("why", words).says("otto op ask restart:a --why \"$why\" -o name", 1, "").await;
    let second = site.says("otto op ask restart:b --why x -o name", 1, "").await;
    site.says("otto op ask restart:c --why $'\\e[2J'", 2, "without control characters").await;
    drop(keeper);
    site.ok("hatrack op ask restart:meanwhile --why x").await;

    desk.ok("ssh-add ../ada").await;
    let [held, sign, refuse] = playbook("A request is held");
    desk.says(&held, 0, &format!("{words:?}")).await;
    let (sign, refuse) = (sign.replace("7f3a", &first[..8]), refuse.replace("7f3a", &second));
    let unconfirmed = desk.run(&sign).await.messages;
    for shown in ["persona:otto", "Since then:", "restart:meanwhile", "nothing was signed"] {
        assert!(unconfirmed.contains(shown), "{unconfirmed}");
    }
    desk.says(&format!("echo yes | {sign}"), 0, "ordered by ada").await;
    desk.says(&sign, 1, "no request").await;
    desk.says(&refuse, 0, "refused restart:b").await;
    site.says("hatrack op held", 0, "no request waits").await;
    assert_eq!(site.starts(), ["meanwhile", "a"]);
    assert_eq!(site.ok("jq -r 'select(.event == \"Started\" and .asker).why' journal.jsonl").await, words);
}

#[tokio::test]
async fn a_stop_by_ssh_has_the_operation_undone_even_if_it_cannot_be_stored() {
    let site = site("control-1").await;
    let (_apply, desk) = (site.start("apply").await, Desk::of(&site).await);
    site.manager.unit("hatrack-apply.service", "[Service]\nExecStart=/bin/true\n");
    site.says("otto op stop", 1, "only root").await;
    site.configure("apply.stop-file = '/dev/null/stopped'");
    site.ok("hatrack op ask restart:wait --why x --no-wait").await;
    site.until("test -s starts").await;
    desk.says("hatrack op stop --on control-1", 2, "only until the next boot").await;
    site.until("test -e undone; hatrack op log | grep Interrupted").await;
    site.configure(&format!("apply.stop-file = '{}'", site.path("stopped").display()));
    desk.says("hatrack op stop --on control-1", 0, "also after a reboot").await;
    site.says("otto op ask restart:a --why x", 1, "hint: root allows them again").await;
}
