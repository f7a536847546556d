//! Decides whether a peer may use a hat now, and where its service is. Peers read these texts, so none names a node or another wearer.

use std::net::IpAddr;
use std::time::Duration;

use hatrack_api::cluster_node::WornState;
use hatrack_api::hat_binding::{Phase, VerdictAction, condition};
use hatrack_api::{ClusterNode, HatBinding};
use hatrack_client::Decoded;
use hatrack_hats::supervision::current_verdict;
use hatrack_hats::throttles::Rule;
use hatrack_ops::key::PublicKey;
use jiff::Timestamp;

use super::state::State;

pub const NO_PEER: &str = "your key is not that of a peer any more";

#[derive(Debug, PartialEq)]
pub enum Access {
    Waiting(String),
    Active { service: Service, left: Duration },
    Ended(&'static str),
}

#[derive(Debug, PartialEq)]
pub struct Service {
    pub node: String,
    pub port: u16,
}

impl Access {
    /// It does not wait for the operator to end a hat, because that may be away.
    pub fn of(state: &State, key: PublicKey, uid: &str, now: Timestamp) -> Self {
        let waiting = |why: &str| Self::Waiting(why.to_owned());
        let Some(peer) = state.peer(key) else { return Self::Ended(NO_PEER) };
        let binding = match state.binding(peer, uid) {
            Some(Decoded::Whole(binding)) if binding.metadata.deletion_timestamp.is_none() => binding,
            Some(Decoded::Unreadable(_)) => return waiting("the lender cannot read the request"),
            _ => return Self::Ended("it was released"),
        };
        if !peer.hats.contains(&binding.spec.hat) {
            return Self::Ended("it is not lent to you any more");
        }
        let port = state.lent(peer, &binding.spec.hat).and_then(|hat| hat.spec.port?.try_into().ok());
        let status = binding.status.clone().unwrap_or_default();
        let left = status.expires_at.map(|end| Duration::try_from(end.0.duration_since(now)).unwrap_or_default());
        let verdict = current_verdict(binding, now).verdict.map(|verdict| verdict.action);
        match (status.phase, verdict, left, status.node_name) {
            (Phase::Revoked, ..) | (_, Some(VerdictAction::Revoke), ..) => Self::Ended("the lender has revoked it"),
            (Phase::Expired | Phase::Released, ..) | (_, _, Some(Duration::ZERO), _) => Self::Ended("its term is over"),
            (Phase::Probation, ..) | (_, Some(VerdictAction::Probation), ..) => waiting("it is on probation"),
            (Phase::Warmup, ..) => waiting("it is in its warmup"),
            (Phase::Pending, ..) => why_held(binding),
            (Phase::Active, _, Some(left), Some(node)) => match port {
                Some(port) => Self::Active { service: Service { node, port }, left },
                // The term continues if the hat comes back.
                None => waiting("the hat is missing, or has no port"),
            },
            (Phase::Active, ..) => Self::Ended("it was granted without a term or a node"),
        }
    }
}

fn why_held(binding: &HatBinding) -> Access {
    let mut conditions = binding.status.iter().flat_map(|status| &status.conditions);
    let held = conditions.find(|found| found.type_ == condition::ADMITTED && found.status == "False");
    let Some(held) = held else { return Access::Waiting("the scheduler has not decided yet".to_owned()) };
    let why = match Rule::ALL.into_iter().find(|rule| rule.reason() == held.reason) {
        Some(Rule::Succession) => return Access::Ended("a term has ended while you waited, so you have to ask again"),
        Some(Rule::MaxWearers) => "somebody else wears it",
        Some(Rule::Cooldown) => "the cooldown after your last term is not over",
        Some(Rule::Verdict) => "it is on probation",
        Some(Rule::Quorum) => "it needs co-signers at the lender",
        Some(Rule::Unschedulable) => "no machine is free for it",
        _ => return Access::Waiting(format!("the lender's rule {} holds it", held.reason)),
    };
    Access::Waiting(why.to_owned())
}

/// Whether the port belongs to this binding. Until its node says so, the service of the previous wearer may still listen there.
pub fn is_running(node: &ClusterNode, uid: &str, has_the_port: impl Fn(&str) -> bool) -> Result<(), &'static str> {
    let status = node.status.as_ref();
    let assigned = status.and_then(|status| status.hats.as_deref()).unwrap_or_default();
    let worn = status.and_then(|status| status.worn.as_deref()).unwrap_or_default();
    let state = |uid: &str| worn.iter().find(|hat| hat.binding == uid).map(|hat| hat.state);
    let mut others = assigned.iter().filter(|hat| has_the_port(&hat.name) && hat.binding != uid);
    let is_alone = others.all(|hat| state(&hat.binding) == Some(WornState::Stopped));
    match state(uid) {
        Some(WornState::Running) if is_alone => Ok(()),
        Some(WornState::Running) => Err("another service on the hat's machine has its port: tell the lender"),
        Some(WornState::Failed) => Err("the hat's service has failed: tell the lender"),
        _ => Err("the hat's machine has not started it"),
    }
}

