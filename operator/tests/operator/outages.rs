//! Outages of the operator, of the API server and of watches.

use std::collections::BTreeSet;

use hatrack_api::HatBinding;
use hatrack_api::access::hat_role_name;
use hatrack_api::hat_binding::Phase;
use hatrack_api::hat_swap::HatSwap;
use hatrack_testbed::{FaultProxy, Matcher, Server, soon, timed};
use http::Method;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::time::Duration;

use crate::cluster::{Bench, breakable, gone, until};
use crate::program::Setup;

#[tokio::test]
async fn authority_of_a_binding_deleted_without_a_running_operator_ends_at_the_next_start() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({})).await;
    let operator = cluster.operator().start(cluster.plane.folder());
    let (orderly, forced) = (bench.ask(&hat, "ann").await, bench.ask(&hat, "bob").await);
    let bindings: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let names = [&orderly, &forced].map(|binding| hat_role_name(&hat, &binding.uid().unwrap()));
    for name in &names {
        soon("the role binding", until(&bindings, name, |_| true)).await;
    }
    cluster.kill(operator).await;
    bench.release(&orderly).await;
    bench.release(&forced).await;
    // Without the finalizer, no operator sees the deletion of the binding.
    let forger: Api<HatBinding> = Api::namespaced(bench.forger.clone(), &bench.namespace);
    let bare = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    forger.patch(&forced.name_any(), &PatchParams::default(), &bare).await.unwrap();
    gone(&bench.bindings(), &forced.name_any()).await;
    let _operator = cluster.operator().start(cluster.plane.folder());
    let roles: Api<Role> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    for name in &names {
        gone(&bindings, name).await;
        gone(&roles, name).await;
    }
    gone(&bench.bindings(), &orderly.name_any()).await;
    assert_eq!(bench.reasons(&orderly).await, ["Admitted", "Released"]);
}

#[tokio::test]
async fn operator_reconnects_to_a_restarted_api_server() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({})).await;
    let operator = cluster.operator().start(cluster.plane.folder());
    operator.ready().await;
    let before = bench.ask(&hat, "ann").await;
    bench.phase(&before, Phase::Active).await;
    cluster.plane.kill(Server::ApiServer).unwrap();
    operator.not_ready("are not watched").await;
    operator.says("failed to watch the cluster").await;
    cluster.plane.start(Server::ApiServer).await.unwrap();
    operator.ready().await;
    cluster.forgive();
    let bench = Bench { admin: cluster.plane.admin().await.unwrap(), ..bench };
    let after = bench.ask(&hat, "bob").await;
    bench.phase(&after, Phase::Active).await;
    operator.ready().await;
    // All ten watches together log each error once in an outage.
    let mut logged = BTreeSet::new();
    for line in operator.lines().iter() {
        match line["message"].as_str() {
            Some("watching the cluster again") => logged.clear(),
            Some("failed to watch the cluster") => assert!(logged.insert(line["error"].to_string()), "twice: {line}"),
            _ => {}
        }
    }
    for binding in [&before, &after] {
        assert_eq!(bench.reasons(binding).await, ["Admitted"]);
    }
}

#[tokio::test]
async fn transition_recorded_by_another_operator_is_completed() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({"termSeconds": 1})).await;
    let identity = cluster.identity();
    let proxy = FaultProxy::start(&cluster.plane, &identity).unwrap();
    let binding = bench.ask(&hat, "ann").await;
    // The operator waits for this answer, however long ago the term has ended.
    proxy.answer_late(Matcher::new(Method::PATCH, format!("/{}/status", binding.name_any())), Duration::MAX);
    let operator = Setup::new(&cluster.kubeconfig(proxy.url())).start(cluster.plane.folder());
    let active = bench.phase(&binding, Phase::Active).await;
    // From now on, the operator receives no events. When the term ends, it decides with what it knows.
    proxy.stale_watches();
    let uid = binding.uid().unwrap();
    let (first, _) = bench.records(&binding).await;
    let mut spec = first[0].spec.clone();
    let outcome = spec.outcome.as_mut().unwrap();
    outcome.phase = Phase::Revoked;
    outcome.ended_at = active.status.unwrap().bound_at;
    spec.event = hatrack_api::hat_swap::SwapEvent::SwapOff;
    (spec.reason, spec.message) = (Some("Revoked".to_owned()), Some("by somebody else".to_owned()));
    let mut record = HatSwap::new(&format!("{uid}-2"), spec);
    record.metadata.namespace = Some(hatrack_api::SYSTEM_NAMESPACE.to_owned());
    let swaps: Api<HatSwap> = Api::namespaced(bench.forger.clone(), hatrack_api::SYSTEM_NAMESPACE);
    swaps.create(&PostParams::default(), &record).await.unwrap();
    proxy.restore().unwrap();
    bench.phase(&binding, Phase::Revoked).await;
    assert_eq!(bench.reasons(&binding).await, ["Admitted", "Revoked"]);
    let overtaken = "hatrack_operator_actions_total{action=\"record\",outcome=\"overtaken\"}";
    operator.reaches(overtaken, 1.0).await;
}

