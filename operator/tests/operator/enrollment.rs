//! Enrollment with the real agent and the real signer.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use hatrack_api::ClusterNode;
use hatrack_api::access::{self, node_role_name};
use hatrack_api::enrollment::{BOOTSTRAP_NAMESPACE, CLASS_ANNOTATION};
use hatrack_testbed::{FaultProxy, Matcher, Options, Program, soon, unique};
use http::Method;
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tokio::time::{Duration, sleep};

use crate::applicant::{
    Applicant, ask, bearer, decision, document, gpu_token, is_undecided, registered, request, token,
};
use crate::cluster::{Bench, Cluster, MANIFESTS, breakable, gone, until};
use crate::machine::Machine;
use crate::program::Setup;

async fn has_access(admin: &Client, name: &str) -> bool {
    let bindings: Api<ClusterRoleBinding> = Api::all(admin.clone());
    bindings.get_opt(&node_role_name(name)).await.unwrap().is_some()
}

async fn set(admin: &Client, name: &str, spec: Value) {
    let nodes: Api<ClusterNode> = Api::all(admin.clone());
    nodes.patch(name, &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await.unwrap();
}

#[tokio::test]
async fn revoked_machine_loses_its_access_while_its_certificate_is_valid() {
    let (bench, cluster) = Bench::with_cluster().await;
    let name = unique("gpu");
    let machine = Applicant::new(&name);
    let token = token(&cluster.plane, &name).await;
    machine.gets(&cluster.plane, &token);
    let agent = machine.start();
    let node = registered(&bench.admin, &agent, &name).await;
    assert_eq!(node.spec.hardware_id.as_deref(), Some(machine.hardware_id.as_str()));
    agent.ready().await;

    // The machine now has only its certificate.
    cluster.plane.revoke_token(&token).await.unwrap();
    machine.loses_its_token();
    assert!(agent.stop().await.success());
    let agent = machine.start();
    agent.ready().await;

    set(&bench.admin, &name, json!({"revoked": true})).await;
    let bindings: Api<ClusterRoleBinding> = Api::all(bench.admin.clone());
    gone(&bindings, &node_role_name(&name)).await;
    agent.not_ready("forbidden").await;
    let left = expiry(&agent).await - seconds_since_1970();
    assert!(left > 60.0, "the certificate is valid for {left} s");
}

/// A machine that loses its power before it has stored the certificate needs its token again.
#[tokio::test]
async fn token_lasts_until_its_machine_has_registered() {
    let (bench, cluster) = Bench::with_cluster().await;
    let interrupted = unique("gpu");
    let kept = token(&cluster.plane, &interrupted).await;
    let asked = ask(&bearer(&cluster.plane, &kept).await, request(&interrupted, &interrupted)).await;
    let is_issued = |request: &CertificateSigningRequest| request.status.as_ref().unwrap().certificate.is_some();
    until(&Api::all(bench.admin.clone()), &asked.name_any(), is_issued).await;

    let name = unique("gpu");
    let machine = Applicant::new(&name);
    let used = token(&cluster.plane, &name).await;
    machine.gets(&cluster.plane, &used);
    let _agent = machine.start();

    let secrets = Api::<Secret>::namespaced(bench.admin.clone(), BOOTSTRAP_NAMESPACE);
    gone(&secrets, &used.secret).await;
    assert!(secrets.get_opt(&kept.secret).await.unwrap().is_some());
}

#[tokio::test]
async fn second_machine_with_the_same_name_is_denied() {
    let (bench, cluster) = Bench::with_cluster().await;
    let name = unique("twin");
    let (first, second) = (Applicant::new(&name), Applicant::new(&name));
    first.gets(&cluster.plane, &token(&cluster.plane, &name).await);
    let agent = first.start();
    registered(&bench.admin, &agent, &name).await;
    second.gets(&cluster.plane, &token(&cluster.plane, &name).await);
    let other = second.start();
    let why = format!("{name} is machine {}, but this is machine {}", first.hardware_id, second.hardware_id);
    other.not_ready(&why).await;
    agent.ready().await;
}

#[tokio::test]
async fn machine_without_hardware_id_registers_with_a_configured_one() {
    let (bench, cluster) = Bench::with_cluster().await;
    let name = unique("micro");
    let [nameless, first, second] =
        [None, Some("rack3-slot7"), Some("rack3-slot8")].map(|given| Applicant::without_hardware_id(&name, given));
    nameless.gets(&cluster.plane, &token(&cluster.plane, &name).await);
    let agent = nameless.start();
    agent.not_ready("set `hardware-id` in agent.toml").await;
    assert!(!has_access(&bench.admin, &name).await);
    assert!(agent.stop().await.success());

    first.gets(&cluster.plane, &token(&cluster.plane, &name).await);
    let agent = first.start();
    let node = registered(&bench.admin, &agent, &name).await;
    assert_eq!(node.spec.hardware_id.as_deref(), Some("rack3-slot7"));

    second.gets(&cluster.plane, &token(&cluster.plane, &name).await);
    second.start().not_ready(&format!("{name} is machine rack3-slot7, but this is machine rack3-slot8")).await;
    agent.ready().await;
}

#[tokio::test]
async fn copied_disk_with_the_same_machine_id_is_denied_another_name() {
    let (bench, cluster) = Bench::with_cluster().await;
    let [name, copy] = [unique("golden"), unique("copy")];
    let [first, second] = [&name, &copy].map(|name| Applicant::without_hardware_id(name, Some("machine-id")));
    first.gets(&cluster.plane, &token(&cluster.plane, &name).await);
    let agent = first.start();
    let node = registered(&bench.admin, &agent, &name).await;
    assert!(node.spec.hardware_id.is_some_and(|id| id.starts_with("machine-id:")));
    second.gets(&cluster.plane, &token(&cluster.plane, &copy).await);
    let why = second.start().not_ready(&format!("is already registered as {name}")).await;
    assert!(why.contains("rm /etc/machine-id && systemd-machine-id-setup"), "{why}");
}

#[tokio::test]
async fn stolen_token_is_denied_another_name() {
    let (bench, cluster) = Bench::with_cluster().await;
    let (mine, yours) = (unique("mine"), unique("yours"));
    let thief = bearer(&cluster.plane, &token(&cluster.plane, &mine).await).await;
    let asked = ask(&thief, request(&yours, "A1")).await;
    let (kind, reason, message) = decision(&bench.admin, &asked).await;
    assert_eq!((kind.as_str(), reason.as_str()), ("Denied", "AnotherName"));
    assert_eq!(
        message,
        format!("the token of {mine} cannot get the certificate of {yours}: use the token that was made for {yours}")
    );
    assert!(!has_access(&bench.admin, &yours).await);
}

#[tokio::test]
async fn requests_of_people_and_for_other_signers_are_ignored() {
    let (bench, cluster) = Bench::with_cluster().await;
    let persons = |signer: &str| {
        let mut request = request("x", "A1");
        request["spec"]["request"] = document("ann", "developers");
        request["spec"]["signerName"] = json!(signer);
        request
    };
    let foreign = [
        ask(&bench.admin, persons("kubernetes.io/kube-apiserver-client")).await,
        ask(&bench.admin, persons("example.org/signer")).await,
    ];
    // When this later request is decided, the operator has seen the earlier ones.
    let name = unique("later");
    let bearer = bearer(&cluster.plane, &token(&cluster.plane, &name).await).await;
    let asked = ask(&bearer, request(&name, "A2")).await;
    assert_eq!(decision(&bench.admin, &asked).await.0, "Approved");
    assert!(has_access(&bench.admin, &name).await);
    for request in &foreign {
        assert!(is_undecided(&bench.admin, request).await);
    }
}

/// Grants a machine access to its own objects.
async fn give_access(admin: &Client, name: &str) {
    let (role, binding) = access::node(name);
    Api::all(admin.clone()).create(&PostParams::default(), &role).await.unwrap();
    Api::all(admin.clone()).create(&PostParams::default(), &binding).await.unwrap();
}

/// Adds the status that an agent writes when it registers.
async fn is_registered(machine: &Machine) {
    let status = Patch::Merge(json!({"status": {"identity": {"hostname": machine.name}}}));
    machine.nodes().patch_status(&machine.name, &PatchParams::default(), &status).await.unwrap();
}

fn of_class(mut request: Value, class: &str) -> Value {
    request["metadata"]["annotations"][CLASS_ANNOTATION] = json!(class);
    request
}

#[tokio::test]
async fn machine_that_is_ready_under_another_name_is_denied_a_second_one() {
    let (bench, cluster) = Bench::with_cluster().await;
    let machine = Machine::join(&bench.admin, json!([])).await;
    machine.readiness("True", "LeaseRenewed").await;
    let name = unique("alias");
    let bearer = bearer(&cluster.plane, &token(&cluster.plane, &name).await).await;
    let asked = ask(&bearer, request(&name, &format!("hw-{}", machine.name))).await;
    let (kind, reason, message) = decision(&bench.admin, &asked).await;
    assert_eq!((kind.as_str(), reason.as_str()), ("Denied", "HeldElsewhere"));
    assert!(message.contains(&format!("is already registered as {}, which is Ready", machine.name)), "{message}");
    assert!(!has_access(&bench.admin, &name).await);
}

#[tokio::test]
async fn kubelet_enrolls_only_the_machine_of_its_name() {
    let (bench, cluster) = Bench::with_cluster().await;
    let (name, other) = (unique("worker"), unique("other"));
    let kubelet = format!("system:node:{name}");
    let identity = cluster.plane.client_certificate(&kubelet, &["system:nodes"], Duration::from_hours(1)).unwrap();
    let kubelet = cluster.plane.client_for(&identity).await.unwrap();
    let asked = ask(&kubelet, request(&other, "A1")).await;
    let (kind, reason, message) = decision(&bench.admin, &asked).await;
    assert_eq!((kind.as_str(), reason.as_str()), ("Denied", "AnotherName"));
    assert!(message.contains(&format!("`system:node:{name}` cannot get the certificate of {other}")), "{message}");
    assert!(!has_access(&bench.admin, &other).await);
    // As root does on a member of Kubernetes.
    let machine = Applicant::new(&name);
    let once = machine.enroll_with(&cluster.plane.kubeconfig_for(&identity).unwrap());
    assert!(once.end().await.success());
    let agent = machine.start();
    registered(&bench.admin, &agent, &name).await;
}

#[tokio::test]
async fn certificate_renews_only_its_own_machine_while_that_has_access() {
    let (bench, cluster) = Bench::with_cluster().await;
    let machine = Machine::join(&bench.admin, json!([])).await;
    is_registered(&machine).await;
    give_access(&bench.admin, &machine.name).await;
    let identity = cluster.plane.node_identity(&machine.name).unwrap();
    let itself = cluster.plane.client_for(&identity).await.unwrap();
    let hardware_id = format!("hw-{}", machine.name);
    let renewal = || of_class(request(&machine.name, &hardware_id), "gpu-worker");
    let (kind, _, message) = decision(&bench.admin, &ask(&itself, renewal()).await).await;
    assert_eq!((kind.as_str(), message.ends_with("by its own certificate")), ("Approved", true), "{message}");
    let another = ask(&itself, request(&unique("another"), &hardware_id)).await;
    assert_eq!(decision(&bench.admin, &another).await.1, "AnotherName");
    // A stolen certificate cannot be renewed on another machine.
    let elsewhere = ask(&itself, request(&machine.name, "B2")).await;
    assert_eq!(decision(&bench.admin, &elsewhere).await.1, "AnotherMachine");

    // After a person removes the access, no request restores it, even if the machine has erased its status.
    let bindings: Api<ClusterRoleBinding> = Api::all(bench.admin.clone());
    let erased = Patch::Merge(json!({"status": {"identity": null, "system": null}}));
    let own: Api<ClusterNode> = Api::all(itself.clone());
    own.patch_status(&machine.name, &PatchParams::default(), &erased).await.unwrap();
    bindings.delete(&node_role_name(&machine.name), &DeleteParams::default()).await.unwrap();
    let bearer = bearer(&cluster.plane, &gpu_token(&cluster.plane, &machine.name).await).await;
    for asker in [&itself, &bearer] {
        let (kind, reason, message) = decision(&bench.admin, &ask(asker, renewal()).await).await;
        assert_eq!((kind.as_str(), reason.as_str()), ("Denied", "NoAccess"), "{message}");
        assert!(message.contains(&format!("`hatrack node remove {}`", machine.name)), "{message}");
    }
    assert!(!has_access(&bench.admin, &machine.name).await);

    // After its removal, the machine needs a token. Its old certificate is not enough.
    machine.nodes().delete(&machine.name, &DeleteParams::default()).await.unwrap();
    gone(&machine.nodes(), &machine.name).await;
    let (_, reason, message) = decision(&bench.admin, &ask(&itself, renewal()).await).await;
    assert_eq!(reason, "Removed", "{message}");
    assert!(!has_access(&bench.admin, &machine.name).await);
    assert_eq!(decision(&bench.admin, &ask(&bearer, renewal()).await).await.0, "Approved");
    assert!(has_access(&bench.admin, &machine.name).await);
}

#[tokio::test]
async fn second_machine_with_the_same_token_is_denied() {
    let (bench, cluster) = Bench::with_cluster().await;
    let name = unique("copied");
    let bearer = bearer(&cluster.plane, &token(&cluster.plane, &name).await).await;
    assert_eq!(decision(&bench.admin, &ask(&bearer, request(&name, "A1-first")).await).await.0, "Approved");
    let (kind, reason, message) = decision(&bench.admin, &ask(&bearer, request(&name, "A1-second")).await).await;
    assert_eq!((kind.as_str(), reason.as_str()), ("Denied", "UsedToken"));
    assert!(message.starts_with("the token was already used by machine A1-first"), "{message}");
}

#[tokio::test]
async fn token_is_denied_anything_but_the_certificate_of_its_machine() {
    let (bench, cluster) = Bench::with_cluster().await;
    let name = unique("greedy");
    let bearer = bearer(&cluster.plane, &token(&cluster.plane, &name).await).await;
    let with = |field: &str, value: Value| {
        let mut request = request(&name, "A1");
        request["spec"][field] = value;
        request
    };
    let unclassed = of_class(request(&name, "A1"), "gpu-worker");
    for (request, reason) in [
        (with("request", document("system:kube-controller-manager", "society:nodes")), "Subject"),
        (with("usages", json!(["client auth", "digital signature"])), "Usages"),
        (with("expirationSeconds", json!(365 * 24 * 3600)), "Life"),
        (unclassed, "AnotherClass"),
        (self::request(&name, "not an id"), "HardwareID"),
    ] {
        let (kind, found, message) = decision(&bench.admin, &ask(&bearer, request).await).await;
        assert_eq!((kind.as_str(), found.as_str()), ("Denied", reason), "{message}");
    }
    assert!(!has_access(&bench.admin, &name).await);
}

#[tokio::test]
async fn approval_is_completed_after_a_crash_between_access_and_approval() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    proxy.delay(Matcher::new(Method::PUT, "/approval"), Duration::MAX);
    let first = Setup::new(&cluster.kubeconfig(proxy.url())).start(cluster.plane.folder());
    let name = unique("halfway");
    let bearer = bearer(&cluster.plane, &token(&cluster.plane, &name).await).await;
    let asked = ask(&bearer, request(&name, "A1")).await;
    let given = async {
        while !has_access(&bench.admin, &name).await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    soon("the access", given).await;
    cluster.kill(first).await;
    assert!(is_undecided(&bench.admin, &asked).await);
    let second = cluster.operator().start(cluster.plane.folder());
    assert_eq!(decision(&bench.admin, &asked).await.0, "Approved");
    second.says("approved a certificate request").await;
    second.reaches("hatrack_operator_enrollments_total{verdict=\"approved\",reason=\"Machine\"}", 1.0).await;
}

#[tokio::test]
async fn machine_revoked_without_a_running_operator_loses_its_access_at_the_next_start() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let (revoked, other) = (Machine::join(&bench.admin, json!([])).await, Machine::join(&bench.admin, json!([])).await);
    for machine in [&revoked, &other] {
        give_access(&bench.admin, &machine.name).await;
    }
    set(&bench.admin, &revoked.name, json!({"revoked": true})).await;
    let operator = cluster.operator().start(cluster.plane.folder());
    let bindings: Api<ClusterRoleBinding> = Api::all(bench.admin.clone());
    gone(&bindings, &node_role_name(&revoked.name)).await;
    // While the node is revoked, a new binding is deleted too.
    let (_, binding) = access::node(&revoked.name);
    bindings.create(&PostParams::default(), &binding).await.unwrap();
    gone(&bindings, &node_role_name(&revoked.name)).await;
    operator.says("the node is revoked: removed its access").await;
    assert!(has_access(&bench.admin, &other.name).await);
}

