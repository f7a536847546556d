//! The last result of each check, which the check writes and hatrack-apply serves.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use hatrack_service::file::{self, MAX_SIZE};
use serde::{Deserialize, Serialize};

const FILE: &str = "result.json";

#[derive(Debug, Serialize, Deserialize)]
pub struct CheckResult {
    /// Seconds since 1970.
    pub time: i64,
    /// `None` if the check itself failed.
    pub findings: Option<u32>,
}

impl CheckResult {
    pub fn write(&self, checks: &Path, mode: &str) -> Result<()> {
        let folder = checks.join(mode);
        let (new, text) = (folder.join("result.new"), serde_json::to_vec(self)?);
        fs::create_dir_all(&folder)
            .and_then(|()| fs::write(&new, text))
            .and_then(|()| fs::rename(&new, folder.join(FILE)))
            .with_context(|| format!("failed to record the result in `{}`", folder.display()))
    }

    /// `None` if there is none that can be read.
    pub fn read(checks: &Path, mode: &str) -> Option<Self> {
        serde_json::from_slice(&file::read(&checks.join(mode).join(FILE), MAX_SIZE).ok()?).ok()
    }
}
