//! The names of a release that have a successor, used as a program of that release would.

#![allow(deprecated, reason = "they are what is tested")]

use hatrack_ops::config::Config;
use hatrack_ops::journal::{Journal, MachineState, Now};
use hatrack_ops::line::{Damage, Decision};
use hatrack_ops::policy::Policy;
use hatrack_ops::protocol::Held;
use hatrack_ops::values::{Glob, Id, Invalid, Name, Scope, Words, any_matches, hex, list};
use jiff::Timestamp;
use serde_json::{from_value, json};

#[test]
fn module_values_has_all_its_items() -> Result<(), Invalid> {
    let scope: Scope = "restart:k3s".parse()?;
    assert!(any_matches(&["restart:*".parse::<Glob>()?], scope.as_str()));
    assert_eq!(list(["gpu-1".parse::<Name>()?]), "gpu-1");
    assert_eq!(hex(b"hats").parse::<Id>()?.as_str(), "68617473");
    assert_eq!(Words::lossy(" it hangs "), Some("it hangs".parse()?));
    Ok(())
}

#[test]
fn former_types_are_built_and_matched() {
    assert!(matches!(Journal::read(b"no JSON\n"), Err(Damage { number: 1, .. })));
    let journal = Journal::default();
    let held: &[Held] = journal.held();
    assert!(held.is_empty() && !journal.is_for_persons_only());
    let (time, boot, nonce) = (Timestamp::UNIX_EPOCH, String::new(), String::new());
    let state: MachineState = Now { time, clock_is_adrift: true, boot, uptime: 0, nonce, stopped: false };
    assert!(state.clock_is_adrift);
}

#[test]
fn former_methods_give_the_same_answers() {
    let config = json!({"workspace": "home", "machine": "gpu-1", "keeper": {"machines": ["gpu-2"]}});
    let config: Config = from_value(config).unwrap();
    assert!(config.mistakes().concat().contains("only by NATS"));
    let policy: Policy = from_value(json!({"version": 2, "workspace": "home"})).unwrap();
    assert_eq!(policy.mistakes(&config), ["the policy has version 2: only version 1 is known"]);
    let decision = json!({"id": "request-1", "scope": "restart:k3s", "why": "it hangs", "asker": "persona:otto"});
    assert_eq!(from_value::<Decision>(decision).unwrap().asker(), "persona:otto");
}
