//! The ledger in Radicle: two nodes on loopback that know no others.

use std::path::PathBuf;
use std::process::Command;

use hatrack_fixtures::is_root;
use hatrack_repair_harness::{Shell, playbook};
use hatrack_testbed::{Program, cached};

use crate::host;

const CRATES: [&str; 3] = ["radicle-cli@0.23.0", "radicle-node@0.21.1", "radicle-remote-helper@0.18.1"];

fn programs() -> PathBuf {
    let install = |folder: &std::path::Path| {
        let (target, mut cargo) = (folder.join("target"), Command::new("cargo"));
        cargo
            .args(["install", "--locked", "--debug"])
            .args(CRATES)
            .arg("--root")
            .arg(folder)
            .arg("--target-dir")
            .arg(&target);
        anyhow::ensure!(cargo.env("CARGO_PROFILE_DEV_DEBUG", "false").status()?.success(), "Radicle was not built");
        Ok(std::fs::remove_dir_all(target)?)
    };
    cached("radicle", &CRATES.join("+"), install).unwrap().join("bin")
}

async fn node(shell: &Shell, options: &str) -> Program {
    let alone = r#".preferredSeeds = [] | .node.network = "test" | .node.peers = {type: "static"}"#;
    shell.ok(&format!("cd $(rad path); jq '{alone}' config.json >new; mv new config.json")).await;
    let node = Program::start(&mut shell.command(&format!("exec radicle-node --force {options} >&2")));
    shell.until("rad node status --only nid").await;
    node
}

#[tokio::test]
#[ignore = "builds Radicle, which takes many minutes: `make ignored` runs it"]
async fn the_ledger_is_replicated_between_two_nodes() {
    if !is_root("systemd") {
        return;
    }
    let (programs, host) = (programs(), host("control-1").await);
    host.ok(&format!("ln -s '{}'/* bin", programs.display())).await;
    let (_apply, ledger) = (host.start("apply").await, host.start("ledger").await);
    host.until("git -C ledger.git rev-parse main").await;
    drop(ledger);
    let [identity, clone, init, url] = playbook("Put the ledger into Radicle");
    host.ok(&[identity, clone, init].join("\n")).await;
    host.configure(&format!("ledger.remote = '{}'", host.ok(&url).await));

    let reader = host.with("RAD_HOME", host.path("reader"));
    let did = reader.ok("RAD_PASSPHRASE= rad auth --alias reader >&2; rad self --did").await;
    let id =
        host.ok(&format!("cd first; rad id update --title Share --description Share --allow {did} >&2; rad .")).await;
    let address = format!("127.{}.{}.1:18776", fastrand::u8(1..), fastrand::u8(..));
    let _nodes = (node(&host, &format!("--listen {address}")).await, node(&reader, "").await);
    let writer = host.ok("rad node status --only nid").await;
    reader.ok(&format!("rad node connect {writer}@{address}; rad clone {id} copy --seed {writer}")).await;

    let ledger = host.start("ledger").await;
    host.ok("hatrack op ask restart:a --why x --key ada").await;
    reader.until("git -C copy pull --ff-only; cmp copy/control-1/*.jsonl journal.jsonl").await;
    host.assert_output("hatrack-keeper check ledger copy && hatrack-keeper check ledger", 0, "read 3 lines").await;
    assert_eq!(ledger.count("failed to push the ledger"), 0);
}
