//! Agents, memories, signals and proposals: each sentence of their policies and schemas refuses a case.

#![allow(
    clippy::unwrap_used,
    clippy::needless_pass_by_value,
    reason = "a test fails by panicking; JSON is written in place"
)]

use hatrack_admission_tests::caller::{Caller, NAMESPACE, with_spec};
use hatrack_admission_tests::installed;
use hatrack_api::GROUP;
use hatrack_testbed::unique;
use serde_json::{Value, json};

const CLAIMS: &str = "persistentvolumeclaims";

fn object(kind: &str, spec: Value) -> Value {
    json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": kind, "metadata": {"name": unique("case"), "namespace": NAMESPACE}, "spec": spec})
}

fn name(account: &Caller) -> &str {
    account.user.rsplit(':').next().unwrap()
}

fn template(image: &str) -> Value {
    json!({"template": {"spec": {"containers": [{"name": "a", "image": image}]}}})
}

fn lost_owner() -> Value {
    json!({"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"}]}})
}

#[tokio::test]
async fn author_of_an_agent_needs_each_permission_on_its_deployment() {
    let plane = installed().await;
    let (author, other) = (Caller::stranger(&plane).await, Caller::stranger(&plane).await);
    let (agent, elsewhere) = (object("Agent", template("a")), object("Agent", json!({})));
    other.create(&elsewhere).await.is_allowed();
    other.merge(&elsewhere, json!({"spec": template("a")})).await.is_forbidden("to create its Deployment");
    other.merge(&elsewhere, json!({"spec": {"memory": "a"}})).await.is_refused(422, "need spec.template");
    other.delete(&elsewhere).await.is_allowed();
    for verb in ["create", "patch"] {
        author.create(&agent).await.is_forbidden(&format!("permission to {verb} its Deployment"));
        author.may_all(verb, "apps", "deployments").await;
    }
    author.create(&agent).await.is_allowed();
    other.merge(&agent, json!({"spec": template("b")})).await.is_forbidden("to create its Deployment");
    other.merge(&agent, json!({"metadata": {"labels": {"a": "b"}}})).await.is_allowed();
    author.merge(&agent, json!({"spec": {"template": null}})).await.is_forbidden("to delete its Deployment");
    author.merge(&agent, lost_owner()).await.is_forbidden("to delete its Deployment");
    author.delete(&agent).await.is_forbidden("to delete its Deployment");
    author.may_all("delete", "apps", "deployments").await;
    author.delete(&agent).await.is_allowed();
}

#[tokio::test]
async fn agent_writes_its_health_and_nothing_else() {
    let plane = installed().await;
    let (itself, admin, controller) =
        (Caller::account(&plane).await, Caller::administrator(&plane).await, Caller::workload_controller(&plane).await);
    let mut agent = object("Agent", json!({"umwelt": "narrow"}));
    agent["metadata"]["name"] = json!("a.b");
    admin.create(&agent).await.is_refused(422, "must be a DNS label");
    agent["metadata"]["name"] = json!(name(&itself));
    controller.create(&agent).await.is_forbidden("may write only statuses");
    admin.create(&agent).await.is_allowed();
    itself.merge(&agent, json!({"spec": {"umwelt": null}})).await.is_forbidden("its own Agent");
    itself.delete(&agent).await.is_forbidden("its own Agent");
    let health =
        |at: &str| json!({"health": {"state": "Ok", "checkedAt": at, "periodSeconds": 60, "latencyMillis": 1}});
    for other in [&admin, &controller] {
        other
            .merge_status(&agent, health("2026-01-01T00:00:00Z"))
            .await
            .is_forbidden("only the agent's service account");
    }
    itself.merge_status(&agent, health("2026-01-01T00:00:00Z")).await.is_allowed();
    for unreadable in ["9999-12-31T23:59:59Z", "2026-02-30T00:00:00Z", "2026-01-01T25:00:00Z"] {
        itself.merge_status(&agent, health(unreadable)).await.is_refused(422, "checkedAt");
    }
    let workload = json!({"workload": {"state": "Running", "message": "", "observedGeneration": 1}});
    itself.merge_status(&agent, workload.clone()).await.is_forbidden("only the workload controller");
    controller.merge_status(&agent, workload).await.is_allowed();
}

