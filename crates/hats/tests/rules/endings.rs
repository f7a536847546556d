//! Ends and lapses in a world that lacks some kinds.

use hatrack_api::hat_binding::Phase;
use hatrack_hats::authority::Scope;
use hatrack_hats::lapses::{lapses, next_lapse};
use hatrack_hats::{Action, Listed, Uid, World, decide_endings};
use serde_json::json;

use crate::authority::{pods, with_account};
use crate::stage::Stage;

const ALL: Listed = Listed { bindings: true, hats: true, policy: true, nodes: true, grants: true, records: true };

/// Ann wears the hat `a` for a minute.
fn worn(succession: &str) -> (Stage, Uid) {
    let mut stage = Stage::new();
    let authority = &pods(&["get", "create"])["authority"];
    stage.hat("a", json!({"authority": authority, "termSeconds": 60, "succession": {"policy": succession}}));
    let uid = stage.ask_with("a", "ann", with_account("ann"));
    stage.settle();
    (stage, uid)
}

fn end(stage: &mut Stage, listed: Listed) -> Vec<Action> {
    let actions = decide_endings(&stage.world, stage.now, listed).actions;
    for action in &actions {
        stage.world.apply(action, stage.now.steady);
    }
    actions
}

fn lapsed(stage: &Stage, listed: Listed) -> Vec<Scope> {
    lapses(&stage.world, stage.now.wall, listed).into_iter().map(|lapse| lapse.scope).collect()
}

#[test]
fn term_ends_and_nothing_is_admitted() {
    let (mut stage, ann) = worn("Queue");
    let bob = stage.ask("a", "bob");
    stage.pass(59);
    assert_eq!((end(&mut stage, ALL), lapsed(&stage, ALL)), (vec![], vec![]));
    assert_eq!(next_lapse(&stage.world, stage.now.wall), stage.status(&ann).expires_at.map(|time| time.0));
    stage.pass(1);
    assert_eq!(end(&mut stage, Listed { bindings: false, ..ALL }), []);
    let actions = end(&mut stage, ALL);
    assert!(matches!(actions[..], [Action::Withdraw { .. }, Action::Record(_), Action::SetStatus { .. }]));
    assert_eq!((stage.phase(&ann), stage.phase(&bob)), (Phase::Expired, Phase::Pending));
}

#[test]
fn term_that_may_be_renewed_lapses_but_does_not_end() {
    for (listed, is_wanted) in
        [(Listed { hats: false, ..ALL }, false), (Listed { policy: false, ..ALL }, false), (ALL, true)]
    {
        let (mut stage, ann) = worn("Renew");
        is_wanted.then(|| stage.ask("a", "bob"));
        stage.pass(60);
        assert_eq!((end(&mut stage, listed), lapsed(&stage, listed).len()), (vec![], 1));
        stage.settle();
        assert_eq!((stage.phase(&ann), lapsed(&stage, ALL)), (Phase::Active, vec![]));
    }
    let (mut stage, ann) = worn("Renew");
    stage.pass(60);
    end(&mut stage, Listed { nodes: false, ..ALL });
    assert_eq!((stage.phase(&ann), lapsed(&stage, ALL)), (Phase::Active, vec![]), "nobody waits");
}

#[test]
fn release_and_verdicts_need_only_the_binding() {
    let only_bindings = Listed { bindings: true, ..Listed::default() };
    let scopes = [Scope::Cluster, Scope::Namespace("default".to_owned())];
    for (verdict, phase) in
        [(None, None), (Some("Revoke"), Some(Phase::Revoked)), (Some("Probation"), Some(Phase::Active))]
    {
        let (mut stage, ann) = worn("Renew");
        let binding = stage.world.binding(&ann).unwrap().clone();
        stage.world = World::default();
        stage.world.observe_binding(binding, stage.now.steady);
        assert_eq!((end(&mut stage, only_bindings), lapsed(&stage, only_bindings)), (vec![], vec![]));
        match verdict {
            Some(verdict) => stage.judge(&ann, "boss", verdict),
            None => stage.delete(&ann),
        }
        assert_eq!(lapsed(&stage, only_bindings), scopes);
        end(&mut stage, only_bindings);
        end(&mut stage, only_bindings);
        assert_eq!(stage.world.binding(&ann).map(|_| stage.phase(&ann)), phase);
    }
}

#[test]
fn records_tell_the_term_while_bindings_are_unknown() {
    let (mut stage, ann) = worn("Queue");
    stage.world.forget_binding(&ann);
    let listed = Listed { bindings: false, ..ALL };
    assert_eq!((lapsed(&stage, listed).len(), lapsed(&stage, ALL).len()), (0, 1));
    stage.pass(60);
    assert_eq!(lapsed(&stage, listed).len(), 1);
}

#[test]
fn complete_records_name_the_grants_while_these_and_the_bindings_are_unknown() {
    let (mut stage, ann) = worn("Queue");
    let grant = stage.world.grants().next().unwrap().clone();
    stage.world.forget_binding(&ann);
    stage.world.forget_grant(&ann, &grant.scope);
    let listed = Listed { records: true, ..Listed::default() };
    assert_eq!(lapsed(&stage, listed), []);
    stage.pass(60);
    assert!(lapsed(&stage, listed).contains(&grant.scope));
    assert_eq!(lapsed(&stage, Listed::default()), [], "a later record may have renewed the term");
}

#[test]
fn full_grant_lapses_in_a_probation() {
    let (mut stage, ann) = worn("Queue");
    let full = stage.world.grants().next().unwrap().clone();
    stage.judge(&ann, "boss", "Probation");
    stage.settle();
    assert_eq!(lapsed(&stage, ALL), []);
    stage.world.observe_grant(full);
    assert_eq!(lapsed(&stage, ALL).len(), 1);
}
