//! A control plane with everything in `k8s/`, and the users and machines in it.

use std::fmt::Debug;
use std::path::Path;
use std::sync::{Arc, PoisonError};

use futures::{StreamExt, TryStreamExt};
use hatrack_api::access::{OPERATOR_ACCOUNT, OPERATOR_USER};
use hatrack_api::hat_binding::Phase;
use hatrack_api::{Hat, HatBinding, HatPolicy, HatSwap, SYSTEM_NAMESPACE};
use hatrack_testbed::{
    AuditEvent, AuditLog, ControlPlane, Identity, Options, PrivateControlPlane, Program, soon, unique,
};
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, WatchEvent, WatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::{Mutex, MutexGuard, OnceCell};
use tokio::time::Duration;

use crate::program::Setup;

/// The folder with CRDs, roles and policies.
pub const MANIFESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../k8s");

/// Name of the leader's Lease.
pub const LEADER: &str = "hatrack.operator";

/// A policy without delays.
const WITHOUT_DELAYS: &str = r#"{"throttles": {"cooldownSeconds": 0, "warmupSeconds": 0, "stickyAttributionSeconds": 0,
    "maxBindingsPerWearer": 100, "maxNewHatsPerDay": 1000}, "nodeGraceSeconds": 5}"#;

/// A control plane with a check of the operator's requests.
pub struct Cluster {
    pub plane: PrivateControlPlane,
    rights: Rights,
}

impl Cluster {
    /// A new control plane with everything applied.
    pub async fn new() -> Self {
        let cluster = Self::empty(Options::default()).await;
        cluster.plane.install(Path::new(MANIFESTS)).await.unwrap();
        cluster.without_delays().await;
        cluster
    }

    /// A new control plane with nothing applied.
    pub async fn empty(options: Options) -> Self {
        let plane = ControlPlane::private(options).await.unwrap();
        let rights = Rights(Arc::new(std::sync::Mutex::new(plane.audit_log())));
        Self { plane, rights }
    }

    /// Ignores the requests that were refused so far. An API server that has just started does not know all roles yet.
    pub fn forgive(&self) {
        self.rights.refused();
    }

    /// The operator with its own certificate and only the permissions in `k8s/rbac/operator.yaml`.
    pub fn operator(&self) -> Setup {
        Setup::new(&self.kubeconfig(self.plane.url()))
    }

    /// The operator's kubeconfig with another address.
    pub fn kubeconfig(&self, url: &str) -> std::path::PathBuf {
        self.plane.kubeconfig_via(url, &self.identity()).unwrap()
    }

    /// The operator's certificate.
    pub fn identity(&self) -> Identity {
        self.plane.client_certificate("society:operator", &[], Duration::from_hours(1)).unwrap()
    }

    /// The Leases of the leader and the nodes.
    pub async fn leases(&self) -> Api<Lease> {
        Api::namespaced(self.plane.admin().await.unwrap(), SYSTEM_NAMESPACE)
    }

    /// The leader's Lease.
    pub async fn leader(&self) -> Lease {
        self.leases().await.get(LEADER).await.unwrap()
    }

    /// Deletes the leader's Lease.
    pub async fn forget_leader(&self) {
        if self.leases().await.get_opt(LEADER).await.unwrap().is_some() {
            self.leases().await.delete(LEADER, &DeleteParams::default()).await.unwrap();
        }
    }

    /// Kills the only operator, and frees its Lease for the next one.
    pub async fn kill(&self, operator: Program) {
        drop(operator);
        self.forget_leader().await;
    }

    /// Removes all delays from the policy.
    pub async fn without_delays(&self) {
        self.policy(&serde_json::from_str(WITHOUT_DELAYS).unwrap()).await;
    }

    /// Changes the policy.
    pub async fn policy(&self, spec: &Value) {
        let policies: Api<HatPolicy> = Api::all(self.plane.admin().await.unwrap());
        let change = Patch::Merge(json!({"spec": spec}));
        policies.patch("default", &PatchParams::default(), &change).await.unwrap();
    }
}

/// Checks at the end of each test that no request of the operator was refused for a missing permission.
#[derive(Clone)]
pub struct Rights(Arc<std::sync::Mutex<AuditLog>>);

