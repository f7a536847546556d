//! The ceiling of an agent.

use hatrack_api::hat_binding::Phase;
use hatrack_hats::throttles::Rule;
use serde_json::json;

use crate::stage::Stage;

#[test]
fn agent_wears_only_the_hats_that_its_umwelt_affords() {
    let mut stage = Stage::new();
    stage.world.observe_agent("default/scout", Some("narrow"));
    stage.world.observe_umwelt("other/narrow", Some(vec!["*".to_owned()]));
    let [phone, boss] = ["phone-tester", "boss"].map(|hat| {
        stage.hat(hat, json!({}));
        stage.ask(hat, "scout")
    });
    assert_eq!(stage.held_by(&phone), Some(Rule::Identity), "its Umwelt is missing");
    stage.world.observe_umwelt("default/narrow", Some(vec!["phone-*".to_owned(), "bos".to_owned()]));
    assert_eq!((stage.held_by(&boss), stage.phase(&phone)), (Some(Rule::Identity), Phase::Active));
    stage.world.observe_umwelt("default/narrow", Some(vec![]));
    assert_eq!(
        (stage.held_by(&boss), stage.phase(&phone)),
        (Some(Rule::Identity), Phase::Active),
        "a worn hat stays on"
    );
    stage.world.observe_agent("default/scout", None);
    assert_eq!((stage.held_by(&boss), stage.phase(&boss)), (None, Phase::Active));
}

#[test]
fn unknown_umwelts_hold_service_accounts_and_no_people() {
    let mut stage = Stage::new();
    stage.hat("boss", json!({}));
    stage.world.set_ceilings_unknown(true);
    let account = stage.ask("boss", "ci");
    let person = stage.ask_with("boss", "", json!({"wearer": {"spiffeID": "spiffe://cluster.local/people/ada"}}));
    assert_eq!((stage.held_by(&account), stage.phase(&person)), (Some(Rule::Identity), Phase::Active));
    stage.world.set_ceilings_unknown(false);
    assert_eq!((stage.held_by(&account), stage.phase(&account)), (None, Phase::Active));
}
