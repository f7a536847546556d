//! Announcements of records as Events, as log lines and on NATS.

use std::collections::BTreeSet;
use std::path::Path;

use async_nats::jetstream::{self, stream::RetentionPolicy};
use futures::StreamExt;
use hatrack_api::hat_binding::Phase;
use hatrack_api::{HatBinding, HatSwap, SYSTEM_NAMESPACE};
use hatrack_testbed::{Program, soon};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::events::v1::Event;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tokio::time::{Duration, sleep};

use crate::cluster::{Bench, Cluster, breakable, held};
use crate::nats::{NatsServer, SUBJECT};
use crate::refusal::Refusal;

/// An operator that saves its checkpoint quickly and sends records to this server.
fn operator(cluster: &Cluster, nats: Option<&NatsServer>) -> Program {
    let mut setup = cluster.operator();
    let server = nats.map(|nats| format!("[nats]\nurl = \"{}\"\ntimeout = \"500ms\"\n", nats.url()));
    setup.tables = format!("[announce]\nremember = \"20ms\"\n{}", server.unwrap_or_default());
    setup.start(cluster.plane.folder())
}

/// An operator that uses a server with TLS and trusts this CA.
fn operator_with_ca(cluster: &Cluster, nats: &NatsServer, authority: &Path) -> Program {
    let mut setup = cluster.operator();
    setup.tables = format!(
        "[announce]\nremember = \"20ms\"\n[nats]\nurl = \"{}\"\ncertificate-authority = \"{}\"\n",
        nats.url(),
        authority.display()
    );
    setup.start(cluster.plane.folder())
}

/// Names of all records of this tenant.
async fn records(bench: &Bench) -> BTreeSet<String> {
    let all = bench.swaps().list(&ListParams::default()).await.unwrap();
    let is_ours = |swap: &&HatSwap| swap.spec.binding_ref.as_ref().is_some_and(|of| of.namespace == bench.namespace);
    all.items.iter().filter(is_ours).map(ResourceExt::name_any).collect()
}