#[tokio::test]
async fn author_of_a_memory_needs_each_permission_on_its_claim() {
    let plane = installed().await;
    let (author, admin, controller) = (
        Caller::stranger(&plane).await,
        Caller::administrator(&plane).await,
        Caller::workload_controller(&plane).await,
    );
    let memory = object("Memory", json!({"owner": "a", "size": "1Gi"}));
    controller.create(&memory).await.is_forbidden("may write only statuses");
    for verb in ["create", "patch"] {
        author.create(&memory).await.is_forbidden(&format!("permission to {verb} its PersistentVolumeClaim"));
        author.may_all(verb, "", CLAIMS).await;
    }
    author.create(&memory).await.is_allowed();
    for (spec, code, message) in [
        (json!({"retention": "Delete"}), 403, "permission to delete"),
        (json!({"retention": "Compost"}), 403, "permission to delete"),
        (json!({"owner": "b"}), 422, "spec.owner is immutable"),
        (json!({"storageClass": "b"}), 422, "spec.storageClass is immutable"),
        (json!({"size": "900Mi"}), 422, "can only grow"),
        (json!({"compostDays": 3}), 422, "needs the retention Compost"),
    ] {
        author.merge(&memory, json!({"spec": spec})).await.is_refused(code, message);
    }
    let status = json!({"phase": "Owned", "observedGeneration": 1});
    admin.merge_status(&memory, status.clone()).await.is_forbidden("only the workload controller");
    controller.merge_status(&memory, status).await.is_allowed();
    admin.merge(&memory, json!({"spec": {"retention": "Delete", "size": "2Gi"}})).await.is_allowed();
    author.merge(&memory, lost_owner()).await.is_forbidden("permission to delete");
    author.delete(&memory).await.is_forbidden("permission to delete");
    admin.delete(&memory).await.is_allowed();
}

#[tokio::test]
async fn workload_controller_writes_only_its_own_objects() {
    let plane = installed().await;
    let (admin, controller) = (Caller::administrator(&plane).await, Caller::workload_controller(&plane).await);
    controller.may_all("*", "apps", "deployments").await;
    let (name, ours) = (unique("agent"), json!({"app.kubernetes.io/managed-by": "hatrack-workloads"}));
    let deployment = |namespace: &str, labels: &Value, account: &str| {
        let pod = json!({"serviceAccountName": account, "containers": [{"name": "a", "image": "a"}]});
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "namespace": namespace, "labels": labels},
            "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": {"metadata": {"labels": {"a": "b"}}, "spec": pod}}})
    };
    let optional =
        ["society-runs", "society-store", "society-builds", "society-registry", "society-peers", "society-enrollment"];
    for name in optional {
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        // Another test may have created it.
        _ = Caller::administrator(&plane).await.create(&namespace).await;
    }
    for system in ["kube-system", "society-system"].into_iter().chain(optional) {
        controller.create(&deployment(system, &ours, &name)).await.is_forbidden("in a system namespace");
    }
    controller.create(&deployment(NAMESPACE, &ours, "other")).await.is_forbidden("service account of the same name");
    let (foreign, label) = (deployment(NAMESPACE, &json!({}), &name), json!({"metadata": {"labels": ours}}));
    controller.create(&foreign).await.is_forbidden("only objects with its label");
    admin.create(&foreign).await.is_allowed();
    controller.merge(&foreign, label.clone()).await.is_forbidden("only objects with its label");
    controller.delete(&foreign).await.is_forbidden("only objects with its label");
    admin.merge(&foreign, label).await.is_allowed();
    controller.delete(&foreign).await.is_allowed();
}

