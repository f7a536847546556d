//! A hardware id from the configuration.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::firmware::is_filler;

/// The schema's limit for an id.
pub(crate) const MAX_LENGTH: usize = 64;

/// The configured value that selects [`Given::MachineId`].
const MACHINE_ID: &str = "machine-id";

/// A configured hardware id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Given {
    /// This id.
    Id(String),
    /// An id derived from `/etc/machine-id`, configured as `machine-id`.
    MachineId,
}

/// Why a text is not a valid hardware id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidId {
    /// It violates the schema of ClusterNodes.
    #[error(
        "`{0}` is not a valid hardware id: must be 1 to {most} letters, digits, `.`, `:`, `_` and `-`, with a letter or \
         digit at each end",
        most = MAX_LENGTH
    )]
    Form(String),
    /// It is a placeholder that many machines have.
    #[error("`{0}` is not a valid hardware id: it does not identify a single machine")]
    Filler(String),
}

impl FromStr for Given {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        match text {
            _ if text == MACHINE_ID => Ok(Self::MachineId),
            _ if !has_form(text) => Err(InvalidId::Form(text.chars().take(MAX_LENGTH).collect())),
            _ if is_filler(text) => Err(InvalidId::Filler(text.to_owned())),
            _ => Ok(Self::Id(text.to_owned())),
        }
    }
}

impl TryFrom<String> for Given {
    type Error = InvalidId;

    fn try_from(text: String) -> Result<Self, InvalidId> {
        text.parse()
    }
}

impl From<Given> for String {
    fn from(given: Given) -> Self {
        match given {
            Given::Id(id) => id,
            Given::MachineId => MACHINE_ID.to_owned(),
        }
    }
}

/// Whether a text has the format that the schema of ClusterNodes requires.
pub(crate) fn has_form(text: &str) -> bool {
    text.len() <= MAX_LENGTH
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".:_-".contains(&byte))
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.ends_with(|c: char| c.is_ascii_alphanumeric())
}