/// Waits until the stream has exactly one message for each record of this tenant.
async fn one_message_each(bench: &Bench, nats: &NatsServer) -> Vec<(String, Value)> {
    let caught_up = async {
        loop {
            let messages = Box::pin(nats.messages()).await;
            let ids: BTreeSet<String> = messages.iter().map(|(id, _)| id.clone()).collect();
            assert_eq!(ids.len(), messages.len(), "a record is there twice: {messages:#?}");
            if records(bench).await.is_subset(&ids) {
                return messages;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    soon("a message for each record", caught_up).await
}

/// Puts a hat on and takes it off.
async fn wear_and_release(bench: &Bench, hat: &str, account: &str) -> HatBinding {
    let binding = bench.ask(hat, account).await;
    bench.phase(&binding, Phase::Active).await;
    bench.bindings().delete(&binding.name_any(), &DeleteParams::default()).await.unwrap();
    crate::cluster::gone(&bench.bindings(), &binding.name_any()).await;
    binding
}

#[tokio::test]
async fn each_record_is_one_message_after_crashes_of_server_and_operator() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let mut nats = NatsServer::start(true).await;
    nats.stream().await;
    let first = operator(&cluster, Some(&nats));
    let hat = bench.hat(json!({})).await;
    let binding = wear_and_release(&bench, &hat, "ann").await;
    let messages = one_message_each(&bench, &nats).await;
    let first_record = format!("{}-1", binding.uid().unwrap());
    let (_, tick) = messages.iter().find(|(id, _)| *id == first_record).unwrap();
    let occurred_at = tick["occurredAt"].clone();
    assert_eq!(
        *tick,
        json!({"hat": hat, "wearer": {"spiffeID": bench.spiffe("ann")}, "event": "SwapOn", "reason": "Admitted",
            "occurredAt": occurred_at, "binding": format!("{}/{}", bench.namespace, binding.name_any())})
    );

    // While the server is down, hats continue, and the next leader sends the missed records.
    nats.kill();
    wear_and_release(&bench, &hat, "bob").await;
    first.says("failed to announce records: nats").await;
    cluster.kill(first).await;
    let second = operator(&cluster, Some(&nats));
    wear_and_release(&bench, &hat, "cyd").await;
    nats.start_again().await;
    one_message_each(&bench, &nats).await;

    // Without a checkpoint, all recent records are announced again. The operator reads the stream, because the server has forgotten the ids.
    cluster.kill(second).await;
    let maps: Api<ConfigMap> = Api::namespaced(bench.admin.clone(), SYSTEM_NAMESPACE);
    maps.delete("hatrack-announced", &DeleteParams::default()).await.unwrap();
    let third = operator(&cluster, Some(&nats));
    wear_and_release(&bench, &hat, "dee").await;
    one_message_each(&bench, &nats).await;
    third.reaches("hatrack_operator_announcements_total{way=\"nats\",outcome=\"known\"}", 6.0).await;
    third.reaches("hatrack_operator_announcements_total{way=\"nats\",outcome=\"done\"}", 2.0).await;
}

#[tokio::test]
async fn nats_server_with_an_untrusted_certificate_receives_nothing() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let nats = NatsServer::start_with_tls(&cluster.plane.server_identity().unwrap()).await;
    nats.stream().await;
    let foreign = cluster.plane.folder().join("another-authority.pem");
    let another = rcgen::generate_simple_self_signed(["another authority".to_owned()]).unwrap();
    std::fs::write(&foreign, another.cert.pem()).unwrap();
    let distrustful = operator_with_ca(&cluster, &nats, &foreign);
    let hat = bench.hat(json!({})).await;
    let binding = wear_and_release(&bench, &hat, "ann").await;
    let line = distrustful.says("failed to announce records: nats").await;
    assert!(line["error"].as_str().unwrap().contains("invalid peer certificate: UnknownIssuer"), "{line}");
    assert!(nats.messages().await.is_empty());
    cluster.kill(distrustful).await;
    let _trustful = operator_with_ca(&cluster, &nats, nats.authority());
    let messages = one_message_each(&bench, &nats).await;
    assert!(messages.iter().any(|(id, _)| *id == format!("{}-1", binding.uid().unwrap())));
}

#[tokio::test]
async fn work_queue_is_refused_until_a_stream_replaces_it() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let nats = NatsServer::start(true).await;
    nats.stream_with(RetentionPolicy::WorkQueue).await;
    let operator = operator(&cluster, Some(&nats));
    let hat = bench.hat(json!({})).await;
    wear_and_release(&bench, &hat, "ann").await;
    operator.says("create it again with `--retention limits`").await;
    jetstream::new(nats.client().await).delete_stream("TICKS").await.unwrap();
    operator.says("the stream `TICKS` is gone").await;
    nats.stream().await;
    assert!(!one_message_each(&bench, &nats).await.is_empty());
}

#[tokio::test]
async fn records_do_not_wait_forever_for_a_deleted_stream() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let nats = NatsServer::start(true).await;
    nats.stream().await;
    let mut setup = cluster.operator();
    setup.tables = format!("[nats]\nurl = \"{}\"\nstream-grace = \"100ms\"\n", nats.url());
    let operator = setup.start(cluster.plane.folder());
    let hat = bench.hat(json!({})).await;
    bench.ask(&hat, "ann").await;
    operator.says("sending records to a NATS stream").await;
    jetstream::new(nats.client().await).delete_stream("TICKS").await.unwrap();
    bench.ask(&hat, "bob").await;
    operator.says("no stream holds the subject").await;
}

#[tokio::test]
async fn without_a_stream_subscribers_receive_the_records() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let mut nats = NatsServer::start(false).await;
    let operator = operator(&cluster, Some(&nats));
    let hat = bench.hat(json!({})).await;
    for account in ["ann", "bob"] {
        let listener = nats.client().await;
        let mut heard = listener.subscribe(SUBJECT).await.unwrap();
        listener.flush().await.unwrap();
        let binding = bench.ask(&hat, account).await;
        let wanted = format!("{}-1", binding.uid().unwrap());
        let tick = async {
            while let Some(message) = heard.next().await {
                if message.headers.unwrap().get("Nats-Msg-Id").unwrap().as_str() == wanted {
                    return;
                }
            }
            panic!("the connection ended");
        };
        soon("the tick", tick).await;
        nats.kill();
        nats.start_again().await;
    }
    operator.says("no stream holds the subject").await;
}

