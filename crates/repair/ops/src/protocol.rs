//! What the programs say to each other: one call and one reply, each a line of JSON.

use std::collections::BTreeMap;

use hatrack_service::untrusted::clean;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::config::{Operation, Signer};
use crate::line::{End, Entry};
use crate::refusal::Refusal;
use crate::token::{Claims, Kind};
use crate::validated::{Action, Id, Message, Name};

/// Lines in one reply. With the longest lines that is below NATS' limit of 1 MiB.
pub const PAGE: usize = 15;

/// A call. Each can be repeated without harm.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Call {
    /// To hatrack-apply: a question.
    Query(Query),
    /// To hatrack-apply: a signed order, hold or dismissal.
    Deliver(String),
    /// To hatrack-apply: the same from root, who needs no signature.
    Unsigned(Kind, Box<Claims>),
    /// To the keeper: the request of a persona.
    Ask(Box<Claims>),
    /// To the keeper: a signed request.
    Request(String),
    /// To the keeper: a question for one of its machines.
    Forward(Name, Query),
}

/// A question, which changes nothing.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Query {
    Status,
    /// Up to [`PAGE`] lines after this many.
    Lines(usize),
    Progress(Id),
    /// The same, once it no longer runs, or after a few seconds.
    Outcome(Id),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reply {
    /// To [`Query::Status`].
    Status(Box<Status>),
    /// To [`Query::Lines`].
    Lines(Vec<Entry>),
    /// To all other calls.
    Progress(Progress),
    /// The answer is no.
    Refused(Refusal),
    /// The call was to be passed on, and it is not known whether it arrived.
    Unanswered(String),
}

/// A reply that is not the one that was asked for.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unexpected(String);

impl Reply {
    pub fn status(self) -> Result<Status, Unexpected> {
        if let Self::Status(status) = self { Ok(*status) } else { Err(self.unexpected()) }
    }

    pub fn lines(self) -> Result<Vec<Entry>, Unexpected> {
        if let Self::Lines(lines) = self { Ok(lines) } else { Err(self.unexpected()) }
    }

    pub fn progress(self) -> Result<Progress, Unexpected> {
        if let Self::Progress(progress) = self { Ok(progress) } else { Err(self.unexpected()) }
    }

    fn unexpected(self) -> Unexpected {
        let text = match self {
            Self::Refused(refusal) => format!("{refusal}: {}", refusal.hint),
            Self::Unanswered(why) => why,
            _ => "the reply does not fit the call".to_owned(),
        };
        Unexpected(clean(&text))
    }
}

impl From<Result<Progress, Refusal>> for Reply {
    fn from(result: Result<Progress, Refusal>) -> Self {
        result.map_or_else(Self::Refused, Self::Progress)
    }
}

/// What a machine can do, and what it is doing.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    pub workspace: Name,
    pub machine: Name,
    /// What an order has to name.
    pub state_version: String,
    /// Length of its journal.
    pub lines: usize,
    /// Whether `hatrack op stop` is in force.
    pub stopped: bool,
    /// Whether failures have shut out the keepers.
    pub persons_only: bool,
    /// Whether the caller is root there.
    pub root: bool,
    /// The operation that runs.
    pub running: Option<Action>,
    /// What can be ordered.
    pub operations: BTreeMap<Name, Operation>,
    /// Whose orders count.
    pub signers: BTreeMap<Name, Signer>,
    /// What waits for a person, the oldest first.
    pub held: Vec<HeldRequest>,
    /// If a bridge answers from its copy: when it has last heard the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard_at: Option<Timestamp>,
}

/// A request that waits for a person.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldRequest {
    pub id: Id,
    pub scope: Action,
    /// `persona:NAME` or `asker:NAME`.
    pub asker: String,
    /// The requester's own words.
    pub why: Message,
    /// Why the keeper did not sign.
    pub note: Option<Message>,
    /// When it was held, by the machine's clock.
    pub since: Timestamp,
    /// Its line in the journal; the first is 1.
    pub line: usize,
}

/// How far a request has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state")]
pub enum Progress {
    /// The machine has not taken it.
    Unknown,
    /// It waits for a person. The id is that of an earlier request if its requester has asked the same before.
    Held(HeldRequest),
    /// A person has refused it.
    Dismissed,
    /// Nobody has decided it in time.
    Expired,
    /// Its unit runs.
    Running,
    Ended {
        #[serde(flatten)]
        end: End,
        /// How long it ran.
        seconds: u64,
        /// Who ordered it.
        signer: String,
        /// The rule by which a keeper signed.
        rule: Option<Name>,
    },
}

/// The former name of [`HeldRequest`].
#[deprecated(note = "renamed to `HeldRequest`")]
pub type Held = HeldRequest;
