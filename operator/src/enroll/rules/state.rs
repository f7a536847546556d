//! Rules about the state of the cluster.

use hatrack_api::ClusterNode;
use hatrack_api::cluster_node::{condition, ready};

use super::content::{AuthorizedBy, Claim};
use super::reasons::{Denial, WaitReason};
use crate::enroll::request::quoted;

/// The decision about a CertificateSigningRequest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CsrDecision {
    Approve {
        /// Whether the machine was never admitted before. It gets its access first.
        is_first: bool,
    },
    Deny(Denial),
    Wait(WaitReason),
}

/// The state of the cluster when a request is decided.
#[derive(Debug)]
pub struct ClusterFacts<'a> {
    /// The ClusterNode of the requested name.
    pub node: Option<&'a ClusterNode>,
    /// Whether the ClusterRoleBinding of the node exists.
    pub has_access: bool,
    /// Whether the ClusterRole of the node exists.
    pub has_role: bool,
    /// Name of another node that is Ready and has the same hardware id.
    pub alive_as: Option<&'a str>,
    /// Hardware id of another machine that got a certificate with the same token.
    pub token_used_by: Option<&'a str>,
    /// Why the operator grants no authority at the moment, if it does not.
    pub fence_problem: Option<&'a str>,
}

/// Decides about a request with valid content.
pub fn decide(claim: &Claim, facts: &ClusterFacts<'_>) -> CsrDecision {
    match denial(claim, facts) {
        Some(denial) => CsrDecision::Deny(denial),
        None => match facts.fence_problem {
            Some(problem) => CsrDecision::Wait(WaitReason::Fence(problem.to_owned())),
            None => CsrDecision::Approve { is_first: !was_admitted(facts) },
        },
    }
}

fn denial(claim: &Claim, facts: &ClusterFacts<'_>) -> Option<Denial> {
    let name = || claim.node.clone();
    let is_renewal = claim.authorized_by == AuthorizedBy::Certificate;
    let pinned = facts.node.and_then(|node| node.spec.hardware_id.as_deref()).filter(|id| !id.is_empty());
    if let Some(node) = facts.node {
        if node.spec.revoked == Some(true) {
            return Some(Denial::Revoked(name()));
        }
        // A class grants no permissions, so a difference does not prevent a renewal. The condition AsExpected reports it.
        if node.spec.class != claim.class && !is_renewal {
            let (configured, known) = (claim.class.to_string(), node.spec.class.to_string());
            return Some(Denial::AnotherClass { node: name(), configured, known });
        }
    } else if is_renewal {
        return Some(Denial::Removed(name()));
    }
    if let Some(pinned) = pinned.filter(|pinned| *pinned != claim.hardware_id) {
        let (pinned, claimed) = (pinned.to_owned(), claim.hardware_id.clone());
        return Some(Denial::AnotherMachine { node: name(), pinned, claimed });
    }
    if !facts.has_access && (was_admitted(facts) || is_renewal) {
        return Some(Denial::NoAccess(name()));
    }
    // Boards of some makers share a hardware id. A machine that is already pinned keeps its name.
    if let Some(other) = facts.alive_as.filter(|_| pinned.is_none()) {
        return Some(Denial::HeldElsewhere { hardware_id: claim.hardware_id.clone(), other: other.to_owned() });
    }
    let is_by_token = claim.authorized_by == AuthorizedBy::Token;
    facts.token_used_by.filter(|_| is_by_token).map(|machine| Denial::UsedToken(quoted(machine)))
}

/// Whether a machine was admitted under this name before. A pinned hardware id does not show that, because a person may have set it. The machine
/// can erase its own entries in the ClusterNode, so two other signs count too: the operator has seen its Lease, or its ClusterRole exists
/// without the binding. The role is created after the binding, and `hatrack node remove` deletes it.
fn was_admitted(facts: &ClusterFacts<'_>) -> bool {
    let Some(node) = facts.node else { return false };
    let status = node.status.as_ref();
    let is_registered = status.is_some_and(|status| status.identity.is_some() || status.system.is_some());
    let conditions = status.and_then(|status| status.conditions.as_deref()).unwrap_or_default();
    let ready = conditions.iter().find(|condition| condition.type_ == condition::READY);
    let was_alive = ready.is_some_and(|ready| ready.reason != ready::NO_LEASE);
    is_registered || was_alive || (facts.has_role && !facts.has_access)
}

#[cfg(test)]
mod tests {
    use hatrack_api::cluster_node::Class;
    use serde_json::{Value, json};

