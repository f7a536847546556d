//! The operator has exactly the permissions that it needs.
//!
//! After every test of this suite, [`Rights`] checks in the audit log that the operator did not lack one.

use std::collections::BTreeSet;
use std::path::Path;

use hatrack_api::access::{MANAGED_BY, hat_role_name};
use hatrack_api::hat_binding::Phase;
use hatrack_api::hat_swap::HatSwap;
use hatrack_testbed::{FaultProxy, Matcher, Response, manifests, soon, unique};
use http::{Method, StatusCode};
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};
use tokio::time::{Duration, sleep};

use crate::applicant::{ask, bearer, decision, request, token};
use crate::cluster::{Bench, Cluster, MANIFESTS, breakable, gone, until};
use crate::machine::{Machine, gpu};
use crate::program::Setup;

const RBAC: &str = "rbac.authorization.k8s.io";

/// The ClusterRole of the operator.
const ROLE: &str = "hatrack:operator";

/// Permissions that do not appear as requests in the audit log: `create` for an apply that creates an object, `escalate` and `bind` for
/// writes of roles, and `approve` for approvals. See [`permissions_without_requests_of_their_own_are_needed`].
const IMPLIED: [&str; 7] = [
    "create clusterroles",
    "create clusterrolebindings",
    "escalate roles",
    "escalate clusterroles",
    "bind roles",
    "bind clusterroles",
    "approve signers",
];

/// The API groups that the test below covers.
const GROUPS: [&str; 6] = ["", "society.zeta.io", "coordination.k8s.io", "events.k8s.io", RBAC, "certificates.k8s.io"];

fn words(rule: &Value, field: &str) -> Vec<String> {
    serde_json::from_value(rule[field].clone()).unwrap()
}

fn granted() -> BTreeSet<String> {
    let mut granted = BTreeSet::new();
    for object in manifests(&Path::new(MANIFESTS).join("rbac/operator.yaml")).unwrap() {
        for rule in object.data["rules"].as_array().into_iter().flatten().filter(|rule| rule["resources"].is_array()) {
            let unknown: Vec<_> =
                words(rule, "apiGroups").into_iter().filter(|group| !GROUPS.contains(&group.as_str())).collect();
            assert!(unknown.is_empty(), "rights in a group that this test does not use: {unknown:?}");
            for verb in words(rule, "verbs") {
                granted.extend(words(rule, "resources").iter().map(|resource| format!("{verb} {resource}")));
            }
        }
    }
    granted
}

/// Causes one conflict for each kind that the operator reads again, or overwrites, after a conflict.
fn overtake(proxy: &FaultProxy, namespace: &str) {
    let conflict = |reason: &str| Response::failure(StatusCode::CONFLICT, reason, "somebody else was faster");
    for kind in ["clusternodes", "hats", "hatpolicies", "hatbindings"] {
        proxy.answer(Matcher::new(Method::PATCH, format!("/{kind}/")), conflict("Conflict"), 1);
    }
    let (roles, bindings) = (format!("{namespace}/roles"), format!("{namespace}/rolebindings"));
    for path in ["hatswaps", "clusterroles", "clusterrolebindings", &roles, &bindings] {
        proxy.answer(Matcher::new(Method::POST, format!("/{path}")), conflict("AlreadyExists"), 1);
    }
}

