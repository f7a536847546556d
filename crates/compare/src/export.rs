//! The hats of a cluster without its wearers and machines, as `hatrack export` writes them and `hatrack diff` compares them.

mod json_ld;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use hatrack_api::hat::HatThrottles;
use hatrack_api::{Hat, HatPolicySpec, HatSpec};
use hatrack_hats::throttles::Limits;
use hatrack_schema::Schema;
use hatrack_service::untrusted::clean_to;
use serde_json::{Value, json};

/// Longest reason why a hat cannot be read.
const MAX_REASON: usize = 300;

#[derive(Debug)]
pub struct Export {
    pub hats: BTreeMap<String, ExportedHat>,
}

#[derive(Debug)]
pub struct ExportedHat {
    /// With the throttles that the policy adds, or why it cannot be read.
    pub spec: Result<HatSpec, String>,
    /// The hats that it names in `conflictsWith`, and those that name it.
    pub conflicts: BTreeSet<String>,
    lifetime_wearers: Option<i64>,
    reputation: Option<i64>,
}

impl Export {
    /// Of hats by name, as JSON with `spec` and `status`: the Rust type would drop the fields of a later version.
    pub fn of(stored: impl IntoIterator<Item = (String, Result<Value, String>)>, policy: &HatPolicySpec) -> Self {
        let mut hats = BTreeMap::new();
        for (name, stored) in stored {
            let spec = stored.as_ref().map_err(Clone::clone).and_then(|hat| parse(&hat["spec"]));
            let stored = stored.unwrap_or_default();
            let conflicts = stored["spec"]["throttles"]["conflictsWith"].as_array().into_iter().flatten();
            let hat = ExportedHat {
                spec: spec.map(|spec| completed(spec, policy)).map_err(|why| clean_to(&why, MAX_REASON)),
                conflicts: conflicts.filter_map(Value::as_str).map(str::to_owned).collect(),
                lifetime_wearers: stored["status"]["lifetimeWearers"].as_i64(),
                reputation: stored["status"]["reputation"].as_i64(),
            };
            hats.insert(name, hat);
        }
        let named = hats.iter().flat_map(|(name, hat)| hat.conflicts.iter().map(|other| (name.clone(), other.clone())));
        for (name, other) in named.collect::<Vec<_>>() {
            hats.entry(other).and_modify(|other| _ = other.conflicts.insert(name));
        }
        Self { hats }
    }

    /// The hats that cannot be read, each with the reason.
    pub fn unreadable(&self) -> impl Iterator<Item = (&String, &String)> {
        self.hats.iter().filter_map(|(name, hat)| Some((name, hat.spec.as_ref().err()?)))
    }
}

fn parse(spec: &Value) -> Result<HatSpec, String> {
    static SCHEMA: LazyLock<serde_json::Result<Schema>> = LazyLock::new(Schema::of::<Hat>);

    let schema = SCHEMA.as_ref().map_err(ToString::to_string)?;
    match schema.check(&json!({"spec": spec})).first() {
        Some(violation) => Err(violation.to_string()),
        None => serde_json::from_value(spec.clone()).map_err(|error| format!("spec: {error}")),
    }
}

/// Equal manifests have different limits under different policies.
fn completed(spec: HatSpec, policy: &HatPolicySpec) -> HatSpec {
    let hat = Hat::new("", spec);
    let limits = Limits::of(Some(&hat), Some(policy));
    let throttles = HatThrottles {
        cooldown_seconds: Some(limits.cooldown),
        sticky_attribution_seconds: Some(limits.sticky_attribution),
        warmup_seconds: Some(limits.warmup),
        quorum_gated: Some(limits.quorum.is_some()),
        quorum_size: limits.quorum,
        ..hat.spec.throttles.unwrap_or_default()
    };
    HatSpec { throttles: Some(throttles), ..hat.spec }
}
