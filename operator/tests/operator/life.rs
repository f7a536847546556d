//! The life of a request: it waits, is granted and ends, with one record for each transition.

use hatrack_api::access::OPERATOR_USER;
use hatrack_api::hat_binding::Phase;
use hatrack_api::hat_swap::SwapEvent;
use hatrack_api::{Hat, HatBinding, HatPolicy};
use hatrack_testbed::soon;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;

use crate::cluster::{Bench, breakable, gone, held, phase_of, since, until};

#[tokio::test]
async fn hat_passes_to_the_next_wearer_after_its_term() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({"maxWearers": 1, "termSeconds": 2})).await;
    // Both ask before an operator runs, so that one of them waits however short the term is.
    let asked = [bench.ask(&hat, "ann").await, bench.ask(&hat, "bob").await];
    let _operator = cluster.operator().start(cluster.plane.folder());
    let mut decided = Vec::new();
    for binding in &asked {
        decided.push(since(&bench.bindings(), binding, |binding| binding.status.is_some()).await);
    }
    decided.sort_by_key(|binding| held(binding).is_some());
    let [first, second] = decided.try_into().unwrap();
    assert_eq!((phase_of(&first), held(&second).unwrap().0.as_str()), (Phase::Active, "MaxWearers"));
    assert!(first.finalizers().iter().any(|name| name == "society.zeta.io/swap-off"));
    let status = first.status.as_ref().unwrap();
    assert!(status.bound_at.is_some() && status.expires_at > status.bound_at);
    bench.phase(&first, Phase::Expired).await;
    since(&bench.bindings(), &second, |binding| phase_of(binding).is_worn()).await;
    assert_eq!(bench.reasons(&first).await, ["Admitted", "TermEnded"]);
    let (transitions, throttled) = bench.records(&second).await;
    assert_eq!(transitions[0].spec.reason.as_deref(), Some("Succeeded"));
    assert_eq!(transitions[0].spec.previous_wearer.as_ref().unwrap().spiffe_id, first.spec.wearer.spiffe_id);
    let [throttled] = throttled.as_slice() else { panic!("{throttled:#?}") };
    assert_eq!(
        (throttled.spec.event, throttled.spec.throttle_name.as_deref()),
        (SwapEvent::Throttled, Some("maxWearers"))
    );
}

#[tokio::test]
async fn each_fact_of_a_binding_is_written_once() {
    let (bench, cluster) = Bench::with_cluster().await;
    let authority = json!({"rules": [{"verbs": ["get", "delete"], "resources": ["pods"]}]});
    let hat = bench.hat(json!({"authority": authority, "throttles": {"warmupSeconds": 2}})).await;
    let binding = bench.ask(&hat, "ann").await;
    let user = format!("system:serviceaccount:{}:ann", bench.namespace);
    bench.allowed(&user, &json!({"namespace": bench.namespace, "verb": "delete", "resource": "pods"}), true).await;
    bench.release(&binding).await;
    gone(&bench.bindings(), &binding.name_any()).await;
    let (requests, own) = (cluster.plane.requests_of(OPERATOR_USER).unwrap(), format!("/{}/", bench.namespace));
    let verbs = |resource: &str| {
        let written = requests.iter().filter(|request| request.status < 300 && request.uri.contains(&own));
        written.filter(|request| request.resource == resource).map(|request| request.verb.as_str()).collect::<Vec<_>>()
    };
    assert_eq!(verbs("rolebindings"), ["create", "delete"], "the end of the warmup changes the role alone");
    assert_eq!(verbs("hatbindings/status").len(), bench.records(&binding).await.0.len());
}

#[tokio::test]
async fn waiting_request_has_a_reason_and_one_record() {
    let (bench, operator) = Bench::shared().await;
    let hat = bench.hat(json!({"throttles": {"quorumGated": true, "quorumSize": 2}})).await;
    let binding = bench.ask(&hat, "ann").await;
    let waiting = bench.until(&binding, "held", |binding| held(binding).is_some()).await;
    let (reason, message) = held(&waiting).unwrap();
    assert_eq!(reason, "Quorum");
    assert!(message.contains('2'), "{message}");
    let (transitions, throttled) = bench.records(&binding).await;
    assert!(transitions.is_empty());
    assert_eq!(throttled.len(), 1);
    operator.reaches("hatrack_operator_held{reason=\"Quorum\"}", 1.0).await;
    bench.release(&binding).await;
    gone(&bench.bindings(), &binding.name_any()).await;
    assert_eq!(bench.reasons(&binding).await, ["Withdrawn"]);
}

