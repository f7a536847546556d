//! Persons with ssh and ssh-agent, who follow the playbooks.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hatrack_fixtures::is_root;
use hatrack_ops::ssh_wire::string;
use hatrack_repair_harness::{Workstation, playbook};

use crate::host;

#[tokio::test]
async fn a_person_is_let_in_repairs_and_is_off_boarded() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let (workstation, without) = (Workstation::of(&host).await, host.read("ops.toml"));
    let [make, add, status] = playbook("Let a person in");
    workstation.script("type-in", "echo passphrase").await;
    workstation.with("SSH_ASKPASS", "type-in").with("SSH_ASKPASS_REQUIRE", "force").ok(&format!("{make}\n{add}")).await;
    host.configure(&format!(
        "signers.bob = {{ key = '{}', scopes = ['restart:*'] }}",
        host.public_key("workstation/.ssh/orders")
    ));
    let apply = host.start("apply").await;
    workstation.assert_output(&status, 0, "bob     person  restart:*").await;

    let [look, log, ask] = playbook("The API server hangs");
    workstation.assert_output(&look, 0, "found nothing wrong with the machine").await;
    workstation.assert_output(&log, 0, "Up").await;
    workstation.assert_output(&ask, 0, "ordered by bob").await;
    workstation.assert_output("hatrack op ask risky:a --why x --on control-1", 1, "bob may not decide risky:a").await;
    workstation
        .assert_output("hatrack op ask risky:a --why x --on control-1 --key .ssh/orders", 2, "has a passphrase")
        .await;
    workstation
        .assert_output(
            "hatrack op ask restart:a --why x --on gpu-1",
            2,
            "the machine that answers is control-1, not gpu-1",
        )
        .await;
    workstation.assert_output("hatrack op held --ssh root@control-1", 2, "add `--on MACHINE`").await;
    assert_eq!(host.starts(), ["k3s.service"]);

    drop(apply);
    workstation.assert_output(&status, 2, "failed to reach hatrack-apply").await;
    std::fs::write(host.path("ops.toml"), without).unwrap();
    let _apply = host.start("apply").await;
    let [status, deeds] = playbook("Off-board a person");
    assert!(!workstation.ok(&status).await.contains("bob"));
    workstation.assert_output(&deeds, 0, "Started restart:k3s.service").await;
}

#[tokio::test]
async fn held_requests_are_decided_while_the_keeper_is_stopped() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let (_apply, keeper, workstation) =
        (host.start("apply").await, host.start("keep").await, Workstation::of(&host).await);
    let words = "$(touch pwned); \"Done\" -- größer";
    let first = host.with("why", words).assert_output("otto op ask restart:a --why \"$why\" -o name", 1, "").await;
    let second = host.assert_output("otto op ask restart:b --why x -o name", 1, "").await;
    host.assert_output("otto op ask restart:c --why $'\\e[2J'", 2, "without control characters").await;
    drop(keeper);
    host.ok("hatrack op ask restart:meanwhile --why x").await;

    workstation.ok("ssh-add ../ada").await;
    let [held, sign, refuse] = playbook("A request is held");
    workstation.assert_output(&held, 0, &format!("{words:?}")).await;
    let (sign, refuse) = (sign.replace("7f3a", &first[..8]), refuse.replace("7f3a", &second));
    let unconfirmed = workstation.run(&sign).await.messages;
    for shown in ["persona:otto", "Since then:", "restart:meanwhile", "nothing was signed"] {
        assert!(unconfirmed.contains(shown), "{unconfirmed}");
    }
    workstation.assert_output(&format!("echo yes | {sign}"), 0, "ordered by ada").await;
    workstation.assert_output(&sign, 1, "no request").await;
    workstation.assert_output(&refuse, 0, "refused restart:b").await;
    host.assert_output("hatrack op held", 0, "no request waits").await;
    assert_eq!(host.starts(), ["meanwhile", "a"]);
    assert_eq!(host.ok("jq -r 'select(.event == \"Started\" and .asker).why' journal.jsonl").await, words);
}

