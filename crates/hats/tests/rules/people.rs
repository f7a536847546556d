//! Authority of people, and what a new cluster differs in.

use hatrack_api::HatPolicy;
use hatrack_api::access::{AUTHORIZED, FENCE_OUTDATED, NO_SUBJECT};
use hatrack_api::hat_binding::Phase;
use hatrack_hats::authority::{Grant, Grantee};
use hatrack_hats::lapses::lapses;
use hatrack_hats::throttles::Rule;
use hatrack_hats::world::ObjectKey;
use hatrack_hats::{Action, Listed, Uid, World};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};

use crate::authority::{pods, with_account};
use crate::stage::{Stage, spiffe};

const BOB: &str = "spiffe://cluster.local/people/bob";

fn entry(user: &str, spiffe_id: &str, flag: impl Into<Value>) -> Value {
    json!({"user": user, "spiffeID": spiffe_id, "grantAuthority": flag.into()})
}

fn list(stage: &mut Stage, identities: &[Value]) -> Vec<Action> {
    stage.policy(json!({"identities": identities}));
    stage.settle()
}

/// Bob has the authority of a hat in its warmup.
fn worn() -> (Stage, Uid) {
    let mut stage = Stage::new();
    stage.hat("worker", pods(&["get", "create"]));
    let uid = stage.ask_with("worker", "", json!({"wearer": {"spiffeID": BOB}}));
    list(&mut stage, &[entry("ann", "spiffe://cluster.local/people/ann", true), entry("bob", BOB, true)]);
    (stage, uid)
}

fn grantees(stage: &Stage) -> Vec<Grantee> {
    stage.world.grants().filter_map(Grant::grantee).collect()
}

fn users(names: &[&str]) -> Vec<Grantee> {
    vec![Grantee::Users(names.iter().map(|name| (*name).to_owned()).collect())]
}

fn verbs(stage: &Stage) -> Vec<String> {
    stage.world.grants().flat_map(|grant| &grant.rules).flat_map(|rule| rule.verbs.clone()).collect()
}

/// Reason and message of `Authorized`.
fn ungranted(stage: &Stage, uid: &str) -> Option<(String, String)> {
    let condition = stage.status(uid).conditions.into_iter().find(|condition| condition.type_ == AUTHORIZED)?;
    assert_eq!((&*condition.status, stage.status(uid).effective_authority), ("False", None));
    Some((condition.reason, condition.message))
}

#[track_caller]
fn nobody_gets_it(stage: &Stage, uid: &str, reason: &str, remedy: &str) {
    let found = ungranted(stage, uid).unwrap();
    assert!(found.0 == reason && found.1.contains(remedy), "{found:?}");
    assert!(stage.phase(uid).is_worn() && stage.world.grants().all(|grant| grant.binding != uid));
}

#[test]
fn authority_of_a_person_follows_the_phase() {
    let (mut stage, uid) = worn();
    assert_eq!((grantees(&stage), verbs(&stage)), (users(&["bob"]), vec!["get".to_owned()]));
    stage.pass(60);
    stage.settle();
    assert_eq!(verbs(&stage), ["create", "get"]);
    assert!(stage.status(&uid).effective_authority.is_some() && ungranted(&stage, &uid).is_none());
    stage.judge(&uid, "boss", "Probation");
    stage.settle();
    assert_eq!(verbs(&stage), ["get"]);
    stage.delete(&uid);
    stage.settle();
    assert_eq!(grantees(&stage), []);
}

#[test]
fn authority_of_a_person_goes_with_the_flag_the_entry_or_the_policy() {
    let (mut stage, uid) = worn();
    for flag in [Value::Null, json!(false)] {
        list(&mut stage, &[entry("bob", BOB, flag)]);
        nobody_gets_it(&stage, &uid, NO_SUBJECT, "set `grantAuthority: true` for bob");
    }
    // A new message alone is written after a pause.
    stage.pass(60);
    list(&mut stage, &[entry("bob", "spiffe://cluster.local/people/other", true)]);
    nobody_gets_it(&stage, &uid, NO_SUBJECT, &format!("list {BOB} with"));
    list(&mut stage, &[entry("bob", BOB, true)]);
    assert_eq!((grantees(&stage), ungranted(&stage, &uid)), (users(&["bob"]), None));
    stage.world.forget_policy();
    stage.settle();
    nobody_gets_it(&stage, &uid, NO_SUBJECT, "there is no HatPolicy");
    stage.world.set_unreadable(&ObjectKey::Policy, Some("it cannot be read"));
    stage.pass(60);
    stage.settle();
    nobody_gets_it(&stage, &uid, NO_SUBJECT, "it cannot be read");
    stage.judge(&uid, "boss", "Revoke");
    stage.settle();
    assert_eq!((stage.phase(&uid), ungranted(&stage, &uid)), (Phase::Revoked, None));
}

#[test]
fn each_user_with_the_flag_is_bound_and_a_change_withdraws_first() {
    let (mut stage, _) = worn();
    let actions =
        list(&mut stage, &[entry("b,\"ob", BOB, true), entry("bob", BOB, false), entry("sso:bob", BOB, true)]);
    assert!(matches!(actions[..], [Action::Withdraw { .. }, Action::Grant(_)]), "{actions:?}");
    assert_eq!(grantees(&stage), users(&["b,\"ob", "sso:bob"]));
}