/// Puts a hat on and off until a message about it arrives on this subject. Other tests use the same cluster, and so other hats are heard as well.
async fn receive_on(bench: &Bench, nats: &NatsServer, hat: &str, subject: &'static str) {
    let listener = nats.client().await;
    let mut heard = listener.subscribe(subject).await.unwrap();
    listener.flush().await.unwrap();
    let changing = Box::pin(async {
        loop {
            wear_and_release(bench, hat, "ann").await;
        }
    });
    let told = async {
        loop {
            let message = heard.next().await.unwrap();
            if serde_json::from_slice::<Value>(&message.payload).unwrap()["hat"] == hat {
                return;
            }
        }
    };
    let heard = async {
        tokio::select! {
            () = told => {}
            () = changing => panic!("nobody changes hats any more"),
        }
    };
    soon(&format!("a tick on {subject}"), Box::pin(heard)).await;
}

#[tokio::test]
async fn records_are_sent_to_the_subject_in_the_policy() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let nats = NatsServer::start(false).await;
    let _operator = operator(&cluster, Some(&nats));
    let hat = bench.hat(json!({})).await;
    receive_on(&bench, &nats, &hat, SUBJECT).await;
    cluster.policy(&json!({"tickEmit": {"natsSubject": "other.ticks"}})).await;
    receive_on(&bench, &nats, &hat, "other.ticks").await;
    cluster.policy(&json!({"tickEmit": {"natsSubject": SUBJECT}})).await;
    receive_on(&bench, &nats, &hat, SUBJECT).await;
}

async fn events(bench: &Bench) -> Vec<Event> {
    let events: Api<Event> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    events.list(&ListParams::default()).await.unwrap().items
}