/// A node writes these itself, and must not lead a peer to what only the lender's own machine reaches.
pub fn reported_addresses(node: &ClusterNode) -> Vec<IpAddr> {
    let is_remote = |address: &IpAddr| {
        let is_link_local = match address {
            IpAddr::V4(address) => address.is_link_local(),
            IpAddr::V6(address) => address.is_unicast_link_local(),
        };
        !(is_link_local || address.is_loopback() || address.is_unspecified() || address.is_multicast())
    };
    let texts = node.status.iter().flat_map(|status| &status.identity).flat_map(|identity| &identity.addresses);
    texts.filter_map(|text| Some(text.parse::<IpAddr>().ok()?.to_canonical())).filter(is_remote).collect()
}

#[cfg(test)]
mod tests {
    use hatrack_ops::key::PrivateKey;
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::account::Peer;

    const NOW: &str = "2026-01-01T00:00:00Z";

    /// The access of `garage`, with one field of its Active binding changed.
    fn access(part: &str, field: &str, value: Value) -> Access {
        let key = PrivateKey::from_seed(&[1; 32]).unwrap().public();
        let mut binding = json!({"metadata": {"name": "garage.llm", "uid": "u"},
            "spec": {"hat": "llm", "wearer": {"spiffeID": "spiffe://a/garage"}},
            "status": {"phase": "Active", "nodeName": "gpu-1", "expiresAt": "2026-01-01T00:01:00Z"}});
        binding[part][field] = value;
        let hat = |name| from_value(json!({"metadata": {"name": name}, "spec": {"port": 8080}})).unwrap();
        let state = State {
            at: tokio::time::Instant::now(),
            peers: vec![Peer {
                key: Some(key),
                hats: ["llm", "gone"].map(str::to_owned).into(),
                ..Peer::named("garage")
            }],
            bindings: vec![serde_json::from_str(&binding.to_string()).unwrap()],
            hats: vec![hat("llm"), hat("private")],
        };
        Access::of(&state, key, "u", NOW.parse().unwrap())
    }

    #[test]
    fn only_an_active_binding_of_the_peer_within_its_term_has_access() {
        let service = Service { node: "gpu-1".to_owned(), port: 8080 };
        assert_eq!(access("status", "transitions", json!(2)), Access::Active { service, left: Duration::from_mins(1) });
        let verdict = |action| json!([{"by": "spiffe://a/lead", "action": action, "at": NOW}]);
        for (part, field, value, expected) in [
            ("metadata", "name", json!("garage-2.llm"), "Ended(\"it was released"),
            ("metadata", "uid", json!("later"), "Ended(\"it was released"),
            ("metadata", "deletionTimestamp", json!(NOW), "Ended(\"it was released"),
            ("spec", "hat", json!("private"), "Ended(\"it is not lent"),
            ("spec", "hat", json!("gone"), "Waiting(\"the hat is missing"),
            ("spec", "verdicts", verdict("Revoke"), "Ended(\"the lender has revoked"),
            ("spec", "verdicts", verdict("Probation"), "Waiting(\"it is on probation"),
            ("spec", "verdicts", verdict("Banish"), "Waiting(\"the lender cannot read"),
            ("status", "expiresAt", json!(NOW), "Ended(\"its term is over"),
            ("status", "expiresAt", Value::Null, "Ended(\"it was granted without a term"),
            ("status", "phase", json!("Warmup"), "Waiting("),
            ("status", "phase", json!("Pending"), "Waiting("),
        ] {
            let found = format!("{:?}", access(part, field, value));
            assert!(found.starts_with(expected), "{field}: {found}");
        }
    }

    fn node(status: &Value) -> ClusterNode {
        from_value(json!({"metadata": {}, "spec": {"class": "worker"}, "status": status})).unwrap()
    }

    #[test]
    fn the_service_of_the_previous_wearer_is_not_reached() {
        for (own, previous, is_open) in [
            ("Running", "Stopped", true),
            ("Running", "Stopping", false),
            ("Starting", "Stopped", false),
            ("Failed", "Stopped", false),
        ] {
            let hats = ["u", "old"].map(|uid| json!({"binding": uid, "name": "llm", "wearer": "w", "phase": "Active"}));
            let worn = [("u", own), ("old", previous)];
            let worn = worn.map(|(uid, state)| json!({"binding": uid, "state": state, "since": NOW}));
            assert_eq!(
                is_running(&node(&json!({"hats": hats, "worn": worn})), "u", |hat| hat == "llm").is_ok(),
                is_open,
                "{own} {previous}"
            );
        }
    }

    #[test]
    fn another_hat_is_in_the_way_only_with_the_same_port() {
        let names = ["llm", "chat"];
        let hats = names.map(|name| json!({"binding": name, "name": name, "wearer": "w", "phase": "Active"}));
        let worn = names.map(|name| json!({"binding": name, "state": "Running", "since": NOW}));
        let node = node(&json!({"hats": hats, "worn": worn}));
        assert_eq!(is_running(&node, "llm", |hat| hat == "llm"), Ok(()));
        assert!(is_running(&node, "llm", |_| true).unwrap_err().contains("has its port"));
    }

    #[test]
    fn a_node_cannot_lead_a_peer_to_loopback_or_a_link_local_address() {
        let all =
            ["127.0.0.2", "::1", "::ffff:127.0.0.1", "0.0.0.0", "169.254.0.7", "fe80::1", "localhost", "10.0.0.7"];
        let node = node(&json!({"identity": {"hostname": "a", "addresses": all}}));
        assert_eq!(reported_addresses(&node), [IpAddr::from([10, 0, 0, 7])]);
    }
}
