//! The current operator understands the configuration and the objects of the release.

use std::path::Path;

use hatrack_api::access::{OPERATOR_ACCOUNT, OPERATOR_USER};
use hatrack_api::hat_binding::Phase;
use hatrack_api::{HatBinding, HatPolicy, SYSTEM_NAMESPACE};
use hatrack_fixtures::released::{self, must_have};
use hatrack_testbed::{Options, manifests, soon};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::rbac::v1::{ClusterRole, Role};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{Duration, sleep};

use crate::cluster::{Bench, Cluster, MANIFESTS, gone, held, phase_of, until};
use crate::program::PROGRAM;

#[test]
fn commands_and_flags_of_the_release_still_exist() {
    must_have("hatrack-operator.txt", &released::usage(Path::new(PROGRAM)));
}

#[test]
fn configuration_of_the_release_is_understood() {
    released::is_understood(Path::new(PROGRAM), "operator.toml");
}

#[test]
fn defaults_of_the_release_are_unchanged() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("operator.toml");
    std::fs::write(&file, "").unwrap();
    must_have("defaults-of-the-operator.txt", &released::facts(&released::understood(Path::new(PROGRAM), &file)));
}

/// The objects of a cluster with the released operator, as its API server returned them.
fn objects() -> Vec<Value> {
    let list: Value = serde_json::from_slice(&std::fs::read(released::file("objects.json")).unwrap()).unwrap();
    list["items"].as_array().unwrap().clone()
}

fn plural(kind: &str) -> &'static str {
    match kind {
        "ClusterNode" => "clusternodes",
        "Hat" => "hats",
        "HatBinding" => "hatbindings",
        "HatPolicy" => "hatpolicies",
        "HatSwap" => "hatswaps",
        "Agent" => "agents",
        "Memory" => "memories",
        "Pheromone" => "pheromones",
        "Proposal" => "proposals",
        "Umwelt" => "umwelts",
        other => panic!("{other} is no kind of ours"),
    }
}

#[tokio::test]
async fn cluster_of_the_release_continues_with_the_current_operator() {
    let cluster = Cluster::empty(Options::default()).await;
    let admin = cluster.plane.admin().await.unwrap();
    for name in [SYSTEM_NAMESPACE, "lab"] {
        let namespace = serde_json::from_value(json!({"metadata": {"name": name}})).unwrap();
        Api::<Namespace>::all(admin.clone()).create(&PostParams::default(), &namespace).await.unwrap();
    }
    for object in objects() {
        cluster.plane.store(plural(object["kind"].as_str().unwrap()), &object).unwrap();
    }
    cluster.plane.install(Path::new(MANIFESTS)).await.unwrap();
    let operator = cluster.operator().start(cluster.plane.folder());
    operator.ready().await;
    // When the operator has decided about a new binding, it has decided about the old ones too.
    let bindings: Api<HatBinding> = Api::namespaced(admin.clone(), "lab");
    let wearer = json!({"spiffeID": "spiffe://cluster.local/ns/lab/sa/new", "serviceAccountRef": {"namespace": "lab", "name": "new"}});
    let spec = json!({"hat": "observer", "wearer": wearer});
    let new = HatBinding::new("new", serde_json::from_value(spec).unwrap());
    bindings.create(&PostParams::default(), &new).await.unwrap();
    soon("a new wearer", until(&bindings, "new", |binding| phase_of(binding).is_worn())).await;

    for object in objects() {
        let (kind, name) = (object["kind"].as_str().unwrap(), object["metadata"]["name"].as_str().unwrap());
        let path = match object["metadata"]["namespace"].as_str() {
            Some(namespace) => format!("/apis/society.zeta.io/v1alpha1/namespaces/{namespace}/{}/{name}", plural(kind)),
            None => format!("/apis/society.zeta.io/v1alpha1/{}/{name}", plural(kind)),
        };
        let now: Value = admin.request(http::Request::get(path).body(Vec::new()).unwrap()).await.unwrap();
        let (then, now) = (released::facts(&lasting(object.clone())), released::facts(&now));
        // The release showed an authority also where nobody got it.
        let has_account = object["spec"]["wearer"].get("serviceAccountRef").is_some();
        let is_true = |fact: &&String| has_account || !fact.starts_with(".status.effectiveAuthority");
        let lost: Vec<_> = then.difference(&now).filter(is_true).collect();
        assert!(lost.is_empty(), "{kind} {name} has lost {lost:#?}");
    }

    // The release owned each field of a status, which is now owned as a whole.
    bindings.delete("lookout", &DeleteParams::default()).await.unwrap();
    gone(&bindings, "lookout").await;
}