/// Messages of refusals that are not about permissions.
const OTHERWISE: [&str; 2] = ["ValidatingAdmissionPolicy", "because it is being terminated"];

impl Rights {
    /// The requests since the last call that were refused for a missing permission.
    fn refused(&self) -> Vec<AuditEvent> {
        let mut log = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_operator = |user: &str| user == OPERATOR_USER || user.ends_with(&format!(":{OPERATOR_ACCOUNT}"));
        let about_rights =
            |event: &AuditEvent| event.status == 403 && !OTHERWISE.iter().any(|words| event.message.contains(words));
        let events = log.read_on().unwrap().into_iter();
        events.filter(|event| is_operator(&event.user) && about_rights(event)).collect()
    }
}

impl Drop for Rights {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let refused = self.refused();
            assert!(refused.is_empty(), "the operator asked for what it may not do: {refused:#?}");
        }
    }
}

/// The control plane and the operator that most tests share.
struct Shared {
    cluster: Cluster,
    operator: Program,
}

async fn shared() -> &'static Shared {
    static SHARED: OnceCell<Shared> = OnceCell::const_new();
    SHARED
        .get_or_init(|| async {
            let cluster = Cluster::new().await;
            let operator = cluster.operator().start_for_all(cluster.plane.folder());
            operator.ready().await;
            Shared { cluster, operator }
        })
        .await
}

/// A control plane that one test at a time may break. Each test starts its own operators.
pub async fn breakable() -> MutexGuard<'static, Cluster> {
    static BREAKABLE: OnceCell<Mutex<Cluster>> = OnceCell::const_new();
    let cluster = BREAKABLE.get_or_init(|| async { Mutex::new(Cluster::new().await) }).await.lock().await;
    cluster.forget_leader().await;
    cluster
}

/// A tenant with a namespace of its own and unique names.
pub struct Bench {
    pub admin: Client,
    /// A client with the operator's name and all permissions.
    pub forger: Client,
    pub namespace: String,
    /// Checks the operator's requests when the test ends.
    pub _rights: Rights,
}

impl Bench {
    /// A tenant in the shared control plane.
    pub async fn with_cluster() -> (Self, &'static Cluster) {
        let shared = shared().await;
        (Self::in_cluster(&shared.cluster).await, &shared.cluster)
    }

    /// A tenant in the shared control plane, with its operator.
    pub async fn shared() -> (Self, &'static Program) {
        let shared = shared().await;
        (Self::in_cluster(&shared.cluster).await, &shared.operator)
    }

    /// A tenant in this control plane.
    pub async fn in_cluster(cluster: &Cluster) -> Self {
        let admin = cluster.plane.admin().await.unwrap();
        let namespace = unique("tenant");
        let object = Namespace {
            metadata: kube::core::ObjectMeta { name: Some(namespace.clone()), ..Default::default() },
            ..Default::default()
        };
        Api::<Namespace>::all(admin.clone()).create(&PostParams::default(), &object).await.unwrap();
        let forger = cluster.plane.operator().await.unwrap();
        Self { admin, forger, namespace, _rights: cluster.rights.clone() }
    }

    pub fn hats(&self) -> Api<Hat> {
        Api::all(self.admin.clone())
    }

    pub fn bindings(&self) -> Api<HatBinding> {
        Api::namespaced(self.admin.clone(), &self.namespace)
    }

    pub fn swaps(&self) -> Api<HatSwap> {
        Api::namespaced(self.admin.clone(), SYSTEM_NAMESPACE)
    }

    /// Creates a hat with a unique name that allows its wearer to read and create pods.
    pub async fn hat(&self, spec: Value) -> String {
        let name = unique("hat");
        let mut whole = json!({"authority": {"rules": [{"verbs": ["get", "create"], "resources": ["pods"]}]}});
        whole.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
        let hat = Hat::new(&name, serde_json::from_value(whole).unwrap());
        self.hats().create(&PostParams::default(), &hat).await.unwrap();
        name
    }

    /// The SPIFFE id of a service account of this tenant.
    pub fn spiffe(&self, account: &str) -> String {
        format!("spiffe://cluster.local/ns/{}/sa/{account}", self.namespace)
    }

