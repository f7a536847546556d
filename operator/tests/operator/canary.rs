//! The operator grants nothing until its fence works.

use std::path::Path;

use hatrack_api::access::hat_role_name;
use hatrack_api::hat_binding::Phase;
use hatrack_testbed::{Options, soon, unique};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::{Api, ResourceExt};
use serde_json::json;

use crate::applicant::{ask, bearer, decision, is_undecided, request, token};
use crate::cluster::{Bench, Cluster, MANIFESTS, until};

#[tokio::test]
async fn operator_grants_nothing_without_its_fence() {
    let cluster = Cluster::empty(Options::default()).await;
    let manifests = Path::new(MANIFESTS);
    for part in ["namespace.yaml", "crds", "hats/policy.yaml", "rbac"] {
        cluster.plane.install(&manifests.join(part)).await.unwrap();
    }
    cluster.without_delays().await;
    let operator = cluster.operator().start(cluster.plane.folder());
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({})).await;
    let binding = bench.ask(&hat, "ann").await;
    bench.phase(&binding, Phase::Active).await;
    let why = operator.not_ready("no authority is granted").await;
    assert!(why.contains("the fence does not refuse a role with a wrong name: it was accepted"), "{why}");
    operator.says("the operator's fence does not work: no authority is granted").await;
    let newcomer = unique("newcomer");
    let bearer = bearer(&cluster.plane, &token(&cluster.plane, &newcomer).await).await;
    let asked = ask(&bearer, request(&newcomer, "A1")).await;
    let line = operator.says("a certificate request waits").await;
    assert!(line["why"].as_str().unwrap().starts_with("no authority is granted: the fence does not refuse"), "{line}");
    assert!(is_undecided(&bench.admin, &asked).await);
    let name = hat_role_name(&hat, &binding.uid().unwrap());
    let bindings: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    assert!(bindings.get_opt(&name).await.unwrap().is_none());
    operator.reaches("hatrack_operator_actions_total{action=\"grant\",outcome=\"withheld\"}", 1.0).await;
    cluster.plane.install(manifests).await.unwrap();
    soon("the role binding", until(&bindings, &name, |_| true)).await;
    operator.ready().await;
    assert_eq!(decision(&bench.admin, &asked).await.0, "Approved");
    operator.reaches("hatrack_operator_fence_holds", 1.0).await;
}
