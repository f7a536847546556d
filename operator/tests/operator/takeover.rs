//! Several operators: one leads, and each transition has one record, whatever happens to the leader.

use std::collections::BTreeSet;

use hatrack_api::HatBinding;
use hatrack_api::access::hat_role_name;
use hatrack_api::hat_binding::Phase;
use hatrack_testbed::{FaultProxy, Matcher, Program, Response, soon, timed, unique};
use http::{Method, StatusCode};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use nix::sys::signal::Signal;
use serde_json::json;
use tokio::time::{Duration, sleep};

use crate::cluster::{Bench, Cluster, LEADER, breakable, gone, held, phase_of, since};
use crate::machine::{Machine, gpu};
use crate::program::Setup;

/// Number of simultaneous requests: enough to kill a leader while it handles them.
const MANY: usize = 30;

const LEADS: &str = "hatrack_operator_leads";
const RECORDS: &str = "hatrack_operator_actions_total{action=\"record\",outcome=\"done\"}";

fn holder(lease: &Lease) -> Option<String> {
    lease.spec.clone().unwrap().holder_identity
}

async fn leads(operator: &Program) {
    operator.reaches(LEADS, 1.0).await;
}

/// Starts a leader and a follower with short leases. The follower is paused until it gets SIGCONT, so that it cannot take over from a leader
/// that is only slow.
async fn leader_and_paused_follower(cluster: &Cluster, leader: Setup) -> (Program, Program) {
    let start = |setup: Setup| {
        let mut setup = setup.with_short_lease();
        // A node that is only slow stays Ready.
        setup.node_lease = "10m";
        setup.start(cluster.plane.folder())
    };
    let first = start(leader);
    leads(&first).await;
    let second = start(cluster.operator());
    second.ready().await;
    second.signal(Signal::SIGSTOP);
    (first, second)
}

async fn ask_many(bench: &Bench, hat: &str) -> Vec<HatBinding> {
    let mut bindings = Vec::new();
    for number in 0..MANY {
        bindings.push(bench.ask(hat, &format!("sa-{number}")).await);
    }
    bindings
}

#[tokio::test]
async fn killed_leader_is_replaced_without_duplicate_records() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({})).await;
    let (first, second) = leader_and_paused_follower(&cluster, cluster.operator()).await;
    let before = first.metric(RECORDS).await;
    let (bindings, ()) = tokio::join!(ask_many(&bench, &hat), async {
        first.reaches(RECORDS, before + 5.0).await;
        first.signal(Signal::SIGKILL);
        second.signal(Signal::SIGCONT);
    });
    timed("a leader was killed, all are Active", all_active(&bench, &bindings)).await;
    for binding in &bindings {
        assert_eq!(bench.reasons(binding).await, ["Admitted"]);
    }
    bench.phase(&bench.ask(&hat, "last").await, Phase::Active).await;
    second.reaches(RECORDS, 1.0).await;
}

#[tokio::test]
async fn paused_leader_overwrites_nothing_when_it_continues() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({})).await;
    let (first, second) = leader_and_paused_follower(&cluster, cluster.operator()).await;
    let (bindings, ()) = tokio::join!(ask_many(&bench, &hat), async {
        first.reaches(RECORDS, 5.0).await;
        first.signal(Signal::SIGSTOP);
        second.signal(Signal::SIGCONT);
    });
    timed("a leader was stopped, all are Active", all_active(&bench, &bindings)).await;
    leads(&second).await;
    let statuses = statuses(&bench, &bindings).await;
    first.signal(Signal::SIGCONT);
    first.says("this operator no longer leads").await;
    first.says("another operator leads").await;
    assert_eq!(self::statuses(&bench, &bindings).await, statuses);
    for binding in &bindings {
        assert_eq!(bench.reasons(binding).await, ["Admitted"]);
    }
}

#[tokio::test]
async fn only_operator_says_that_it_leads_again_after_an_outage() {
    let cluster = breakable().await;
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    let operator = Setup::new(&cluster.kubeconfig(proxy.url())).with_short_lease().start(cluster.plane.folder());
    leads(&operator).await;

    proxy.cut().await;
    operator.says("this operator no longer leads").await;
    proxy.restore().unwrap();

    let said_again = async {
        while operator.count("this operator leads") < 2 {
            sleep(Duration::from_millis(50)).await;
        }
    };
    soon("the operator says that it leads again", said_again).await;
}

