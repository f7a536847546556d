//! The authority of a hat: it follows the phase, ends with the hat, and delays no other.

use std::collections::BTreeSet;

use hatrack_api::access::{MANAGED_BY, hat_role_name};
use hatrack_api::hat_binding::Phase;
use hatrack_testbed::{soon, timed, unique};
use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::core::ObjectMeta;
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::time::{Duration, sleep};

use crate::cluster::{Bench, breakable, gone, phase_of, since, until};
use crate::refusal::Refusal;

/// Number of wearers that later decisions should not consider.
const WEARERS: u32 = 30;

fn verbs(role: &Role) -> BTreeSet<String> {
    role.rules.iter().flatten().flat_map(|rule| rule.verbs.clone()).collect()
}

#[tokio::test]
async fn authority_is_read_only_in_warmup_and_ends_with_the_hat() {
    let (bench, _) = Bench::shared().await;
    let roles: Api<Role> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let bindings: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let slow = bench.hat(json!({"throttles": {"warmupSeconds": 3600}})).await;
    let name = hat_role_name(&slow, &bench.ask(&slow, "bob").await.uid().unwrap());
    let reading = soon("the reading role", until(&roles, &name, |_| true)).await;
    assert_eq!(verbs(&reading), ["get".to_owned()].into());
    assert_eq!(reading.labels()[MANAGED_BY.0], MANAGED_BY.1);

    let hat = bench.hat(json!({"throttles": {"warmupSeconds": 1}})).await;
    let binding = bench.ask(&hat, "ann").await;
    let name = hat_role_name(&hat, &binding.uid().unwrap());
    since(&bench.bindings(), &binding, |binding| phase_of(binding) == Phase::Warmup).await;
    soon("the whole role", until(&roles, &name, |role| verbs(role).contains("create"))).await;
    assert_eq!(bench.reasons(&binding).await, ["Admitted", "WarmedUp"]);
    let bound = soon("the role binding", until(&bindings, &name, |_| true)).await;
    assert_eq!(bound.subjects.unwrap()[0].name, "ann");
    may(&bench, "ann", true).await;
    bench.release(&binding).await;
    gone(&bindings, &name).await;
    gone(&roles, &name).await;
    may(&bench, "ann", false).await;
}

/// Waits until the API server allows or refuses that the service account creates pods.
async fn may(bench: &Bench, account: &str, wanted: bool) {
    let user = format!("system:serviceaccount:{}:{account}", bench.namespace);
    let attributes = json!({"namespace": bench.namespace, "verb": "create", "resource": "pods"});
    bench.allowed(&user, &attributes, wanted).await;
}

#[tokio::test]
async fn quorum_gated_hat_grants_a_cluster_role() {
    let (bench, cluster) = Bench::with_cluster().await;
    let hat = bench.hat(json!({"throttles": {"quorumGated": true, "quorumSize": 1}})).await;
    let binding = bench.ask(&hat, "ann").await;
    let sign = json!({"spec": {"cosignedBy": [{"spiffeID": bench.spiffe("bob")}]}});
    let cosigner = bench.cosigner(cluster, "bob", &hat).await;
    cosigner.patch(&binding.name_any(), &PatchParams::default(), &Patch::Merge(sign)).await.unwrap();
    bench.phase(&binding, Phase::Active).await;
    assert_eq!(bench.reasons(&binding).await, ["Quorum", "Admitted"]);
    let name = hat_role_name(&hat, &binding.uid().unwrap());
    let (roles, bindings) =
        (Api::<ClusterRole>::all(bench.admin.clone()), Api::<ClusterRoleBinding>::all(bench.admin.clone()));
    soon("the cluster role binding", until(&bindings, &name, |_| true)).await;
    bench.release(&binding).await;
    gone(&bindings, &name).await;
    gone(&roles, &name).await;
}

