//! What kube-scheduler would make of a Node for the pod of a run.

use std::collections::BTreeMap;

use hatrack_api::cluster_node::condition::STARTS_PODS;
use hatrack_client::Decoded;
use hatrack_service::untrusted::clean_to;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::ResourceExt;

/// Most characters of the kubelet's message.
const MAX_MESSAGE: usize = 256;

/// The Nodes by name.
pub type Members = BTreeMap<String, Member>;

#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    labels: BTreeMap<String, String>,
    /// Reason and message if it gets no pod.
    obstacle: Option<(&'static str, String)>,
}

impl Member {
    /// A Node that cannot be read is left to kube-scheduler.
    pub fn of(node: Decoded<Node>) -> Self {
        let labels = node.labels().clone();

        Self { labels, obstacle: node.or_rest().ok().as_ref().and_then(obstacle) }
    }

    /// Whether the Node of this name meets one of the terms.
    pub fn matches(&self, name: &str, selector: &NodeSelector) -> bool {
        let meets = |term: &NodeSelectorTerm| {
            let mut labels = term.match_expressions.iter().flatten().peekable();
            let mut fields = term.match_fields.iter().flatten().peekable();

            (labels.peek().is_some() || fields.peek().is_some())
                && labels.all(|wanted| is_met(wanted, self.labels.get(&wanted.key).map(String::as_str)))
                && fields.all(|wanted| is_met(wanted, (wanted.key == "metadata.name").then_some(name)))
        };

        selector.node_selector_terms.iter().any(meets)
    }
}

fn is_met(wanted: &NodeSelectorRequirement, value: Option<&str>) -> bool {
    let values = wanted.values.as_deref().unwrap_or_default();
    let is_listed = values.iter().any(|listed| Some(listed.as_str()) == value);
    let numbers = || value?.parse::<i64>().ok().zip(values.first()?.parse::<i64>().ok());

    match wanted.operator.as_str() {
        "In" => is_listed,
        "NotIn" => !is_listed,
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numbers().is_some_and(|(value, limit)| value > limit),
        "Lt" => numbers().is_some_and(|(value, limit)| value < limit),
        _ => false,
    }
}

/// The pod of a run has only the tolerations that every pod gets, for a Node that stops being Ready.
fn obstacle(node: &Node) -> Option<(&'static str, String)> {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let ready = conditions.find(|condition| condition.type_ == "Ready");
    if ready.is_none_or(|ready| ready.status != "True") {
        let why =
            ready.and_then(|ready| ready.message.as_deref()).map(|why| format!(": {}", clean_to(why, MAX_MESSAGE)));
        return Some(("NodeNotReady", format!("no runs: its Kubernetes Node is not Ready{}", why.unwrap_or_default())));
    }

    let spec = node.spec.as_ref()?;
    if spec.unschedulable == Some(true) {
        return Some(("NodeCordoned", "no runs: its Kubernetes Node is cordoned".to_owned()));
    }

    let taint = spec.taints.iter().flatten().find(|taint| taint.effect != "PreferNoSchedule")?;
    Some(("NodeTainted", format!("no runs: its Kubernetes Node has the taint {}", taint.key)))
}

/// The condition `StartsPods` of a machine with this Node, or without one.
pub fn condition(member: Option<&Member>, known: Option<&Condition>, now: Timestamp) -> Condition {
    let absent = || Some(("NoNode", "no runs: Kubernetes has no Node of this name".to_owned()));
    let obstacle = member.map_or_else(absent, |member| member.obstacle.clone());
    let status = if obstacle.is_none() { "True" } else { "False" };
    let (reason, message) = obstacle.unwrap_or(("NodeReady", String::new()));

    let since = known.filter(|known| known.status == status).map(|known| known.last_transition_time.clone());
    Condition {
        type_: STARTS_PODS.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message,
        last_transition_time: since.unwrap_or(Time(now)),
        observed_generation: None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn member(spec: &Value, ready: &str) -> Member {
        let conditions = json!([{"type": "Ready", "status": ready, "message": "cni plugin not initialized"}]);
        let metadata = json!({"name": "a", "labels": {"zone": "cellar", "disks": "3"}});

        let node = json!({"metadata": metadata, "spec": spec, "status": {"conditions": conditions}});

        Member::of(Decoded::Whole(from_value(node).unwrap()))
    }

    #[test]
    fn each_obstacle_has_its_reason() {
        let tainted = |effect| json!({"taints": [{"key": "node.kubernetes.io/disk-pressure", "effect": effect}]});
        let cases = [
            (Some(member(&json!({}), "True")), "NodeReady"),
            (Some(member(&tainted("PreferNoSchedule"), "True")), "NodeReady"),
            (Some(member(&tainted("NoSchedule"), "True")), "NodeTainted"),
            (Some(member(&tainted("NoExecute"), "True")), "NodeTainted"),
            (Some(member(&json!({"unschedulable": true}), "True")), "NodeCordoned"),
            (Some(member(&json!({"unschedulable": true}), "Unknown")), "NodeNotReady"),
            (None, "NoNode"),
        ];

        for (member, reason) in cases {
            let found = condition(member.as_ref(), None, Timestamp::UNIX_EPOCH);
            assert_eq!((&*found.reason, found.status == "True"), (reason, reason == "NodeReady"));
        }
    }

    #[test]
    fn selectors_match_as_in_kubernetes() {
        let member = member(&json!({}), "True");
        let label = |key, operator, values: &[&str]| json!({"matchExpressions": [{"key": key, "operator": operator, "values": values}]});
        let name = |name| json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [name]}]});
        let matches = |terms: Value| member.matches("a", &from_value(json!({"nodeSelectorTerms": terms})).unwrap());

        let met = [
            label("zone", "In", &["attic", "cellar"]),
            label("rack", "NotIn", &["1"]),
            label("zone", "Exists", &[]),
            label("rack", "DoesNotExist", &[]),
            label("disks", "Gt", &["2"]),
            name("a"),
        ];
        let unmet = [
            label("zone", "In", &["attic"]),
            label("disks", "Lt", &["3"]),
            label("rack", "Exists", &[]),
            name("b"),
            json!({}),
        ];

        assert!(met.iter().all(|term| matches(json!([term]))));
        assert!(!matches(json!(unmet)));
        assert!(matches(json!([unmet[0], met[0]])), "one term is enough");
    }
}
