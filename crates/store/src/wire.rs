//! Requests and answers.
//!
//! A request is `POST /v1/OWNER/RUN` with a [`Request`] in JSON, and the wearer's key as a bearer token. `PUT` at the same path uploads the
//! archive of the run. An answer consists of lines of JSON, each followed by the bytes that it announces. A refusal has an HTTP status, and its
//! reason as text.

use std::io::{self, BufRead, Read, Write};
use std::time::{Duration, SystemTime};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::id::Id;
use crate::path::WorkPath;

/// Most bytes of a request.
pub const MAX_REQUEST: usize = 2 << 20;

/// Most files in a request to read.
pub const MAX_READ: usize = 128;

/// Most entries in a list.
pub const MAX_ENTRIES: usize = 1_000_000;

/// Most bytes of a line in an answer: two encoded paths.
const MAX_LINE: u64 = 32 << 10;

/// The run that a request is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    pub owner: Id,
    pub run: Id,
}

impl Route {
    pub fn parse(path: &str) -> Option<Self> {
        let (owner, run) = path.strip_prefix("/v1/")?.split_once('/')?;

        Some(Self { owner: owner.parse().ok()?, run: run.parse().ok()? })
    }

    pub fn path(&self) -> String {
        format!("/v1/{}/{}", self.owner, self.run)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verb", rename_all = "camelCase")]
pub enum Request {
    /// The answer is a [`Status`].
    Status,
    /// The answer is an [`Entry`] for the path and for all below it, and then [`Entry::End`].
    List { path: WorkPath, listing: Listing },
    /// For each file, the answer is a [`Head`]. If that has a stamp, bytes follow, and then whether they are those of that stamp.
    Read { files: Vec<Wanted> },
    /// The answer is a [`LogHead`] and bytes. With `wait`, it comes when there is something new, or after some seconds.
    Log { start: Start, wait: bool },
    /// Asks the command to end. The answer is a [`Status`].
    Stop,
    /// Deletes the folder of an ended run.
    Remove,
    /// Asks whether the store would take the archive. The answer is whether it has it already.
    Offer,
    /// The answer is the archive, without a line before it.
    Archive,
}

impl Request {
    pub fn parse(body: &[u8]) -> Result<Self, String> {
        match serde_json::from_slice(body) {
            Ok(Self::Read { files }) if files.len() > MAX_READ => Err(format!("it has more than {MAX_READ} files")),
            Ok(request) => Ok(request),
            Err(error) => Err(error.to_string()),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Listing {
    /// Links are listed as links.
    Exact,
    /// A link that stays within the working folder is listed as what it leads to.
    Resolved,
    /// The same without the files that the wearer has sent, and that no command has changed.
    Changed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    pub exists: bool,
    /// The attempt for which the folder was prepared.
    pub attempt: Option<u32>,
    pub is_running: bool,
}

/// Tells the versions of a file apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    pub bytes: u64,
    /// The time of its last change, since 1970.
    pub seconds: i64,
    pub nanoseconds: u32,
}

impl Stamp {
    /// The files that a wearer sends get a whole second. Copies keep the time, so the results of an earlier attempt or run can be told from them.
    pub fn time_of_sent_file() -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs())
    }

    pub fn may_be_of_sent_file(self) -> bool {
        self.nanoseconds == 0
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum Entry {
    Folder {
        path: WorkPath,
    },
    File {
        path: WorkPath,
        stamp: Stamp,
        executable: bool,
    },
    /// The target is percent-encoded.
    Link {
        path: WorkPath,
        target: String,
    },
    /// The list is incomplete.
    Error {
        message: String,
    },
    End,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wanted {
    pub path: WorkPath,
    /// The client has so many bytes of the version with this stamp.
    pub offset: u64,
    pub stamp: Stamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// `None` if it is no file any more.
    pub stamp: Option<Stamp>,
    /// Where the bytes begin: 0 if the file has changed.
    pub offset: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Start {
    Offset(u64),
    /// So many lines before the end.
    Tail(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LogHead {
    pub offset: u64,
    /// If not, the bytes are all that the attempt has written.
    pub is_running: bool,
}

pub fn write_line(writer: &mut dyn Write, value: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *writer, value)?;
    writer.write_all(b"\n")
}

pub fn read_line<T: DeserializeOwned>(reader: &mut impl BufRead) -> io::Result<T> {
    let mut line = Vec::new();
    reader.take(MAX_LINE).read_until(b'\n', &mut line)?;

    if line.last() != Some(&b'\n') {
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the answer is cut off"));
    }
    Ok(serde_json::from_slice(&line)?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_ids_and_paths_below_the_working_folder_are_taken() {
        let id = "0".repeat(32);
        assert_eq!(Route::parse(&format!("/v1/{id}/{id}")).unwrap().path(), format!("/v1/{id}/{id}"));
        assert!(
            [format!("/v1/{id}/.."), format!("/v1/{id}/{id}/x"), format!("/v1/{id}")]
                .iter()
                .all(|path| Route::parse(path).is_none())
        );

        let parse = |request: serde_json::Value| Request::parse(request.to_string().as_bytes());
        let wanted = json!({"path": "a", "offset": 0, "stamp": {"bytes": 1, "seconds": 0, "nanoseconds": 0}});
        assert!(parse(json!({"verb": "list", "path": "../x", "listing": "exact"})).is_err());
        assert!(parse(json!({"verb": "read", "files": vec![&wanted; MAX_READ]})).is_ok());
        assert!(parse(json!({"verb": "read", "files": vec![&wanted; MAX_READ + 1]})).is_err());
    }
}
