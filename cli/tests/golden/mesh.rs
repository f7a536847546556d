//! Machines behind a radio.

use serde_json::json;

use crate::assert_golden;
use crate::golden::transcript::Session;

#[test]
fn report_by_radio_is_shown_for_three_periods() {
    let mut session = Session::new();
    for (name, status, reason, mut report) in [
        ("shed-1", "Unknown", "NoLease", json!({"gpus": "0/0", "phones": "0/0", "accelerators": "1/1"})),
        ("shed-2", "Unknown", "NoLease", json!({"findings": "unit: \u{1b}[2Jcamera\nhas failed"})),
        ("unplugged", "Unknown", "LeaseSilent", json!({})),
        ("wired", "True", "LeaseRenewed", json!({"gpus": "9/9", "findings": "stale"})),
    ] {
        (report["heardAt"], report["periodSeconds"]) = (json!("2026-02-03T11:48:00Z"), json!(1800));
        let ready = json!({"type": "Ready", "status": status, "reason": reason, "message": "", "lastTransitionTime": "2026-02-03T11:00:00Z"});
        let node = json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "ClusterNode", "metadata": {"name": name},
            "spec": {"class": "pi-ai-hat"}, "status": {"mesh": report, "conditions": [ready]}});
        session.file(&format!("lab/clusternodes/{name}.yaml"), &node.to_string());
    }
    session
        .run("nodes --cluster lab")
        .advance("77m")
        .run("nodes --cluster lab")
        .advance("1m")
        .run("nodes --cluster lab");
    assert_golden!("mesh", session);
}