#[tokio::test]
async fn a_stop_by_ssh_has_the_operation_undone_even_if_it_cannot_be_stored() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let (_apply, workstation) = (host.start("apply").await, Workstation::of(&host).await);
    host.manager.unit("hatrack-apply.service", "[Service]\nExecStart=/bin/true\n");
    host.assert_output("otto op stop", 1, "only root").await;
    host.configure("apply.stop-file = '/dev/null/stopped'");
    host.ok("hatrack op ask restart:wait --why x --no-wait").await;
    host.until("test -s starts").await;
    workstation.assert_output("hatrack op stop --on control-1", 2, "only until the next boot").await;
    host.until("test -e undone; hatrack op log | grep Interrupted").await;
    host.configure(&format!("apply.stop-file = '{}'", host.path("stopped").display()));
    workstation.assert_output("hatrack op stop --on control-1", 0, "also after a reboot").await;
    host.assert_output("otto op ask restart:a --why x", 1, "hint: root allows them again").await;
}

#[tokio::test]
async fn no_order_is_signed_for_a_machine_of_another_workspace() {
    if !is_root("systemd") {
        return;
    }
    let host = host("gpu-1").await;
    let (_apply, _keeper, workstation) =
        (host.start("apply").await, host.start("keep").await, Workstation::of(&host).await);
    let ask = "hatrack op ask restart:a --why x --on gpu-1 --key ../ada";
    let configured = workstation.with("HATRACK_OPS_CONFIG", "ops.toml");
    workstation.ok("printf 'workspace = \"lab\"\\nmachine = \"workstation\"' >ops.toml").await;
    for (shell, options) in [(&*workstation, "--workspace lab"), (&configured, ""), (&configured, "--ssh root@gpu-1")] {
        shell.assert_output(&format!("{ask} {options}"), 2, "is in the workspace home, not lab").await;
    }
    workstation
        .assert_output("hatrack op stop --on gpu-1 --workspace lab", 2, "is in the workspace home, not lab")
        .await;
    host.assert_output("hatrack op ask restart:a --why x --workspace lab", 2, "is in the workspace home, not lab")
        .await;
    assert!(host.starts().is_empty() && !host.path("stopped").exists());

    configured.assert_output(&format!("{ask} --workspace home"), 0, "ordered by ada").await;
    workstation.assert_output(ask, 0, "gpu-1 says that it is in the workspace home").await;
    // ssh has checked who answers, so the scope may be left out.
    let id = host.assert_output("otto op ask restart:b --why x -o name", 1, "").await;
    workstation
        .assert_output(&format!("hatrack op sign {id} restart:c --yes --on gpu-1 --key ../ada"), 1, "not for restart:c")
        .await;
    workstation
        .assert_output(&format!("hatrack op sign {id} --yes --on gpu-1 --key ../ada"), 0, "restart:b on gpu-1 in home")
        .await;
    assert_eq!(host.starts(), ["a", "a", "b"]);
}

#[tokio::test]
async fn ssh_agent_is_not_forwarded_to_the_machine() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let (_apply, workstation) = (host.start("apply").await, Workstation::of(&host).await);
    workstation.ok("echo ForwardAgent yes >>ssh_config; ssh-add ../ada").await;
    workstation.ok("sed -i \"s|^ForceCommand|& ssh-add -l >$HOME/seen 2>\\&1;|\" sshd_config").await;
    workstation.assert_output("ssh root@control-1 true; cat seen", 0, "ED25519").await;
    workstation.assert_output("hatrack op ask restart:a --why x --on control-1", 0, "ordered by ada").await;
    workstation.assert_output("cat seen", 0, "Could not open a connection").await;
}

