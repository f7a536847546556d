//! The operator as a pod, by docs/operator.md.

use serde_json::json;

use crate::lab::{CRASHES, Lab};
use crate::{can_run, images};

const DEPLOYMENT: &str = "deployment hatrack-operator -n society-system";

/// Waits for a leader other than `former`, and returns its pod.
fn leader(lab: &Lab, former: &str) -> String {
    let pod = |holder: &str| holder.split('_').next().unwrap().to_owned();
    let lease = "kubectl get lease hatrack.operator -n society-system -o 'jsonpath={.spec.holderIdentity}'";
    pod(&lab.until(lease, |holder| !holder.is_empty() && pod(holder) != former))
}

/// A service account requests the hat `observer`, and gets its permissions.
fn observer_is_granted(lab: &Lab, account: &str) {
    lab.run(&format!("kubectl create serviceaccount {account}"));
    let may_list = format!("kubectl auth can-i list pods --as system:serviceaccount:default:{account}");
    assert_eq!(lab.run(&format!("! {may_list}")), "no");
    let id = format!("spiffe://cluster.local/ns/default/sa/{account}");
    lab.create(&json!({
        "apiVersion": "society.zeta.io/v1alpha1",
        "kind": "HatBinding",
        "metadata": {"name": account},
        "spec": {"hat": "observer", "wearer": {"spiffeID": id, "serviceAccountRef": {"name": account}}},
    }));
    lab.sees(&format!("hatbinding {account}"), ".status.phase", "Active");
    lab.until(&may_list, |answer| answer == "yes");
}

#[tokio::test]
async fn operator_pods_lead_grant_hats_and_take_over() {
    if !can_run() {
        return;
    }
    let lab = Lab::start().await;
    images::import_hatrack(&lab.cluster).await;
    lab.install();
    lab.sees(DEPLOYMENT, ".status.readyReplicas", "2");
    let first = leader(&lab, "");
    let metrics = format!(
        "kubectl get --raw /api/v1/namespaces/society-system/pods/{first}:9471/proxy/metrics | grep -v '^#' | grep lead"
    );
    lab.until(&metrics, |lines| lines.lines().any(|line| line == "hatrack_operator_leads 1"));
    observer_is_granted(&lab, "ada");

    lab.run(&format!("kubectl delete pod {first} -n society-system"));
    leader(&lab, &first);
    observer_is_granted(&lab, "bob");
    lab.sees(DEPLOYMENT, ".status.readyReplicas", "2");
    assert_eq!(lab.run(CRASHES), "");
}
