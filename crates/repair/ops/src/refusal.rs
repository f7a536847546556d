//! The answer no.

use serde::{Deserialize, Serialize};

use crate::validated::Name;

/// Why something was refused, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    /// For programs.
    pub reason: Reason,
    pub message: String,
    pub hint: String,
}

/// The guard that refused. Journals record the names, so they cannot change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
pub enum Reason {
    /// The token or call cannot be parsed, is too large, or went to a service that does not take it.
    Malformed,
    /// The key or the user is no signer, asker or persona of the machine, or the call lacks a signature that it needs.
    UnknownSender,
    /// The token names a listed key, but that key has not made its signature.
    BadSignature,
    /// The token is for another workspace or machine, or for a machine that this keeper does not judge.
    WrongMachine,
    /// The token has expired or is not valid yet, by the machine's clock. It lasts 10 minutes, and clocks may differ by one.
    OutOfTime,
    /// The signer's scopes do not cover the operation, or only a keeper or only a person may decide this.
    OutOfScope,
    /// The machine has no such operation, or not with this argument.
    NotEnabled,
    /// An earlier request for another operation or argument has the same id.
    IdTaken,
    /// The request to dismiss is not held: it is unknown, decided or expired.
    NotHeld,
    /// Since the request was made, the machine has booted, started another operation, or resumed after a stop.
    StateMoved,
    /// Another operation runs, and a machine runs one at a time.
    Busy,
    /// A limit is reached: the operation's own, 10 skipped runs in an hour, the keeper's requests per minute, or 64 held requests, 8 of one sender.
    Limit,
    /// The last two operations failed or were interrupted. Keepers may order again once one has succeeded.
    PersonsOnly,
    /// Root has run `hatrack op stop`, which lasts until `hatrack op resume`.
    Stopped,
    /// The journal cannot be written, for example on a full disk. Nothing starts without its line.
    NoJournal,
    /// systemd does not answer, lacks the operation's unit, or still runs it.
    NoUnit,
    /// A reason of a later version of hatrack, which this one does not know.
    #[serde(other)]
    Other,
}

impl Reason {
    pub fn refusal(self, message: impl Into<String>, hint: impl Into<String>) -> Refusal {
        Refusal { reason: self, message: message.into(), hint: hint.into() }
    }
}

/// The refusal of a machine on which `hatrack op stop` is in force.
pub fn stopped(machine: &Name) -> Refusal {
    Reason::Stopped
        .refusal(format!("operations are stopped on {machine}"), "root allows them again with `hatrack op resume`")
}
