//! Hats whose services run under a real service manager.

use std::fmt::Write;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use hatrack_api::ClusterNode;
use hatrack_api::cluster_node::{WornHat, WornState};
use hatrack_fixtures::is_root;
use hatrack_testbed::{Manager, Matcher, Response, unique};
use http::{Method, StatusCode};
use jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::cluster::Bench;
use crate::program::{Agent, Setup};
use crate::soon;

const MACHINE: &str = "server-8gpu";
const WEARER: &str = "spiffe://cluster.local/ns/lab/sa/worker";

/// A hat with one service, on one machine.
struct WearTest {
    bench: Bench,
    manager: Manager,
    hat: String,
}

impl WearTest {
    /// `service` is the content of the section [Service], apart from the environment.
    async fn new(service: &str) -> Self {
        let test = Self { bench: Bench::new(MACHINE).await, manager: Manager::start().await, hat: unique("hat") };
        let unit = format!(
            "[Unit]\nPartOf=hat@{hat}.target\n[Service]\nEnvironmentFile={folder}/{hat}/*.env\nTimeoutStopSec=60\n{service}\n",
            hat = test.hat,
            folder = test.folder().display(),
        );
        test.manager.unit(&test.service(), &unit);
        test.manager.enable(&test.hat, &test.service());
        test
    }

    async fn sleeping() -> Self {
        Self::new("ExecStart=/bin/sleep 1000").await
    }

    fn folder(&self) -> PathBuf {
        self.bench.setup().folder.join("hats")
    }

    fn service(&self) -> String {
        format!("{}-work.service", self.hat)
    }

    fn target(&self) -> String {
        format!("hat@{}.target", self.hat)
    }

    fn setup(&self, mut setup: Setup) -> Setup {
        _ = write!(
            setup.tables,
            "[wear]\nfolder = \"{}\"\nbus = \"{}\"\nfence-wait = \"200ms\"\nslack = \"200ms\"\n",
            self.folder().display(),
            self.manager.bus()
        );
        setup
    }

    fn entry(&self, binding: &str) -> Value {
        json!({"binding": binding, "name": self.hat, "wearer": WEARER, "phase": "Active"})
    }

    /// Sets `status.hats`, as the operator does.
    async fn assign(&self, hats: &[Value]) {
        let patch = Patch::Merge(json!({"status": {"hats": hats}}));
        let nodes = self.bench.nodes_as_operator().await;
        nodes.patch_status(&self.bench.name, &PatchParams::default(), &patch).await.unwrap();
    }

    async fn worn(&self, binding: &str, state: WornState) -> WornHat {
        let found = |node: &ClusterNode| worn(node, binding).filter(|worn| worn.state == state);
        let node = self.bench.node_until(&format!("{binding} {state:?}"), |node| found(node).is_some()).await;
        found(&node).unwrap()
    }

    fn pid(&self) -> String {
        self.manager.property(&self.service(), "MainPID")
    }
}

fn worn(node: &ClusterNode, binding: &str) -> Option<WornHat> {
    node.status.as_ref()?.worn.as_ref()?.iter().find(|worn| worn.binding == binding).cloned()
}

