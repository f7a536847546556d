//! The names of a release that have a successor, used as a program of that release would.

#![allow(deprecated, reason = "they are what is tested")]

use hatrack_api::HatPolicySpec;
use hatrack_api::memory::MemoryPhase;
use hatrack_society::gate::{Action, CANARY_REFUSED, Case, FORGERY_REFUSED, Gate, canary, forgery};
use hatrack_society::memory::{Found, decide};
use hatrack_society::risk::{rate_penalty, surcharge};
use serde_json::json;

use crate::{at, object};

#[test]
fn former_names_give_the_same_answers() {
    assert_eq!((json!(forgery()), FORGERY_REFUSED), (json!(canary()), CANARY_REFUSED));
    assert_eq!(surcharge(&[at(0); 3], at(1)), rate_penalty(&[at(0); 3], at(1)));
    let gate = Gate { policy: &HatPolicySpec::default(), has_admission: true, now: at(0), without: None };
    assert!(matches!(gate.decide(&[&Case::from(forgery())])[..], [(0, Action::SetStatus(_))]));
    let memory = object(json!({"owner": "scout", "size": "1Gi"}), json!({}));
    assert_eq!(decide(&memory, Found { owner: true, claim: true }, at(0)).phase, MemoryPhase::Owned);
}