#[tokio::test]
async fn operators_with_different_lease_names_lead_one_after_another() {
    let cluster = breakable().await;
    let leases = cluster.leases().await;

    for (old_name, new_name) in [(LEADER, "site.one"), ("site.one", "site.two"), ("site.two", LEADER)] {
        let first = cluster.operator().with_rare_renewals().with_lease_named(old_name).start(cluster.plane.folder());
        leads(&first).await;
        let (second, _proxy) = follower_with_lease(&cluster, new_name).await;
        assert_eq!(holder(&cluster.leader().await), holder(&leases.get(old_name).await.unwrap()));

        assert!(first.stop().await.success());
        leads(&second).await;
        let taken = cluster.leader().await;
        assert_eq!(holder(&taken), holder(&leases.get(new_name).await.unwrap()));
        since(&leases, &taken, |renewed| renewed.spec != taken.spec).await;

        assert!(second.stop().await.success());
        for name in [LEADER, old_name, new_name] {
            assert_eq!(holder(&leases.get(name).await.unwrap()), None, "{name}");
        }
    }
}

/// Starts an operator, and checks that it does not lead after a whole round of the election.
async fn follower_with_lease(cluster: &Cluster, name: &str) -> (Program, FaultProxy) {
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    let operator = Setup::new(&cluster.kubeconfig(proxy.url())).with_lease_named(name).start(cluster.plane.folder());
    operator.ready().await;

    soon("two rounds of the election", proxy.answered(&Matcher::new(Method::GET, LEADER), 2)).await;
    assert!(operator.metric(LEADS).await < 1.0, "{name}");
    (operator, proxy)
}

#[tokio::test]
async fn operator_waits_for_an_earlier_release_that_holds_only_the_renamed_lease() {
    const RENAMED: &str = "site.earlier";
    let cluster = breakable().await;
    let leases = cluster.leases().await;
    let held =
        json!({"metadata": {"name": RENAMED}, "spec": {"holderIdentity": "earlier", "leaseDurationSeconds": 3600}});
    leases.create(&PostParams::default(), &serde_json::from_value(held).unwrap()).await.unwrap();

    let (operator, _proxy) = follower_with_lease(&cluster, RENAMED).await;
    assert_eq!(leases.get_opt(LEADER).await.unwrap(), None);

    let release = Patch::Merge(json!({"spec": {"holderIdentity": null}}));
    leases.patch(RENAMED, &PatchParams::default(), &release).await.unwrap();
    leads(&operator).await;
    assert!(operator.stop().await.success());
}

#[tokio::test]
async fn stopped_follower_releases_its_renamed_lease() {
    const RENAMED: &str = "site.waiting";
    let cluster = breakable().await;
    let leases = cluster.leases().await;
    let leader = cluster.operator().with_rare_renewals().start(cluster.plane.folder());
    leads(&leader).await;
    let (follower, _proxy) = follower_with_lease(&cluster, RENAMED).await;
    assert!(holder(&leases.get(RENAMED).await.unwrap()).is_some());

    assert!(follower.stop().await.success());

    assert_eq!(holder(&leases.get(RENAMED).await.unwrap()), None);
    assert!(holder(&cluster.leader().await).is_some());
}

#[tokio::test]
async fn leader_that_loses_its_renamed_lease_stops_although_the_other_is_unreadable() {
    const RENAMED: &str = "site.lost";
    let cluster = breakable().await;
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    let operator = Setup::new(&cluster.kubeconfig(proxy.url())).with_lease_named(RENAMED).start(cluster.plane.folder());
    leads(&operator).await;

    let failure = Response::failure(StatusCode::INTERNAL_SERVER_ERROR, "Fault", "of the test");
    proxy.answer(Matcher::path(LEADER), failure, usize::MAX);
    let takeover = Patch::Merge(json!({"spec": {"holderIdentity": "earlier"}}));
    cluster.leases().await.patch(RENAMED, &PatchParams::default(), &takeover).await.unwrap();

    operator.says("another operator leads").await;
}

#[tokio::test]
async fn killed_leader_with_another_lease_name_is_replaced() {
    let cluster = breakable().await;
    let start = |name: &str| cluster.operator().with_short_lease().with_lease_named(name).start(cluster.plane.folder());

    for name in ["killed.one", "killed.one", "killed.two"] {
        let operator = start(name);
        leads(&operator).await;
        operator.signal(Signal::SIGKILL);
    }
}

#[tokio::test]
async fn default_lease_is_released_although_the_renamed_one_is_not() {
    const RENAMED: &str = "site.failing";
    let cluster = breakable().await;
    let leases = cluster.leases().await;
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    let setup = Setup::new(&cluster.kubeconfig(proxy.url())).with_rare_renewals().with_lease_named(RENAMED);
    let operator = setup.start(cluster.plane.folder());
    leads(&operator).await;

    let failure = Response::failure(StatusCode::INTERNAL_SERVER_ERROR, "Fault", "of the test");
    proxy.answer(Matcher::path(RENAMED), failure, usize::MAX);
    assert!(operator.stop().await.success());

    assert!(holder(&leases.get(RENAMED).await.unwrap()).is_some());
    assert_eq!(holder(&cluster.leader().await), None);
}