#[tokio::test]
async fn grant_in_a_missing_namespace_delays_no_other_and_follows_later() {
    let (bench, _) = Bench::shared().await;
    let missing = unique("later");
    let rules = json!([{"verbs": ["get"], "resources": ["pods"]}]);
    let hat = bench.hat(json!({"authority": {"namespaces": [missing], "rules": rules}})).await;
    let waiting = bench.ask(&hat, "ann").await;
    bench.phase(&waiting, Phase::Active).await;
    let other = bench.hat(json!({})).await;
    let served = bench.ask(&other, "bob").await;
    let roles: Api<Role> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let name = hat_role_name(&other, &served.uid().unwrap());
    soon("the role of another", until(&roles, &name, |_| true)).await;
    let metadata = ObjectMeta { name: Some(missing.clone()), ..ObjectMeta::default() };
    let namespace = Namespace { metadata, ..Namespace::default() };
    Api::<Namespace>::all(bench.admin.clone()).create(&PostParams::default(), &namespace).await.unwrap();
    let roles: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &missing);
    let name = hat_role_name(&hat, &waiting.uid().unwrap());
    soon("the role in the new namespace", until(&roles, &name, |_| true)).await;
}

#[tokio::test]
async fn rejected_grant_does_not_make_later_decisions_slower() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    // A retry of the rejected grant would count too.
    let mut setup = cluster.operator();
    setup.set_aside = "1h";
    let operator = setup.start(cluster.plane.folder());
    let hat = bench.hat(json!({})).await;
    let mut worn = Vec::new();
    for number in 0..WEARERS {
        worn.push(bench.ask(&hat, &format!("sa-{number}")).await);
    }
    let rules = json!([{"verbs": ["get"], "resources": ["pods"]}]);
    let hopeless = bench.hat(json!({"authority": {"namespaces": [unique("never")], "rules": rules}})).await;
    worn.push(bench.ask(&hopeless, "ann").await);
    for binding in &worn {
        bench.phase(binding, Phase::Active).await;
    }
    let refused = operator.says("the API server rejects a write: skipping the object for a while").await;
    assert!(refused["subject"].as_str().unwrap().starts_with("Grant"), "{refused}");
    // Wait for a first release, so that the earlier requests are completely done.
    bench.release(&worn[0]).await;
    gone(&bench.bindings(), &worn[0].name_any()).await;
    let questions = "hatrack_operator_questions_total";
    let before = operator.metric(questions).await;
    bench.release(&worn[1]).await;
    gone(&bench.bindings(), &worn[1].name_any()).await;
    let asked = operator.metric(questions).await - before;
    println!("{asked} questions for one binding beside {WEARERS}");
    assert!(asked > 0.0 && asked < 2.0 * f64::from(WEARERS), "{asked} questions for one binding beside {WEARERS}");
}