/// No operator runs, because it would let signals fade and proposals expire. `crates/society/tests` has its decisions at the time of the record.
#[tokio::test]
async fn objects_of_ai_agents_of_the_releases_are_served_whole_and_are_valid() {
    const OBJECTS: &str = "agents/objects.json";
    for release in released::with(OBJECTS) {
        let cluster = Cluster::empty(Options::default()).await;
        let admin = cluster.plane.admin().await.unwrap();
        for name in ["lab", "restored"] {
            let namespace = serde_json::from_value(json!({"metadata": {"name": name}})).unwrap();
            Api::<Namespace>::all(admin.clone()).create(&PostParams::default(), &namespace).await.unwrap();
        }
        for object in release.objects(OBJECTS) {
            cluster.plane.store(plural(object["kind"].as_str().unwrap()), &object).unwrap();
        }
        cluster.plane.install(&Path::new(MANIFESTS).join("agents/crds")).await.unwrap();
        let ask = async |method: &str, path: String, object: &Value| {
            let request = http::Request::builder().method(method).header("Content-Type", "application/json");
            let request = request.uri(format!("/apis/society.zeta.io/v1alpha1/namespaces/{path}"));
            let answer = admin.request::<Value>(request.body(object.to_string().into_bytes()).unwrap()).await;
            answer.unwrap_or_else(|error| panic!("{method} {path}: {error}"))
        };
        for mut object in release.objects(OBJECTS) {
            let (plural, name) = (plural(object["kind"].as_str().unwrap()), object["metadata"]["name"].clone());
            let path = format!("{plural}/{}", name.as_str().unwrap());
            object["metadata"].as_object_mut().unwrap().remove("resourceVersion");
            released::is_whole(&object, &ask("GET", format!("lab/{path}"), &Value::Null).await);

            // A read validates nothing. A restored backup must pass today's schema.
            object["metadata"] = json!({"name": name});
            let mut restored = ask("POST", format!("restored/{plural}"), &object).await;
            if let Some(status) = object.get("status") {
                restored["status"] = status.clone();
                restored = ask("PUT", format!("restored/{path}/status"), &restored).await;
            }
            released::is_whole(&object, &restored);
        }
    }
}

/// Removes the fields that change with time or with the current manifests.
fn lasting(mut object: Value) -> Value {
    let metadata = object["metadata"].as_object_mut().unwrap();
    for field in ["resourceVersion", "managedFields", "generation"] {
        metadata.remove(field);
    }
    let (kind, is_worn) = (object["kind"].clone(), object["status"]["phase"] == "Active");
    // The manifests of hatrack's own hats describe them.
    let manifest = format!("{MANIFESTS}/hats/{}.yaml", object["metadata"]["name"].as_str().unwrap());
    if kind == "Hat" && Path::new(&manifest).is_file() {
        object["spec"].as_object_mut().unwrap().remove("description");
    }
    match kind.as_str() {
        // No agent renews the Lease of this node.
        Some("ClusterNode") => drop(object["status"].as_object_mut().unwrap().remove("conditions")),
        // The operator counts these again.
        Some("HatPolicy" | "Hat") => drop(object.as_object_mut().unwrap().remove("status")),
        // The messages of waiting requests may change.
        Some("HatBinding") if !is_worn => drop(object["status"].as_object_mut().unwrap().remove("conditions")),
        _ => {}
    }
    object
}

/// Removes a field from a CRD, as if it were older than the operator, and waits until the API server refuses that field.
async fn unlearn<K>(api: Api<K>, name: &str, field: &str, value: Value)
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + std::fmt::Debug,
{
    let place = format!("/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/{field}");
    let patch = Patch::Json::<()>(serde_json::from_value(json!([{"op": "remove", "path": place}])).unwrap());
    let definitions: Api<CustomResourceDefinition> = Api::all(api.clone().into_client());
    definitions.patch(&format!("{}.society.zeta.io", K::plural(&())), &PatchParams::default(), &patch).await.unwrap();

    let object = json!({"apiVersion": K::api_version(&()), "kind": K::kind(&()), "status": {field: value}});
    let parameters = PatchParams { dry_run: true, ..PatchParams::apply("test") };
    let is_unknown = |error: kube::Error| error.to_string().contains("field not declared in schema");
    let refused = async {
        while !api.patch_status(name, &parameters, &Patch::Apply(&object)).await.is_err_and(is_unknown) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    soon("that the field is unknown", refused).await;
}

/// A binding whose record is written, but not its status, would leave its place to the next.
#[tokio::test]
async fn operator_with_older_crds_counts_a_binding_whose_status_has_a_new_field() {
    let cluster = Cluster::new().await;
    let operator = cluster.operator().start(cluster.plane.folder());
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({"maxWearers": 2})).await;
    let first = bench.phase(&bench.ask(&hat, "ada").await, Phase::Active).await;

    let as_admin = Api::<HatBinding>::namespaced(cluster.plane.admin().await.unwrap(), &first.namespace().unwrap());
    unlearn(as_admin, &first.name_any(), "wornSince", json!("2026-01-01T00:00:00Z")).await;
    let second = bench.ask(&hat, "ada").await;
    let line = operator.says("field not declared in schema").await;
    assert!(line["hint"].as_str().unwrap().contains("hatrack manifests crds"), "{line}");

    let third = bench.ask(&hat, "bob").await;
    let third = bench.until(&third, "an answer", |it| it.status.is_some()).await;
    assert_eq!(held(&third).unwrap().0, "MaxWearers");
    bench.phase(&second, Phase::Active).await;
}