#[tokio::test]
async fn stopped_leader_leaves_the_lease_of_its_successor_alone() {
    let cluster = breakable().await;
    let operator = cluster.operator().with_rare_renewals().start(cluster.plane.folder());
    leads(&operator).await;

    let takeover = Patch::Merge(json!({"spec": {"holderIdentity": "successor"}}));
    cluster.leases().await.patch(LEADER, &PatchParams::default(), &takeover).await.unwrap();
    assert!(operator.stop().await.success());

    assert_eq!(holder(&cluster.leader().await).as_deref(), Some("successor"));
}

async fn all_active(bench: &Bench, bindings: &[HatBinding]) {
    for binding in bindings {
        bench.phase(binding, Phase::Active).await;
    }
}

async fn statuses(bench: &Bench, bindings: &[HatBinding]) -> Vec<(Option<Phase>, Option<i64>)> {
    let mut statuses = Vec::new();
    for binding in bindings {
        let status = bench.bindings().get(&binding.name_any()).await.unwrap().status;
        statuses.push((status.as_ref().map(|status| status.phase), status.map(|status| status.transitions)));
    }
    statuses
}

#[tokio::test]
async fn stopped_leader_releases_its_lease() {
    let cluster = breakable().await;
    let setup = cluster.operator();
    let first = setup.start(cluster.plane.folder());
    leads(&first).await;
    assert!(first.stop().await.success());
    let lease = cluster.leader().await;
    assert_eq!(lease.spec.unwrap().holder_identity, None);
    let second = setup.start(cluster.plane.folder());
    leads(&second).await;
    let bench = Bench::in_cluster(&cluster).await;
    let binding = bench.ask(&bench.hat(json!({})).await, "ann").await;
    bench.phase(&binding, Phase::Active).await;
    bench.release(&binding).await;
    gone(&bench.bindings(), &binding.name_any()).await;
}

#[tokio::test]
async fn new_leader_with_stale_watches_lists_everything_first() {
    let cluster = breakable().await;
    for cooldown in [6, 30, 150] {
        if Box::pin(takes_over_with_stale_watches(&cluster, cooldown)).await {
            return;
        }
        cluster.forget_leader().await;
    }
    panic!("each cooldown ended before the hat was taken");
}

/// A request waits for its cooldown, and the follower does not hear that somebody else takes the hat. Returns `false` if the machine was too
/// slow to arrange that within the cooldown.
async fn takes_over_with_stale_watches(cluster: &Cluster, cooldown: u32) -> bool {
    let bench = Bench::in_cluster(cluster).await;
    let hat = bench.hat(json!({"maxWearers": 1, "throttles": {"cooldownSeconds": cooldown}})).await;
    let first = cluster.operator().start(cluster.plane.folder());
    leads(&first).await;
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    let second = Setup::new(&cluster.kubeconfig(proxy.url())).start(cluster.plane.folder());
    second.ready().await;
    let worn = bench.ask(&hat, "ann").await;
    bench.phase(&worn, Phase::Active).await;
    bench.release(&worn).await;
    gone(&bench.bindings(), &worn.name_any()).await;
    let waiting = bench.ask(&hat, "ann").await;
    let is_held = |binding: &HatBinding, rule: &str| held(binding).is_some_and(|(reason, _)| reason == rule);
    let decided = |binding: &HatBinding| phase_of(binding).is_worn() || is_held(binding, "MaxWearers");
    tokio::select! {
        () = second.reaches("hatrack_operator_held{reason=\"Cooldown\"}", 1.0) => {}
        _ = bench.phase(&waiting, Phase::Active) => return false,
    }
    // From now on, the follower receives no events on its open watches, as after a silently lost connection. New requests work.
    proxy.stale_watches();
    proxy.restore().unwrap();
    let unheard = bench.ask(&hat, "bob").await;
    if phase_of(&bench.until(&unheard, "a decision", decided).await) != Phase::Active {
        return false;
    }
    assert!(first.stop().await.success());
    leads(&second).await;
    let waiting = bench.until(&waiting, "the end of the cooldown", decided).await;
    assert_eq!(phase_of(&waiting), Phase::Pending, "somebody else wears the hat");
    assert_eq!(bench.reasons(&waiting).await, [] as [String; 0]);
    assert_eq!(bench.reasons(&unheard).await, ["Admitted"]);
    true
}

