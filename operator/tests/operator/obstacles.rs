//! Hats begin and end although others write odd names, decoys, finalizers, or more than an object can hold.

use hatrack_api::HatBinding;
use hatrack_api::access::{self, hat_role_name};
use hatrack_api::hat_binding::{FINALIZER, Phase};
use hatrack_testbed::{soon, unique};
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Map, Value, json};

use crate::applicant;
use crate::author::{Author, SOCIETY, littered, object, operator};
use crate::cluster::{Bench, gone, until};
use crate::machine::{Machine, assigned, gpu};

const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";

/// The UID of no binding.
const NOBODY: &str = "00000000-0000-4000-8000-000000000000";

fn rbac(bench: &Bench, plural: &str) -> String {
    format!("{RBAC}/namespaces/{}/{plural}", bench.namespace)
}

fn roles(bench: &Bench) -> Api<Role> {
    Api::namespaced(bench.admin.clone(), &bench.namespace)
}

fn role_bindings(bench: &Bench) -> Api<RoleBinding> {
    Api::namespaced(bench.admin.clone(), &bench.namespace)
}

/// Metadata with a finalizer, and with a label that the operator's fence refuses.
fn held(name: &str) -> Value {
    json!({"name": name, "finalizers": ["example.com/hold"], "labels": {"a": "b"}})
}

/// Labels of about 200 bytes each.
fn labels(count: usize) -> Value {
    let prefix = format!("{}.", "a".repeat(60)).repeat(3);
    Value::Object((0..count).map(|number| (format!("{prefix}io/k{number:05}"), json!(""))).collect::<Map<_, _>>())
}

#[tokio::test]
async fn names_that_a_url_cannot_hold_stop_nothing() {
    let (bench, cluster) = Bench::with_cluster().await;
    let (admin, hat) = (Author(bench.admin.clone()), bench.hat(json!({})).await);
    let ann = bench.ask(&hat, "ann").await;
    bench.may_create_pods("ann", true).await;
    let grant = hat_role_name(&hat, &ann.uid().unwrap());
    let before = role_bindings(&bench).get(&grant).await.unwrap().uid();
    let odd = [hat_role_name("x", "a b"), hat_role_name("a b", NOBODY), format!("{grant}?"), format!("{grant}#")];
    for name in odd.iter().chain([&hat_role_name("last", NOBODY)]) {
        admin.create(&rbac(&bench, "roles"), &json!({"metadata": {"name": name}})).await.unwrap();
    }
    gone(&roles(&bench), &hat_role_name("last", NOBODY)).await;
    bench.ask(&hat, "bob").await;
    bench.may_create_pods("bob", true).await;
    assert_eq!(role_bindings(&bench).get(&grant).await.unwrap().uid(), before);
    assert_eq!(roles(&bench).list(&ListParams::default()).await.unwrap().items.len(), odd.len() + 2);

    let requests: Api<CertificateSigningRequest> = Api::all(bench.admin.clone());
    for odd in [" b", "?b", "#b"] {
        let node = unique("node");
        let machine = applicant::bearer(&cluster.plane, &applicant::token(&cluster.plane, &node).await).await;
        let (mut request, name) = (applicant::request(&node, &format!("hw-{node}")), format!("{node}{odd}"));
        request["metadata"]["name"] = json!(name);
        applicant::ask(&machine, request).await;
        let is_decided = |request: &CertificateSigningRequest| {
            request.status.as_ref().is_some_and(|status| status.conditions.is_some())
        };
        soon("the decision", until(&requests, &name, is_decided)).await;
    }
}

