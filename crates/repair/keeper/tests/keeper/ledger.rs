//! The ledger in plain git.

use hatrack_fixtures::faketime::shifted;
use hatrack_fixtures::is_root;
use hatrack_repair_harness::{Site, playbook};
use hatrack_testbed::Program;

use crate::site;

const COMMIT: &str = "git -c user.name=eve -c user.email=eve@example.org commit -q -a -m tidy";

/// Waits until a repository in the folder of `writer` has the journal of `machine`, byte for byte.
pub async fn has_journal(writer: &Site, repository: &str, name: &str, machine: &Site) {
    machine.until("test -s journal.jsonl").await;
    let first = machine.ok("head -n 1 journal.jsonl | tr -d '\\n' | sha256sum | cut -c -32").await;
    let journal = machine.path("journal.jsonl");
    writer.until(&format!("git -C {repository} show main:{name}/{first}.jsonl | cmp - {}", journal.display())).await;
}

async fn with_remote() -> Site {
    let site = site("control-1").await;
    site.ok("git init -q --bare -b main remote.git").await;
    site.configure(&format!("ledger.remote = '{}'", site.path("remote.git").display()));
    site
}

#[tokio::test]
async fn no_change_of_the_ledger_goes_unnoticed() {
    if !is_root("systemd") {
        return;
    }
    let site = with_remote().await;
    let (_apply, ledger) = (site.start("apply").await, site.start("ledger").await);
    site.ok("hatrack op ask restart:a --why honest --key ada").await;
    has_journal(&site, "remote.git", "control-1", &site).await;
    site.says("hatrack-keeper check ledger", 0, &site.ok("ssh-keygen -l -f ada | cut -d ' ' -f 2").await).await;
    Program::start(&mut site.command("exec hatrack-keeper ledger")).says("another process writes").await;
    for (change, words) in [
        ("sed -i s/honest/forged/", "line 3 is damaged"),
        ("sed -i -e s/honest/forged/ -e 3d", "not what its signer has signed"),
        ("sed -i 1d", "named after another first line"),
        ("sed -i 3d", "has removed or rewritten lines"),
        ("sed -i 3s/Done/Failed/", "has removed or rewritten lines"),
        ("rm", "has removed or rewritten lines"),
    ] {
        site.ok(&format!("rm -rf clone; git clone -q remote.git clone; cd clone; {change} */*.jsonl; {COMMIT}")).await;
        site.says("hatrack-keeper check ledger clone", 1, words).await;
    }
    // A new history looks sound by itself.
    site.ok(&format!("cd clone; git checkout -q --orphan new; {COMMIT} --allow-empty; git push -q -f origin new:main"))
        .await;
    site.says("hatrack-keeper check ledger", 1, "which this machine has not written").await;
    // git lists this branch first, if it is asked for `refs/heads/main`.
    site.ok("git -C ledger.git push -q ../remote.git main:refs/heads/a/refs/heads/main").await;
    site.says("hatrack-keeper check ledger", 1, "which this machine has not written").await;
    site.ok("git init -q --bare other.git; git -C ledger.git push -q ../other.git main:refs/heads/main/a").await;
    site.says("hatrack-keeper check ledger other.git", 2, "has no branch main").await;
    site.ok("hatrack op ask restart:b --why x").await;
    ledger.says("failed to push the ledger").await;
    has_journal(&site, "ledger.git", "control-1", &site).await;
    site.says("hatrack-keeper check ledger bin", 2, "not a git repository").await;
    site.says("chown nobody clone; hatrack-keeper check ledger clone", 2, "belongs to another user").await;
}

#[tokio::test]
async fn a_lost_server_continues_the_history_of_its_remote() {
    if !is_root("systemd") {
        return;
    }
    let site = with_remote().await;
    for argument in ["before", "after"] {
        site.ok("rm -rf journal.jsonl; [ ! -e ledger.git ] || mv ledger.git lost").await;
        let _programs = (site.start("apply").await, site.start("ledger").await);
        site.ok(&format!("hatrack op ask restart:{argument} --why x")).await;
        has_journal(&site, "remote.git", "control-1", &site).await;
    }
    let [clone, check, read] = playbook("The server is lost");
    site.with("REMOTE", "remote.git").ok(&clone).await;
    site.with("HATRACK_OPS_CONFIG", "none").says(&check, 0, "read 6 lines").await;
    let history = site.ok(&read).await;
    assert!(history.contains("restart:before Done") && history.contains("restart:after Done"), "{history}");
}

#[tokio::test]
async fn a_restored_disk_is_a_fork_and_a_ledger_that_lags_is_found() {
    if !is_root("systemd") {
        return;
    }
    let site = with_remote().await;
    let (ledger, apply) = (site.start("ledger").await, site.start("apply").await);
    site.ok("hatrack op status; cp journal.jsonl backup; hatrack op ask restart:a --why x").await;
    has_journal(&site, "remote.git", "control-1", &site).await;
    drop(apply);
    site.ok("cp backup journal.jsonl; printf '#!/bin/sh\\nfalse' | install /dev/stdin remote.git/hooks/pre-receive")
        .await;
    let _apply = site.start("apply").await;
    site.ok("hatrack op ask restart:b --why x").await;
    site.until("git -C ledger.git grep restart:b main").await;
    let finding = site.says("hatrack-keeper check ledger", 1, "fork: ").await;
    site.configure(&format!("ledger.known-forks = ['{}']", finding.split(' ').nth(1).unwrap()));
    site.ok("hatrack-keeper check ledger").await;

    drop(ledger);
    site.ok("hatrack op ask restart:c --why x").await;
    for words in ["of this machine's journal is missing", "the remote lacks commits"] {
        site.says(&shifted("+1h", "hatrack-keeper check ledger"), 1, words).await;
    }
}