/// The file of `ssh-keygen -t ed25519-sk`, whose secret would be in the authenticator (`PROTOCOL.u2f` of OpenSSH).
fn security_key() -> String {
    let public = [string(b"sk-ssh-ed25519@openssh.com"), string(&[7; 32]), string(b"ssh:")].concat();
    let mut private = [vec![0; 8], public.clone(), vec![1], string(b"handle"), string(b""), string(b"token")].concat();
    private.extend((1..8).take(private.len().next_multiple_of(8) - private.len()));
    let head = [b"openssh-key-v1\0".to_vec(), string(b"none"), string(b"none"), string(b""), vec![0, 0, 0, 1]].concat();
    let body = BASE64_STANDARD.encode([head, string(&public), string(&private)].concat());
    format!("-----BEGIN OPENSSH PRIVATE KEY-----\n{body}\n-----END OPENSSH PRIVATE KEY-----\n")
}

#[tokio::test]
async fn keys_of_other_types_sign_nothing_and_are_not_in_the_way() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let (_apply, workstation) = (host.start("apply").await, Workstation::of(&host).await);
    std::fs::write(host.path("workstation/sk"), security_key()).unwrap();
    workstation
        .ok("chmod 600 sk; ssh-keygen -y -f sk >sk.pub; ssh-keygen -q -t rsa -b 1024 -N passphrase -f rsa")
        .await;
    workstation.assert_output("ssh-add sk ../ada; ssh-add -l", 0, "ED25519-SK").await;
    let ask = "hatrack op ask restart:a --why x --on control-1";
    workstation.assert_output(ask, 0, "ordered by ada").await;
    for key in ["sk", "rsa"] {
        workstation
            .assert_output(&format!("{ask} --key {key}"), 2, "RSA, ECDSA and `sk-` keys cannot sign orders")
            .await;
        host.configure(&format!(
            "signers.bob = {{ key = '{}', scopes = [] }}",
            host.public_key(&format!("workstation/{key}"))
        ));
        host.assert_output("hatrack-keeper check policy", 2, "RSA, ECDSA and `sk-` keys cannot sign orders").await;
        host.configure(&format!("signers.bob.key = '{}'", host.public_key("workstation/host")));
    }
    assert_eq!(host.starts(), ["a"]);
}

#[tokio::test]
async fn a_stop_ends_the_units_and_voids_the_orders_from_before_it() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let (_apply, workstation) = (host.start("apply").await, Workstation::of(&host).await);
    let units = ["hatrack-keeper.service", "hatrack-persona-otto.service", "hatrack-wake-otto.service"];
    for unit in units.into_iter().chain(["hatrack-apply.service"]) {
        host.manager.unit(unit, "[Service]\nExecStart=/bin/sleep infinity\n");
        host.manager.run(&["start", unit]);
    }
    let state = host.ok("hatrack op status -o json | jq -r .stateVersion").await;
    workstation.assert_output("hatrack op stop --on control-1", 0, "are stopped on control-1").await;
    for unit in units {
        assert_eq!(host.manager.property(unit, "ActiveState"), "inactive");
    }
    host.manager.run(&["start", "hatrack-op-restart@by-hand.service"]);
    host.assert_output("hatrack op ask restart:a --why x --as-root", 1, "operations are stopped").await;
    host.assert_output("otto op resume", 1, "only root").await;
    host.assert_output("otto op go", 1, "only root").await;

    workstation.assert_output("hatrack op resume --on control-1", 0, "operations are allowed").await;
    assert_eq!(host.manager.property("hatrack-keeper.service", "ActiveState"), "active");
    host.assert_output(
        &format!("hatrack op ask restart:a --why x --key ada --state {state}"),
        1,
        "stopped and allowed again",
    )
    .await;
    host.ok("hatrack op ask restart:b --why x --key ada").await;
    assert_eq!(host.starts(), ["b"]);

    // A machine of an earlier release has no `op resume`.
    workstation.script("ssh", r#"echo "$@""#).await;
    workstation.assert_output("hatrack op resume --on control-1", 0, "root@control-1 hatrack op go").await;
}