async fn until(what: &str, wanted: impl Fn() -> bool) {
    let polled = async {
        while !wanted() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    soon(what, polled).await;
}

#[tokio::test]
async fn service_gets_its_environment_and_is_stopped_once_inactive() {
    if !is_root("systemd") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let (seen, gate) = (folder.path().join("environment"), folder.path().join("gate"));
    let test = WearTest::new(&format!(
        "ExecStart=/bin/sh -c 'env > {seen}.new && mv {seen}.new {seen}; exec sleep 1000'\n\
         ExecStop=/bin/sh -c 'while [ ! -e {gate} ]; do sleep 0.02; done'",
        seen = seen.display(),
        gate = gate.display()
    ))
    .await;
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    let device = test.bench.node().await.status.unwrap().devices.unwrap()[0].clone();
    let mut entry = test.entry("binding-1");
    entry["devices"] = json!([device.name]);
    test.assign(&[entry.clone()]).await;
    test.worn("binding-1", WornState::Running).await;
    until("the environment", || seen.exists()).await;
    let environment = fs::read_to_string(&seen).unwrap();
    let uuid = device.attributes["uuid"].to_string();
    for line in [
        format!("HATRACK_HAT={}", test.hat),
        "HATRACK_BINDING=binding-1".to_owned(),
        format!("HATRACK_WEARER={WEARER}"),
        "HATRACK_FENCING_TOKEN=0".to_owned(),
        format!("HATRACK_DEVICES={}", device.name),
        format!("NVIDIA_VISIBLE_DEVICES={uuid}"),
        format!("HATRACK_DEVICE_NODES={}", device.nodes.join(" ")),
    ] {
        assert!(environment.lines().any(|found| found == line), "no `{line}` in:\n{environment}");
    }
    agent.reaches("hatrack_agent_hats{state=\"Running\"}", 1.0).await;
    let file = test.folder().join(&test.hat).join("binding-1.json");
    let document: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    assert_eq!(document["devices"][0]["name"], json!(device.name));
    entry["phase"] = json!("Released");
    test.assign(&[entry.clone()]).await;
    let stopping = |node: &ClusterNode| {
        worn(node, "binding-1")
            .is_some_and(|worn| worn.state == WornState::Stopping && worn.message.contains(&test.service()))
    };
    test.bench.node_until("the service to stop", stopping).await;
    test.assign(&[entry.clone(), test.entry("binding-2")]).await;
    let waiting = |node: &ClusterNode| {
        worn(node, "binding-2")
            .is_some_and(|worn| worn.state == WornState::Starting && worn.message.contains(&test.service()))
    };
    test.bench.node_until("the next wearer to name what it waits for", waiting).await;
    test.assign(&[entry]).await;
    test.bench.node_until("the next wearer to leave", |node| worn(node, "binding-2").is_none()).await;
    assert!(file.exists(), "a stopping service can still read it");
    fs::write(&gate, "").unwrap();
    test.worn("binding-1", WornState::Stopped).await;
    assert_eq!(test.manager.property(&test.service(), "ActiveState"), "inactive");
    until("the removal of its files", || !file.exists()).await;
    test.assign(&[]).await;
    test.bench.node_until("the end of the report", |node| worn(node, "binding-1").is_none()).await;
}

#[tokio::test]
async fn hat_has_not_stopped_while_its_hold_is_locked() {
    if !is_root("systemd") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let clean = folder.path().join("clean");
    let cleaning = format!("/bin/sh -c 'while [ ! -e {} ]; do sleep 0.02; done'", clean.display());
    let test = WearTest::new(&format!("Type=oneshot\nRemainAfterExit=yes\nExecStart={cleaning}")).await;
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    let mut entry = test.entry("binding-1");
    entry["tunnelKey"] = json!(format!("ssh-ed25519 {}", "A".repeat(68)));
    test.assign(&[entry.clone()]).await;
    test.manager.until(&test.service(), "activating").await;
    let file = test.folder().join(&test.hat).join("binding-1.json");
    assert!(!file.with_extension("hold").exists(), "nobody passes the gate while the phones are cleaned");
    fs::write(clean, "").unwrap();
    test.worn("binding-1", WornState::Running).await;
    until("the hold", || file.with_extension("hold").exists()).await;
    let hold = fs::File::open(file.with_extension("hold")).unwrap();
    hold.lock_shared().unwrap();

    entry["phase"] = json!("Released");
    test.assign(&[entry]).await;
    let is_held = |node: &ClusterNode| {
        let worn = worn(node, "binding-1").unwrap();
        assert_ne!(worn.state, WornState::Stopped);
        worn.message == "waiting for its tunnel to close"
    };
    test.bench.node_until("the hold", is_held).await;
    assert_eq!(test.manager.property(&test.service(), "ActiveState"), "inactive", "a hold delays no unit");
    assert_eq!(serde_json::from_slice::<Value>(&fs::read(&file).unwrap()).unwrap()["phase"], "Ending");
    // As if it had been killed after the units had stopped, and before it looked at the hold.
    agent.stop().await;
    let records = test.folder().join(".kept.json");
    fs::write(&records, fs::read_to_string(&records).unwrap().replace("\"Ending\"", "\"Ended\"")).unwrap();
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    assert!(is_held(&test.bench.node().await) && file.exists());

    drop(hold);
    test.worn("binding-1", WornState::Stopped).await;
    until("the removal of its files", || !test.folder().join(&test.hat).exists()).await;
}

#[tokio::test]
async fn device_never_has_two_wearers() {
    if !is_root("systemd") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let gate = folder.path().join("gate");
    let stop = format!("ExecStop=/bin/sh -c 'while [ ! -e {} ]; do sleep 0.02; done'", gate.display());
    let test = WearTest::new(&format!("ExecStart=/bin/sleep 1000\n{stop}")).await;
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    let device = test.bench.node().await.status.unwrap().devices.unwrap()[0].name.clone();
    let mut first = test.entry("first");
    first["devices"] = json!([device]);
    test.assign(&[first.clone()]).await;
    test.worn("first", WornState::Running).await;
    // As after a restore from a backup that was made before the first binding was placed.
    let mut second = first;
    (second["binding"], second["name"]) = (json!("second"), json!(unique("other")));
    test.assign(&[second]).await;
    test.worn("first", WornState::Stopping).await;
    let waiting = test.worn("second", WornState::Starting).await;
    assert_eq!(waiting.message, "waiting for another hat to release its devices");
    fs::write(&gate, "").unwrap();
    test.worn("second", WornState::Running).await;
    assert_eq!(test.manager.property(&test.service(), "ActiveState"), "inactive");
}

#[tokio::test]
async fn hat_without_a_term_ends_without_the_api_and_restarts_with_it() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let proxy = test.bench.proxy();
    let agent = test.setup(test.bench.through(&proxy)).start();
    agent.ready().await;
    let mut entry = test.entry("b");
    entry["graceSeconds"] = json!(3);
    test.assign(&[entry]).await;
    test.worn("b", WornState::Running).await;
    proxy.cut().await;
    test.manager.until(&test.service(), "inactive").await;
    proxy.restore().unwrap();
    test.manager.until(&test.service(), "active").await;
    test.worn("b", WornState::Running).await;
}

