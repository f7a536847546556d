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
    ///
    /// Remedy: use the `hatrack` of that machine, and send requests to the keeper.
    Malformed,
    /// The key or the user is no signer, asker or persona of the machine, or the call lacks a signature that it needs.
    ///
    /// Remedy: add the key to `hatrack.ops.signers` to let it order, or to `hatrack.ops.askers` to let it ask. A signer
    /// adds its key to ssh-agent.
    UnknownSender,
    /// The token names a listed key, but that key has not made its signature.
    ///
    /// Remedy: sign it again. If that does not help, something changes the token on its way.
    BadSignature,
    /// The token is for another workspace or machine, or for a machine that this keeper does not judge.
    ///
    /// Remedy: name the right machine with `--on`, or add it to `hatrack.ops.keeper.machines`.
    WrongMachine,
    /// The token has expired or is not valid yet, by the machine's clock. It lasts 10 minutes, and clocks may differ by one.
    ///
    /// Remedy: ask again. If the token is new, correct the clock of the sender or of the machine.
    OutOfTime,
    /// The signer's scopes do not cover the operation, or only a keeper or only a person may decide this.
    ///
    /// Remedy: ask another signer, use `--as-root`, or add the scope to `hatrack.ops.signers.NAME.scopes`.
    OutOfScope,
    /// The machine has no such operation, or not with this argument.
    ///
    /// Remedy: choose one that `hatrack op status` lists, or enable it in `hatrack.ops.operations`.
    NotEnabled,
    /// An earlier request for another operation or argument has the same id.
    ///
    /// Remedy: give each request a random id of its own.
    IdTaken,
    /// The request to dismiss is not held: it is unknown, decided or expired.
    ///
    /// Remedy: `hatrack op held` lists the requests that are held.
    NotHeld,
    /// Since the request was made, the machine has booted, started another operation, or resumed after a stop.
    ///
    /// Remedy: read `hatrack op log`, look at the machine again, and ask again if that is still needed.
    StateMoved,
    /// Another operation runs, and a machine runs one at a time.
    ///
    /// Remedy: wait until `hatrack op log` shows its outcome, then look at the machine again.
    Busy,
    /// A limit is reached: the operation's own, 10 skipped runs in an hour, the keeper's requests per minute, or 64 held requests, 8 of one sender.
    ///
    /// Remedy: wait, or sign or refuse held requests. The limit of an operation does not bind `--as-root`.
    Limit,
    /// The last two operations failed or were interrupted. Keepers may order again once one has succeeded.
    ///
    /// Remedy: find the cause with `hatrack op log`, and let a person order.
    PersonsOnly,
    /// Root has run `hatrack op stop`, which lasts until `hatrack op resume`.
    ///
    /// Remedy: root runs `hatrack op resume`.
    Stopped,
    /// The journal cannot be written, for example on a full disk. Nothing starts without its line.
    ///
    /// Remedy: free space on the disk of the journal. The message has the error.
    NoJournal,
    /// systemd does not answer, lacks the operation's unit, or still runs it.
    ///
    /// Remedy: `hatrack-keeper check contract` compares the units with the configuration.
    NoUnit,
    /// A reason of a later version of hatrack, which this one does not know.
    ///
    /// Remedy: use a newer `hatrack`, or read the message.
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
