//! Risk, and the steps of an applier.

use hatrack_api::Proposal;
use hatrack_society::change::{APPLIED, Step, is_outstanding, step};
use hatrack_society::risk::{magnitude, rate_penalty};
use serde_json::{Value, json};

use crate::{DAY, at, object};

pub fn proposal(spec: Value) -> Proposal {
    let target =
        json!({"apiVersion": "apps/v1", "resource": "deployments", "namespace": "lab", "name": "web", "uid": "7"});
    object(json!({"proposer": "scout", "target": target, "action": "Patch"}), spec)
}

#[test]
fn magnitude_is_that_of_the_largest_part() {
    for (patch, of_deployment, of_node) in [
        (r#"{"spec": {"replicas": 10}}"#, 10, 70),
        (r#"{"spec": {"replicas": 11}}"#, 30, 70),
        (r#"{"spec": {"replicas": 0}}"#, 30, 70),
        (r#"{"spec": {"replicas": null}}"#, 30, 70),
        (r#"{"spec": {"unschedulable": true}}"#, 30, 10),
        (r#"{"spec": {"unschedulable": false}}"#, 30, 70),
        (r#"{"spec": {"unschedulable": true, "revoked": true}}"#, 30, 70),
        (r#"{"data": {"a": "b"}}"#, 30, 70),
        (r#"{"spec": {"replicas": 2, "template": {}}}"#, 40, 70),
        (r#"{"spec": {"replicas": 2}, "metadata": {}}"#, 70, 70),
        (r#"{"spec": null}"#, 70, 70),
        ("{}", 70, 70),
    ] {
        let node = json!({"apiVersion": "society.zeta.io/v1alpha1", "resource": "clusternodes", "name": "a"});
        let found = [json!({"patch": patch}), json!({"patch": patch, "target": node})]
            .map(|spec| magnitude(&proposal(spec).spec));
        assert_eq!(found, [Some(of_deployment), Some(of_node)], "{patch}");
    }
    assert_eq!(magnitude(&proposal(json!({"action": "Delete"})).spec), Some(70));
    assert_eq!(magnitude(&proposal(json!({"patch": "[]"})).spec), None);
}

#[test]
fn rate_penalty_grows_with_each_approval_up_to_its_limits() {
    let after = |seconds| [0, 1, 2, 5, 6, 99].map(|count| rate_penalty(&vec![at(0); count], at(seconds)));
    assert_eq!([after(-DAY), after(3599)], [[0, 15, 30, 75, 80, 80]; 2]);
    assert_eq!([after(3600), after(DAY)], [[0, 5, 10, 25, 30, 30], [0; 6]]);
}

#[test]
fn applier_sends_what_was_judged_to_the_target_that_was_meant() {
    let on = |patch: &str, uid: &str| {
        let target = serde_json::from_value(json!({"uid": uid, "resourceVersion": "5"})).unwrap();
        step(&proposal(json!({"patch": patch})), Some(&target))
    };
    let sent = json!({"spec": {"replicas": 2}, "metadata": {"resourceVersion": "5", "annotations": {APPLIED: "1"}}});
    assert_eq!(on(r#"{"spec": {"template": {}}, "spec": {"replicas": 2}}"#, "7"), Step::Patch(sent));
    for (patch, uid, words) in [
        ("{}", "8", "another UID"),
        ("1", "7", "not a JSON object"),
        (r#"{"metadata": 1}"#, "7", "must be a map"),
        (r#"{"metadata": {"annotations": null}}"#, "7", "must be a map"),
        (r#"{"metadata": {"resourceVersion": "4"}}"#, "7", "resourceVersion"),
    ] {
        assert!(matches!(on(patch, uid), Step::Fail(reason) if reason.contains(words)), "{patch}");
    }
    assert!(matches!(step(&proposal(json!({"action": "Delete"})), None), Step::Done(_)));
}

#[test]
fn approval_expires_without_the_operator() {
    let mut approved = proposal(json!({}));
    approved.status.get_or_insert_default().phase = hatrack_api::proposal::ProposalPhase::Approved;
    assert_eq!([DAY - 1, DAY].map(|age| is_outstanding(&approved, at(age))), [true, false]);
}
