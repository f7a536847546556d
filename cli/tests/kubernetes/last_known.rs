//! The last known state, which lists show while the API server is away.

use std::path::{Path, PathBuf};
use std::time::Duration;

use hatrack_testbed::{ControlPlane, FaultProxy, Matcher, Response, unique};
use http::StatusCode;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use super::{Cluster, Ended, command, root, run, set_ready};

/// A user with a cache, whose connection to the API server fails on command.
pub struct Reader {
    pub proxy: FaultProxy,
    kubeconfig: PathBuf,
    cache: TempDir,
    /// A node with phones.
    pub node: String,
}

impl Reader {
    pub async fn of(plane: &ControlPlane) -> Self {
        let admin = plane.admin_identity().unwrap();
        let proxy = FaultProxy::start(plane, &admin).unwrap();
        let kubeconfig = plane.kubeconfig_via(proxy.url(), &admin).unwrap();
        let (node, machine) = (unique("cli"), hatrack_fixtures::machine("phones-20").unwrap());
        assert_eq!(run(&kubeconfig, &format!("register --name {node} {}", root(&machine))).await.code, 0);
        Self { proxy, kubeconfig, cache: tempfile::tempdir().unwrap(), node }
    }

    pub fn command(&self, line: &str) -> Command {
        self.command_with(&self.kubeconfig, line)
    }

    fn command_with(&self, kubeconfig: &Path, line: &str) -> Command {
        let mut command = command(kubeconfig, &line.replace("NODE", &self.node));
        command.env("XDG_CACHE_HOME", self.cache.path());
        command
    }

    pub async fn run(&self, line: &str) -> Ended {
        self.run_with(&self.kubeconfig, line).await
    }

    async fn run_with(&self, kubeconfig: &Path, line: &str) -> Ended {
        Ended::of(&self.command_with(kubeconfig, line).output().await.unwrap())
    }

    /// Asserts that `nodes` shows the error alone.
    async fn has_no_copy(&self, kubeconfig: &Path) {
        let failed = self.run_with(kubeconfig, "nodes NODE").await;
        assert_eq!((failed.code, failed.stdout.as_str()), (2, ""));
        assert!(failed.stderr.contains("`hatrack discover`"), "{}", failed.stderr);
    }
}

fn refusal(status: StatusCode) -> Response {
    Response::failure(status, "Test", "a test says so")
}

#[tokio::test]
async fn nodes_are_listed_as_last_seen_while_the_api_server_is_away() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    for fault in ["refused", "stalled", "silent", "overloaded"] {
        let live = reader.run("nodes NODE").await;
        assert!(live.code == 0 && live.stdout.starts_with("NAME"), "{}{}", live.stdout, live.stderr);
        match fault {
            "refused" => reader.proxy.refuse_connections().await,
            "stalled" => reader.proxy.stall(),
            "silent" => reader.proxy.delay(Matcher::path("clusternodes"), Duration::from_hours(1)),
            _ => reader.proxy.answer(Matcher::path("clusternodes"), refusal(StatusCode::SERVICE_UNAVAILABLE), 1),
        }
        let old = reader.run("nodes NODE").await;
        assert_eq!(old.code, 2, "{fault}");
        let (titles, row) = old.stdout.split_once('\n').unwrap();
        assert!(titles.starts_with("SEEN") && row.contains(" ago  ") && row.contains(&reader.node), "{}", old.stdout);
        assert!(old.stderr.contains("error: ") && old.stderr.contains("list nodes"), "{fault}: {}", old.stderr);
        reader.proxy.restore().unwrap();
    }
}

#[tokio::test]
async fn programs_get_the_last_known_state_only_if_they_ask_for_it() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    assert_eq!(reader.run("nodes NODE").await.code, 0);
    reader.proxy.refuse_connections().await;
    for format in ["json", "yaml", "name"] {
        let failed = reader.run(&format!("nodes NODE -o {format}")).await;
        assert_eq!((failed.code, failed.stdout.as_str()), (2, ""), "{format}");
        assert!(failed.stderr.contains("hint: use `--last-known` for the state of "), "{}", failed.stderr);
    }
    let known = reader.run("nodes NODE --last-known -o json").await;
    let list: Value = serde_json::from_str(&known.stdout).unwrap();
    assert_eq!((known.code, list["items"][0]["metadata"]["name"].as_str()), (0, Some(reader.node.as_str())));
    assert!(list["seenAt"].as_str().unwrap().ends_with('Z') && list["kind"] == "List");
    assert_eq!(list["items"][0]["metadata"].get("managedFields"), None);
    let unknown = reader.run("nodes NODE-x --last-known").await;
    assert_eq!((unknown.code, unknown.stdout.as_str()), (1, ""));
    assert!(unknown.stderr.contains("in the last known state\n"), "{}", unknown.stderr);
}