    /// Requests a hat for a service account.
    pub async fn ask(&self, hat: &str, account: &str) -> HatBinding {
        self.ask_with(hat, account, json!({})).await
    }

    /// The same with further fields of the spec.
    pub async fn ask_with(&self, hat: &str, account: &str, mut spec: Value) -> HatBinding {
        spec["hat"] = json!(hat);
        spec["wearer"] = json!({"spiffeID": self.spiffe(account),
            "serviceAccountRef": {"namespace": self.namespace, "name": account}});
        let binding = HatBinding::new(&unique("binding"), serde_json::from_value(spec).unwrap());
        // After a restart, the API server may need half a minute to find the parameter of its policies. Until then it refuses requests.
        let asked = async {
            loop {
                match self.bindings().create(&PostParams::default(), &binding).await {
                    Err(kube::Error::Api(status)) if status.message.contains("failed to find resource referenced") => {
                        tokio::time::sleep(Duration::from_millis(500)).await;
                    }
                    answer => return answer.unwrap(),
                }
            }
        };
        soon("that somebody may ask", asked).await
    }

    /// The bindings, with the permissions of a service account that may co-sign for this hat.
    pub async fn cosigner(&self, cluster: &Cluster, account: &str, hat: &str) -> Api<HatBinding> {
        self.as_account(cluster, account, hat, "cosign").await
    }

