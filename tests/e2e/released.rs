//! People, peers, runs and builds of a release, in a cluster with today's manifests and command line. No operator runs, because the
//! terms of the record are over.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use hatrack_fixtures::released::{self, Release, is_whole};
use hatrack_testbed::{ControlPlane, Options, PrivateControlPlane, kubectl, program};
use serde_json::{Value, json};
use tempfile::TempDir;

struct Restored {
    release: Release,
    _plane: PrivateControlPlane,
    folder: TempDir,
}

impl Restored {
    async fn start(release: Release) -> Self {
        let plane = ControlPlane::private(Options { audit: false, ..Options::default() }).await.unwrap();
        for component in ["", "builds", "peers"] {
            plane.install(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../k8s").join(component)).await.unwrap();
        }

        let folder = TempDir::new().unwrap();
        let bob = plane.client_certificate("bob", &[], Duration::from_hours(1));
        for (user, identity) in [("admin", plane.admin_identity()), ("bob", bob)] {
            fs::copy(plane.kubeconfig_for(&identity.unwrap()).unwrap(), folder.path().join(user)).unwrap();
        }

        let restored = Self { release, _plane: plane, folder };
        restored.ok("admin", "kubectl create namespace lab");
        restored
    }

    fn run(&self, user: &str, line: &str) -> Output {
        let mut words = line.split_whitespace();
        let path = if words.next() == Some("kubectl") { kubectl() } else { program("hatrack") };
        let mut command = Command::new(path.unwrap());
        command.args(words).current_dir(self.folder.path()).env_clear();
        command.env("KUBECONFIG", user).env("HOME", self.folder.path()).output().unwrap()
    }

    fn ok(&self, user: &str, line: &str) -> String {
        let output = self.run(user, line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn json(&self, user: &str, line: &str) -> Value {
        self.ok(user, &format!("{line} -o json")).parse().unwrap()
    }

    /// Writes the objects of a file that `is_wanted` accepts into `objects.json`, without what their API server has added.
    fn prepare(&self, file: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let mut objects: Vec<_> = self.release.objects(file).into_iter().filter(is_wanted).collect();
        for object in &mut objects {
            object.as_object_mut().unwrap().remove("status");
            let metadata = object["metadata"].as_object_mut().unwrap();
            metadata
                .retain(|field, _| !["uid", "resourceVersion", "generation", "creationTimestamp"].contains(&&**field));
        }

        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        fs::write(self.folder.path().join("objects.json"), list.to_string()).unwrap();
        list
    }

    fn apply(&self, file: &str, is_wanted: impl Fn(&Value) -> bool) {
        self.prepare(file, is_wanted);
        self.ok("admin", "kubectl apply --server-side --force-conflicts -f objects.json");
    }

    /// The objects that a command of hatrack has made.
    fn managed_by(&self, command: &str) -> String {
        let kinds = "serviceaccounts,clusterroles,clusterrolebindings,roles,rolebindings";
        self.ok("admin", &format!("kubectl get {kinds} -A -l app.kubernetes.io/managed-by=hatrack-{command} -o name"))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn people_peers_runs_and_builds_of_a_release_are_understood() {
    for release in released::with("people") {
        let cluster = Restored::start(release).await;
        cluster.apply("people/objects.json", |_| true);
        cluster.apply("peers/objects.json", |_| true);
        is_whole(&release.json("people/list.json"), &cluster.json("admin", "hatrack person list"));
        is_whole(&release.json("peers/list.json"), &cluster.json("admin", "hatrack peers"));

        for file in ["runs/objects.json", "builds/objects.json"] {
            request_is_admitted(&cluster, file).await;
        }
        files_are_read(&cluster);

        for command in ["person remove bob", "person remove cy@example.org", "peer remove garage"] {
            cluster.ok("admin", &format!("hatrack {command}"));
        }
        assert_eq!([cluster.managed_by("person"), cluster.managed_by("peer")], ["", ""]);
    }
}

/// With the roles that the release gave its wearer.
async fn request_is_admitted(cluster: &Restored, file: &str) {
    const CREATE: &str = "kubectl create --dry-run=server -f objects.json";
    cluster.apply(file, |object| object["kind"] == "Hat");

    let requests = cluster.prepare(file, |object| object["kind"] == "HatBinding");
    hatrack_repair_harness::until("that the policies know bob", async || cluster.run("bob", CREATE).status.success())
        .await;
    is_whole(&requests["items"][0], &cluster.json("bob", CREATE));
}

fn files_are_read(cluster: &Restored) {
    for file in ["export.jsonld", "builds/project/hatrack.toml", "builds/project/Dockerfile"] {
        let copy = cluster.folder.path().join(file);
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::copy(cluster.release.file(file), copy).unwrap();
    }

    // It fails unless all three are the same.
    cluster.ok("bob", "hatrack diff export.jsonld trainer builder llm");

    let build = cluster.ok("bob", "hatrack build --dry-run -t app:1.4 -n lab builds/project");
    assert!(build.lines().any(|line| line == "size: large"), "{build}");
}
