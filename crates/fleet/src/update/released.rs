//! An update continues the trial that a release has begun.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hatrack_api::cluster_node::HealthState;
use hatrack_fixtures::released::{self, is_whole};
use serde_json::{Value, json};

use super::baseline::Baseline;
use super::machine::Machine;
use crate::cluster::Member;

#[test]
fn trial_of_a_release_is_judged_by_its_baseline() {
    for release in released::with("trial") {
        let seen = "name=gpu-1\nboot=later\nsystem=/nix/store/second\ndefault=/nix/store/first\nagent=ok\n";
        let machine = Machine::parse("gpu-1", &format!("{seen}trial={}", release.text("trial"))).unwrap();
        let trial = machine.open_trial().unwrap();
        let baseline = Baseline::from_note(&trial.note).unwrap();
        assert!(trial.has_begun);
        assert_eq!(trial.boot, baseline.boot);
        let stored: Value = serde_json::from_slice(&BASE64_STANDARD.decode(&trial.note).unwrap()).unwrap();
        is_whole(&stored, &json!(baseline));

        let devices = serde_json::from_value(stored["devices"].clone()).unwrap();
        let good =
            Member { is_ready: true, boot: Some("later".into()), kubelet: Some(true), devices, ..Member::default() };
        baseline.compare(&machine, &good).unwrap();
        let mut broken = good.clone();
        *broken.devices.values_mut().next().unwrap() = HealthState::Unusable;
        let excused = Member { excused: broken.devices.keys().cloned().collect(), ..broken.clone() };
        baseline.compare(&machine, &excused).unwrap();
        for (worse, words) in [(broken, "1 of 8 devices got worse"), (Member { kubelet: None, ..good }, "its kubelet")]
        {
            let error = baseline.compare(&machine, &worse).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
