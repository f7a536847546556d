//! The status of an Umwelt.

use hatrack_api::umwelt::{Umwelt, UmweltStatus, includes};

/// The status with this number of agents, in a cluster with these hats.
pub fn status(umwelt: &Umwelt, agents: usize, hats: &[&str]) -> UmweltStatus {
    let unmatched = umwelt.spec.affordances.iter().filter(|entry| !hats.iter().any(|hat| includes(entry, hat)));
    UmweltStatus {
        agents: i64::try_from(agents).unwrap_or(i64::MAX),
        unmatched: unmatched.cloned().collect(),
        observed_generation: umwelt.metadata.generation.unwrap_or_default(),
    }
}