#[tokio::test]
async fn term_ends_without_the_api() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let proxy = test.bench.proxy();
    let mut setup = test.setup(test.bench.through(&proxy));
    // While the API server answers, the operator has this long to renew the term.
    setup.tables = setup.tables.replace("slack = \"200ms\"", "slack = \"1h\"");
    let agent = setup.start();
    agent.ready().await;
    let mut entry = test.entry("b");
    entry["expiresAt"] = json!(Timestamp::now().to_string());
    test.assign(&[entry]).await;
    test.manager.until(&test.service(), "active").await;
    proxy.cut().await;
    test.manager.until(&test.service(), "inactive").await;
}

#[tokio::test]
async fn term_ends_without_the_operator() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    let mut entry = test.entry("b");
    entry["expiresAt"] = json!((Timestamp::now() + Duration::from_hours(1)).to_string());
    test.assign(&[entry.clone()]).await;
    test.manager.until(&test.service(), "active").await;
    entry["expiresAt"] = json!((Timestamp::now() + Duration::from_secs(1)).to_string());
    test.assign(&[entry]).await;
    test.manager.until(&test.service(), "inactive").await;
    let ended = test.worn("b", WornState::Failed).await;
    assert!(ended.message.contains("the term of the hat has ended"), "only the operator releases it: {ended:?}");
}

#[tokio::test]
async fn fence_ends_every_hat_before_the_lease_is_renewed() {
    if !is_root("systemd") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let gate = folder.path().join("gate");
    let stop = format!("ExecStop=/bin/sh -c 'while [ ! -e {} ]; do sleep 0.02; done'", gate.display());
    let test = WearTest::new(&format!("ExecStart=/bin/sleep 1000\n{stop}")).await;
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    test.assign(&[test.entry("b")]).await;
    test.worn("b", WornState::Running).await;
    let fence = Patch::Merge(json!({"spec": {"leaseTransitions": 3}}));
    let fenced = test.bench.leases().patch(&test.bench.name, &PatchParams::default(), &fence).await.unwrap();
    test.manager.until(&test.service(), "deactivating").await;
    agent.not_ready("the Lease is not renewed").await;
    let still = test.bench.leases().get(&test.bench.name).await.unwrap();
    assert_eq!(still.spec, fenced.spec, "no renewal while a reassigned hat runs");
    fs::write(&gate, "").unwrap();
    test.bench.lease_until("a renewal", |lease| lease.spec != fenced.spec).await;
    // The operator has left the hat here: it starts again, with the new token.
    test.worn("b", WornState::Running).await;
    let file = test.folder().join(&test.hat).join("b.env");
    assert!(fs::read_to_string(file).unwrap().contains("HATRACK_FENCING_TOKEN=\"3\""));
}

