//! One line of a journal.

use jiff::Timestamp;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::key::PublicKey;
use crate::refusal::Refusal;
use crate::token::Claims;
use crate::validated::{Action, Id, Message, Name, hex};

/// Longest line, in bytes.
pub(crate) const MAX_SIZE: usize = 32 << 10;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// Whose journal it is.
    pub machine: Name,
    /// Hash of the line before; none in the first.
    pub prev: Option<String>,
    /// By the machine's clock, which may be wrong. Nothing is decided by it.
    pub time: Timestamp,
    /// Seconds that the machine is known to have run since the first line. Limits are counted in them.
    pub running: u64,
    #[serde(flatten)]
    pub event: Event,
}

/// What a journal records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(tag = "event")]
pub enum Event {
    /// The machine has booted, or the journal is new.
    Up {
        /// The kernel's id of this boot.
        boot: String,
        /// Random, so that no other journal has this line.
        nonce: String,
        /// Seconds since the boot.
        uptime: u64,
    },
    /// A request waits for a person.
    Held(Decision),
    /// A person has refused a held request.
    Dismissed(Decision),
    /// Nobody has decided a held request in time.
    Expired { id: Id, scope: Action },
    Refused {
        #[serde(flatten)]
        order: Decision,
        refusal: Refusal,
    },
    /// The unit of an order is about to start.
    Started {
        #[serde(flatten)]
        order: Decision,
        /// Whether the next boot is its success.
        reboots: bool,
    },
    Ended {
        id: Id,
        scope: Action,
        #[serde(flatten)]
        end: End,
    },
    /// `hatrack op stop`.
    Stopped,
    /// `hatrack op resume`.
    Resumed,
    /// An event of a later version, met after a rollback.
    #[serde(other)]
    Other,
}

/// What a signer or root said about a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    pub id: Id,
    pub scope: Action,
    /// The requester's own words.
    pub why: Message,
    /// Who asked, unless the signer did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asker: Option<Message>,
    /// The rule by which a keeper signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<Name>,
    /// Why the request is held or dismissed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<Message>,
    /// Absent if root decided on the machine itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,
}

/// A signature that readers of the ledger can check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// The machine's name for the key.
    pub signer: Name,
    pub key: PublicKey,
    /// The token as it arrived.
    pub token: String,
}

impl Decision {
    pub(crate) fn new(claims: &Claims, proof: Option<Proof>) -> Self {
        let Claims { jti: id, scope, why, asker, rule, note, .. } = claims.clone();
        Self { id, scope, why, asker, rule, note, proof }
    }

    /// `root` if there is no signature.
    pub fn signer(&self) -> &str {
        self.proof.as_ref().map_or("root", |proof| proof.signer.as_str())
    }

    pub fn requester(&self) -> &str {
        self.asker.as_ref().map_or(self.signer(), Message::as_str)
    }
}

/// How an operation ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    pub outcome: Outcome,
    /// In the words of the unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<Message>,
    /// systemd's id of the run, by which `journalctl` finds its output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invocation: Option<Id>,
}

/// How an operation ended, in a word.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
pub enum Outcome {
    /// It acted, and confirmed the result.
    Done,
    /// It acted, without success.
    Failed,
    /// Its precondition was not met, and it changed nothing.
    Skipped,
    /// It may have acted in part, or not at all.
    Interrupted,
}

impl Outcome {
    /// An end without a run of a unit to point to.
    pub fn because(self, message: &str) -> End {
        End { outcome: self, message: Message::lossy(message), invocation: None }
    }
}

/// A line with its exact text, of which the hash is taken. It is serialized as that text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Entry {
    /// JSON, without a line break.
    pub text: String,
    /// SHA-256 of the text.
    pub hash: String,
    pub line: Line,
}

impl Entry {
    fn new(text: String, line: Line) -> Self {
        Self { hash: hex(digest(&SHA256, text.as_bytes()).as_ref()), text, line }
    }

    /// Reads a line without its line break.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        str::from_utf8(bytes).map_err(|error| error.to_string())?.to_owned().try_into()
    }
}

impl From<Line> for Entry {
    fn from(line: Line) -> Self {
        Self::new(json!(line).to_string(), line)
    }
}

impl TryFrom<String> for Entry {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.len() > MAX_SIZE || text.contains(['\n', '\r']) {
            return Err(format!("expected one line of at most {MAX_SIZE} bytes, without a carriage return"));
        }
        let line = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        Ok(Self::new(text, line))
    }
}

impl From<Entry> for String {
    fn from(entry: Entry) -> Self {
        entry.text
    }
}

/// A file whose lines are not as they were written.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("line {number} is damaged: {why}")]
pub struct CorruptLine {
    /// The first line is 1.
    pub number: usize,
    pub why: String,
}

/// Reads lines of which each names the hash of the one before.
pub fn chain(bytes: &[u8]) -> Result<Vec<Entry>, CorruptLine> {
    let mut entries: Vec<Entry> = Vec::new();
    for text in bytes.split_inclusive(|byte| *byte == b'\n') {
        let corrupt = |why| CorruptLine { number: entries.len() + 1, why };
        let entry = Entry::parse(text.strip_suffix(b"\n").unwrap_or(text)).map_err(corrupt)?;
        if entries.last().is_some_and(|last| entry.line.prev.as_ref() != Some(&last.hash)) {
            return Err(corrupt("the line before it was changed or removed".to_owned()));
        }
        entries.push(entry);
    }
    Ok(entries)
}

/// The former name of [`CorruptLine`].
#[deprecated(note = "renamed to `CorruptLine`")]
pub type Damage = CorruptLine;
