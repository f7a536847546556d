//! Facts that could not be determined. They are recorded, because a missing fact means that the thing does not exist.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::root::Unreadable;

/// The health reason of a device whose state cannot be read now.
pub(crate) const UNOBSERVED: &str = "Unobserved";

/// Something that a scan could not determine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Doubt {
    /// The part of the inventory that is incomplete or outdated.
    pub about: Subject,
    /// What went wrong, in one sentence.
    pub why: String,
}

/// A part of the inventory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Subject {
    /// Identity, system and hardware id.
    Host,
    /// GPUs, phones and accelerators.
    Devices,
    /// Disks.
    Storage,
    /// Network interfaces.
    Network,
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}

/// The doubts of one scan, without duplicates.
#[derive(Debug, Default)]
pub(crate) struct Doubts(Vec<Doubt>);

impl Doubts {
    /// Records a doubt.
    pub(crate) fn note(&mut self, about: Subject, why: String) {
        let doubt = Doubt { about, why };
        if !self.0.contains(&doubt) {
            self.0.push(doubt);
        }
    }

    /// Returns what was read, or else the last known value with a doubt.
    pub(crate) fn or_last<T>(&mut self, about: Subject, read: Result<T, Unreadable>, last: impl FnOnce() -> T) -> T {
        read.unwrap_or_else(|error| {
            self.note(about, error.sentence());
            last()
        })
    }

    /// Truncates a list, sorted by name, to the limit of the schema, with a doubt about the rest.
    pub(crate) fn fitting<T>(&mut self, about: Subject, things: &str, most: usize, mut list: Vec<T>) -> Vec<T> {
        let all = list.len();
        if all > most {
            self.note(
                about,
                format!(
                    "there are {all} {things}, but a ClusterNode can list only {most}: the last ones by name are left \
                     out"
                ),
            );
            list.truncate(most);
        }
        list
    }

    /// All doubts, in the order in which they were recorded.
    pub(crate) fn into_vec(self) -> Vec<Doubt> {
        self.0
    }
}
