//! Records a phone before a hat with `cleanPhones` gets it, and cleans it afterwards.
//!
//! The loop that wears hats says which phones are [`Claims`]ed, and starts no hat before the [`States`] of its phones allow that. All tasks share
//! one thread, so a clean-up never begins between its look at a state and its claim.
//!
//! | module | job |
//! |---|---|
//! | [`states`] | how each phone stands, and what follows for hats and for its health |
//! | [`attempt`] | the work on one phone |
//! | [`saved`] | a file for each phone that is not clean, which outlasts restarts and reboots |

mod attempt;
mod saved;
mod states;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;

use hatrack_api::cluster_node::Device;
use hatrack_cleanup::Phone;
use hatrack_discover::phone::adb_serial;
use tokio::sync::watch;
use tokio::task::{self, JoinSet};
use tokio::time::{Instant, sleep_until};

use self::attempt::Attempt;
use self::saved::Saved;
use self::states::State;
pub use self::states::States;
use crate::config::{self, Config};
use crate::observe::Observation;

/// By the name of the device.
pub type Claims = BTreeMap<String, Claim>;

/// A hat has a device, or is about to get it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Claim {
    /// The hat of the binding with this UID has `cleanPhones`.
    Cleaning(String),
    /// The device must not be touched.
    Plain,
}

pub struct Cleaner {
    server: SocketAddr,
    config: Arc<config::Cleanup>,
    saved: Saved,
    /// `None` while the assigned hats are unknown.
    claims: watch::Receiver<Option<Claims>>,
    observations: watch::Receiver<Option<Arc<Observation>>>,
    states: watch::Sender<States>,
    attempts: JoinSet<Option<State>>,
    /// The phone of each attempt.
    busy: HashMap<task::Id, String>,
    /// For each phone that has failed: the time of its next attempt, which comes sooner if it is no longer as it was.
    retries: BTreeMap<String, (Instant, Option<Device>)>,
}

impl Cleaner {
    /// Reads the saved states at once, so that no scan shows a phone as usable whose clean-up has failed. `None` without an adb server.
    pub fn new(
        config: &Config,
        claims: watch::Receiver<Option<Claims>>,
        observations: watch::Receiver<Option<Arc<Observation>>>,
        states: watch::Sender<States>,
    ) -> Option<Self> {
        let server = config.adb.server?;
        let saved = Saved::within(&config.state_dir);
        states.send_replace(saved.states());

        Some(Self {
            server,
            config: Arc::new(config.cleanup.clone()),
            saved,
            claims,
            observations,
            states,
            attempts: JoinSet::new(),
            busy: HashMap::new(),
            retries: BTreeMap::new(),
        })
    }

    /// Runs until the task is dropped.
    pub async fn run(mut self) {
        loop {
            self.begin_attempts();

            let now = Instant::now();
            let retry = self.retries.values().map(|(at, _)| *at).filter(|at| *at > now).min();
            tokio::select! {
                Ok(()) = self.claims.changed() => {}
                Ok(()) = self.observations.changed() => {}
                () = sleep_until(retry.unwrap_or(now)), if retry.is_some() => {}
                Some(ended) = self.attempts.join_next_with_id() => match ended {
                    Ok((id, state)) => self.end_attempt(id, state),
                    Err(error) => self.end_attempt(error.id(), Some(State::Failed(error.to_string()))),
                },
                else => std::future::pending().await,
            }
        }
    }

    fn begin_attempts(&mut self) {
        let observation = self.observations.borrow_and_update().clone();
        let Some(claims) = self.claims.borrow_and_update().clone() else { return };
        let Some(observation) = observation.filter(|observation| observation.awaited.is_empty()) else { return };

        let phones: BTreeSet<String> = claims.keys().chain(self.states.borrow().0.keys()).cloned().collect();
        for phone in phones {
            let device = observation.state.inventory.devices.iter().find(|device| device.name == phone);
            let binding = match claims.get(&phone) {
                Some(Claim::Plain) => continue,
                Some(Claim::Cleaning(binding)) => Some(binding),
                None => None,
            };

            if self.is_due(&phone, binding, device) {
                self.begin_attempt(phone, binding.cloned(), device);
            }
        }
    }

    fn is_due(&self, phone: &str, binding: Option<&String>, device: Option<&Device>) -> bool {
        let may_retry = |(at, before): &(Instant, Option<Device>)| *at <= Instant::now() || before.as_ref() != device;

        match self.states.borrow().0.get(phone) {
            _ if self.busy.values().any(|busy| busy == phone) => false,
            Some(State::Recorded(wearer)) => binding != Some(wearer),
            Some(State::Failed(_) | State::Unrecordable(_)) => self.retries.get(phone).is_none_or(may_retry),
            Some(State::Busy(_)) | None => true,
        }
    }

    /// A phone that has failed stays unusable until an attempt has succeeded.
    fn begin_attempt(&mut self, name: String, binding: Option<String>, device: Option<&Device>) {
        self.states.send_if_modified(|States(states)| {
            let wearer = match states.get(&name) {
                Some(State::Failed(_) | State::Unrecordable(_)) => return false,
                Some(State::Recorded(wearer)) => Some(wearer.clone()),
                Some(State::Busy(_)) | None => binding.clone(),
            };

            states.insert(name.clone(), State::Busy(wearer));
            true
        });

        let attempt = Attempt {
            phone: device.and_then(adb_serial).map(|serial| Phone::new(self.server, serial)),
            name: name.clone(),
            binding,
            config: Arc::clone(&self.config),
            saved: self.saved.clone(),
        };
        self.retries.insert(name.clone(), (Instant::now(), device.cloned()));
        self.busy.insert(self.attempts.spawn(attempt.run()).id(), name);
    }

    fn end_attempt(&mut self, id: task::Id, state: Option<State>) {
        let Some(phone) = self.busy.remove(&id) else { return };

        match (&state, self.retries.get_mut(&phone)) {
            (Some(State::Failed(_) | State::Unrecordable(_)), Some((at, _))) => {
                *at = Instant::now() + self.config.retry.get();
            }
            _ => _ = self.retries.remove(&phone),
        }

        self.states.send_if_modified(|States(states)| {
            let is_new = states.get(&phone) != state.as_ref();
            if let Some(problem) = state.as_ref().and_then(State::problem).filter(|_| is_new) {
                tracing::warn!(phone, problem, "a phone cannot be cleaned");
            }

            match state {
                Some(state) => states.insert(phone, state),
                None => states.remove(&phone),
            };
            is_new
        });
    }
}
