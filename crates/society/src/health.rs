//! Whether an agent can think: the state that its probe reports, and the state that readers show.

use std::fmt;

use hatrack_api::Agent;
use hatrack_api::agent::ProbeState;
use jiff::Timestamp;

/// Seconds by which the probe's clock may be ahead. Without a limit, one report could keep an agent healthy forever.
const MAX_AHEAD: i64 = 300;

/// Number of questions in a row for which a model may be too busy.
const MAX_BUSY: u32 = 3;

/// Result of one question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A right answer in time.
    Right,
    /// A right answer after the limit.
    Late,
    /// The server limits the rate of requests.
    Busy,
    /// A wrong answer, or none.
    Miss,
}

/// The outcomes since the last right answer.
#[derive(Clone, Copy, Debug, Default)]
pub struct History {
    was_right: bool,
    misses: u32,
    busy: u32,
}

impl History {
    /// Adds an outcome, and returns the state to report. One miss is forgiven, but only to a model that has been right.
    pub fn add(&mut self, outcome: Outcome) -> ProbeState {
        match outcome {
            Outcome::Right | Outcome::Late => *self = Self { was_right: true, misses: 0, busy: 0 },
            Outcome::Busy => self.busy = self.busy.saturating_add(1),
            Outcome::Miss => self.misses = self.misses.saturating_add(1),
        }
        match outcome {
            Outcome::Right => ProbeState::Ok,
            _ if self.misses > u32::from(self.was_right) || self.busy > MAX_BUSY => ProbeState::Unresponsive,
            _ => ProbeState::Slow,
        }
    }
}

/// The health of an agent for a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// The state in a current report.
    Reported(ProbeState),
    /// The probe has not reported for two periods.
    Silent,
    /// No probe has reported, and none is overdue.
    Unknown,
}

impl Health {
    pub fn of(agent: &Agent, now: Timestamp) -> Self {
        let age = |time: Timestamp| now.duration_since(time).as_secs();
        if let Some(report) = agent.status.as_ref().and_then(|status| status.health.as_ref()) {
            let is_current = (-MAX_AHEAD..=report.period_seconds.saturating_mul(2)).contains(&age(report.checked_at.0));
            return if is_current { Self::Reported(report.state) } else { Self::Silent };
        }
        match (&agent.spec.probe, &agent.metadata.creation_timestamp) {
            (Some(probe), Some(created)) if age(created.0) > probe.period_seconds.saturating_mul(2) => Self::Silent,
            _ => Self::Unknown,
        }
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reported(state) => state.fmt(f),
            Self::Silent => f.write_str("Silent"),
            Self::Unknown => f.write_str("Unknown"),
        }
    }
}