/// Waits for the Event of a record.
async fn event(bench: &Bench, record: &str) -> Event {
    let events: Api<Event> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let told = async {
        loop {
            if let Some(event) = events.get_opt(record).await.unwrap() {
                return event;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    soon(&format!("the Event {record}"), told).await
}

fn ticks(operator: &Program, record_of: &str) -> Vec<String> {
    let lines = operator.lines();
    let ours = lines.iter().filter(|line| line["message"] == "hat.tick" && line["binding"] == record_of);
    ours.map(|line| format!("{} {}", line["event"].as_str().unwrap(), line["reason"].as_str().unwrap())).collect()
}

#[tokio::test]
async fn record_is_an_event_and_a_log_line_unless_the_policy_disables_them() {
    let cluster = breakable().await;
    let bench = Bench::in_cluster(&cluster).await;
    let first = operator(&cluster, None);
    let hat = bench.hat(json!({"maxWearers": 1})).await;
    let binding = bench.ask(&hat, "ann").await;
    bench.phase(&binding, Phase::Active).await;
    let second = bench.ask(&hat, "bob").await;
    bench.until(&second, "held", |binding| held(binding).is_some()).await;
    let (uid, waiting) = (binding.uid().unwrap(), second.uid().unwrap());
    let on = event(&bench, &format!("{uid}-1")).await;
    let regarding = on.regarding.unwrap();
    assert_eq!((regarding.kind.as_deref(), regarding.uid), (Some("HatBinding"), Some(uid.clone())));
    assert_eq!(regarding.name, Some(binding.name_any()));
    assert_eq!((on.type_.as_deref(), on.reason.as_deref()), (Some("Normal"), Some("SwapOn")));
    assert!(on.note.as_deref().unwrap().starts_with("Admitted: "), "{:?}", on.note);
    let hold = event(&bench, &format!("{waiting}-0-throttled-maxwearers")).await;
    assert_eq!((hold.type_.as_deref(), hold.reason.as_deref()), (Some("Warning"), Some("Throttled")));
    let line = first.says("hat.tick").await;
    assert_eq!(line["wearer.spiffeID"], bench.spiffe("ann"));
    let place = |binding: &HatBinding| format!("{}/{}", bench.namespace, binding.name_any());
    assert_eq!(ticks(&first, &place(&binding)), ["SwapOn Admitted"]);

    // The next leader announces only what the one before it did not.
    let told = events(&bench).await.len();
    assert!(first.stop().await.success());
    let next = operator(&cluster, None);
    bench.bindings().delete(&binding.name_any(), &DeleteParams::default()).await.unwrap();
    event(&bench, &format!("{uid}-2")).await;
    event(&bench, &format!("{waiting}-1")).await;
    assert_eq!(ticks(&next, &place(&binding)), ["SwapOff Released"]);
    assert_eq!(events(&bench).await.len(), told + 2);

    // Records from the time when a channel was disabled are not announced later.
    let quiet = json!({"tickEmit": {"enableEvents": false, "enableLokiStructuredLogs": false}});
    cluster.policy(&quiet).await;
    let mut silent = wear_and_release(&bench, &bench.hat(json!({})).await, "cyd").await;
    while ticks(&next, &place(&silent)).len() == 2 {
        // The operator did not know the new policy yet.
        silent = wear_and_release(&bench, &bench.hat(json!({})).await, "cyd").await;
    }
    cluster.policy(&json!({"tickEmit": {"enableEvents": true, "enableLokiStructuredLogs": true}})).await;
    let mut loud = wear_and_release(&bench, &bench.hat(json!({})).await, "dee").await;
    while ticks(&next, &place(&loud)).len() < 2 {
        loud = wear_and_release(&bench, &bench.hat(json!({})).await, "dee").await;
    }
    event(&bench, &format!("{}-2", loud.uid().unwrap())).await;
    let of_silent = format!("{}-2", silent.uid().unwrap());
    assert!(events(&bench).await.iter().all(|event| event.name_any() != of_silent), "told though it was switched off");
}

#[tokio::test]
async fn deleted_namespace_does_not_stop_announcements() {
    let (going, operator) = Bench::shared().await;
    let (staying, _) = Bench::shared().await;
    let hat = going.hat(json!({})).await;
    let binding = going.ask(&hat, "ann").await;
    going.phase(&binding, Phase::Active).await;
    let namespaces: Api<k8s_openapi::api::core::v1::Namespace> = Api::all(going.admin.clone());
    namespaces.delete(&going.namespace, &DeleteParams::default()).await.unwrap();
    crate::cluster::gone(&namespaces, &going.namespace).await;
    assert_eq!(going.reasons(&binding).await, ["Admitted", "Released"]);
    let other = staying.ask(&hat, "bob").await;
    event(&staying, &format!("{}-1", other.uid().unwrap())).await;
    let pointless = operator.metric("hatrack_operator_announcements_total{way=\"events\",outcome=\"pointless\"}").await;
    assert!(pointless >= 1.0, "{:#?}", operator.lines());
}

/// Rejects all Events in the tenant's namespace, as an exhausted quota does.
async fn refuse_events(bench: &Bench) -> Refusal {
    let matching = json!({"matchConstraints": {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": bench.namespace}},
        "resourceRules": [{"apiGroups": ["events.k8s.io"], "apiVersions": ["v1"], "resources": ["events"], "operations": ["CREATE"]}],
    }});
    let events: Api<Event> = Api::namespaced(bench.admin.clone(), &bench.namespace);
    let event = json!({"metadata": {"name": "probe"}, "action": "Try", "reason": "Trial", "type": "Normal",
        "eventTime": "2026-01-01T00:00:00.000000Z", "reportingController": "a/b", "reportingInstance": "c",
        "regarding": {"kind": "Namespace", "namespace": bench.namespace, "name": "x"}});
    let event: Event = serde_json::from_value(event).unwrap();
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    let attempt = async || events.create(&dry_run, &event).await;
    Refusal::begins(&bench.admin, ("Forbidden", "exceeded quota"), matching, attempt).await
}

#[tokio::test]
async fn namespace_that_refuses_events_does_not_stop_other_events() {
    let (refusing, operator) = Bench::shared().await;
    let (other, _) = Bench::shared().await;
    refuse_events(&refusing).await;
    let hat = refusing.hat(json!({})).await;
    let silent = refusing.ask(&hat, "ann").await;
    refusing.phase(&silent, Phase::Active).await;
    let told = other.ask(&hat, "bob").await;
    event(&other, &format!("{}-1", told.uid().unwrap())).await;
    operator.says("skipped an Event: its namespace rejects it").await;
    assert!(events(&refusing).await.is_empty());
}
