//! The answer no.

use serde::{Deserialize, Serialize};

use crate::values::Name;

/// Why something was refused, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    /// For programs.
    pub reason: Reason,
    /// Why.
    pub message: String,
    /// What to do.
    pub hint: String,
}

/// The guard that refused. Journals record the names, so they cannot change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
pub enum Reason {
    /// Not a valid token or call.
    Malformed,
    /// The key or the user is not listed.
    UnknownSender,
    /// The signature does not fit.
    BadSignature,
    /// For another workspace or machine.
    WrongMachine,
    /// Too old, or from the future.
    OutOfTime,
    /// The signer may not order this.
    OutOfScope,
    /// The machine has no such operation, or not with this argument.
    NotEnabled,
    /// Another request has the id.
    IdTaken,
    /// No such request waits for a person.
    NotHeld,
    /// Something happened since the asker looked.
    StateMoved,
    /// Another operation runs.
    Busy,
    /// Too many, or too often.
    Limit,
    /// The last operations have failed.
    PersonsOnly,
    /// `hatrack op stop`.
    Stopped,
    /// The journal cannot be written.
    NoJournal,
    /// systemd cannot start the unit.
    NoUnit,
    /// A reason of a later version.
    #[serde(other)]
    Other,
}

impl Reason {
    /// A refusal for this reason.
    pub fn refusal(self, message: impl Into<String>, hint: impl Into<String>) -> Refusal {
        Refusal { reason: self, message: message.into(), hint: hint.into() }
    }
}

/// The refusal of a machine on which `hatrack op stop` is in force.
pub fn stopped(machine: &Name) -> Refusal {
    Reason::Stopped
        .refusal(format!("operations are stopped on {machine}"), "root allows them again with `hatrack op go`")
}
