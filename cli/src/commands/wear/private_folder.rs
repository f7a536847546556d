//! Temporary folders for secrets.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::Context;
use tempfile::TempDir;

/// In `XDG_RUNTIME_DIR` if possible, which is in memory and is emptied at the logout.
pub fn create(content: &str) -> anyhow::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("hatrack-").permissions(Permissions::from_mode(0o700));
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").filter(|path| Path::new(path).is_absolute());
    match runtime.and_then(|path| builder.tempdir_in(path).ok()) {
        Some(folder) => Ok(folder),
        None => builder.tempdir().with_context(|| format!("failed to create a temporary folder for {content}")),
    }
}