#[tokio::test]
async fn every_list_has_a_last_known_state_and_no_decision_uses_it() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    assert_eq!(reader.run("hats").await.code, 0, "it lists all kinds");
    reader.proxy.refuse_connections().await;
    for (line, shown) in [
        ("phones NODE", "SEEN "),
        ("phones", "SEEN "),
        ("hats", ""),
        ("bindings", ""),
        ("graph", "digraph society {\n  rankdir=LR;\n  label=\"last known state, "),
    ] {
        let old = reader.run(line).await;
        assert!(old.code == 2 && old.stdout.starts_with(shown), "{line}: {}{}", old.stdout, old.stderr);
        assert!(old.stderr.contains("error: failed to "), "{line}: {}", old.stderr);
        assert_eq!(reader.run(&format!("{line} --last-known")).await.code, 0, "{line}");
    }
    for line in ["plan", "why NODE", "wear NODE", "hats NODE --at 00:00", "node cordon NODE", "release NODE"] {
        let failed = reader.run(line).await;
        assert_eq!((failed.code, failed.stdout.as_str()), (2, ""), "{line}");
    }
}

#[tokio::test]
async fn nodes_asks_an_overloaded_server_only_once_whether_an_operator_runs() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    set_ready(&cluster, &reader.node, "True").await;
    let lease = Matcher::path(hatrack_api::LEADER_LEASE);
    reader.proxy.answer(lease.clone(), refusal(StatusCode::SERVICE_UNAVAILABLE), 3);

    let listed = reader.run("nodes NODE").await;

    assert_eq!(listed.code, 0);
    assert!(!listed.stderr.contains("operator"), "{}", listed.stderr);
    assert_eq!(reader.proxy.received(&lease, 0).await.len(), 1);
}

#[tokio::test]
async fn who_lost_access_gets_no_old_copy() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    for status in [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN] {
        assert_eq!(reader.run("nodes NODE").await.code, 0);
        reader.proxy.answer(Matcher::path("clusternodes"), refusal(status), 1);
        let refused = reader.run("nodes NODE").await;
        assert_eq!((refused.code, refused.stdout.as_str()), (2, ""), "{status}");
        assert!(refused.stderr.starts_with("error: the API server refused to list nodes\n"), "{}", refused.stderr);
        reader.proxy.refuse_connections().await;
        reader.has_no_copy(&reader.kubeconfig).await;
        let asked = reader.run("nodes NODE --last-known").await;
        assert_eq!((asked.code, asked.stdout.as_str()), (2, ""), "{status}");
        reader.proxy.restore().unwrap();
    }
}

#[tokio::test]
async fn another_user_and_another_cluster_at_the_same_address_have_no_copy() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    assert_eq!(reader.run("nodes NODE").await.code, 0);
    reader.proxy.refuse_connections().await;
    let other = cluster.plane.admin_identity().unwrap();
    reader.has_no_copy(&cluster.plane.kubeconfig_via(reader.proxy.url(), &other).unwrap()).await;
    let mut reinstalled: Value = serde_json::from_slice(&std::fs::read(&reader.kubeconfig).unwrap()).unwrap();
    let certificate = reinstalled["users"][0]["user"]["client-certificate-data"].clone();
    reinstalled["clusters"][0]["cluster"]["certificate-authority-data"] = certificate;
    let kubeconfig = reader.cache.path().join("kubeconfig");
    std::fs::write(&kubeconfig, json!(reinstalled).to_string()).unwrap();
    reader.has_no_copy(&kubeconfig).await;
    assert_eq!(reader.run("nodes NODE --last-known").await.code, 0, "the copy of the first user is still there");
}

/// The limit of the file size fails in the middle of a file, as a full disk does.
#[tokio::test]
async fn a_full_disk_fails_no_list() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    let script = format!("trap '' XFSZ; ulimit -f 0; exec {} nodes {}", env!("CARGO_BIN_EXE_hatrack"), reader.node);
    let mut limited = Command::new("sh");
    limited.args(["-c", &script]).env("KUBECONFIG", &reader.kubeconfig).env("XDG_CACHE_HOME", reader.cache.path());
    let live = Ended::of(&limited.output().await.unwrap());
    assert!(live.code == 0 && live.stdout.contains(&reader.node), "{}", live.stderr);
    reader.proxy.refuse_connections().await;
    reader.has_no_copy(&reader.kubeconfig).await;
}