#[test]
fn grant_of_an_unlisted_person_lapses_without_a_decision() {
    let lapsed = |world: &World, listed| lapses(world, "2026-01-01T12:00:01Z".parse().unwrap(), listed).len();
    let without_bindings = Listed { grants: true, ..Listed::default() };
    let without_grants = Listed { bindings: true, ..Listed::default() };
    for (entry, expected) in [
        (entry("bob", BOB, true), [0, 0, 0]),
        (entry("bob", BOB, false), [1, 1, 2]),
        (entry("bob", "spiffe://cluster.local/people/other", true), [1, 0, 2]),
        (entry("eve", BOB, true), [1, 1, 0]),
    ] {
        let (mut stage, uid) = worn();
        stage.policy(json!({"identities": [entry]}));
        let (grant, mut alone) = (stage.world.grants().next().unwrap().clone(), World::default());
        alone.observe_policy(stage.world.policy().unwrap().clone());
        alone.observe_grant(grant.clone());
        let known = lapsed(&stage.world, without_bindings);
        stage.world.forget_grant(&uid, &grant.scope);
        assert_eq!(
            [known, lapsed(&alone, without_bindings), lapsed(&stage.world, without_grants)],
            expected,
            "{entry}"
        );
    }
}

#[test]
fn system_users_and_accounts_are_no_people() {
    let (mut stage, uid) = worn();
    for user in ["system:anonymous", "system:serviceaccount:default:ci", "society:node:gpu-1", "society:operator"] {
        list(&mut stage, &[entry(user, BOB, true)]);
        nobody_gets_it(&stage, &uid, NO_SUBJECT, "an administrator has to list");
    }
    let (bare, named) = (stage.ask("worker", "ci"), stage.ask_with("worker", "ci", with_account("ci")));
    list(&mut stage, &[entry("bob", &spiffe("ci"), true)]);
    nobody_gets_it(&stage, &bare, NO_SUBJECT, "names no service account");
    assert!(matches!(&grantees(&stage)[..], [Grantee::Account(account)] if account.name == "ci"));
    stage.change(&named, |binding| {
        binding.metadata.namespace = None;
        binding.spec.wearer.service_account_ref = Some(serde_json::from_value(json!({"name": r#"["eve"]"#})).unwrap());
    });
    stage.settle();
    nobody_gets_it(&stage, &named, NO_SUBJECT, "has no namespace");
}

#[test]
fn outdated_fence_affects_only_people() {
    let (mut stage, uid) = worn();
    stage.ask_with("worker", "ci", with_account("ci"));
    assert!(stage.world.observe_fence(true) && !stage.world.observe_fence(true));
    stage.settle();
    nobody_gets_it(&stage, &uid, FENCE_OUTDATED, "hatrack manifests policies");
    assert_eq!(grantees(&stage).len(), 1);
    stage.world.observe_fence(false);
    stage.settle();
    assert_eq!((grantees(&stage).len(), ungranted(&stage, &uid)), (2, None));
}

#[test]
fn hat_without_authority_needs_no_subject() {
    let mut stage = Stage::new();
    stage.hat("gpu", json!({}));
    stage.hat("boss", json!({"supervises": ["gpu"]}));
    let [gpu, boss] = ["gpu", "boss"].map(|hat| stage.ask_with(hat, "", json!({"wearer": {"spiffeID": BOB}})));
    stage.settle();
    assert_eq!((ungranted(&stage, &gpu), stage.status(&gpu).effective_authority), (None, None));
    nobody_gets_it(&stage, &boss, NO_SUBJECT, "grantAuthority");
}

fn new_policy(stage: &Stage) -> HatPolicy {
    let mut policy = HatPolicy::new("default", hatrack_api::HatPolicySpec::default());
    policy.metadata.creation_timestamp = Some(Time(stage.now.wall));
    policy
}

#[test]
fn only_a_policy_without_a_status_restricts_releases_by_default() {
    for (status, expected) in [(Value::Null, Some(true)), (json!({"activeHats": 0}), None)] {
        let mut stage = Stage::without_policy();
        stage.world.observe_policy(HatPolicy { status: serde_json::from_value(status).unwrap(), ..new_policy(&stage) });
        for hat in ["one", "two"] {
            stage.hat(hat, json!({}));
            stage.ask(hat, "ann");
            stage.settle();
            assert_eq!(stage.world.policy().unwrap().status.as_ref().unwrap().restrict_release_by_default, expected);
        }
    }
}

#[test]
fn first_hats_leave_the_limit_of_new_hats_to_others() {
    let mut stage = Stage::without_policy();
    stage.world.observe_policy(new_policy(&stage));
    let held = |stage: &mut Stage, hat: &str| {
        stage.pass(1);
        stage.hat(hat, json!({}));
        let uid = stage.ask(hat, hat);
        stage.held_by(&uid)
    };
    for hat in ["executor", "hat-designer", "observer", "a", "b", "c", "d", "e", "policy-admin"] {
        assert_eq!(held(&mut stage, hat), None, "{hat}");
    }
    assert_eq!(held(&mut stage, "f"), Some(Rule::NewHats));
    stage.pass(86_400);
    for hat in ["g", "h", "i", "j", "k"] {
        assert_eq!(held(&mut stage, hat), None, "{hat}");
    }
    stage.world.forget_hat("observer");
    stage.hat("observer", json!({}));
    let again = stage.ask("observer", "ann");
    assert_eq!(stage.held_by(&again), Some(Rule::NewHats), "the name is exempt only on the first day");
}
