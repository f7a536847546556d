//! What a peer asks and learns. A call is the command of an ssh session, and each reply a line of JSON.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use hatrack_ops::key::PublicKey;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Largest reply, in bytes.
pub const MAX_REPLY: u64 = 1 << 20;

/// Most TCP connections of one peer at a time.
pub const MAX_CONNECTIONS: usize = 64;

/// How long a connection waits for the node to start the hat, and then for the service to listen.
pub const START_LIMIT: Duration = Duration::from_mins(1);

/// The lender sends a line more often than this, while it can read its cluster.
pub const SILENCE: Duration = Duration::from_secs(90);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    Offers,
    /// Requests a hat, or takes up an earlier request for it, and follows that.
    Wear(String),
    /// The state of the binding with this UID, until it ends. It never makes a request.
    Follow(String),
    /// The bytes of one TCP connection, in place of replies.
    Connect(String),
    Release(String),
}

impl Call {
    pub fn parse(command: &str) -> Option<Self> {
        let is_name = |word: &str| {
            (1..=63).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        };
        match command.split_once(' ').filter(|(_, word)| is_name(word)).map(|(verb, word)| (verb, word.to_owned())) {
            Some(("wear", hat)) => Some(Self::Wear(hat)),
            Some(("follow", uid)) => Some(Self::Follow(uid)),
            Some(("connect", uid)) => Some(Self::Connect(uid)),
            Some(("release", uid)) => Some(Self::Release(uid)),
            _ => (command == "offers").then_some(Self::Offers),
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Offers => f.write_str("offers"),
            Self::Wear(hat) => write!(f, "wear {hat}"),
            Self::Follow(uid) => write!(f, "follow {uid}"),
            Self::Connect(uid) => write!(f, "connect {uid}"),
            Self::Release(uid) => write!(f, "release {uid}"),
        }
    }
}

/// From the gate to the lender: a call, with the key that sshd has verified.
#[derive(Serialize, Deserialize)]
pub struct Question {
    pub key: PublicKey,
    pub call: Call,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reply", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Reply {
    Offers {
        profile: Option<String>,
        hats: Vec<Offer>,
        /// When the lender's certificate expires, if that is soon.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        access_ends: Option<Timestamp>,
    },
    Waiting {
        uid: String,
        why: String,
    },
    /// A duration, because the two clocks may differ.
    Active {
        uid: String,
        seconds_left: u32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        access_ends: Option<Timestamp>,
    },
    /// The last reply: the binding has ended, or the call is refused.
    Ended {
        why: String,
    },
    /// The last reply: the same call may succeed later.
    Unavailable {
        why: String,
    },
    /// Only to the gate: it may keep a connection to one of these addresses for this long. The next one extends that.
    Open {
        addresses: Vec<SocketAddr>,
        lasts: Duration,
    },
}

impl Reply {
    pub fn ended(why: impl Into<String>) -> Self {
        Self::Ended { why: why.into() }
    }

    pub fn unavailable(why: impl Into<String>) -> Self {
        Self::Unavailable { why: why.into() }
    }
}

/// Less than the spec of a hat, which names namespaces, nodes and other hats.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Offer {
    pub name: String,
    pub description: Option<String>,
    pub devices: Option<String>,
    pub term_seconds: Option<i64>,
    pub worn: bool,
}

#[cfg(test)]
mod tests {
    use hatrack_fixtures::released;

    use super::*;

    /// Lender and borrower are upgraded by different people.
    #[test]
    fn replies_of_a_released_lender_are_read_and_written_alike() {
        const REPLIES: &str = "peers/replies.jsonl";
        for release in released::with(REPLIES) {
            for line in release.text(REPLIES).lines() {
                let reply: Reply = serde_json::from_str(line).unwrap();
                released::is_whole(&line.parse().unwrap(), &serde_json::json!(reply));
            }
        }
    }
}