#[tokio::test]
async fn signal_has_its_author_as_source_and_never_changes() {
    let plane = installed().await;
    let (account, person) = (Caller::account(&plane).await, Caller::person(&plane).await);
    let signal = |source: &str| object("Pheromone", json!({"type": "WARNING", "source": source}));
    for (author, other, source) in [
        (&account, &person, name(&account)),
        (&account, &person, &account.spiffe_id),
        (&person, &account, &person.spiffe_id),
    ] {
        let signal = signal(source);
        other.create(&signal).await.is_forbidden("may signal only in its own name");
        author.create(&signal).await.is_allowed();
        author.merge(&signal, json!({"spec": {"initialIntensity": 0.5}})).await.is_refused(422, "immutable");
    }
    let mut abroad = signal(name(&account));
    abroad["metadata"]["namespace"] = json!("kube-public");
    account.create(&abroad).await.is_forbidden("may signal only in its own name");
    for (field, value) in [
        ("payload", json!("x".repeat(1025))),
        ("type", json!("a")),
        ("halfLifeMinutes", json!(0)),
        ("emittedAt", json!("9999-12-31T23:59:59Z")),
    ] {
        account.create(&with_spec(signal(name(&account)), &json!({field: value}))).await.is_refused(422, field);
    }
}

fn proposal(proposer: &str) -> Value {
    let target =
        json!({"apiVersion": "apps/v1", "resource": "deployments", "namespace": NAMESPACE, "name": "web", "uid": "1"});
    object("Proposal", json!({"proposer": proposer, "target": target, "action": "Patch", "patch": "{}"}))
}

#[tokio::test]
async fn proposal_has_its_author_as_proposer_and_a_permitted_target() {
    let plane = installed().await;
    let agent = Caller::account(&plane).await;
    let target =
        |version: &str, resource: &str| json!({"target": {"apiVersion": version, "resource": resource, "name": "a"}});
    for (spec, code, message) in [
        (json!({"proposer": "another"}), 403, "may propose only in its own name"),
        (
            json!({"target": {"apiVersion": "v1", "resource": "pods", "name": "a", "namespace": "b"}}),
            403,
            "in the namespace of the proposal",
        ),
        (json!({"target": {"apiVersion": "v1", "resource": "pods", "name": "../secrets/a"}}), 422, "target.name"),
        (target("v1", "pods/exec"), 422, "target.resource"),
        (target("v1", "secrets"), 403, "a Secret cannot be a target"),
        (target("v1", "watch"), 403, "must be a resource"),
        (target("rbac.authorization.k8s.io/v1", "roles"), 403, "depends on who writes it"),
        (target("society.zeta.io/v1alpha1", "proposals"), 403, "depends on who writes it"),
        (json!({"autoMerge": true}), 403, "requires the verb propose"),
        (
            json!({"reviews": [{"by": "spiffe://cluster.local/people/a", "decision": "Approve"}]}),
            403,
            "only its own review",
        ),
        (json!({"patch": ""}), 422, "needs spec.patch"),
        (
            json!({"action": "Delete", "patch": "", "target": target("v1", "pods")["target"]}),
            422,
            "needs spec.target.uid",
        ),
    ] {
        agent.create(&with_spec(proposal(name(&agent)), &spec)).await.is_refused(code, message);
    }
    let operator = Caller::operator_in_a_pod(&plane).await;
    operator.create(&proposal(&operator.spiffe_id)).await.is_forbidden("may propose only in its own name");
    agent.may_all("propose", "apps", "deployments").await;
    agent.create(&with_spec(proposal(name(&agent)), &json!({"autoMerge": true}))).await.is_allowed();
    let stored = proposal(&agent.spiffe_id);
    agent.create(&stored).await.is_allowed();
    let changes = json!({"proposer": "a", "target": {"uid": null}, "action": "Delete", "patch": "[]", "autoMerge": true, "rationale": "a", "ttlSeconds": 5});
    for (field, value) in changes.as_object().unwrap() {
        agent.merge(&stored, json!({"spec": {field: value}})).await.is_refused(422, "only spec.reviews");
    }
    agent.merge(&stored, json!({"spec": {"target": {"namespace": null}}})).await.is_refused(422, "only spec.reviews");
    agent.delete(&stored).await.is_allowed();
}

