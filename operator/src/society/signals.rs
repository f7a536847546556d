//! Deletes signals that have faded. Their types and payloads are not kept, so they can cause nothing.

use hatrack_api::Pheromone;
use hatrack_hats::World;
use hatrack_society::signals::Decay;
use jiff::Timestamp;

use super::reconciler::{Plan, Reconciler, Write};
use crate::api_error::ApiError;

pub struct Signals;

impl Reconciler for Signals {
    type Kind = Pheromone;
    /// `None` for a deleted signal that a finalizer keeps.
    type Entry = Option<Decay>;

    fn entry(signal: Pheromone) -> Self::Entry {
        signal.metadata.deletion_timestamp.is_none().then(|| Decay::of(&signal))
    }

    async fn plan(&self, signals: &[&Self::Entry], _: &World, now: Timestamp) -> Result<Plan, ApiError> {
        let faded = signals.iter().enumerate().filter(|(_, decay)| decay.is_some_and(|decay| decay.has_faded(now)));
        Ok(faded.map(|(index, _)| (index, Write::Delete)).collect())
    }
}
