//! The operator binds only people with `grantAuthority`, and only an administrator sets that.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use hatrack_admission_tests::caller::Caller;
use hatrack_admission_tests::{Response, eventually, installed};
use hatrack_api::access::{self, FOR_PEOPLE};
use hatrack_testbed::{ControlPlane, unique};
use serde_json::{Value, json};

use crate::operator_fence::{account, bound, grant, grant_name, operators};
use crate::order::{manifests, plane_with};

const UNLISTED: &str = "the operator may bind only people with grantAuthority";
const OTHERWISE: &str = "the operator grants hats to service accounts alone";

fn subject(kind: &str, name: &str) -> Value {
    json!({"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": name})
}

/// A role binding with the label for people, for a `Role` or a `ClusterRole`.
fn for_people(role: &str, subjects: &[Value]) -> Value {
    let name = grant_name();
    let mut binding = grant(&format!("{role}Binding"), &name, &bound(role, &name, &account()));
    binding["metadata"]["labels"][FOR_PEOPLE.0] = json!(FOR_PEOPLE.1);
    binding["subjects"] = json!(subjects);
    binding
}

fn entry(user: &str, flag: bool) -> Value {
    json!({"user": user, "spiffeID": "spiffe://cluster.local/people/".to_owned() + &user.replace(':', "-"), "grantAuthority": flag})
}

fn policy() -> Value {
    json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "HatPolicy", "metadata": {"name": "default"}})
}

/// Waits until the operator may bind this user, and returns the binding.
async fn bound_soon(operator: &Caller, user: &str) -> Value {
    let binding = for_people("Role", &[subject("User", user)]);
    eventually("the fence knows the person", async || {
        matches!(operator.create(&binding).await, Response::Allowed).then_some(())
    })
    .await;
    binding
}

#[tokio::test]
async fn operator_binds_only_people_with_authority_and_no_group() {
    let plane = installed().await;
    let (without, with) = (Caller::person(&plane).await, Caller::stranger(&plane).await);
    with.known_as(&entry(&with.user, true)).await.is_allowed();
    let listed = subject("User", &with.user);
    for operator in operators(&plane).await {
        let existing = bound_soon(&operator, &with.user).await;
        for role in ["Role", "ClusterRole"] {
            operator.create(&for_people(role, std::slice::from_ref(&listed))).await.is_allowed();
            for other in [without.user.as_str(), "nobody", "system:anonymous", "society:operator"] {
                operator
                    .create(&for_people(role, &[listed.clone(), subject("User", other)]))
                    .await
                    .is_forbidden(UNLISTED);
            }
            for group in [with.user.as_str(), "system:authenticated"] {
                operator
                    .create(&for_people(role, &[listed.clone(), subject("Group", group)]))
                    .await
                    .is_forbidden(OTHERWISE);
            }
            let mut mislabelled = for_people(role, &[subject("User", "nobody")]);
            mislabelled["metadata"]["labels"][FOR_PEOPLE.0] = json!("other");
            operator.create(&mislabelled).await.is_forbidden(OTHERWISE);
        }
        let applied = for_people("Role", &[subject("User", "nobody")]);
        operator.apply(&applied, &applied).await.is_forbidden(UNLISTED);
        for added in [subject("User", "nobody"), subject("Group", &with.user)] {
            operator.merge(&existing, json!({"subjects": [listed, added]})).await.is_forbidden(OTHERWISE);
        }
        operator.merge(&existing, json!({"metadata": {"labels": {"society.zeta.io/hat": "a"}}})).await.is_allowed();
    }
    with.known_as(&entry(&with.user, false)).await.is_allowed();
    let operator = Caller::operator(&plane).await;
    eventually("the fence refuses the person", async || {
        match operator.create(&for_people("Role", std::slice::from_ref(&listed))).await {
            Response::Allowed => None,
            refused @ Response::Refused { .. } => Some(refused),
        }
    })
    .await
    .is_forbidden(UNLISTED);
}

/// A service account with the rules of policy-admin, as a wearer has them, or an attacker with the operator's credentials.
async fn policy_admin(plane: &ControlPlane) -> Caller {
    let user = format!("system:serviceaccount:default:{}", unique("wearer"));
    let identity = plane.client_certificate(&user, &[], std::time::Duration::from_hours(1)).unwrap();
    let (client, admin) = (plane.client_for(&identity).await.unwrap(), plane.admin().await.unwrap());
    let caller = Caller { user, spiffe_id: String::new(), client, admin };
    caller.may_all("patch", "society.zeta.io", "hatpolicies").await;
    caller
}

