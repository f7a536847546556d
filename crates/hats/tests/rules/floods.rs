//! More requests than one plan answers.

use std::num::NonZeroUsize;

use hatrack_api::hat_binding::Phase::{Active, Pending, Revoked};
use hatrack_hats::decide_at_most;
use hatrack_hats::throttles::Rules;
use serde_json::json;

use crate::authority::with_account;
use crate::stage::Stage;

/// Carries out a plan that answers one request. Returns whether the next is due at once.
fn answer_one(stage: &mut Stage) -> bool {
    let plan = decide_at_most(&stage.world, stage.now, Rules::default(), NonZeroUsize::MIN);
    for action in &plan.actions {
        stage.world.apply(action, stage.now.steady);
    }
    stage.world.conclude(plan.outlook);
    plan.wake_at == Some(stage.now)
}

#[test]
fn oldest_requests_come_first_and_a_revocation_waits_for_none() {
    let mut stage = Stage::new();
    stage.hat("pilot", json!({"authority": {"rules": [{"verbs": ["get"], "resources": ["pods"]}]}}));
    let asked = [("missing", "ann"), ("pilot", "bob"), ("pilot", "cyd"), ("pilot", "dee")].map(|(hat, wearer)| {
        stage.pass(1);
        stage.ask_with(hat, wearer, with_account(wearer))
    });
    let phases = |stage: &Stage| asked.each_ref().map(|uid| stage.phase(uid));
    assert!(answer_one(&mut stage));
    assert_eq!(phases(&stage), [Pending; 4], "the first is held, which is an answer");
    assert!(answer_one(&mut stage));
    assert_eq!(phases(&stage), [Pending, Active, Pending, Pending]);
    assert_eq!(stage.world.grants().count(), 1, "its role does not wait for the others");
    stage.judge(&asked[1], "boss", "Revoke");
    assert!(answer_one(&mut stage));
    assert_eq!(phases(&stage), [Pending, Revoked, Active, Pending]);
    assert!(answer_one(&mut stage));
    assert!(!answer_one(&mut stage));
    assert_eq!((phases(&stage), stage.settle()), ([Pending, Revoked, Active, Active], vec![]));
}
