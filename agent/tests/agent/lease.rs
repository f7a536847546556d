//! The Lease: its content, and that only an outage or a fence lets it expire.

use hatrack_api::cluster_node::NodeLease;
use hatrack_testbed::{Matcher, Response};
use http::{Method, StatusCode};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::ResourceExt;
use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::json;

use crate::cluster::Bench;
use crate::program::Setup;
use crate::soon;

const MACHINE: &str = "server-8gpu";

fn renewed(lease: &NodeLease) -> Option<MicroTime> {
    lease.spec.as_ref()?.renew_time.clone()
}

#[tokio::test]
async fn fence_of_the_operator_is_kept() {
    let bench = Bench::new(MACHINE).await;
    let agent = bench.direct().start();
    agent.ready().await;
    let fence = json!({"spec": {"leaseTransitions": 3}});
    let fenced = bench.leases().patch(&bench.name, &PatchParams::default(), &Patch::Merge(fence)).await.unwrap();
    let later = |lease: &NodeLease| renewed(lease) > renewed(&fenced);
    let lease = bench.lease_until("a renewal with the new fence", later).await;
    assert_eq!(lease.spec.unwrap().lease_transitions, Some(3));
    let line = agent.says("the operator has fenced this node").await;
    assert_eq!(line["transitions"], 3);
}

/// The control plane is shared, and other tests list its Leases by their type. So the flaw is in an answer of the proxy.
#[tokio::test]
async fn lease_that_cannot_be_read_is_renewed() {
    let bench = Bench::new(MACHINE).await;
    let first = bench.direct().start();
    first.ready().await;
    first.stop().await;
    let before = bench.leases().get(&bench.name).await.unwrap();
    let mut lease = json!(before);
    lease["spec"]["renewTime"] = json!("9999-12-31T23:59:59.000000Z");
    lease["metadata"]["managedFields"][0]["time"] = json!("9999-12-31T23:59:59Z");
    let proxy = bench.proxy();
    proxy.answer(Matcher::new(Method::GET, "/leases/"), Response::new(StatusCode::OK, lease.to_string()), 1);
    let agent = bench.through(&proxy).start();
    agent.says("cannot be read at /spec/renewTime").await;
    bench.lease_until("a renewal", |lease| renewed(lease) > renewed(&before)).await;
}

#[tokio::test]
async fn deleted_lease_is_created_again() {
    let bench = Bench::new(MACHINE).await;
    let agent = bench.direct().start();
    agent.ready().await;
    let before = bench.leases().get(&bench.name).await.unwrap();
    bench.leases().delete(&bench.name, &DeleteParams::default()).await.unwrap();
    let after = bench.lease_until("another lease", |lease| lease.uid() != before.uid()).await;
    assert_eq!(after.spec.unwrap().holder_identity, before.spec.unwrap().holder_identity);
}

#[tokio::test]
async fn lease_is_renewed_each_period_even_if_a_busy_server_asks_for_more() {
    let bench = Bench::new(MACHINE).await;
    let proxy = bench.proxy();
    let renewals = Matcher::new(Method::PUT, "/leases/");
    let busy = Response::failure(StatusCode::TOO_MANY_REQUESTS, "TooManyRequests", "slow down");
    proxy.answer(renewals.clone(), busy.header("Retry-After", "3600"), 3);
    let agent = bench.through(&proxy).start();
    soon("a renewal after three refusals", proxy.answered(&renewals, 4)).await;
    let busy = agent.metric("hatrack_agent_api_requests_total{verb=\"replace\",outcome=\"busy\"}").await;
    assert!((busy - 3.0).abs() < f64::EPSILON, "{busy}");
    agent.ready().await;
}

#[tokio::test]
async fn refused_status_does_not_end_the_lease() {
    let bench = Bench::new(MACHINE).await;
    let proxy = bench.proxy();
    let invalid = Response::failure(StatusCode::UNPROCESSABLE_ENTITY, "Invalid", "status.system: Required value");
    proxy.answer(Matcher::new(Method::PATCH, "/status"), invalid, usize::MAX);
    let agent = Setup { lease_duration: "10m", ..bench.through(&proxy) }.start();
    agent.not_ready("refused as invalid: status.system: Required value").await;
    soon("renewals", proxy.answered(&Matcher::new(Method::PUT, "/leases/"), 5)).await;
    let text = agent.not_ready("refused as invalid").await;
    assert!(!text.contains("Lease"), "{text}");
    let renewal = bench.leases().get(&bench.name).await.unwrap();
    bench.lease_until("another renewal", |lease| renewed(lease) > renewed(&renewal)).await;
    proxy.restore().unwrap();
    agent.ready().await;
}

#[tokio::test]
async fn lease_is_left_as_it_is_when_the_agent_stops() {
    let bench = Bench::new(MACHINE).await;
    let agent = bench.direct().start();
    agent.ready().await;
    assert!(agent.stop().await.success());
    let lease = bench.leases().get(&bench.name).await.unwrap().spec.unwrap();
    assert!(lease.holder_identity.is_some_and(|holder| !holder.is_empty()));
    assert_eq!(lease.lease_duration_seconds, Some(2));
}
