//! `restrictRelease`: who may take off the hat of another. Other tests change the shared HatPolicy, so these have control planes of their own.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use hatrack_admission_tests::caller::{Caller, NAMESPACE, binding};
use hatrack_admission_tests::{Response, eventually};
use hatrack_api::HatBinding;
use hatrack_testbed::{ControlPlane, unique};
use kube::api::{Api, DeleteParams, ListParams};
use serde_json::{Value, json};

use crate::order::plane_with;

const REFUSED: &str = "that takes the verb supervise on it (restrictRelease in HatPolicy default)";

async fn requested(administrator: &Caller, hat: &str, wearer: &str) -> Value {
    let request = binding(hat, wearer);
    administrator.create(&request).await.is_allowed();
    request
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap()
}

fn lost_owner() -> Value {
    let owner =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "8c595fba-808d-4ac6-9f6e-dc488d38e0f5"});
    json!({"metadata": {"ownerReferences": [owner]}})
}

#[tokio::test]
async fn person_takes_off_the_hat_of_another_only_with_supervise_or_assign() {
    let plane = plane_with(&["."]).await;
    let (administrator, hat) = (Caller::administrator(&plane).await, unique("hat"));
    let (ada, bob, stranger) =
        (Caller::person(&plane).await, Caller::person(&plane).await, Caller::stranger(&plane).await);
    for (verb, hat) in [("cosign", hat.as_str()), ("wear", &hat), ("supervise", "another")] {
        bob.may(verb, hat).await;
    }
    let worn = requested(&administrator, &hat, &ada.spiffe_id).await;
    for other in [&bob, &stranger] {
        other.delete(&worn).await.is_forbidden(REFUSED);
        let bindings: Api<HatBinding> = Api::namespaced(other.client.clone(), NAMESPACE);
        let of_hat = ListParams::default().fields(&format!("spec.hat={hat}"));
        Response::of(bindings.delete_collection(&DeleteParams::default(), &of_hat).await).is_forbidden(REFUSED);
        other.merge(&worn, lost_owner()).await.is_forbidden(REFUSED);
        other.merge(&worn, json!({"metadata": {"finalizers": ["example.org/a"]}})).await.is_forbidden(REFUSED);
    }
    bob.merge(&worn, json!({"spec": {"cosignedBy": [{"spiffeID": bob.spiffe_id}]}})).await.is_allowed();
    ada.delete(&worn).await.is_allowed();
    for (verb, caller) in [("supervise", &bob), ("assign", &stranger)] {
        caller.may(verb, &hat).await;
        caller.delete(&requested(&administrator, &hat, &ada.spiffe_id).await).await.is_allowed();
    }
    let (other, operator) = (unique("hat"), Caller::operator(&plane).await);
    let ended = requested(&administrator, &other, &ada.spiffe_id).await;
    operator.merge_status(&ended, json!({"phase": "Active"})).await.is_allowed();
    bob.delete(&ended).await.is_forbidden(REFUSED);
    operator.merge_status(&ended, json!({"phase": "Expired"})).await.is_allowed();
    bob.delete(&ended).await.is_allowed();
    controllers_and_the_deletion_of_a_namespace_take_hats_off(&plane).await;
}

async fn controllers_and_the_deletion_of_a_namespace_take_hats_off(plane: &ControlPlane) {
    let (administrator, ada) = (Caller::administrator(plane).await, "spiffe://cluster.local/people/ada");
    let controllers =
        [Caller::operator(plane).await, Caller::account(plane).await, Caller::namespace_controller(plane).await];
    for controller in controllers {
        controller.delete(&requested(&administrator, "observer", ada).await).await.is_allowed();
    }
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": unique("team")}});
    administrator.create(&namespace).await.is_allowed();
    let bindings: Api<HatBinding> = Api::namespaced(administrator.admin.clone(), name(&namespace));
    let [owned, other] = [(); 2].map(|()| {
        let mut request = binding("observer", ada);
        request["metadata"]["namespace"] = json!(name(&namespace));
        request
    });
    let is_gone = async |request| bindings.get_opt(name(request)).await.unwrap().is_none().then_some(());
    administrator.create(&owned).await.is_allowed();
    administrator.create(&other).await.is_allowed();
    administrator.merge(&owned, lost_owner()).await.is_allowed();
    eventually("the garbage collector deletes the binding", async || is_gone(&owned).await).await;
    administrator.delete(&namespace).await.is_allowed();
    eventually("the binding goes with its namespace", async || is_gone(&other).await).await;
}

#[tokio::test]
async fn release_is_restricted_by_the_spec_and_else_only_in_a_new_cluster() {
    let plane = plane_with(&["."]).await;
    let (administrator, operator) = (Caller::administrator(&plane).await, Caller::operator(&plane).await);
    let bob = Caller::stranger(&plane).await;
    let policy =
        json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "HatPolicy", "metadata": {"name": "default"}});
    let worn = requested(&administrator, "observer", "spiffe://cluster.local/people/ada").await;
    let bindings: Api<HatBinding> = Api::namespaced(bob.client.clone(), NAMESPACE);
    let becomes = async |is_restricted: bool| {
        eventually("the policy has the setting", async || {
            match Response::of(bindings.delete(name(&worn), &DeleteParams::default().dry_run()).await) {
                Response::Allowed => !is_restricted,
                Response::Refused { message, .. } => is_restricted && message.contains(REFUSED),
            }
            .then_some(())
        })
        .await;
    };
    // Each step changes the answer, so none passes by the state before it.
    becomes(true).await;
    operator.merge_status(&policy, json!({"activeHats": 0})).await.is_allowed();
    becomes(false).await;
    administrator.merge(&policy, json!({"spec": {"restrictRelease": true}})).await.is_allowed();
    becomes(true).await;
    operator.merge_status(&policy, json!({"restrictReleaseByDefault": true})).await.is_allowed();
    administrator.merge(&policy, json!({"spec": {"restrictRelease": false}})).await.is_allowed();
    becomes(false).await;
    // Unlike a merge patch, this stores the null.
    let null =
        serde_json::from_value(json!([{"op": "replace", "path": "/spec/restrictRelease", "value": null}])).unwrap();
    let policies = Api::<hatrack_api::HatPolicy>::all(administrator.client.clone());
    policies.patch("default", &kube::api::PatchParams::default(), &kube::api::Patch::Json::<()>(null)).await.unwrap();
    becomes(true).await;
    let limits = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": "hatrack-limits"}});
    administrator.delete(&limits).await.is_allowed();
    eventually("the HatPolicy is deleted", async || {
        matches!(administrator.delete(&policy).await, Response::Allowed).then_some(())
    })
    .await;
    becomes(false).await;
}