/// Adds a webhook for the role bindings of a namespace whose service does not exist.
async fn add_failing_webhook(bench: &Bench) -> (Api<ValidatingWebhookConfiguration>, String) {
    let name = unique("dead");
    let webhook = json!({"metadata": {"name": name}, "webhooks": [{
        "name": "somebody.else.example", "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Fail",
        "clientConfig": {"service": {"namespace": bench.namespace, "name": "dead"}},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": bench.namespace}},
        "rules": [{"apiGroups": ["rbac.authorization.k8s.io"], "apiVersions": ["v1"], "resources": ["rolebindings"],
            "operations": ["*"]}]}]});
    let webhooks: Api<ValidatingWebhookConfiguration> = Api::all(bench.admin.clone());
    webhooks.create(&PostParams::default(), &serde_json::from_value(webhook).unwrap()).await.unwrap();
    let bindings: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let probe: RoleBinding = serde_json::from_value(json!({"metadata": {"name": "probe"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "probe"}}))
    .unwrap();
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    let asked = async {
        while !bindings.create(&dry_run, &probe).await.is_err_and(|error| error.to_string().contains("webhook")) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    soon("a refusal", asked).await;
    (webhooks, name)
}

#[tokio::test]
async fn grant_blocked_by_a_failing_webhook_delays_no_other_and_follows_later() {
    let (bench, operator) = Bench::shared().await;
    let (other, _) = Bench::shared().await;
    let released = other.ask(&other.hat(json!({})).await, "bob").await;
    other.phase(&released, Phase::Active).await;
    let (webhooks, webhook) = add_failing_webhook(&bench).await;
    let hat = bench.hat(json!({})).await;
    let waiting = bench.ask(&hat, "ann").await;
    bench.phase(&waiting, Phase::Active).await;
    let line = operator.says("failed calling webhook").await;
    assert_eq!(line["message"], "the API server rejects a write: skipping the object for a while", "{line}");
    // The deletion of this binding is the last action of a decision.
    other.release(&released).await;
    gone(&other.bindings(), &released.name_any()).await;
    webhooks.delete(&webhook, &DeleteParams::default()).await.unwrap();
    let bindings: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let name = hat_role_name(&hat, &waiting.uid().unwrap());
    timed("a webhook is asked no more, authority is given", until(&bindings, &name, |_| true)).await;
}

#[tokio::test]
async fn changed_role_binding_is_restored() {
    let (bench, _) = Bench::shared().await;
    let hat = bench.hat(json!({})).await;
    let binding = bench.ask(&hat, "ann").await;
    let name = hat_role_name(&hat, &binding.uid().unwrap());
    let bindings: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    soon("the role binding", until(&bindings, &name, |_| true)).await;
    let more = json!({"subjects": [{"kind": "ServiceAccount", "name": "eve", "namespace": bench.namespace}]});
    bindings.patch(&name, &PatchParams::default(), &Patch::Merge(more)).await.unwrap();
    let restored = |bound: &RoleBinding| bound.subjects.iter().flatten().all(|subject| subject.name == "ann");
    soon("the one subject", until(&bindings, &name, restored)).await;
}

#[tokio::test]
async fn grant_without_its_label_gets_it_back_and_ends_with_its_hat() {
    let (bench, _) = Bench::shared().await;
    let hat = bench.hat(json!({})).await;
    let binding = bench.ask(&hat, "ann").await;
    let name = hat_role_name(&hat, &binding.uid().unwrap());
    let roles: Api<Role> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let bindings: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    soon("the role binding", until(&bindings, &name, |_| true)).await;
    let bare = Patch::Merge(json!({"metadata": {"labels": null}}));
    roles.patch(&name, &PatchParams::default(), &bare).await.unwrap();
    bindings.patch(&name, &PatchParams::default(), &bare).await.unwrap();
    soon("the label of the role", until(&roles, &name, |role| role.labels().contains_key(MANAGED_BY.0))).await;
    soon("the label of the binding", until(&bindings, &name, |bound| bound.labels().contains_key(MANAGED_BY.0))).await;
    bindings.patch(&name, &PatchParams::default(), &bare).await.unwrap();
    bench.release(&binding).await;
    gone(&bindings, &name).await;
    gone(&roles, &name).await;
    let next = bench.ask(&hat, "bob").await;
    bench.phase(&next, Phase::Active).await;
}

/// Rejects the deletion of a role binding, as a webhook might.
async fn reject_deletion(bench: &Bench, name: &str) -> Refusal {
    let matching = json!({"matchConstraints": {"resourceRules": [{"apiGroups": ["rbac.authorization.k8s.io"], "apiVersions": ["v1"],
        "resources": ["rolebindings"], "resourceNames": [name], "operations": ["DELETE"]}]}});
    let bindings: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let attempt = async || bindings.delete(name, &DeleteParams::default().dry_run()).await;
    Refusal::begins(&bench.admin, ("Forbidden", "it stays"), matching, attempt).await
}

#[tokio::test]
async fn authority_that_cannot_be_removed_delays_no_other_and_is_removed_later() {
    let (bench, operator) = Bench::shared().await;
    let hat = bench.hat(json!({})).await;
    let binding = bench.ask(&hat, "ann").await;
    let name = hat_role_name(&hat, &binding.uid().unwrap());
    let bindings: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    soon("the role binding", until(&bindings, &name, |_| true)).await;
    let kept = reject_deletion(&bench, &name).await;
    bench.release(&binding).await;
    operator.says("the API server rejects a write: skipping the object for a while").await;
    let next = bench.ask(&hat, "bob").await;
    bench.phase(&next, Phase::Active).await;
    assert!(bindings.get_opt(&name).await.unwrap().is_some());
    assert!(bench.bindings().get_opt(&binding.name_any()).await.unwrap().is_some(), "it goes with its authority");
    kept.ends().await;
    timed("authority may be taken back again, it is gone", gone(&bindings, &name)).await;
    gone(&bench.bindings(), &binding.name_any()).await;
}