#[tokio::test]
async fn operator_uses_exactly_its_permissions() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    forget_announcements(&bench).await;
    let before = cluster.plane.requests_of("society:operator").unwrap().len();
    cluster.policy(&json!({"ttlSecondsAfterEnd": 1, "swapRetentionDays": 1, "nodeGraceSeconds": 1})).await;
    let old = old_record(&bench).await;
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    let operator = Setup::new(&cluster.kubeconfig(proxy.url())).start(cluster.plane.folder());
    operator.ready().await;
    let model = unique("model");
    let machine = Machine::join(&bench.admin, json!([gpu("gpu-0", &model, "24Gi")])).await;
    machine.readiness("True", "LeaseRenewed").await;
    overtake(&proxy, &bench.namespace);
    let node: Node = serde_json::from_value(json!({"metadata": {"name": machine.name}})).unwrap();
    Api::all(bench.admin.clone()).create(&PostParams::default(), &node).await.unwrap();
    let selector = format!("device.attributes.model == '{model}'");
    let needs = json!([{"name": "gpu", "class": "gpu", "selectors": [selector]}]);
    let placed = bench.ask(&bench.hat(json!({"requirements": {"devices": needs}})).await, "ann").await;
    bench.phase(&placed, Phase::Active).await;
    let newcomer = unique("newcomer");
    let bearer = bearer(&cluster.plane, &token(&cluster.plane, &newcomer).await).await;
    let asked = ask(&bearer, request(&newcomer, "A1")).await;
    assert_eq!(decision(&bench.admin, &asked).await.0, "Approved");
    machine.connect(false);
    let supervised = bench.hat(json!({})).await;
    let above = bench.hat(json!({"supervises": [supervised]})).await;
    let supervisor = bench.ask(&above, "bob").await;
    let grant = hat_role_name(&above, &supervisor.uid().unwrap());
    let cluster_wide: Api<ClusterRoleBinding> = Api::all(bench.admin.clone());
    until(&cluster_wide, &grant, |_| true).await;
    bench.release(&supervisor).await;
    gone(&bench.bindings(), &supervisor.name_any()).await;
    // The term ends, perhaps before anything is granted, and the binding is deleted after its TTL.
    let short = bench.ask(&bench.hat(json!({"termSeconds": 1})).await, "bob").await;
    gone(&bench.bindings(), &short.name_any()).await;
    machine.readiness("Unknown", "Fenced").await;
    gone(&bench.swaps(), &old).await;
    cluster.policy(&json!({"ttlSecondsAfterEnd": null, "swapRetentionDays": null})).await;
    cluster.without_delays().await;
    let requests = cluster.plane.requests_of("society:operator").unwrap().split_off(before);
    let (tries, asked): (Vec<_>, Vec<_>) = requests.into_iter().partition(|request| request.uri.contains("dryRun=All"));
    let refused: Vec<_> = asked.iter().filter(|request| request.status == 403).collect();
    assert!(refused.is_empty(), "{refused:#?}");
    let used: BTreeSet<String> =
        tries.iter().chain(&asked).map(|request| format!("{} {}", request.verb, request.resource)).collect();
    let idle: Vec<_> =
        granted().into_iter().filter(|right| !used.contains(right) && !IMPLIED.contains(&right.as_str())).collect();
    assert!(idle.is_empty(), "granted and not used: {idle:?}; used: {used:?}");
}

/// Sends requests of the operator without running it.
struct DirectRequests {
    as_operator: Client,
    namespace: String,
    /// Name of a grant whose roles exist.
    name: String,
    request: CertificateSigningRequest,
}

impl DirectRequests {
    async fn prepare(cluster: &Cluster, bench: &Bench) -> Self {
        let newcomer = unique("newcomer");
        let bearer = bearer(&cluster.plane, &token(&cluster.plane, &newcomer).await).await;
        let request = ask(&bearer, request(&newcomer, "A1")).await;
        let as_operator = cluster.plane.client_for(&cluster.identity()).await.unwrap();
        let name = hat_role_name("reader", &unique("uid"));
        let requests = Self { as_operator, namespace: bench.namespace.clone(), name, request };
        for kind in ["Role", "ClusterRole"] {
            requests.apply(&bench.forger, kind, &requests.name, false).await.unwrap();
        }
        requests
    }

    fn api(&self, client: &Client, kind: &str) -> Api<DynamicObject> {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(RBAC, "v1", kind));
        if kind.starts_with("Cluster") {
            Api::all_with(client.clone(), &resource)
        } else {
            Api::namespaced_with(client.clone(), &self.namespace, &resource)
        }
    }

    /// Applies a role or role binding, as the operator does.
    async fn apply(&self, client: &Client, kind: &str, name: &str, dry_run: bool) -> kube::Result<()> {
        let mut object = json!({"apiVersion": format!("{RBAC}/v1"), "kind": kind,
            "metadata": {"name": name, "labels": {MANAGED_BY.0: MANAGED_BY.1}}});
        let fields = match kind {
            "Role" | "ClusterRole" => json!({"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}),
            _ => json!({"roleRef": {"apiGroup": RBAC, "kind": kind.trim_end_matches("Binding"), "name": name},
                "subjects": [{"kind": "ServiceAccount", "name": "ann", "namespace": self.namespace}]}),
        };
        object.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        let params = PatchParams { dry_run, ..PatchParams::apply("hatrack-operator").force() };
        self.api(client, kind).patch(name, &params, &Patch::Apply(&object)).await.map(drop)
    }

    /// Sends the request that needs this permission.
    async fn send(&self, right: &str) -> kube::Result<()> {
        let fresh = hat_role_name("reader", &unique("uid"));
        match right {
            "create clusterroles" | "escalate clusterroles" => {
                self.apply(&self.as_operator, "ClusterRole", &fresh, true).await
            }
            "escalate roles" => self.apply(&self.as_operator, "Role", &fresh, true).await,
            "create clusterrolebindings" | "bind clusterroles" => {
                self.apply(&self.as_operator, "ClusterRoleBinding", &self.name, true).await
            }
            "bind roles" => self.apply(&self.as_operator, "RoleBinding", &self.name, true).await,
            "approve signers" => {
                let mut approved = self.request.clone();
                let condition = json!({"type": "Approved", "status": "True", "reason": "Machine", "message": ""});
                approved.status = Some(serde_json::from_value(json!({"conditions": [condition]})).unwrap());
                let requests: Api<CertificateSigningRequest> = Api::all(self.as_operator.clone());
                let dry_run = PostParams { dry_run: true, ..PostParams::default() };
                requests.replace_subresource("approval", &self.request.name_any(), &dry_run, &approved).await.map(drop)
            }
            _ => panic!("nothing needs {right}"),
        }
    }
}

/// The message with which the API server refuses.
const fn refusal(verb: &str) -> &'static str {
    match verb.as_bytes() {
        b"create" => "cannot create resource",
        b"approve" => "user not permitted to approve requests with signerName \"kubernetes.io/kube-apiserver-client\"",
        _ => "is attempting to grant RBAC permissions not currently held",
    }
}

