//! Decay and senses.

use hatrack_api::{Agent, Pheromone, Umwelt};
use hatrack_society::signals::{Decay, Senses};
use serde_json::{Value, json};

use crate::{DAY, at, object};

fn signal(spec: Value) -> Pheromone {
    object(json!({"type": "WARNING", "source": "a"}), spec)
}

#[test]
fn intensity_halves_from_the_earlier_of_emission_and_creation() {
    for (spec, first) in [
        (json!({}), 1.0),
        (json!({"emittedAt": at(DAY)}), 1.0),
        (json!({"emittedAt": at(-600)}), 0.5),
        (json!({"initialIntensity": 0.8}), 0.8),
    ] {
        let decay = Decay::of(&signal(spec));
        for (seconds, share) in [(0, 1.0), (600, 0.5), (1200, 0.25), (1800, 0.125)] {
            assert!((decay.intensity(at(seconds)) - first * share).abs() < 1e-9, "{decay:?} after {seconds} s");
        }
        assert!(decay.intensity(at(-DAY)) <= 1.0);
    }
    let short = Decay::of(&signal(json!({"halfLifeMinutes": 1})));
    assert!(!short.has_faded(at(398)) && short.has_faded(at(399)));
}

#[test]
fn agent_senses_its_types_in_its_namespace() {
    let agent: Agent = object(json!({"umwelt": "scout"}), json!({}));
    let mut umwelts: [Umwelt; 1] = [object(json!({"senses": ["WARN*"]}), json!({}))];
    let senses = Senses::of(&agent, &umwelts).unwrap();
    for (spec, is_sensed) in [
        (json!({}), true),
        (json!({"target": "scout"}), true),
        (json!({"target": "b"}), false),
        (json!({"type": "DREAM"}), false),
    ] {
        assert_eq!(senses.include(&signal(spec.clone())), is_sensed, "{spec}");
    }
    let mut abroad = signal(json!({}));
    abroad.metadata.namespace = Some("other".to_owned());
    assert!(!senses.include(&abroad));
    umwelts[0].metadata.namespace = abroad.metadata.namespace;
    assert!(Senses::of(&agent, &umwelts).is_err());
}