#[tokio::test]
async fn hats_survive_a_killed_or_stopped_agent() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let setup = test.setup(test.bench.direct());
    let agent = setup.start();
    agent.ready().await;
    test.assign(&[test.entry("b")]).await;
    test.manager.until(&test.target(), "active").await;
    agent.signal(Signal::SIGKILL);
    agent.end().await;
    let pid = test.pid();
    let agent = setup.start();
    agent.ready().await;
    test.worn("b", WornState::Running).await;
    assert!(agent.stop().await.success());
    let agent = setup.start();
    agent.ready().await;
    assert_eq!(agent.count("starting a hat"), 0);
    assert_eq!(test.pid(), pid, "the service keeps running");
    // A hat that was removed while no agent ran is stopped by the next agent.
    assert!(agent.stop().await.success());
    test.assign(&[]).await;
    let agent = setup.start();
    test.manager.until(&test.service(), "inactive").await;
    agent.ready().await;
}

#[tokio::test]
async fn wearers_of_one_hat_do_not_interfere() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    test.assign(&[test.entry("a"), test.entry("b")]).await;
    test.worn("a", WornState::Running).await;
    test.worn("b", WornState::Running).await;
    let pid = test.pid();
    let mut ended = test.entry("a");
    ended["phase"] = json!("Revoked");
    test.assign(&[ended, test.entry("b")]).await;
    test.worn("a", WornState::Stopped).await;
    let folder = test.folder().join(&test.hat);
    until("the removal of its files", || !folder.join("a.env").exists()).await;
    test.worn("b", WornState::Running).await;
    test.manager.until(&test.service(), "active").await;
    assert!(folder.join("b.env").exists());
    assert_ne!(test.pid(), pid, "a shared service is restarted, because its devices may be of either wearer");
}

#[tokio::test]
async fn invalid_and_failing_hats_are_reported_and_the_agent_is_ready() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::new("ExecStart=/bin/false").await;
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    let mut injected = test.entry("injected");
    injected["wearer"] = json!("spiffe://a/b\nLD_PRELOAD=/x");
    test.assign(&[test.entry("../../evil"), injected, test.entry("b")]).await;
    let evil = test.worn("../../evil", WornState::Failed).await;
    assert!(evil.message.contains("is not a valid file name"), "{evil:?}");
    let injected = test.worn("injected", WornState::Failed).await;
    assert!(injected.message.contains("is not a SPIFFE id"), "{injected:?}");
    let failed = test.worn("b", WornState::Failed).await;
    assert_eq!(failed.message, format!("{0} failed: see `journalctl --user -u {0}`", test.service()));
    agent.ready().await;
}

#[tokio::test]
async fn hat_fails_without_systemd_and_the_agent_is_ready() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let mut setup = test.setup(test.bench.direct());
    setup.tables = setup.tables.replace(&test.manager.bus(), "unix:path=/nowhere/bus");
    let agent = setup.start();
    agent.ready().await;
    test.assign(&[test.entry("b")]).await;
    let failed = test.worn("b", WornState::Failed).await;
    assert!(failed.message.contains("failed to connect to systemd at unix:path=/nowhere/bus"), "{failed:?}");
    assert!(failed.message.contains("set `wear.bus`"), "{failed:?}");
    agent.ready().await;
    let mut ended = test.entry("b");
    ended["phase"] = json!("Released");
    test.assign(&[ended]).await;
    test.worn("b", WornState::Stopped).await;
    assert_eq!(agent.count("hats cannot be started or stopped"), 1, "logged once");
}

#[tokio::test]
async fn missing_template_of_the_targets_is_named_with_its_remedy() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let template = test.manager.property(&test.target(), "FragmentPath");
    let text = fs::read_to_string(&template).unwrap();
    fs::remove_file(&template).unwrap();
    test.manager.run(&["daemon-reload"]);
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    test.assign(&[test.entry("b")]).await;
    let failed = test.worn("b", WornState::Failed).await;
    assert!(failed.message.contains("`hatrack-agent unit hat@.target >~/.config/systemd/user/"), "{failed:?}");
    fs::write(&template, text).unwrap();
    test.manager.run(&["daemon-reload"]);
    test.worn("b", WornState::Running).await;
}

const CHECK: &str = "checking the units of hats";

impl WearTest {
    /// Adds these keys to the table `[wear]`.
    fn setup_with(&self, keys: &str) -> Setup {
        let mut setup = self.setup(self.bench.direct());
        setup.tables.push_str(keys);
        setup
    }

