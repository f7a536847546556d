//! The parts of `main` that agent and operator share.

use std::io::Write;
use std::process::ExitCode;

use anyhow::Context;
use serde::Serialize;

use crate::log::chain;
use crate::untrusted::clean_lines;

/// Exit status after an error.
const ERROR: u8 = 2;

/// Prints an error with its sources and its hint. Returns the exit status.
pub fn exit_code(
    result: anyhow::Result<ExitCode>,
    hint: impl FnOnce(&anyhow::Error) -> Option<&'static str>,
) -> ExitCode {
    result.unwrap_or_else(|error| {
        let hint = hint(&error).map(|hint| format!("\nhint: {hint}")).unwrap_or_default();
        _ = writeln!(std::io::stderr(), "error: {}{hint}", clean_lines(&chain(error.as_ref())));
        ExitCode::from(ERROR)
    })
}

/// Prints a configuration as TOML.
///
/// # Errors
/// When standard output cannot be written.
pub fn print_config(config: &impl Serialize) -> anyhow::Result<ExitCode> {
    let text = toml::to_string(config).context("failed to print the configuration")?;
    std::io::stdout().write_all(text.as_bytes()).context("failed to print the configuration")?;
    Ok(ExitCode::SUCCESS)
}
