//! A cluster with more records than the operator keeps in memory.

use hatrack_api::{HatSwap, SYSTEM_NAMESPACE};
use hatrack_testbed::{Matcher, Response};
use http::{Method, StatusCode};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::Api;
use serde_json::{Value, json};
use tokio::time::Duration;

use crate::cluster::create;
use crate::office::Office;

const TERMS: u32 = 1100;

/// These are 200 days old, and the others 2.
const OLD_TERMS: u32 = 300;

/// The first of the newer terms is that of bob. All old ones were revoked.
async fn write_history(office: &Office) {
    let operator = office.plane.client_certificate("society:operator", &[], Duration::from_hours(1)).unwrap();
    let records = Api::<HatSwap>::namespaced(office.plane.client_for(&operator).await.unwrap(), SYSTEM_NAMESPACE);
    let now = Timestamp::now();

    for term in 0..TERMS {
        let wearer = if term == OLD_TERMS { "bob" } else { "ci" };
        let (days, end) = if term < OLD_TERMS { (200, "Revoked") } else { (2, "Released") };

        for (number, event, reason, phase) in [(1, "SwapOn", "Admitted", "Active"), (2, "SwapOff", end, end)] {
            let at =
                now - SignedDuration::from_hours(24 * days) + SignedDuration::from_secs((2 * term + number).into());
            let spec = json!({"hat": "slow", "wearer": {"spiffeID": format!("spiffe://cluster.local/people/{wearer}")}, "event": event,
                "reason": reason, "occurredAt": at, "outcome": {"phase": phase},
                "bindingRef": {"name": "run", "namespace": "farm", "uid": format!("u{term}")}});
            create(records.clone(), json!({"metadata": {"name": format!("u{term}-{number}")}, "spec": spec})).await;
        }
    }
}

async fn reputation_becomes(office: &Office, percent: &str) {
    office
        .until_printed("admin", "kubectl get hat slow -o jsonpath={.status.reputation}", |text| text == percent)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn evicted_records_count_are_announced_and_expire() {
    let mut office = Office::open().await;
    office.make_hat("slow", &json!({"cooldownSeconds": 10 * 86_400})).await;
    office.change_policy(&json!({"tickEmit": {"enableEvents": false}})).await;
    office.ok("admin", "hatrack person add bob --wear slow -n farm --write-kubeconfig bob").await;
    office.until("admin", "kubectl get configmap hatrack-announced -n society-system", 0).await;

    office.without_operator(write_history).await;
    reputation_becomes(&office, "57").await;
    let announced = "hatrack_operator_announcements_total{way=\"log\",outcome=\"done\"}";
    office.operator.reaches(announced, f64::from(2 * TERMS)).await;

    office.until("bob", "hatrack wear slow --name again", 0).await;
    office.until_printed("bob", "kubectl get hatbinding again -o wide", |text| text.contains("the cooldown")).await;

    // The command line comes to the same answer without a list of the records.
    let proxy = office.proxy();
    let refusal = Response::failure(StatusCode::FORBIDDEN, "Forbidden", "too many");
    proxy.answer(Matcher::new(Method::GET, "/hatswaps?"), refusal, usize::MAX);
    office.assert_output("proxied", "hatrack history --usage", 2, &["too many"]).await;
    for line in ["why again -n farm", "plan", "hats slow"] {
        assert!(
            office.run("proxied", &format!("hatrack {line} -o wide")).await.stdout.contains("the cooldown"),
            "{line}"
        );
    }

    office.ok("proxied", "hatrack hats").await;
    assert!(office.run("proxied", "hatrack hats slow --last-known").await.stdout.contains("Latest records"));

    office.change_policy(&json!({"swapRetentionDays": 100})).await;
    reputation_becomes(&office, "100").await;
    let count =
        |text: &str| text.lines().filter(|name| name.contains("/u")).count() == 2 * (TERMS - OLD_TERMS) as usize;
    office.until_printed("admin", "kubectl get hatswaps -n society-system -o name", count).await;

    // A longer retention does not bring them back.
    office.change_policy(&json!({"swapRetentionDays": 365})).await;
    for (since, is_complete) in [("300d", false), ("99d", true)] {
        let usage = office.run("admin", &format!("hatrack history --usage --since {since} -o json")).await;
        assert_eq!(usage.stdout.parse::<Value>().unwrap()["isComplete"], is_complete);
        assert_eq!(usage.stderr.contains("may be too low"), !is_complete);
    }
}