/// The operator's ClusterRole without one permission.
fn without(role: &ClusterRole, verb: &str, resource: &str) -> ClusterRole {
    let mut less = role.clone();
    let rules = role.rules.iter().flatten().flat_map(|rule| {
        let of_one = |name: &String| {
            let mut one = rule.clone();
            one.resources = Some(vec![name.clone()]);
            one.verbs.retain(|known| (known.as_str(), name.as_str()) != (verb, resource));
            one
        };
        rule.resources.iter().flatten().map(of_one).collect::<Vec<_>>()
    });
    less.rules = Some(rules.filter(|rule| !rule.verbs.is_empty()).collect());
    let count = |role: &ClusterRole| -> usize {
        role.rules.iter().flatten().map(|rule| rule.verbs.len() * rule.resources.iter().flatten().count()).sum()
    };
    assert_eq!(count(&less) + 1, count(role), "the role has no {verb} on {resource}");
    less
}

#[tokio::test]
async fn permissions_without_requests_of_their_own_are_needed() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let requests = DirectRequests::prepare(&cluster, &bench).await;
    let roles: Api<ClusterRole> = Api::all(bench.admin.clone());
    let whole = roles.get(ROLE).await.unwrap();
    for right in IMPLIED {
        let (verb, resource) = right.split_once(' ').unwrap();
        requests.send(right).await.unwrap_or_else(|error| panic!("with everything granted: {right}: {error}"));
        change(&roles, &without(&whole, verb, resource)).await;
        let refused = async {
            loop {
                match requests.send(right).await {
                    Ok(()) => sleep(Duration::from_millis(50)).await,
                    Err(kube::Error::Api(status)) => return status,
                    Err(error) => panic!("{right}: {error}"),
                }
            }
        };
        let refused = soon(&format!("a refusal without {right}"), refused).await;
        assert!(refused.code == 403 && refused.message.contains(refusal(verb)), "{right}: {}", refused.message);
        change(&roles, &whole).await;
        let again = async {
            while requests.send(right).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        soon(&format!("that {right} is granted again"), again).await;
    }
    cluster.forgive();
}

/// Replaces the rules of the operator's ClusterRole.
async fn change(roles: &Api<ClusterRole>, role: &ClusterRole) {
    let rules = Patch::Merge(json!({"rules": role.rules}));
    roles.patch(ROLE, &PatchParams::default(), &rules).await.unwrap();
}
/// Deletes the checkpoint of announcements.
async fn forget_announcements(bench: &Bench) {
    let maps: Api<ConfigMap> = Api::namespaced(bench.admin.clone(), hatrack_api::SYSTEM_NAMESPACE);
    if maps.get_opt("hatrack-announced").await.unwrap().is_some() {
        maps.delete("hatrack-announced", &DeleteParams::default()).await.unwrap();
    }
}

/// Creates a record that is older than the retention in the policy.
async fn old_record(bench: &Bench) -> String {
    let name = format!("{}-1", unique("old"));
    let spec = json!({"hat": "forgotten", "wearer": {"spiffeID": bench.spiffe("old")}, "event": "SwapOn",
        "occurredAt": "2020-01-01T00:00:00Z"});
    let mut record = HatSwap::new(&name, serde_json::from_value(spec).unwrap());
    record.metadata.namespace = Some(hatrack_api::SYSTEM_NAMESPACE.to_owned());
    let swaps: Api<HatSwap> = Api::namespaced(bench.forger.clone(), hatrack_api::SYSTEM_NAMESPACE);
    swaps.create(&PostParams::default(), &record).await.unwrap();
    name
}