#[tokio::test]
async fn no_hat_and_no_operator_extends_the_list_of_people_with_authority() {
    let plane = plane_with(&["."]).await;
    let (wearer, administrator) = (policy_admin(&plane).await, Caller::administrator(&plane).await);
    let list = |entries: &[Value]| json!({"spec": {"identities": entries}});
    let (ann, bob) = (entry("ann", true), entry("bob", false));
    administrator.merge(&policy(), list(&[ann.clone(), bob.clone()])).await.is_allowed();
    let as_ann = |user: &str, flag: bool| json!({"user": user, "spiffeID": ann["spiffeID"], "grantAuthority": flag});
    let moved = json!({"user": "ann", "spiffeID": "spiffe://cluster.local/people/eve", "grantAuthority": true});
    let [by_certificate, in_a_pod] = operators(&plane).await;
    for caller in [&wearer, &by_certificate, &in_a_pod] {
        for (entries, user) in [
            (vec![ann.clone(), entry("bob", true)], "bob"),
            (vec![ann.clone(), entry("eve", true)], "eve"),
            (vec![as_ann("eve", true)], "eve"),
            (vec![ann.clone(), as_ann("eve", false)], "eve"),
            (vec![moved.clone()], "ann"),
        ] {
            caller.merge(&policy(), list(&entries)).await.is_forbidden(&format!("may not give authority to {user}"));
        }
    }
    wearer.merge(&policy(), list(&[entry("cy", false), ann.clone()])).await.is_allowed();
    wearer.merge(&policy(), list(&[entry("ann", false)])).await.is_allowed();

    // The longest list stays within the budget of the expressions.
    let all = |prefix: &str| (0..256).map(|number| entry(&format!("{prefix}{number}"), true)).collect::<Vec<_>>();
    for prefix in ["a", "b"] {
        administrator.merge(&policy(), list(&all(&prefix.repeat(200)))).await.is_allowed();
    }
    wearer.merge(&policy(), json!({"spec": {"nodeGraceSeconds": 60}})).await.is_allowed();
    bound_soon(&by_certificate, &format!("{}255", "b".repeat(200))).await;
}

#[tokio::test]
async fn missing_policy_stops_only_new_grants_to_people() {
    let plane = plane_with(&["namespace.yaml", "crds", "hats/policy.yaml"]).await;
    plane.install(&manifests("policies/operator-fence.yaml")).await.unwrap();
    let (operator, administrator) = (Caller::operator(&plane).await, Caller::administrator(&plane).await);
    // Without limits.yaml, system users can be listed and the policy can be deleted.
    let systems = ["system:anonymous", "system:serviceaccount:default:ci", "society:node:gpu-1"];
    let entries: Vec<Value> = systems.into_iter().chain(["ann"]).map(|user| entry(user, true)).collect();
    administrator.merge(&policy(), json!({"spec": {"identities": entries}})).await.is_allowed();
    let existing = bound_soon(&operator, "ann").await;
    for user in systems {
        operator.create(&for_people("Role", &[subject("User", user)])).await.is_forbidden(UNLISTED);
    }
    administrator.merge(&existing, json!({"metadata": {"finalizers": ["example.org/a"]}})).await.is_allowed();
    administrator.delete(&policy()).await.is_allowed();
    let refused = eventually("people are refused", async || {
        match operator.create(&for_people("Role", &[subject("User", "ann")])).await {
            Response::Allowed => None,
            refused @ Response::Refused { .. } => Some(refused),
        }
    });
    refused.await.is_refused(422, "no params found");
    let name = grant_name();
    operator.create(&grant("RoleBinding", &name, &bound("Role", &name, &account()))).await.is_allowed();
    operator.create(&serde_json::to_value(access::node("gpu-1").1).unwrap()).await.is_allowed();
    // Released operators test the fence with this request.
    let everybody = bound("Role", &name, &subject("Group", "system:authenticated"));
    operator.create(&grant("RoleBinding", &name, &everybody)).await.is_forbidden(OTHERWISE);
    operator.delete(&existing).await.is_allowed();
    operator.merge(&existing, json!({"metadata": {"finalizers": []}, "subjects": []})).await.is_allowed();
    operator.delete(&existing).await.is_refused(404, "not found");
}