#[tokio::test]
async fn operator_with_older_crds_works_and_reports_them() {
    let cluster = Cluster::new().await;
    let policies = Api::<HatPolicy>::all(cluster.plane.admin().await.unwrap());
    unlearn(policies, "default", "newHats", json!([{"name": "a", "createdAt": "2026-01-01T00:00:00Z"}])).await;
    let operator = cluster.operator().start(cluster.plane.folder());
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({})).await;
    let line = operator.says("field not declared in schema").await;
    assert!(line["hint"].as_str().unwrap().contains("hatrack manifests crds"), "{line}");
    bench.phase(&bench.ask(&hat, "ada").await, Phase::Active).await;
}

/// The rules that `k8s/` bound to the operator, each with its `namespace`.
fn released_permissions() -> Vec<Value> {
    let lines = std::fs::read_to_string(released::file("permissions-of-the-operator.jsonl")).unwrap();

    lines.lines().map(|line| line.parse().unwrap()).collect()
}

/// Roles that somebody keeps by hand lack the new permissions.
#[tokio::test]
async fn operator_with_the_permissions_of_the_release_works_and_names_the_missing_ones() {
    let cluster = Cluster::new().await;
    let admin = cluster.plane.admin().await.unwrap();
    let rules_in = |namespace: Value| {
        let mut rules = released_permissions();
        rules.retain_mut(|rule| rule.as_object_mut().unwrap().remove("namespace").as_ref() == Some(&namespace));
        Patch::Merge(json!({"rules": rules}))
    };

    let params = PatchParams::default();
    let cluster_roles = Api::<ClusterRole>::all(admin.clone());
    let roles = Api::<Role>::namespaced(admin, SYSTEM_NAMESPACE);
    cluster_roles.patch("hatrack:operator", &params, &rules_in(Value::Null)).await.unwrap();
    roles.patch("hatrack:operator", &params, &rules_in(json!(SYSTEM_NAMESPACE))).await.unwrap();

    let operator = cluster.operator().start(cluster.plane.folder());
    let line = operator.says("failed to read the metrics of the API server").await;
    assert!(line["hint"].as_str().unwrap().contains("hatrack manifests policies rbac"), "{line}");

    let bench = Bench::in_cluster(&cluster).await;
    bench.phase(&bench.ask(&bench.hat(json!({})).await, "ada").await, Phase::Active).await;

    drop(operator);
    cluster.forgive();
}

/// Each rule that `k8s/` binds to the user or the service account of the operator. `docs/upgrade.md` has to name each new one.
#[test]
fn operator_has_exactly_the_permissions_of_the_release_and_those_that_the_manual_names() {
    let objects = manifests(Path::new(MANIFESTS)).unwrap();
    let objects: Vec<Value> = objects.iter().map(|object| json!(object)).collect();
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let is_operator = |subject: &Value| subject["name"] == OPERATOR_USER || subject["name"] == OPERATOR_ACCOUNT;
    let mut rules = Vec::new();
    for binding in objects.iter().filter(|object| list(&object["subjects"]).iter().any(is_operator)) {
        let bound = &binding["roleRef"];
        let role = objects.iter().find(|role| {
            role["kind"] == bound["kind"]
                && role["metadata"]["name"] == bound["name"]
                && (role["kind"] == "ClusterRole" || role["metadata"]["namespace"] == binding["metadata"]["namespace"])
        });
        for mut rule in list(&role.unwrap()["rules"]) {
            rule["namespace"] = binding["metadata"]["namespace"].clone();
            rules.push(rule);
        }
    }

    let added = json!([
        {"namespace": null, "nonResourceURLs": ["/metrics"], "verbs": ["get"]},
        {"namespace": "society-system", "apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]},
        {"namespace": "society-enrollment", "apiGroups": [""], "resources": ["serviceaccounts"], "verbs": ["delete"]},
        {"namespace": "kube-system", "apiGroups": [""], "resources": ["secrets"], "verbs": ["delete"]},
    ]);
    let (kept, new): (Vec<_>, Vec<_>) = rules.into_iter().partition(|rule| released_permissions().contains(rule));
    assert_eq!(kept, released_permissions());
    assert_eq!(new, list(&added));
}