#[tokio::test]
async fn newer_watch_event_wins_over_the_answer_to_an_older_write() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({})).await;
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    let operator = Setup::new(&cluster.kubeconfig(proxy.url())).start(cluster.plane.folder());
    operator.ready().await;
    proxy.answer_late(Matcher::new(Method::PATCH, "/hatbindings/"), Duration::from_secs(1));
    let binding = bench.ask(&hat, "ann").await;
    bench.phase(&binding, Phase::Active).await;
    let bindings: Api<HatBinding> = Api::namespaced(bench.forger.clone(), &bench.namespace);
    let nothing = Patch::Merge(json!({"status": null}));
    bindings.patch_status(&binding.name_any(), &PatchParams::default(), &nothing).await.unwrap();
    timed(
        "a status was lost before the answer to the last write came, it is written anew",
        bench.phase(&binding, Phase::Active),
    )
    .await;
    assert_eq!(bench.reasons(&binding).await, ["Admitted"]);
}

/// Answers are delayed by a second, so that the operator sees changes of a role binding before the answer to its own write.
#[tokio::test]
async fn grant_changed_before_the_answer_to_its_creation_is_restored() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    let operator = Setup::new(&cluster.kubeconfig(proxy.url())).start(cluster.plane.folder());
    operator.ready().await;
    proxy.answer_late(Matcher::new(Method::POST, "/rolebindings"), Duration::from_secs(1));
    let roles: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);

    let hat = bench.hat(json!({})).await;
    let name = hat_role_name(&hat, &bench.ask(&hat, "ann").await.uid().unwrap());
    let made = until(&roles, &name, |_| true).await;
    let nobody = Patch::Merge(json!({"subjects": []}));
    roles.patch(&name, &PatchParams::default(), &nobody).await.unwrap();
    let is_whole = |bound: &RoleBinding| bound.subjects == made.subjects;
    timed("a grant was changed before the answer to its making came, it is whole", until(&roles, &name, is_whole))
        .await;

    let hat = bench.hat(json!({})).await;
    let name = hat_role_name(&hat, &bench.ask(&hat, "bob").await.uid().unwrap());
    let made = until(&roles, &name, |_| true).await.uid();
    roles.delete(&name, &DeleteParams::default()).await.unwrap();
    let is_anew = |bound: &RoleBinding| bound.uid() != made;
    timed("a grant was deleted before the answer to its making came, it is made anew", until(&roles, &name, is_anew))
        .await;
}

#[tokio::test]
async fn operator_starts_without_credentials_and_reports_the_missing_file() {
    let cluster = breakable().await;
    let folder = cluster.plane.folder();
    let missing = folder.join("not-there-yet.kubeconfig");
    let operator = Setup::new(&missing).start(folder);
    let why = operator.not_ready("there are no usable credentials").await;
    assert!(why.contains("not-there-yet.kubeconfig"), "{why}");
    let line = operator.says("failed to watch the cluster").await;
    assert!(line["hint"].as_str().unwrap().contains("api.kubeconfig"), "{line}");
    std::fs::copy(cluster.kubeconfig(cluster.plane.url()), &missing).unwrap();
    operator.ready().await;
}

#[tokio::test]
async fn expired_certificate_of_the_operator_is_reported_and_its_successor_is_loaded() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({})).await;
    let folder = cluster.plane.folder();
    let file = folder.join("renewed.kubeconfig");
    std::fs::rename(cluster.kubeconfig(cluster.plane.url()), &file).unwrap();
    let operator = Setup::new(&file).with_short_lease().start(folder);
    operator.ready().await;
    // It expires while the operator uses it, or before that on a busy machine.
    let short = cluster.plane.client_certificate("society:operator", &[], Duration::from_secs(2)).unwrap();
    std::fs::rename(cluster.plane.kubeconfig_for(&short).unwrap(), &file).unwrap();
    operator.not_ready("Unauthorized").await;
    let line = operator.says("failed to write the leader's Lease").await;
    assert!(line["hint"].as_str().unwrap().contains("renew the operator's certificate"), "{line}");
    let binding = bench.ask(&hat, "ann").await;
    std::fs::rename(cluster.kubeconfig(cluster.plane.url()), &file).unwrap();
    timed("the operator has a new certificate, what was asked for is Active", bench.phase(&binding, Phase::Active))
        .await;
    operator.ready().await;
    assert_eq!(bench.reasons(&binding).await, ["Admitted"]);
}

#[tokio::test]
async fn heartbeat_that_a_stale_watch_hides_keeps_the_hat_on() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({})).await;
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    let _operator = Setup::new(&cluster.kubeconfig(proxy.url())).start(cluster.plane.folder());
    let binding = bench.ask_with(&hat, "ann", json!({"heartbeat": {"graceSeconds": 8}})).await;
    let (name, deletion) = (binding.name_any(), Matcher::new(Method::DELETE, binding.name_any()));
    bench.phase(&binding, Phase::Active).await;
    proxy.stale_watches();
    let beat = Patch::Merge(json!({"spec": {"heartbeat": {"at": "2026-01-01T00:00:00Z"}}}));
    bench.bindings().patch(&name, &PatchParams::default(), &beat).await.unwrap();
    assert_eq!(proxy.answered(&deletion, 1).await[0].status, Some(http::StatusCode::CONFLICT));

    proxy.restore().unwrap();
    gone(&bench.bindings(), &name).await;
    let (records, _) = bench.records(&binding).await;
    let messages: Vec<_> = records.iter().filter_map(|record| record.spec.message.as_deref()).skip(1).collect();
    assert_eq!(messages, ["the binding was deleted: its program was silent for 8 s"]);
}
