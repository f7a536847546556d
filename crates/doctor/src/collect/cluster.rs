//! Asks the API server. All requests go out at once, and their number does not depend on that of the machines.

use std::time::{Duration, SystemTime};

use futures::future::join_all;
use hatrack_api::build::{self, Status};
use hatrack_api::{LEADER_LEASE, SYSTEM_NAMESPACE, run};
use hatrack_checks::facts::{Access, Answer, Cluster, Objects};
use hatrack_checks::{Gap, Known, not_applicable, unknown};
use http::Method;
use serde_json::json;

use crate::api::{Api, SOCIETY, items};

/// Those of hatrack and of the add-ons that it installs.
pub const NAMESPACES: [&str; 6] =
    ["kube-system", "longhorn-system", "argocd", SYSTEM_NAMESPACE, run::STORE_NAMESPACE, build::REGISTRY_NAMESPACE];

const LONGHORN: &str = "/apis/longhorn.io/v1beta2/namespaces/longhorn-system";

pub async fn read(api: &Api, namespace: &str) -> Cluster {
    // No answer waits for more than one other.
    awake(api.limit * 3, SystemTime::now, async || Box::pin(read_once(api, namespace)).await).await
}

/// Work that has taken longer than its limits allow was suspended, with its computer. Its waits have run out meanwhile, so it is repeated.
async fn awake<T>(longest: Duration, now: impl Fn() -> SystemTime, work: impl AsyncFn() -> T) -> T {
    let began = now();
    let done = work().await;

    if now().duration_since(began).is_ok_and(|taken| taken > longest) { work().await } else { done }
}

async fn read_once(api: &Api, namespace: &str) -> Cluster {
    let list = |path: String| async move { api.list(&path).await };
    let of_longhorn = |plural| list(format!("{LONGHORN}/{plural}"));

    let own = async {
        tokio::join!(
            access(api, namespace),
            api.ask(Method::GET, "/readyz?verbose", None),
            async { api.get(&format!("{SOCIETY}/clusternodes")).await },
            api.list("/api/v1/nodes"),
            list(format!(
                "/apis/coordination.k8s.io/v1/namespaces/{SYSTEM_NAMESPACE}/leases?fieldSelector=metadata.name%3D{LEADER_LEASE}"
            )),
            registry(api),
        )
    };
    let addons = async {
        tokio::join!(
            in_namespaces(api, "/apis/apps/v1", "deployments"),
            in_namespaces(api, "/apis/apps/v1", "daemonsets"),
            in_namespaces(api, "/api/v1", "pods"),
            api.list("/api/v1/namespaces/kube-system/events?fieldSelector=involvedObject.kind%3DAddon"),
            api.list("/apis/helm.cattle.io/v1/namespaces/kube-system/helmcharts"),
            api.list("/apis/batch/v1/namespaces/kube-system/jobs"),
            api.list("/apis/argoproj.io/v1alpha1/namespaces/argocd/applications"),
        )
    };
    let longhorn = async {
        tokio::join!(of_longhorn("nodes"), of_longhorn("volumes"), of_longhorn("replicas"), of_longhorn("settings"))
    };
    let (own, addons, longhorn) = tokio::join!(Box::pin(own), Box::pin(addons), Box::pin(longhorn));

    let ((access, now), readiness, machines, nodes, operator_leases, registry) = own;
    let (deployments, daemon_sets, pods, manifest_events, charts, jobs, applications) = addons;
    let (longhorn_nodes, longhorn_volumes, longhorn_replicas, longhorn_settings) = longhorn;
    Cluster {
        now,
        access: Ok(access),
        readiness,
        lacks_resource_types: matches!(machines, Ok(None)),
        machines: machines.map(items),
        nodes,
        operator_leases,
        deployments,
        daemon_sets,
        pods,
        manifest_events,
        charts,
        jobs,
        applications,
        longhorn_nodes,
        longhorn_volumes,
        longhorn_replicas,
        longhorn_settings,
        registry,
    }
}

pub async fn in_namespaces(api: &Api, group: &str, plural: &str) -> Objects {
    let paths = NAMESPACES.map(|namespace| format!("{group}/namespaces/{namespace}/{plural}"));
    let lists = join_all(paths.iter().map(|path| api.list(path))).await;

    Ok(lists.into_iter().collect::<Known<Vec<_>>>()?.into_iter().flatten().collect())
}

/// The API server stores neither review.
async fn access(api: &Api, namespace: &str) -> (Access, Known<jiff::Timestamp>) {
    let who = json!({});
    let what = json!({"spec": {"namespace": namespace}});
    let policies = format!("{SOCIETY}/hatpolicies");

    let ((review, date), rules, policies) = tokio::join!(
        api.dated(Method::POST, "/apis/authentication.k8s.io/v1/selfsubjectreviews", Some(&who)),
        api.create("/apis/authorization.k8s.io/v1/selfsubjectrulesreviews", &what),
        api.list(&policies),
    );

    let rules = rules.map(|mut review| review["status"].take());
    let now = date.ok_or_else(|| Gap::Unknown("the API server has not told its time".to_owned()));
    (Access { review, namespace: namespace.to_owned(), rules, policies }, now)
}

/// Everybody may read both where the component is installed, so a refusal means that it is not.
async fn registry(api: &Api) -> Known<Status> {
    match api.get(&format!("/api/v1/namespaces/{}/configmaps/{}", build::NAMESPACE, build::PEAKS)).await {
        Ok(None) | Err(Gap::LeftOut(_)) => return not_applicable("the cluster has no component for builds"),
        found => found?,
    };

    match api.ask(Method::GET, build::STATUS_PATH, None).await? {
        Answer::Given { body, .. } if body.starts_with("no endpoints available") => Ok(Status::without_pod()),
        answer => {
            serde_json::from_value(answer.json()?).or_else(|error| unknown(format!("cannot read its status: {error}")))
        }
    }
}

/// `/healthz` of a kubelet.
pub async fn kubelet(api: &Api, name: &str) -> Known<Answer> {
    api.ask(Method::GET, &format!("/api/v1/nodes/{name}/proxy/healthz"), None).await
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn only_work_that_has_slept_is_repeated() {
        for (seconds, attempts) in [(15, 1), (16, 2)] {
            let made = Cell::new(0);
            let now = || SystemTime::UNIX_EPOCH + Duration::from_secs(made.get() * seconds);
            awake(Duration::from_secs(15), now, async || made.set(made.get() + 1)).await;

            assert_eq!(made.get(), attempts);
        }
    }
}
