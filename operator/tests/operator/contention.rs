//! Objects that others change faster than the operator can write them.

use std::time::Duration;

use hatrack_api::access::hat_role_name;
use hatrack_api::hat_binding::Phase;
use hatrack_api::{ClusterNode, HatBinding};
use hatrack_testbed::{FaultProxy, Matcher, soon, timed, unique};
use http::Method;
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::{Patch, PatchParams};
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::task::JoinHandle;

use crate::cluster::{Bench, Cluster, breakable, until};
use crate::machine::{Machine, assigned, gpu};
use crate::placement::needs;
use crate::program::Setup;

/// Number of other requests.
const OTHERS: usize = 20;

/// Delay of the operator's writes: longer than the writes of all others take.
const LATE: Duration = Duration::from_millis(700);

/// Changes an annotation of an object continuously.
struct ConstantWriter(JoinHandle<()>);

impl Drop for ConstantWriter {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl ConstantWriter {
    fn on<K>(api: Api<K>, object: &impl ResourceExt) -> Self
    where
        K: Resource + Clone + std::fmt::Debug + DeserializeOwned + Send + Sync + 'static,
        K::DynamicType: Send + Sync,
    {
        let name = object.name_any();
        Self(tokio::spawn(async move {
            for number in 0_u64.. {
                let change = Patch::Merge(json!({"metadata": {"annotations": {"scribble": number.to_string()}}}));
                // These writes have no `resourceVersion`, so none conflicts with those of the operator.
                api.patch(&name, &PatchParams::default(), &change).await.unwrap();
            }
        }))
    }
}

/// Starts an operator whose writes to one object are delayed, so that each of them conflicts.
async fn slow_on(cluster: &Cluster, path: String) -> (FaultProxy, hatrack_testbed::Program) {
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    proxy.delay(Matcher::new(Method::PATCH, path), LATE);
    let operator = Setup::new(&cluster.kubeconfig(proxy.url())).start(cluster.plane.folder());
    operator.ready().await;
    (proxy, operator)
}

/// Checks that other requests are granted with their authority.
async fn all_are_served(bench: &Bench) {
    let hat = bench.hat(json!({})).await;
    let mut bindings = Vec::new();
    for number in 0..OTHERS {
        bindings.push(bench.ask(&hat, &format!("sa-{number}")).await);
    }
    let roles: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    for binding in &bindings {
        bench.phase(binding, Phase::Active).await;
        let name = hat_role_name(&hat, &binding.uid().unwrap());
        soon("the role binding", until(&roles, &name, |_| true)).await;
    }
}

#[tokio::test]
async fn constantly_changing_request_delays_no_other() {
    let cluster = breakable().await;
    let (bench, others) = (Bench::in_cluster(&cluster).await, Bench::in_cluster(&cluster).await);
    let hat = bench.hat(json!({})).await;
    let restless = bench.ask(&hat, "ann").await;
    let writer = ConstantWriter::on::<HatBinding>(bench.bindings(), &restless);
    let (_proxy, operator) = slow_on(&cluster, format!("/namespaces/{}/hatbindings/", bench.namespace)).await;
    all_are_served(&others).await;
    operator.says("the object changed before each write: skipping it for a while").await;
    drop(writer);
    timed("a request is not changed any more, it is Active", bench.phase(&restless, Phase::Active)).await;
    assert_eq!(bench.reasons(&restless).await, ["Admitted"]);
    operator.stop().await;
}

#[tokio::test]
async fn constantly_changing_node_delays_no_other() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let model = unique("model");
    let machine = Machine::join(&bench.admin, json!([gpu("gpu-0", &model, "24Gi")])).await;
    let (_proxy, operator) = slow_on(&cluster, format!("/clusternodes/{}/status", machine.name)).await;
    machine.readiness("True", "LeaseRenewed").await;
    let node = machine.nodes().get(&machine.name).await.unwrap();
    let writer = ConstantWriter::on::<ClusterNode>(machine.nodes(), &node);
    let binding = bench.ask(&bench.hat(needs(&model, "24Gi")).await, "ann").await;
    bench.phase(&binding, Phase::Active).await;
    all_are_served(&bench).await;
    operator.says("the object changed before each write: skipping it for a while").await;
    drop(writer);
    let uid = binding.uid().unwrap();
    let told = machine.until("the hat in its list", |node| assigned(node) == [uid.clone()]);
    timed("a node is not changed any more, it is told what it wears", told).await;
    operator.stop().await;
}