#[tokio::test]
async fn decoys_neither_disturb_a_grant_nor_keep_it() {
    let cluster = littered().await;
    let (bench, mut running) = (Bench::in_cluster(&cluster).await, operator(&cluster).await);
    let (admin, hat) = (Author(bench.admin.clone()), bench.hat(json!({})).await);
    // The operator meets the first decoys in its watch, and the others in its list.
    for (account, restarts) in [("ann", false), ("bob", true)] {
        let binding = bench.ask(&hat, account).await;
        bench.may_create_pods(account, true).await;
        let [grant, first, last] = [hat.as_str(), "aaa", "zzz"].map(|hat| hat_role_name(hat, &binding.uid().unwrap()));
        let version = async || role_bindings(&bench).get(&grant).await.unwrap().resource_version();
        let before = version().await;
        for name in [&first, &last, &hat_role_name("last", NOBODY)] {
            admin.create(&rbac(&bench, "roles"), &json!({"metadata": {"name": name}})).await.unwrap();
        }
        gone(&roles(&bench), &hat_role_name("last", NOBODY)).await;
        if restarts {
            running.stop().await;
            running = operator(&cluster).await;
        }
        bench.phase(&bench.ask(&hat, &unique("other")).await, Phase::Active).await;
        assert_eq!(version().await, before);
        bench.release(&binding).await;
        bench.may_create_pods(account, false).await;
        for name in [&grant, &first, &last] {
            gone(&roles(&bench), name).await;
        }
        gone(&bench.bindings(), &binding.name_any()).await;
    }
}