#[tokio::test]
async fn hats_of_a_deleted_namespace_end_with_a_record() {
    let (bench, _) = Bench::shared().await;
    let hat = bench.hat(json!({"throttles": {"quorumGated": false}})).await;
    let bindings = [bench.ask(&hat, "ann").await, bench.ask(&hat, "bob").await];
    for binding in &bindings {
        bench.phase(binding, Phase::Active).await;
    }
    let namespaces: Api<Namespace> = Api::all(bench.admin.clone());
    namespaces.delete(&bench.namespace, &DeleteParams::default()).await.unwrap();
    gone(&namespaces, &bench.namespace).await;
    for binding in &bindings {
        assert_eq!(bench.reasons(binding).await, ["Admitted", "Released"]);
    }
}

#[tokio::test]
async fn lost_status_is_restored_from_the_records() {
    let (bench, _) = Bench::shared().await;
    let hat = bench.hat(json!({"termSeconds": 3600})).await;
    let binding = bench.ask(&hat, "ann").await;
    let before = bench.phase(&binding, Phase::Active).await.status.unwrap();
    let bindings: Api<HatBinding> = Api::namespaced(bench.forger.clone(), &bench.namespace);
    let nothing = Patch::Merge(json!({"status": null}));
    let lost = bindings.patch_status(&binding.name_any(), &PatchParams::default(), &nothing).await.unwrap();
    assert_eq!(lost.status, None);
    let after = bench.phase(&binding, Phase::Active).await.status.unwrap();
    assert_eq!((after.transitions, &after.bound_at, &after.expires_at), (1, &before.bound_at, &before.expires_at));
    assert_eq!(bench.reasons(&binding).await, ["Admitted"]);
}

#[tokio::test]
async fn ended_binding_remains_until_it_is_deleted() {
    let (bench, _) = Bench::shared().await;
    let hat = bench.hat(json!({"termSeconds": 1})).await;
    let binding = bench.ask(&hat, "ann").await;
    let ended = bench.phase(&binding, Phase::Expired).await;
    assert!(ended.status.unwrap().ended_at.is_some());
    bench.release(&binding).await;
    gone(&bench.bindings(), &binding.name_any()).await;
    assert_eq!(bench.reasons(&binding).await, ["Admitted", "TermEnded"]);
}

#[tokio::test]
async fn status_of_hat_and_policy_counts_wearers() {
    let (bench, _) = Bench::shared().await;
    let hat = bench.hat(json!({})).await;
    let binding = bench.ask(&hat, "ann").await;
    let wearer = bench.spiffe("ann");
    let worn = |hat: &Hat| hat.status.as_ref().is_some_and(|status| status.current_wearers == [wearer.clone()]);
    soon("a wearer", until(&bench.hats(), &hat, worn)).await;
    let policies: Api<HatPolicy> = Api::all(bench.admin.clone());
    let counts = |policy: &HatPolicy| policy.status.as_ref().is_some_and(|status| status.active_bindings >= Some(1));
    soon("a count", until(&policies, "default", counts)).await;
    bench.release(&binding).await;
    let over = |hat: &Hat| {
        let status = hat.status.as_ref().unwrap();
        status.current_wearers.is_empty() && status.lifetime_wearers == Some(1) && status.reputation == Some(100)
    };
    soon("a life", until(&bench.hats(), &hat, over)).await;
}

/// The bindings have the long term that the hat had at first, so nothing ends by itself.
#[tokio::test]
async fn bindings_that_overlap_for_a_whole_term_are_followed_by_the_cooldown() {
    let (bench, _operator) = Bench::shared().await;
    let hat = bench.hat(json!({"termSeconds": 86_400, "throttles": {"cooldownSeconds": 86_400}})).await;
    let first = bench.phase(&bench.ask(&hat, "ada").await, Phase::Active).await;
    let second = bench.phase(&bench.ask(&hat, "ada").await, Phase::Active).await;
    assert_eq!(second.status.as_ref().unwrap().worn_since, first.status.as_ref().unwrap().bound_at);

    bench.release(&first).await;
    let shorter = Patch::Merge(json!({"spec": {"termSeconds": 1}}));
    bench.hats().patch(&hat, &PatchParams::default(), &shorter).await.unwrap();

    let third = bench.ask(&hat, "ada").await;
    let is_bridged = |binding: &HatBinding| held(binding).is_some_and(|(_, why)| why.contains("without a pause"));
    bench.until(&third, "the cooldown after an overlap", is_bridged).await;
}