    /// The same for any verb of the hat.
    pub async fn as_account(&self, cluster: &Cluster, account: &str, hat: &str, verb: &str) -> Api<HatBinding> {
        let name = unique(verb);
        let user = format!("system:serviceaccount:{}:{account}", self.namespace);
        let rules = json!([{"apiGroups": ["society.zeta.io"], "resources": ["hatbindings"], "verbs": ["create", "patch"]},
            {"apiGroups": ["society.zeta.io"], "resources": ["hats"], "resourceNames": [hat], "verbs": [verb]}]);
        let role: ClusterRole = serde_json::from_value(json!({"metadata": {"name": name}, "rules": rules})).unwrap();
        let binding: ClusterRoleBinding = serde_json::from_value(json!({"metadata": {"name": name},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name},
            "subjects": [{"kind": "ServiceAccount", "namespace": self.namespace, "name": account}]}))
        .unwrap();
        Api::all(self.admin.clone()).create(&PostParams::default(), &role).await.unwrap();
        Api::all(self.admin.clone()).create(&PostParams::default(), &binding).await.unwrap();
        let attributes = json!({"group": "society.zeta.io", "resource": "hats", "name": hat, "verb": verb});
        self.allowed(&user, &attributes, true).await;
        let identity = cluster.plane.client_certificate(&user, &[], Duration::from_hours(1)).unwrap();
        Api::namespaced(cluster.plane.client_for(&identity).await.unwrap(), &self.namespace)
    }

    /// Waits until the API server allows or refuses an action of a user.
    pub async fn allowed(&self, user: &str, attributes: &Value, wanted: bool) {
        let review = json!({"metadata": {}, "spec": {"user": user, "resourceAttributes": attributes}});
        let review: SubjectAccessReview = serde_json::from_value(review).unwrap();
        let asked = async {
            loop {
                let answer = Api::all(self.admin.clone()).create(&PostParams::default(), &review).await.unwrap();
                if answer.status.is_some_and(|status| status.allowed) == wanted {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        soon(&format!("that it is {wanted} that {user} may {attributes}"), asked).await;
    }

    /// Waits until a service account of this tenant has the authority of [`Self::hat`], or has it no longer.
    pub async fn may_create_pods(&self, account: &str, wanted: bool) {
        let user = format!("system:serviceaccount:{}:{account}", self.namespace);
        self.allowed(&user, &json!({"namespace": self.namespace, "resource": "pods", "verb": "create"}), wanted).await;
    }

    /// Deletes a binding.
    pub async fn release(&self, binding: &HatBinding) {
        self.bindings().delete(&binding.name_any(), &DeleteParams::default()).await.unwrap();
    }

    /// Waits until a binding meets a condition.
    pub async fn until(&self, binding: &HatBinding, what: &str, wanted: impl Fn(&HatBinding) -> bool) -> HatBinding {
        soon(what, until(&self.bindings(), &binding.name_any(), wanted)).await
    }

    /// Waits until a binding is in this phase.
    pub async fn phase(&self, binding: &HatBinding, phase: Phase) -> HatBinding {
        self.until(binding, phase.as_str(), |binding| phase_of(binding) == phase).await
    }

    /// The records of a binding: its transitions in order, and those of throttles.
    pub async fn records(&self, binding: &HatBinding) -> (Vec<HatSwap>, Vec<HatSwap>) {
        let uid = binding.uid().unwrap();
        let of_hat = ListParams::default().fields(&format!("spec.hat={}", binding.spec.hat));
        let all = self.swaps().list(&of_hat).await.unwrap();
        let ours = all.items.into_iter().filter(|swap| swap.spec.binding_ref.as_ref().is_some_and(|of| of.uid == uid));
        let (mut throttled, mut transitions): (Vec<_>, Vec<_>) =
            ours.partition(|swap| swap.name_any().contains("throttled"));
        throttled.sort_by_key(ResourceExt::name_any);
        let number = |swap: &HatSwap| swap.name_any().rsplit_once('-').unwrap().1.parse::<u32>().unwrap();
        transitions.sort_by_key(number);
        let numbers: Vec<u32> = transitions.iter().map(number).collect();
        assert_eq!(
            numbers,
            (1..=u32::try_from(numbers.len()).unwrap()).collect::<Vec<_>>(),
            "one record for each transition"
        );
        (transitions, throttled)
    }

    /// The reasons of all transitions of a binding.
    pub async fn reasons(&self, binding: &HatBinding) -> Vec<String> {
        let (transitions, _) = self.records(binding).await;
        transitions.into_iter().map(|swap| swap.spec.reason.unwrap()).collect()
    }
}

pub fn phase_of(binding: &HatBinding) -> Phase {
    binding.status.as_ref().map_or(Phase::Pending, |status| status.phase)
}

/// Reason and message for which a request waits.
pub fn held(binding: &HatBinding) -> Option<(String, String)> {
    let conditions = &binding.status.as_ref()?.conditions;
    let admitted = conditions.iter().find(|condition| condition.type_ == "Admitted" && condition.status == "False")?;
    Some((admitted.reason.clone(), admitted.message.clone()))
}

/// Waits until an object meets a condition.
pub async fn until<K>(api: &Api<K>, name: &str, wanted: impl Fn(&K) -> bool) -> K
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    let field = format!("metadata.name={name}");
    let list = api.list(&ListParams::default().fields(&field)).await.unwrap();
    let version = list.metadata.resource_version.unwrap();
    match list.items.into_iter().next() {
        Some(object) if wanted(&object) => object,
        last => watch_from(api, name, (&version, last), wanted).await,
    }
}

/// The first state after this one that meets a condition, even if that state is over.
pub async fn since<K>(api: &Api<K>, object: &K, wanted: impl Fn(&K) -> bool) -> K
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    watch_from(api, &object.name_any(), (&object.resource_version().unwrap(), Some(object.clone())), wanted).await
}

async fn watch_from<K>(
    api: &Api<K>,
    name: &str,
    (version, mut last): (&str, Option<K>),
    wanted: impl Fn(&K) -> bool,
) -> K
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    let field = format!("metadata.name={name}");
    let mut events = api.watch(&WatchParams::default().fields(&field), version).await.unwrap().boxed();
    let waited = async {
        while let Some(event) = events.try_next().await.unwrap() {
            if let WatchEvent::Added(object) | WatchEvent::Modified(object) = event {
                last = Some(object.clone());
                if wanted(&object) {
                    return object;
                }
            }
        }
        panic!("the watch of {name} has ended");
    };
    match tokio::time::timeout(hatrack_testbed::PATIENCE * 9 / 10, waited).await {
        Ok(object) => object,
        Err(elapsed) => panic!("{name} is not as wanted: {elapsed}: {last:#?}"),
    }
}

/// Waits until an object is gone.
pub async fn gone<K>(api: &Api<K>, name: &str)
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    let asked = async {
        while api.get_opt(name).await.unwrap().is_some() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    soon(&format!("the end of {name}"), asked).await;
}