#[tokio::test]
async fn requests_above_the_rate_limit_wait_and_are_approved_later() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let mut setup = cluster.operator();
    setup.tables = "[enrollment]\nrequests = 2\nwindow = \"10s\"\nlook-again = \"200ms\"\n".to_owned();
    let operator = setup.start(cluster.plane.folder());
    operator.ready().await;
    let name = unique("loop");
    let bearer = bearer(&cluster.plane, &token(&cluster.plane, &name).await).await;
    let mut asked = Vec::new();
    for _ in 0..3 {
        asked.push(ask(&bearer, request(&name, "A1")).await);
    }
    let line = operator.says("a certificate request waits").await;
    let why = line["why"].as_str().unwrap();
    assert!(why.contains(&format!("requests for {name} within 10s, but the limit is 2")), "{why}");
    for request in &asked {
        assert_eq!(decision(&bench.admin, request).await.0, "Approved");
    }
    operator.reaches("hatrack_operator_enrollments_total{verdict=\"held\",reason=\"TooMany\"}", 1.0).await;
    let events: Api<Event> = Api::namespaced(bench.admin.clone(), "default");
    let told = async {
        loop {
            let mut reasons = reasons_of(&events, &asked).await;
            reasons.sort();
            if reasons == ["Machine", "Machine", "Machine", "TooMany"] {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    soon("an Event on each", told).await;
}

/// Reasons of the Events about these requests.
async fn reasons_of(events: &Api<Event>, asked: &[CertificateSigningRequest]) -> Vec<String> {
    let all = events.list(&ListParams::default()).await.unwrap();
    let ours = all.items.into_iter().filter(|event| {
        let uid = event.regarding.as_ref().and_then(|object| object.uid.clone());
        asked.iter().any(|request| request.metadata.uid == uid)
    });
    ours.filter_map(|event| event.reason).collect()
}

/// The shortest lifetime that a busy machine can still renew in time.
const LIFE: &str = "--cluster-signing-duration=24s";

#[tokio::test]
async fn machine_renews_its_certificate_and_enrolls_again_after_it_has_expired() {
    let options = Options { controller_manager_flags: vec![LIFE.to_owned()], ..Options::default() };
    let cluster = Cluster::empty(options).await;
    cluster.plane.install(Path::new(MANIFESTS)).await.unwrap();
    let operator = cluster.operator().start(cluster.plane.folder());
    let admin = cluster.plane.admin().await.unwrap();
    let name = unique("short");
    let machine = Applicant::new(&name);
    let first = token(&cluster.plane, &name).await;
    machine.gets(&cluster.plane, &first);
    let agent = machine.start();
    registered(&admin, &agent, &name).await;
    cluster.plane.revoke_token(&first).await.unwrap();
    machine.loses_its_token();
    let began = expiry(&agent).await;
    let renewed = async {
        while expiry(&agent).await <= began + 24.0 {
            sleep(Duration::from_millis(200)).await;
        }
    };
    soon("two renewals", renewed).await;
    agent.ready().await;
    let line = agent.lines().iter().filter(|line| line["message"] == "received a certificate").count();
    assert!(line >= 3, "{line} certificates");

    // The certificate expires while the agent is stopped.
    let end = expiry(&agent).await;
    agent.signal(Signal::SIGKILL);
    let ended = async {
        while seconds_since_1970() <= end {
            sleep(Duration::from_millis(200)).await;
        }
    };
    soon("the end of the certificate", ended).await;
    let agent = machine.start();
    agent.not_ready("failed to read the token file").await;
    machine.gets(&cluster.plane, &token(&cluster.plane, &name).await);
    agent.ready().await;
    assert!(expiry(&agent).await > end);
    drop(operator);
}

async fn expiry(agent: &Program) -> f64 {
    agent.metric("hatrack_agent_certificate_expiry_timestamp_seconds").await
}

fn seconds_since_1970() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64()
}