#[tokio::test]
async fn finalizers_keep_neither_a_grant_nor_the_access_of_a_revoked_node() {
    let (bench, _) = Bench::shared().await;
    let (admin, hat) = (Author(bench.admin.clone()), bench.hat(json!({})).await);
    let ann = bench.ask(&hat, "ann").await;
    bench.may_create_pods("ann", true).await;
    let grant = hat_role_name(&hat, &ann.uid().unwrap());
    for plural in ["roles", "rolebindings"] {
        admin.merge(&format!("{}/{grant}", rbac(&bench, plural)), &json!({"metadata": held(&grant)})).await.unwrap();
    }
    bench.release(&ann).await;
    bench.may_create_pods("ann", false).await;
    gone(&role_bindings(&bench), &grant).await;
    gone(&roles(&bench), &grant).await;
    gone(&bench.bindings(), &ann.name_any()).await;

    // The fence would let the operator write none of these.
    let name = hat_role_name(&hat, NOBODY);
    let binding = json!({"metadata": held(&name), "roleRef": {"kind": "ClusterRole", "name": "view"}, "subjects": [{"kind": "User", "name": "eve"}]});
    admin.create(&rbac(&bench, "rolebindings"), &binding).await.unwrap();
    gone(&role_bindings(&bench), &name).await;
    let role = json!({"metadata": held(&name), "rules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}],
        "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"no": "role"}}]}});
    admin.create(&format!("{RBAC}/clusterroles"), &role).await.unwrap();
    gone(&Api::<ClusterRole>::all(bench.admin.clone()), &name).await;

    let node = unique("node");
    let (name, mut binding) = (access::node_role_name(&node), json!(access::node(&node).1));
    binding["metadata"] = held(&name);
    admin.create(&format!("{RBAC}/clusterrolebindings"), &binding).await.unwrap();
    let revoked = object("ClusterNode", &node, &json!({"class": "worker", "revoked": true}));
    admin.create(&format!("{SOCIETY}/clusternodes"), &revoked).await.unwrap();
    gone(&Api::<ClusterRoleBinding>::all(bench.admin.clone()), &name).await;
}

#[tokio::test]
async fn full_binding_gives_up_its_node_its_seat_and_its_finalizer() {
    let cluster = littered().await;
    let (bench, running) = (Bench::in_cluster(&cluster).await, operator(&cluster).await);
    let model = unique("model");
    let machine = Machine::join(&bench.admin, json!([gpu("gpu-0", &model, "8Gi")])).await;
    let devices =
        json!([{"name": "gpu", "class": "gpu", "selectors": [format!("device.attributes.model == '{model}'")]}]);
    let hat = bench.hat(json!({"maxWearers": 1, "requirements": {"devices": devices}})).await;
    // The policy does not limit the operator, which stands in for a time before the limits.
    let forger = Author(bench.forger.clone());
    let path = |name: String| format!("{SOCIETY}/namespaces/{}/hatbindings/{name}", bench.namespace);

    let ann = bench.phase(&bench.ask(&hat, "ann").await, Phase::Active).await;
    forger.merge(&path(ann.name_any()), &json!({"metadata": {"labels": labels(5000)}})).await.unwrap();
    bench.release(&ann).await;
    gone(&bench.bindings(), &ann.name_any()).await;

    let bob = bench.phase(&bench.ask(&hat, "bob").await, Phase::Active).await;
    running.stop().await;
    bench.release(&bob).await;
    // The status has to grow at the end, and the binding is filled to the last few bytes.
    let short = json!({"status": {"effectiveAuthority": null, "conditions": null}});
    forger.merge(&format!("{}/status", path(bob.name_any())), &short).await.unwrap();
    let mut length = 0;
    for step in (3..=20).rev().map(|power| 1 << power) {
        let owner =
            json!({"apiVersion": "example.com/v1", "kind": "Owner", "uid": "u", "name": "a".repeat(length + step)});
        let filler = json!({"metadata": {"labels": {"a": ""}, "ownerReferences": [owner]}});
        length += forger.merge(&path(bob.name_any()), &filler).await.map_or(0, |()| step);
    }
    let running = operator(&cluster).await;
    let eve = bench.phase(&bench.ask(&hat, "eve").await, Phase::Active).await;
    machine.until("the next hat alone", |node| assigned(node) == [eve.uid().unwrap()]).await;
    gone(&bench.bindings(), &bob.name_any()).await;
    bench.may_create_pods("bob", false).await;
    running.says("removing its labels and annotations").await;
    running.says("removing its owners").await;
}

#[tokio::test]
async fn metadata_of_a_binding_is_limited_but_a_larger_one_can_be_written() {
    let (bench, _) = Bench::shared().await;
    let ann = bench.phase(&bench.ask(&bench.hat(json!({})).await, "ann").await, Phase::Active).await;
    let finalizers = |count: usize| {
        let others = (1..count).map(|number| format!("example.com/f{number}"));
        json!(others.chain([FINALIZER.to_owned()]).collect::<Vec<_>>())
    };
    let owner = |name: String| json!({"apiVersion": "example.com/v1", "kind": "Owner", "uid": name, "name": name});
    let owners = |count: usize| (0..count).map(|number| owner(format!("o{number}"))).collect::<Value>();
    let write = async |client: &kube::Client, field: &str, value: &Value| {
        let api = Api::<HatBinding>::namespaced(client.clone(), &bench.namespace);
        let patch = Patch::Merge(json!({"metadata": {field: value}}));
        api.patch(&ann.name_any(), &PatchParams::default(), &patch).await.map(drop).map_err(|error| error.to_string())
    };
    let long = json!([owner("a".repeat(600))]);
    assert!(write(&bench.admin, "ownerReferences", &long).await.unwrap_err().contains("at most 1024 characters"));
    for (field, [most, more, stored]) in [
        ("labels", [64, 65, 66].map(labels)),
        ("finalizers", [16, 17, 18].map(finalizers)),
        ("ownerReferences", [16, 17, 18].map(owners)),
    ] {
        write(&bench.admin, field, &most).await.unwrap();
        assert!(write(&bench.admin, field, &more).await.unwrap_err().contains("a binding has at most"), "{field}");
        write(&bench.forger, field, &stored).await.unwrap();
        write(&bench.admin, "annotations", &json!({"a": field})).await.unwrap();
        write(&bench.admin, field, &more).await.unwrap();
    }
    let mut new = HatBinding::new(&unique("binding"), ann.spec.clone());
    new.metadata.labels = serde_json::from_value(labels(65)).unwrap();
    let refusal = bench.bindings().create(&PostParams::default(), &new).await.unwrap_err();
    assert!(refusal.to_string().contains("at most 64 labels"), "{refusal}");
    write(&bench.admin, "finalizers", &finalizers(1)).await.unwrap();
    bench.release(&ann).await;
    gone(&bench.bindings(), &ann.name_any()).await;
}
