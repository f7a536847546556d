//! Commands that have to succeed.

use std::process::Command;

use crate::error::{Error, Result};

/// Runs a command, and returns its standard output and its standard error.
pub(super) fn output(command: &mut Command) -> Result<(String, String)> {
    let words = [command.get_program()].into_iter().chain(command.get_args()).map(|word| word.to_string_lossy());
    let program = words.collect::<Vec<_>>().join(" ");
    let output = command.output().map_err(|source| Error::Start { program: program.clone(), source })?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if !output.status.success() {
        return Err(Error::Failed { program, status: output.status.to_string(), output: text(&output.stderr) });
    }
    Ok((text(&output.stdout), text(&output.stderr)))
}
