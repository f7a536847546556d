//! What a bridge and a machine behind a radio say to each other, through hatrack-mesh. Each byte costs airtime.
//!
//! These calls have a socket of their own, and none of them orders without a signature.

use hatrack_ops::line::Entry;
use hatrack_ops::protocol::{Progress, Status};
use hatrack_ops::refusal::Refusal;
use serde::{Deserialize, Serialize};

/// Characters of findings in a report. With these it fits one packet.
pub const MAX_FINDINGS: usize = 160;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Call {
    /// Asks for a report, and for all that the bridge lacks.
    Poll(Cursor),
    /// A signed order, hold or dismissal.
    Deliver(String),
}

/// What the bridge has.
#[derive(Debug, Serialize, Deserialize)]
pub struct Cursor {
    /// [`short_hash`] of its last line.
    pub head: Option<String>,
    /// [`Settings::digest`].
    pub settings: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reply {
    Update(Box<Update>),
    Progress(Progress),
    Refused(Refusal),
    /// It is not known whether the call has arrived.
    Unanswered(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Update {
    #[serde(flatten)]
    pub report: Report,
    /// The lines after the cursor. They begin with the first if the journal lacks that of the cursor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<Entry>,
    /// Whether further lines follow.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
    /// Absent if they are those of the cursor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings: Option<Settings>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    /// Usable and present GPUs, phones and accelerators. Absent if the agent does not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub devices: Option<[(u16, u16); 3]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub findings: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Settings {
    pub digest: u32,
    /// Of this, only the names, the operations and the signers count. The rest follows from the journal.
    pub status: Status,
}

pub fn short_hash(entry: &Entry) -> &str {
    entry.hash.get(..16).unwrap_or(&entry.hash)
}

#[cfg(test)]
mod tests {
    use hatrack_fixtures::released;
    use serde::de::DeserializeOwned;

    use super::*;

    fn is_read_and_written_alike<T: Serialize + DeserializeOwned>(file: &str) {
        for release in released::with(file) {
            for line in release.text(file).lines() {
                let message: T = serde_json::from_str(line).unwrap();
                released::is_whole(&line.parse().unwrap(), &serde_json::json!(message));
            }
        }
    }

    /// A machine behind a radio is upgraded only when somebody visits it.
    #[test]
    fn calls_and_replies_of_a_release_are_understood() {
        is_read_and_written_alike::<Call>("radio/calls.jsonl");
        is_read_and_written_alike::<Reply>("radio/replies.jsonl");
    }
}
