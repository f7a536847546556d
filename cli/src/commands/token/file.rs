//! Writes token files.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::Context;

use crate::errors::CommandError;
use crate::output::Printer;

/// Where a token file is written to.
pub enum Destination<'a> {
    Stdout,
    /// A new file that only its owner can read.
    File(&'a Path, File),
}

impl<'a> Destination<'a> {
    /// Creates the file at `path`. Without a path, the destination is stdout.
    pub fn open(path: Option<&'a Path>) -> anyhow::Result<Self> {
        let Some(path) = path else { return Ok(Self::Stdout) };
        let file = File::options().write(true).create_new(true).mode(0o600).open(path);
        let file = file.map_err(|error| {
            let hint = match error.kind() {
                ErrorKind::AlreadyExists => "delete that file, or name another",
                _ => "name a file in a folder that you can write",
            };
            CommandError::failed(format!("failed to create `{}`", path.display())).with_hint(hint).caused_by(error)
        })?;
        Ok(Self::File(path, file))
    }

    /// Removes the empty file.
    pub fn discard(self) {
        if let Self::File(path, _) = self {
            _ = fs::remove_file(path);
        }
    }

    /// Writes the text. If that fails, removes the file.
    pub fn write(self, text: &str, printer: &Printer) -> anyhow::Result<()> {
        match self {
            Self::Stdout => Ok(printer.data(text)?),
            Self::File(path, mut file) => {
                let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
                if written.is_err() {
                    _ = fs::remove_file(path);
                }
                written.with_context(|| format!("failed to write `{}`", path.display()))
            }
        }
    }
}