#[tokio::test]
async fn reviewer_is_another_who_may_make_the_change() {
    let plane = installed().await;
    let (agent, ada, stranger) =
        (Caller::account(&plane).await, Caller::person(&plane).await, Caller::stranger(&plane).await);
    let patch = proposal(name(&agent));
    let delete = with_spec(proposal(&agent.spiffe_id), &json!({"action": "Delete", "patch": ""}));
    let review =
        |by: &Caller, decision: &str| json!({"spec": {"reviews": [{"by": by.spiffe_id, "decision": decision}]}});
    for (proposal, verb) in [(&patch, "patch"), (&delete, "delete")] {
        agent.create(proposal).await.is_allowed();
        stranger.merge(proposal, review(&stranger, "Approve")).await.is_forbidden("has no SPIFFE id");
        agent.merge(proposal, review(&ada, "Approve")).await.is_forbidden("only its own review");
        agent.merge(proposal, review(&agent, "Approve")).await.is_forbidden("may not review its own proposal");
        ada.merge(proposal, review(&ada, "Reject")).await.is_forbidden("to make the change itself");
        ada.may_all(verb, "apps", "deployments").await;
        ada.merge(proposal, review(&ada, "Reject")).await.is_allowed();
        agent.merge(proposal, review(&ada, "Approve")).await.is_refused(422, "a review is immutable");
        agent.merge(proposal, json!({"spec": {"reviews": null}})).await.is_refused(422, "append-only");
    }
}

#[tokio::test]
async fn only_the_operator_approves_and_only_an_applier_reports() {
    let plane = installed().await;
    let (agent, admin, operator) =
        (Caller::account(&plane).await, Caller::administrator(&plane).await, Caller::operator(&plane).await);
    let stored = proposal(name(&agent));
    agent.create(&stored).await.is_allowed();
    let approved = json!({"phase": "Approved", "risk": 1, "message": "a", "counted": true, "observedGeneration": 2, "approvedAt": "2026-01-01T00:00:00Z"});
    admin.merge_status(&stored, approved.clone()).await.is_forbidden("only the operator");
    let pending = json!({"phase": "Pending", "risk": 70, "message": "", "counted": false, "observedGeneration": 1});
    operator.merge_status(&stored, pending).await.is_allowed();
    for (field, value) in approved.as_object().unwrap() {
        admin.merge_status(&stored, json!({field: value})).await.is_forbidden("only the operator");
    }
    let result = |by: &Caller| json!({"result": {"by": by.user, "applied": true, "message": ""}});
    admin.merge_status(&stored, result(&admin)).await.is_forbidden("only an approved proposal");
    operator.merge_status(&stored, approved).await.is_allowed();
    agent.merge_status(&stored, result(&agent)).await.is_forbidden("requires the verb apply");
    agent.may_all("apply", GROUP, "proposals").await;
    agent.merge_status(&stored, result(&admin)).await.is_forbidden("must be the user name");
    agent.merge_status(&stored, result(&agent)).await.is_allowed();
    admin.merge_status(&stored, result(&admin)).await.is_forbidden("only once");
    admin.merge_status(&stored, json!({"result": null})).await.is_forbidden("only once");
    admin.delete(&stored).await.is_forbidden("within a day of its approval");
    operator.merge_status(&stored, json!({"counted": false})).await.is_allowed();
    admin.delete(&stored).await.is_allowed();
}
