//! The ledger in plain git.

use hatrack_fixtures::faketime::shifted;
use hatrack_fixtures::is_root;
use hatrack_repair_harness::{TestHost, playbook};
use hatrack_testbed::Program;

use crate::host;

const COMMIT: &str = "git -c user.name=eve -c user.email=eve@example.org commit -q -a -m tidy";

/// Waits until a repository in the folder of `writer` has the journal of `machine`, byte for byte.
pub async fn has_journal(writer: &TestHost, repository: &str, name: &str, machine: &TestHost) {
    machine.until("test -s journal.jsonl").await;
    let first = machine.ok("head -n 1 journal.jsonl | tr -d '\\n' | sha256sum | cut -c -32").await;
    let journal = machine.path("journal.jsonl");
    writer.until(&format!("git -C {repository} show main:{name}/{first}.jsonl | cmp - {}", journal.display())).await;
}

async fn with_remote() -> TestHost {
    let host = host("control-1").await;
    host.ok("git init -q --bare -b main remote.git").await;
    host.configure(&format!("ledger.remote = '{}'", host.path("remote.git").display()));
    host
}

#[tokio::test]
async fn no_change_of_the_ledger_goes_unnoticed() {
    if !is_root("systemd") {
        return;
    }
    let host = with_remote().await;
    let (_apply, ledger) = (host.start("apply").await, host.start("ledger").await);
    host.ok("hatrack op ask restart:a --why honest --key ada").await;
    has_journal(&host, "remote.git", "control-1", &host).await;
    host.assert_output("hatrack-keeper check ledger", 0, &host.ok("ssh-keygen -l -f ada | cut -d ' ' -f 2").await)
        .await;
    Program::start(&mut host.command("exec hatrack-keeper ledger")).says("another process writes").await;
    for (change, words) in [
        ("sed -i s/honest/forged/", "line 3 is damaged"),
        ("sed -i -e s/honest/forged/ -e 3d", "not what its signer has signed"),
        ("sed -i 1d", "named after another first line"),
        ("sed -i 3d", "has removed or rewritten lines"),
        ("sed -i 3s/Done/Failed/", "has removed or rewritten lines"),
        ("rm", "has removed or rewritten lines"),
    ] {
        host.ok(&format!("rm -rf clone; git clone -q remote.git clone; cd clone; {change} */*.jsonl; {COMMIT}")).await;
        host.assert_output("hatrack-keeper check ledger clone", 1, words).await;
    }
    // A new history looks sound by itself.
    host.ok(&format!("cd clone; git checkout -q --orphan new; {COMMIT} --allow-empty; git push -q -f origin new:main"))
        .await;
    host.assert_output("hatrack-keeper check ledger", 1, "which this machine has not written").await;
    // git lists this branch first, if it is asked for `refs/heads/main`.
    host.ok("git -C ledger.git push -q ../remote.git main:refs/heads/a/refs/heads/main").await;
    host.assert_output("hatrack-keeper check ledger", 1, "which this machine has not written").await;
    host.ok("git init -q --bare other.git; git -C ledger.git push -q ../other.git main:refs/heads/main/a").await;
    host.assert_output("hatrack-keeper check ledger other.git", 2, "has no branch main").await;
    host.ok("hatrack op ask restart:b --why x").await;
    ledger.says("failed to push the ledger").await;
    has_journal(&host, "ledger.git", "control-1", &host).await;
    host.assert_output("hatrack-keeper check ledger bin", 2, "not a git repository").await;
    host.assert_output("chown nobody clone; hatrack-keeper check ledger clone", 2, "belongs to another user").await;
}

#[tokio::test]
async fn a_lost_server_continues_the_history_of_its_remote() {
    if !is_root("systemd") {
        return;
    }
    let host = with_remote().await;
    for argument in ["before", "after"] {
        host.ok("rm -rf journal.jsonl; [ ! -e ledger.git ] || mv ledger.git lost").await;
        let _programs = (host.start("apply").await, host.start("ledger").await);
        host.ok(&format!("hatrack op ask restart:{argument} --why x")).await;
        has_journal(&host, "remote.git", "control-1", &host).await;
    }
    let [clone, check, read] = playbook("The server is lost");
    host.with("REMOTE", "remote.git").ok(&clone).await;
    host.with("HATRACK_OPS_CONFIG", "none").assert_output(&check, 0, "read 6 lines").await;
    let history = host.ok(&read).await;
    assert!(history.contains("restart:before Done") && history.contains("restart:after Done"), "{history}");
}

#[tokio::test]
async fn a_restored_disk_is_a_fork_and_a_ledger_that_lags_is_found() {
    if !is_root("systemd") {
        return;
    }
    let host = with_remote().await;
    let (ledger, apply) = (host.start("ledger").await, host.start("apply").await);
    host.ok("hatrack op status; cp journal.jsonl backup; hatrack op ask restart:a --why x").await;
    has_journal(&host, "remote.git", "control-1", &host).await;
    drop(apply);
    host.ok("cp backup journal.jsonl; printf '#!/bin/sh\\nfalse' | install /dev/stdin remote.git/hooks/pre-receive")
        .await;
    let _apply = host.start("apply").await;
    host.ok("hatrack op ask restart:b --why x").await;
    host.until("git -C ledger.git grep restart:b main").await;
    let finding = host.assert_output("hatrack-keeper check ledger", 1, "fork: ").await;
    host.configure(&format!("ledger.known-forks = ['{}']", finding.split(' ').nth(1).unwrap()));
    host.ok("hatrack-keeper check ledger").await;

    drop(ledger);
    host.ok("hatrack op ask restart:c --why x").await;
    for words in ["of this machine's journal is missing", "the remote lacks commits"] {
        host.assert_output(&shifted("+1h", "hatrack-keeper check ledger"), 1, words).await;
    }
}
