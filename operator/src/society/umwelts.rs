//! Writes the status of each Umwelt.

use std::collections::BTreeMap;

use hatrack_api::Umwelt;
use hatrack_hats::World;
use hatrack_society::umwelt::status;
use jiff::Timestamp;
use serde_json::json;

use super::reconciler::{Plan, Reconciler, Write};
use crate::api_error::ApiError;
use crate::observe::Cached;

pub struct Umwelts;

impl Reconciler for Umwelts {
    type Kind = Umwelt;
    type Entry = Umwelt;

    fn entry(umwelt: Umwelt) -> Umwelt {
        umwelt
    }

    async fn plan(&self, umwelts: &[&Umwelt], world: &World, _: Timestamp) -> Result<Plan, ApiError> {
        let hats: Vec<&str> = world.hats().filter_map(|hat| hat.metadata.name.as_deref()).collect();
        let mut agents = BTreeMap::<&str, usize>::new();
        for (_, umwelt) in world.agents() {
            *agents.entry(umwelt).or_default() += 1;
        }
        let write = |(index, umwelt): (usize, &&Umwelt)| {
            let status = status(umwelt, agents.get(umwelt.key().as_str()).copied().unwrap_or_default(), &hats);
            (umwelt.status.as_ref() != Some(&status)).then(|| (index, Write::Status(json!(status))))
        };
        Ok(umwelts.iter().enumerate().filter_map(write).collect())
    }
}