/// Number of devices: fewer than requests.
const DEVICES: usize = 12;

#[tokio::test]
async fn disconnected_leader_is_replaced_without_duplicate_records_or_devices() {
    let cluster = breakable().await;
    let proxy = FaultProxy::start(&cluster.plane, &cluster.identity()).unwrap();
    cluster.policy(&json!({"nodeGraceSeconds": 600})).await;
    for (fault, words) in [("cut", "is cut off"), ("stall", "is answered nothing")] {
        let bench = Bench::in_cluster(&cluster).await;
        let model = unique("model");
        let devices: Vec<_> = (0..DEVICES).map(|number| gpu(&format!("gpu-{number}"), &model, "24Gi")).collect();
        let machine = Machine::join(&bench.admin, json!(devices)).await;
        let wanted = json!([{"name": "gpu", "class": "gpu", "count": 1,
            "selectors": [format!("device.attributes.model == '{model}'")]}]);
        let hat = bench.hat(json!({"requirements": {"devices": wanted}})).await;
        cluster.forget_leader().await;
        let (first, second) = leader_and_paused_follower(&cluster, Setup::new(&cluster.kubeconfig(proxy.url()))).await;
        let before = first.metric(RECORDS).await;
        let (bindings, ()) = tokio::join!(ask_many(&bench, &hat), async {
            first.reaches(RECORDS, before + 3.0).await;
            // Requests without an answer may have been carried out.
            if fault == "cut" {
                proxy.cut().await;
            } else {
                proxy.stall();
            }
            second.signal(Signal::SIGCONT);
        });
        timed(&format!("a leader {words}, another leads"), leads(&second)).await;
        all_settled(&bench, &bindings).await;
        proxy.restore().unwrap();
        first.says("another operator leads").await;
        first.ready().await;
        check_unique(&bench, &hat, &bindings, &machine.name).await;
    }
    cluster.without_delays().await;
}

/// Waits until each request is granted or waits for a device.
async fn all_settled(bench: &Bench, bindings: &[HatBinding]) {
    let is_settled = |binding: &HatBinding| {
        phase_of(binding) == Phase::Active || held(binding).is_some_and(|(reason, _)| reason == "Unschedulable")
    };
    for binding in bindings {
        bench.until(binding, "worn or held", is_settled).await;
    }
}

/// Checks that each device has one wearer, each transition one record, and each wearer one role binding.
async fn check_unique(bench: &Bench, hat: &str, bindings: &[HatBinding], node: &str) {
    let mut given = BTreeSet::new();
    let mut authorized = BTreeSet::new();
    for binding in bindings {
        let reasons = bench.reasons(binding).await;
        let status = bench.bindings().get(&binding.name_any()).await.unwrap().status.unwrap();
        if status.phase == Phase::Active {
            assert_eq!((reasons, status.node_name.as_deref()), (vec!["Admitted".to_owned()], Some(node)));
            assert!(status.devices.iter().all(|device| given.insert(device.clone())), "twice: {:?}", status.devices);
            authorized.insert(hat_role_name(hat, &binding.uid().unwrap()));
        } else {
            assert_eq!(reasons, [] as [String; 0]);
        }
    }
    assert_eq!(given.len(), DEVICES);
    let roles: Api<RoleBinding> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let same = async {
        loop {
            let list = roles.list(&ListParams::default()).await.unwrap();
            if list.iter().map(ResourceExt::name_any).collect::<BTreeSet<_>>() == authorized {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    soon("a role binding for each wearer", same).await;
}

#[tokio::test]
async fn killed_follower_has_no_effect() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let hat = bench.hat(json!({})).await;
    let setup = cluster.operator();
    let first = setup.start(cluster.plane.folder());
    leads(&first).await;
    let second = setup.start(cluster.plane.folder());
    second.ready().await;
    assert!(second.metric(LEADS).await < 1.0, "one leads");
    let leader = cluster.leader().await.spec.unwrap();
    let before = first.metric(RECORDS).await;
    let (bindings, ()) = tokio::join!(ask_many(&bench, &hat), async {
        first.reaches(RECORDS, before + 5.0).await;
        second.signal(Signal::SIGKILL);
    });
    timed("a follower was killed, all are Active", all_active(&bench, &bindings)).await;
    for binding in &bindings {
        assert_eq!(bench.reasons(binding).await, ["Admitted"]);
    }
    let still = cluster.leader().await.spec.unwrap();
    assert_eq!((still.holder_identity, still.lease_transitions), (leader.holder_identity, leader.lease_transitions));
    assert_eq!(first.count("this operator no longer leads"), 0);
    assert!(first.stop().await.success(), "it gives its lease back");
}