    use super::*;

    const ALL: [AuthorizedBy; 3] = [AuthorizedBy::Token, AuthorizedBy::Kubelet, AuthorizedBy::Certificate];

    fn claim(authorized_by: AuthorizedBy) -> Claim {
        Claim { node: "gpu-1".to_owned(), class: Class::GpuWorker, hardware_id: "A1".to_owned(), authorized_by }
    }

    fn node(spec: &Value, is_registered: bool) -> ClusterNode {
        let status = if is_registered { json!({"identity": {"hostname": "gpu-1"}}) } else { json!({"conditions": []}) };
        let mut whole = json!({"class": "gpu-worker"});
        whole.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
        serde_json::from_value(json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "ClusterNode",
            "metadata": {"name": "gpu-1"}, "spec": whole, "status": status}))
        .unwrap()
    }

    /// A cluster that does not know the machine.
    const NEW: ClusterFacts<'static> = ClusterFacts {
        node: None,
        has_access: false,
        has_role: false,
        alive_as: None,
        token_used_by: None,
        fence_problem: None,
    };

    #[track_caller]
    fn denied(by: AuthorizedBy, facts: &ClusterFacts<'_>, reason: &str, text: &str) {
        match decide(&claim(by), facts) {
            CsrDecision::Deny(denial) => {
                assert_eq!(denial.reason(), reason);
                assert!(denial.to_string().contains(text), "{denial}");
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn new_machine_is_approved_as_first() {
        let first = CsrDecision::Approve { is_first: true };
        for by in [AuthorizedBy::Token, AuthorizedBy::Kubelet] {
            assert_eq!(decide(&claim(by), &NEW), first);
            // An operator was stopped between access and approval.
            assert_eq!(decide(&claim(by), &ClusterFacts { has_access: true, ..NEW }), first);
        }
        // GitOps may have created the object, even with its hardware id, and the operator may have added `Ready`.
        for spec in [json!({}), json!({"hardwareID": ""}), json!({"hardwareID": "A1"})] {
            let declared = node(&spec, false);
            let facts = ClusterFacts { node: Some(&declared), ..NEW };
            assert_eq!(decide(&claim(AuthorizedBy::Token), &facts), first);
        }
        let known = node(&json!({"hardwareID": "A1"}), true);
        let facts = ClusterFacts { node: Some(&known), has_access: true, ..NEW };
        for by in ALL {
            assert_eq!(decide(&claim(by), &facts), CsrDecision::Approve { is_first: false });
        }
    }

    #[test]
    fn revoked_machine_is_denied() {
        let revoked = node(&json!({"hardwareID": "A1", "revoked": true}), true);
        for has_access in [true, false] {
            let facts = ClusterFacts { node: Some(&revoked), has_access, ..NEW };
            for by in ALL {
                denied(by, &facts, "Revoked", "gpu-1 is revoked: it gets no certificate");
            }
        }
    }

    #[test]
    fn machine_with_another_hardware_id_is_denied() {
        let known = node(&json!({"hardwareID": "B2"}), true);
        let text = "gpu-1 is machine B2, but this is machine A1: choose another name, or let this machine take the name with \
            `hatrack node repin gpu-1`";
        for by in ALL {
            denied(by, &ClusterFacts { node: Some(&known), has_access: true, ..NEW }, "AnotherMachine", text);
        }
        let repinned = node(&json!({}), true);
        let facts = ClusterFacts { node: Some(&repinned), has_access: true, ..NEW };
        assert_eq!(decide(&claim(AuthorizedBy::Token), &facts), CsrDecision::Approve { is_first: false });
    }

    #[test]
    fn removed_access_is_not_restored() {
        let known = node(&json!({"hardwareID": "A1"}), true);
        let text = "(there is no ClusterRoleBinding hatrack:node:gpu-1): to admit it again, run `hatrack node remove gpu-1` and give it a \
            new token";
        for by in ALL {
            denied(by, &ClusterFacts { node: Some(&known), ..NEW }, "NoAccess", text);
        }
        let declared = node(&json!({}), false);
        let facts = ClusterFacts { node: Some(&declared), ..NEW };
        denied(AuthorizedBy::Certificate, &facts, "NoAccess", "the access of gpu-1 was removed");
    }

    #[test]
    fn report_by_radio_is_no_earlier_admission() {
        let mut heard = node(&json!({}), false);
        let ready = json!({"type": "Ready", "status": "Unknown", "reason": ready::NO_LEASE, "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"});
        let report = json!({"heardAt": "2026-01-01T00:00:00Z", "periodSeconds": 1800, "gpus": "1/1"});
        heard.status = serde_json::from_value(json!({"mesh": report, "conditions": [ready]})).unwrap();
        let facts = ClusterFacts { node: Some(&heard), ..NEW };
        assert_eq!(decide(&claim(AuthorizedBy::Token), &facts), CsrDecision::Approve { is_first: true });
    }

    #[test]
    fn machine_that_erases_its_status_still_counts_as_admitted() {
        let mut silent = node(&json!({"hardwareID": "A1"}), false);
        let with_ready = |reason: &str| {
            let ready = json!({"type": "Ready", "status": "Unknown", "reason": reason, "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"});
            serde_json::from_value(json!({"conditions": [ready]})).unwrap()
        };
        for reason in [ready::LEASE_RENEWED, ready::LEASE_SILENT, ready::FENCED] {
            silent.status = with_ready(reason);
            let facts = ClusterFacts { node: Some(&silent), ..NEW };
            denied(AuthorizedBy::Token, &facts, "NoAccess", "`hatrack node remove gpu-1`");
        }
        // The machine never renewed a Lease, and a person deleted the binding but not the role.
        for status in [with_ready(ready::NO_LEASE), None] {
            silent.status = status;
            let facts = ClusterFacts { node: Some(&silent), has_role: true, ..NEW };
            denied(AuthorizedBy::Kubelet, &facts, "NoAccess", "`hatrack node remove gpu-1`");
            let first = CsrDecision::Approve { is_first: true };
            let interrupted = ClusterFacts { has_access: true, ..facts };
            assert_eq!(decide(&claim(AuthorizedBy::Kubelet), &interrupted), first, "an operator was stopped half-way");
            let declared = ClusterFacts { has_role: false, ..facts };
            assert_eq!(decide(&claim(AuthorizedBy::Kubelet), &declared), first, "GitOps created the ClusterNode");
        }
    }

    #[test]
    fn removed_machine_cannot_renew_its_certificate() {
        for has_access in [true, false] {
            let facts = ClusterFacts { has_access, ..NEW };
            denied(AuthorizedBy::Certificate, &facts, "Removed", "to register it again, give it a token");
        }
    }

    #[test]
    fn another_class_than_the_cluster_node_is_denied_except_for_renewals() {
        let known = node(&json!({"hardwareID": "A1", "class": "worker"}), true);
        let facts = ClusterFacts { node: Some(&known), has_access: true, ..NEW };
        let text = "the machine is configured as gpu-worker, but ClusterNode gpu-1 says worker";
        denied(AuthorizedBy::Token, &facts, "AnotherClass", text);
        denied(AuthorizedBy::Kubelet, &facts, "AnotherClass", text);
        assert_eq!(decide(&claim(AuthorizedBy::Certificate), &facts), CsrDecision::Approve { is_first: false });
    }

    #[test]
    fn machine_that_is_ready_under_another_name_is_denied() {
        let facts = ClusterFacts { alive_as: Some("gpu-7"), ..NEW };
        let text = "this machine (A1) is already registered as gpu-7, which is Ready";
        denied(AuthorizedBy::Token, &facts, "HeldElsewhere", text);
        let known = node(&json!({"hardwareID": "A1"}), true);
        let facts = ClusterFacts { node: Some(&known), has_access: true, alive_as: Some("gpu-7"), ..NEW };
        assert_eq!(decide(&claim(AuthorizedBy::Certificate), &facts), CsrDecision::Approve { is_first: false });
    }

    #[test]
    fn token_of_another_machine_is_denied() {
        let used = ClusterFacts { token_used_by: Some("B2"), ..NEW };
        denied(AuthorizedBy::Token, &used, "UsedToken", "the token was already used by machine B2");
        assert_eq!(decide(&claim(AuthorizedBy::Kubelet), &used), CsrDecision::Approve { is_first: true });
    }

    #[test]
    fn valid_request_waits_while_the_fence_does_not_work() {
        let facts = ClusterFacts { fence_problem: Some("the fence was not tested yet"), ..NEW };
        let waiting = CsrDecision::Wait(WaitReason::Fence("the fence was not tested yet".to_owned()));
        assert_eq!(decide(&claim(AuthorizedBy::Token), &facts), waiting);
        // An invalid request is denied at once.
        let revoked = node(&json!({"revoked": true}), true);
        denied(AuthorizedBy::Token, &ClusterFacts { node: Some(&revoked), ..facts }, "Revoked", "gpu-1 is revoked");
    }
}
