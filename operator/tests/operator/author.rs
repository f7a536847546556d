//! A control plane with the kinds of AI agents, and writes of text that no Rust type can hold.

use std::path::Path;
use std::process::Command;

use hatrack_testbed::{Program, kubectl, soon};
use http::{Method, Request};
use kube::Client;
use serde_json::{Value, json};
use tokio::sync::{Mutex, MutexGuard, OnceCell};
use tokio::time::Duration;

use crate::cluster::{Bench, Cluster, MANIFESTS};

pub const LAST_DAY: &str = "9999-12-31T23:59:59Z";

/// Stands for an object that is nested this deep, as in `"nested 200"`.
pub const NESTED: &str = "nested ";

pub const SOCIETY: &str = "/apis/society.zeta.io/v1alpha1";
pub const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/society-system/leases";

/// A control plane that one test at a time may fill with objects that cannot be read. They stay.
pub async fn littered() -> MutexGuard<'static, Cluster> {
    static LITTERED: OnceCell<Mutex<Cluster>> = OnceCell::const_new();
    let new = async || {
        let cluster = Cluster::new().await;
        cluster.plane.install(&Path::new(MANIFESTS).join("agents")).await.unwrap();
        Mutex::new(cluster)
    };
    LITTERED.get_or_init(new).await.lock().await
}

/// An operator that is ready, and that need not wait for the Lease of an earlier one.
pub async fn operator(cluster: &Cluster) -> Program {
    cluster.forget_leader().await;
    let operator = cluster.operator().start(cluster.plane.folder());
    operator.ready().await;
    operator
}

pub fn managed_fields(time: &str, nesting: usize) -> Value {
    json!([{"manager": "x", "operation": "Update", "apiVersion": "society.zeta.io/v1alpha1", "time": time,
        "fieldsType": "FieldsV1", "fieldsV1": {"f:x": format!("{NESTED}{nesting}")}}])
}

/// Runs the command with which a message ends, as an administrator would.
pub fn run_remedy(cluster: &Cluster, message: &str) {
    let (_, arguments) = message.trim_end().trim_end_matches('`').split_once("; run `kubectl ").unwrap();
    let kubeconfig = cluster.plane.kubeconfig_for(&cluster.plane.admin_identity().unwrap()).unwrap();
    let mut command = Command::new("sh");
    command.arg("-c").arg(format!("\"$0\" {arguments}")).arg(kubectl().unwrap());
    let output = command.env("KUBECONFIG", kubeconfig).env("HOME", cluster.plane.folder()).output().unwrap();
    assert!(output.status.success(), "{message}: {output:?}");
}

pub struct Author(pub Client);

impl Author {
    /// The service account `author` of a tenant, with all permissions. The admission policies apply to it.
    pub async fn of(cluster: &Cluster, bench: &Bench) -> Self {
        let user = format!("system:serviceaccount:{}:author", bench.namespace);
        let identity = cluster.plane.client_certificate(&user, &["system:masters"], Duration::from_hours(1)).unwrap();
        Self(cluster.plane.client_for(&identity).await.unwrap())
    }

    pub async fn create(&self, collection: &str, object: &Value) -> kube::Result<()> {
        self.send(Method::POST, collection, "application/json", object).await
    }

    pub async fn merge(&self, path: &str, patch: &Value) -> kube::Result<()> {
        self.send(Method::PATCH, path, "application/merge-patch+json", patch).await
    }

    /// Waits until the text of an object has these words.
    pub async fn until(&self, path: &str, words: &str) {
        let read = async || self.0.request_text(Request::get(path).body(vec![]).unwrap()).await.unwrap_or_default();
        let found = async {
            while !read().await.contains(words) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        soon(&format!("{words} in {path}"), found).await;
    }

    async fn send(&self, method: Method, path: &str, content_type: &str, body: &Value) -> kube::Result<()> {
        let mut text = body.to_string();
        while let Some((before, rest)) = text.split_once(&format!("\"{NESTED}")) {
            let (depth, after) = rest.split_once('"').unwrap();
            let depth = depth.parse().unwrap();
            text = [before, &r#"{"f:a":"#.repeat(depth), "{}", &"}".repeat(depth), after].concat();
        }
        let request = Request::builder().method(method).uri(path).header("content-type", content_type);
        self.0.request_text(request.body(text.into_bytes()).unwrap()).await.map(drop)
    }
}

/// An object of one of hatrack's kinds.
pub fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

pub fn proposal(name: &str, namespace: &str) -> Value {
    let target = json!({"apiVersion": "v1", "resource": "configmaps", "namespace": namespace, "name": "a"});
    let spec = json!({"proposer": "author", "target": target, "action": "Patch", "patch": "{\"data\":{\"a\":\"b\"}}",
        "rationale": "why", "ttlSeconds": 600});
    object("Proposal", name, &spec)
}