    /// Waits until the Lease was renewed this many times. The agent decides again after each renewal.
    async fn renewals(&self, times: usize) {
        for _ in 0..times {
            let known = self.bench.leases().get(&self.bench.name).await.unwrap().spec;
            self.bench.lease_until("a renewal", |lease| lease.spec != known).await;
        }
    }

    /// Waits until five renewals have passed without a check of the units.
    async fn checks_pause(&self, agent: &Agent) {
        let mut before = None;
        while before.replace(agent.count(CHECK)) != before {
            self.renewals(5).await;
        }
    }
}

#[tokio::test]
async fn units_are_checked_only_after_signals() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let agent = test.setup_with("check = \"1h\"\n").start();
    agent.ready().await;
    test.assign(&[test.entry("b")]).await;
    test.worn("b", WornState::Running).await;
    soon("a pause of the checks, because no unit sends a signal", test.checks_pause(&agent)).await;
    test.manager.run(&["stop", &test.target()]);
    let failed = test.worn("b", WornState::Failed).await;
    assert!(failed.message.contains("it was stopped, but not by the agent"), "{failed:?}");
    soon("a pause of the checks, because checking inactive units causes no signals", test.checks_pause(&agent)).await;
    test.manager.run(&["start", &test.target()]);
    test.worn("b", WornState::Running).await;
}

#[tokio::test]
async fn units_are_checked_periodically() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let agent = test.setup_with("check = \"100ms\"\n").start();
    agent.ready().await;
    test.assign(&[test.entry("b")]).await;
    test.worn("b", WornState::Running).await;
    let checks = agent.count(CHECK);
    until("more checks", || agent.count(CHECK) > checks + 5).await;
}

#[tokio::test]
async fn unassigned_hat_is_stopped_each_time_it_starts() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let agent = test.setup_with("check = \"1h\"\n").start();
    agent.ready().await;
    test.assign(&[test.entry("b")]).await;
    test.worn("b", WornState::Running).await;
    let stray = format!("hat@{}.target", unique("stray"));
    for times in 1..=2 {
        test.manager.run(&["start", &stray]);
        until("another stop", || agent.count("stopping a hat") >= times).await;
        test.manager.until(&stray, "inactive").await;
    }
    assert_eq!(test.manager.property(&test.target(), "ActiveState"), "active");
}

#[tokio::test]
async fn hat_does_not_start_without_its_files() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    let in_the_way = test.folder().join(&test.hat);
    fs::create_dir_all(test.folder()).unwrap();
    fs::write(&in_the_way, "").unwrap();
    test.assign(&[test.entry("b")]).await;
    let failed = test.worn("b", WornState::Failed).await;
    assert!(failed.message.contains("failed to write the files"), "{failed:?}");
    test.renewals(2).await;
    let kept: Value = serde_json::from_slice(&fs::read(test.folder().join(".kept.json")).unwrap()).unwrap();
    assert_eq!(kept["records"]["b"]["ordered"], json!(false), "{kept}");
    assert_eq!(test.manager.property(&test.target(), "ActiveState"), "inactive");
    fs::remove_file(&in_the_way).unwrap();
    test.worn("b", WornState::Running).await;
}

#[tokio::test]
async fn restarted_bus_is_reconnected_and_hats_keep_running() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let agent = test.setup_with("check = \"1h\"\n").start();
    agent.ready().await;
    test.assign(&[test.entry("b")]).await;
    test.worn("b", WornState::Running).await;
    let pid = test.pid();
    let checks = agent.count(CHECK);
    test.manager.restart_bus().await;
    until("a check over the new bus", || agent.count(CHECK) > checks).await;
    assert_eq!(test.pid(), pid, "the service keeps running");
    test.worn("b", WornState::Running).await;
    test.manager.run(&["stop", &test.service()]);
    test.manager.run(&["stop", &test.target()]);
    test.worn("b", WornState::Failed).await;
}

