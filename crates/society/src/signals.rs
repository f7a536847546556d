//! The intensity of a signal, and the agents that sense it.

use hatrack_api::umwelt::includes;
use hatrack_api::{Agent, Pheromone, Umwelt};
use jiff::Timestamp;
use kube::ResourceExt;

/// Below this intensity, readers leave a signal out and the operator deletes it.
const FADED: f64 = 0.01;

/// The course of a signal's intensity.
#[derive(Clone, Copy, Debug)]
pub struct Decay {
    /// The earlier of emission and creation, so that a time in the future keeps no signal alive. A manifest in a folder may have neither.
    pub since: Option<Timestamp>,
    initial: f64,
    half_life_seconds: f64,
}

impl Decay {
    pub fn of(signal: &Pheromone) -> Self {
        let times = signal.spec.emitted_at.iter().chain(&signal.metadata.creation_timestamp);
        Self {
            since: times.map(|time| time.0).min(),
            initial: signal.spec.initial_intensity,
            half_life_seconds: signal.spec.half_life_minutes * 60.0,
        }
    }

    /// The intensity, between 0 and 1.
    pub fn intensity(self, now: Timestamp) -> f64 {
        let age = now.duration_since(self.since.unwrap_or(now)).as_secs_f64().max(0.0);
        self.initial * (-age / self.half_life_seconds).exp2()
    }

    /// Whether the intensity is below 1 %.
    pub fn has_faded(self, now: Timestamp) -> bool {
        self.intensity(now) < FADED
    }
}

/// The signals that have not faded, the strongest first.
pub fn strongest_first<'a>(signals: impl IntoIterator<Item = &'a Pheromone>, now: Timestamp) -> Vec<&'a Pheromone> {
    let rated = signals.into_iter().map(|signal| (Decay::of(signal).intensity(now), signal));
    let mut rated: Vec<_> = rated.filter(|(intensity, _)| *intensity >= FADED).collect();
    rated.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    rated.into_iter().map(|(_, signal)| signal).collect()
}

/// An agent names an Umwelt that does not exist.
#[derive(Debug, thiserror::Error)]
#[error("the Umwelt `{umwelt}` of the agent `{agent}` does not exist")]
pub struct MissingUmwelt {
    agent: String,
    umwelt: String,
}

/// Selects the signals that an agent senses.
#[derive(Clone, Copy, Debug)]
pub struct Senses<'a> {
    agent: &'a Agent,
    umwelt: Option<&'a Umwelt>,
}

impl<'a> Senses<'a> {
    /// `umwelts` includes all of the agent's namespace.
    pub fn of(agent: &'a Agent, umwelts: &'a [Umwelt]) -> Result<Self, MissingUmwelt> {
        let Some(name) = &agent.spec.umwelt else { return Ok(Self { agent, umwelt: None }) };
        match umwelts.iter().find(|umwelt| umwelt.name_any() == *name && umwelt.namespace() == agent.namespace()) {
            None => Err(MissingUmwelt { agent: agent.name_any(), umwelt: name.clone() }),
            umwelt => Ok(Self { agent, umwelt }),
        }
    }

    /// Whether a signal is in the agent's namespace, for it or for all, and of a type that its Umwelt senses.
    pub fn include(self, signal: &Pheromone) -> bool {
        let senses = |umwelt: &Umwelt| umwelt.spec.senses.iter().any(|entry| includes(entry, &signal.spec.type_));
        signal.metadata.namespace == self.agent.metadata.namespace
            && (signal.spec.target.is_none() || signal.spec.target == self.agent.metadata.name)
            && self.umwelt.is_none_or(senses)
    }
}
