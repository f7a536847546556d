//! What senders and lenders say to each other.
//!
//! The queue has only the name of each job. A lender takes a name out, and calls its sender, who alone knows the job's state. A sender whose
//! job waits puts the name back whenever it is missing. So no job is lost with a lender or with the server, and none outlasts its sender.

use std::str::FromStr;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use hatrack_service::Period;
use serde::{Deserialize, Serialize};

pub const STREAM: &str = "JOBS";

/// Bytes of stdout and stderr together.
pub const MAX_OUTPUT: usize = 16 << 20;

/// Bytes of a command, as JSON.
const MAX_COMMAND: usize = 16 << 10;

const MAX_TIME: Period = Period::from_secs(3600);

/// Time for the download of an image.
pub const PULL_TIME: Duration = Duration::from_mins(15);

/// A lender reports at least this often.
pub const HEARTBEAT: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Platform {
    #[value(name = "linux/amd64")]
    Amd64,
    #[value(name = "linux/arm64")]
    Arm64,
}

impl Platform {
    pub const OWN: Self = if cfg!(target_arch = "aarch64") { Self::Arm64 } else { Self::Amd64 };

    /// Its word in subjects, and the name of its consumer.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Amd64 => "amd64",
            Self::Arm64 => "arm64",
        }
    }
}

/// `REGISTRY/NAME[:TAG]@sha256:DIGEST`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Image(String);

impl Image {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn registry(&self) -> &str {
        self.0.split('/').next().unwrap_or_default()
    }
}

impl FromStr for Image {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_digest =
            |hex: &str| hex.len() == 64 && hex.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        let (name, _) = (text.split_once("@sha256:").filter(|(_, hex)| is_digest(hex)))
            .ok_or("expected NAME@sha256:DIGEST; `skopeo inspect docker://NAME` shows the digest")?;
        let is_part = |part: &str| {
            part.starts_with(|first: char| first.is_ascii_alphanumeric())
                && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte))
        };
        // podman would take `dir:…` and the like for files of the owner.
        let host = name.split_once('/').and_then(|(registry, _)| registry.split(':').next());
        let has_registry = host.is_some_and(|host| host.contains('.') || host == "localhost");
        (has_registry && name.len() <= 255 && name.split('/').all(is_part))
            .then(|| Self(text.to_owned()))
            .ok_or("expected a name with its registry, such as docker.io/library/python")
    }
}

impl TryFrom<String> for Image {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Job {
    pub image: Image,
    pub command: Vec<String>,
    pub time_limit: Period,
    /// How long the lender goes on without an answer.
    pub grace: Period,
}

impl Job {
    /// Both sides check it.
    pub fn check(&self) -> Result<()> {
        ensure!(self.command.first().is_some_and(|program| !program.is_empty()), "the command is empty");
        ensure!(serde_json::to_vec(&self.command)?.len() <= MAX_COMMAND, "the command must have at most 16 KiB");
        ensure!(self.time_limit <= MAX_TIME, "--time-limit must be at most {MAX_TIME}");
        ensure!((Period::from_secs(5)..=MAX_TIME).contains(&self.grace), "--grace must be between 5s and {MAX_TIME}");
        Ok(())
    }
}

/// From lender to sender. Each is repeated until it has an answer.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Call {
    /// Asks for the job. It changes nothing, so the lender can give up at once.
    Offer,
    Report(Report),
}

/// The first report of an attempt asks whether it may begin.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// A random number.
    pub attempt: u32,
    /// Counts from 0.
    pub sequence: u64,
    /// The limit in bytes, from when the image is there.
    pub memory: Option<u64>,
    #[serde(with = "encoded")]
    pub stdout: Vec<u8>,
    #[serde(with = "encoded")]
    pub stderr: Vec<u8>,
    pub end: Option<End>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum End {
    Exited(u8),
    /// The job was killed at this limit.
    Limit(String),
    /// The owner needs the computer. The sender is not told why.
    Interrupted,
    /// The owner's terms do not allow it. Those of another may.
    Declined(String),
    /// The lender could not run it.
    Failed(String),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Answer {
    Job(Job),
    Continue,
    Stop,
}

mod encoded {
    use base64::Engine;
    use base64::prelude::BASE64_STANDARD;
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        BASE64_STANDARD.decode(String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_needs_a_registry_and_a_digest() {
        let parsed = |name: &str| serde_json::from_value::<Image>(format!("{name}@sha256:{}", "0f".repeat(32)).into());
        assert_eq!(parsed("localhost:5000/a/b:1.4").unwrap().registry(), "localhost:5000");
        for name in ["python", "library/python", "dir:a.b/c", "oci:/home", "-v.x/a", "docker.io/../a", "docker.io/a b"]
        {
            assert!(parsed(name).is_err(), "{name}");
        }
        assert!("docker.io/a:1".parse::<Image>().is_err() && "docker.io/a@sha256:0f".parse::<Image>().is_err());
    }
}