#[tokio::test]
async fn hat_that_cannot_start_does_not_delay_others() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    // Sorts before the other hat.
    let masked = unique("a-masked");
    let target = format!("hat@{masked}.target");
    test.manager.mask(&target);
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    let mut entry = test.entry("masked");
    entry["name"] = json!(masked);
    test.assign(&[entry.clone(), test.entry("b")]).await;
    let failed = test.worn("masked", WornState::Failed).await;
    assert!(failed.message.contains(&format!("{target} is masked")), "{failed:?}");
    let running = test.worn("b", WornState::Running).await;
    assert_eq!(running.message, "", "a problem of one hat is reported only there");
    let mut released = test.entry("b");
    released["phase"] = json!("Released");
    test.assign(&[entry.clone(), released]).await;
    test.worn("b", WornState::Stopped).await;
    assert_eq!(test.manager.property(&test.service(), "ActiveState"), "inactive");

    // A hat that cannot start does not delay the confirmation of a fence, because none of its units run.
    test.assign(&[entry.clone(), test.entry("c")]).await;
    test.worn("c", WornState::Running).await;
    let pid = test.pid();
    let fence = Patch::Merge(json!({"spec": {"leaseTransitions": 3}}));
    let fenced = test.bench.leases().patch(&test.bench.name, &PatchParams::default(), &fence).await.unwrap();
    test.bench.lease_until("a renewal", |lease| lease.spec != fenced.spec).await;
    assert_ne!(test.pid(), pid, "it was stopped first");
    test.worn("c", WornState::Running).await;

    // A hat that never started counts as stopped, and starts as soon as it can.
    test.manager.unmask(&target);
    test.worn("masked", WornState::Running).await;
    test.manager.mask(&target);
    entry["phase"] = json!("Released");
    test.assign(&[entry, test.entry("c")]).await;
    test.worn("masked", WornState::Stopped).await;
}

#[tokio::test]
async fn problems_of_one_hat_do_not_affect_others() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let stray = format!("hat@{}.target", unique("a-stray"));
    test.manager.unit(&stray, "[Unit]\nRefuseManualStop=yes\n");
    test.manager.run(&["daemon-reload"]);
    test.manager.run(&["start", &stray]);
    let blocked = unique("b-blocked");
    let agent = test.setup(test.bench.direct()).start();
    agent.ready().await;
    fs::create_dir_all(test.folder()).unwrap();
    fs::write(test.folder().join(&blocked), "").unwrap();
    let mut entry = test.entry("blocked");
    entry["name"] = json!(blocked);
    test.assign(&[entry, test.entry("b")]).await;
    let running = test.worn("b", WornState::Running).await;
    assert_eq!(running.message, "", "a problem of one hat is reported only there");
    let failed = test.worn("blocked", WornState::Failed).await;
    assert!(failed.message.contains(&format!("the files of {blocked} in")), "{failed:?}");
    agent.says(&format!("{stray}: ")).await;
    test.assign(&[]).await;
    test.manager.until(&test.service(), "inactive").await;
    assert_eq!(test.manager.property(&stray, "ActiveState"), "active", "it refuses manual stops");
}

#[tokio::test]
async fn planned_hat_waits_for_a_renewal_after_a_restart() {
    if !is_root("systemd") {
        return;
    }
    let test = WearTest::sleeping().await;
    let proxy = test.bench.proxy();
    let mut setup = test.setup(test.bench.through(&proxy));
    let bus = test.manager.bus();
    // Without a service manager, the hat is recorded as not yet started.
    setup.tables = setup.tables.replace(&bus, "unix:path=/nowhere/bus");
    let agent = setup.start();
    agent.ready().await;
    test.assign(&[test.entry("b")]).await;
    test.worn("b", WornState::Failed).await;
    agent.signal(Signal::SIGKILL);
    agent.end().await;
    let kept: Value = serde_json::from_slice(&fs::read(test.folder().join(".kept.json")).unwrap()).unwrap();
    assert_eq!(kept["records"]["b"]["ordered"], json!(false), "{kept}");

    // The object can be read, but the Lease cannot be renewed.
    setup.tables = setup.tables.replace("unix:path=/nowhere/bus", &bus);
    let lease = Matcher::new(Method::PUT, "/leases/");
    let refused = Response::failure(StatusCode::INTERNAL_SERVER_ERROR, "InternalError", "etcd is away");
    proxy.answer(lease.clone(), refused, 1_000);
    proxy.clear();
    let agent = setup.start();
    let waiting = test.worn("b", WornState::Starting).await;
    assert_eq!(waiting.message, "waiting for a renewal of the Lease");
    soon("attempts to renew the Lease", proxy.answered(&lease, 3)).await;
    assert_eq!(agent.count("starting a hat"), 0);
    assert_eq!(test.manager.property(&test.target(), "ActiveState"), "inactive");
    proxy.restore().unwrap();
    test.worn("b", WornState::Running).await;
}
