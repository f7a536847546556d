//! Reads the configuration and the policy.

use std::path::Path;

use anyhow::{Result, ensure};
use hatrack_ops::config::{Config, FILE};
use hatrack_ops::policy::Policy;
use serde::de::DeserializeOwned;

/// Reads a file without looking for mistakes.
pub fn read<T: DeserializeOwned>(file: &Path) -> Result<T> {
    Ok(hatrack_service::config::read(Some(file), FILE)?)
}

pub fn valid_config(file: &Path) -> Result<Config> {
    let config: Config = read(file)?;
    refuse(file, &config.validate()).map(|()| config)
}

pub fn valid_policy(file: &Path, config: &Config) -> Result<Policy> {
    let policy: Policy = read(file)?;
    refuse(file, &policy.validate(config)).map(|()| policy)
}

fn refuse(file: &Path, mistakes: &[String]) -> Result<()> {
    ensure!(mistakes.is_empty(), "`{}` cannot be used: {}", file.display(), mistakes.join("; "));
    Ok(())
}
