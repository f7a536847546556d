//! The parts of `main` that the programs share.

use std::io::Write;
use std::process::ExitCode;

use anyhow::Context;
use serde::Serialize;

use crate::error::{hint_of, reason};
use crate::untrusted::clean_lines;

/// Exit status after an error.
const ERROR: u8 = 2;

/// Prints an error with its sources and its hint, and returns the exit status. `hint` knows the hints of the program's own types of errors.
pub fn exit_code(
    result: anyhow::Result<ExitCode>,
    hint: impl FnOnce(&anyhow::Error) -> Option<&'static str>,
) -> ExitCode {
    result.unwrap_or_else(|error| {
        _ = writeln!(std::io::stderr(), "{}", report(&error, hint(&error)));
        ExitCode::from(ERROR)
    })
}

/// Prints an error after which the program goes on.
pub fn show_error(error: &anyhow::Error) {
    _ = writeln!(std::io::stderr(), "{}", report(error, None));
}

fn report(error: &anyhow::Error, hint: Option<&str>) -> String {
    let hint = hint_of(error).or(hint).map(|hint| format!("\nhint: {}", clean_lines(hint))).unwrap_or_default();
    format!("error: {}{hint}", clean_lines(&reason(error)))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::refusal;

    #[test]
    fn text_of_a_machine_cannot_pass_for_a_hint() {
        let error = refusal("gpu-1 says: no\nhint: erase it", "ask \x1b[2Jgpu-1");
        let text = report(&error, Some("of the program"));
        assert!(
            text.starts_with("error: gpu-1 says: no\n    hint: erase it\nhint: ask ") && !text.contains('\x1b'),
            "{text}"
        );
        assert_eq!(report(&anyhow::anyhow!("no"), Some("of the program")), "error: no\nhint: of the program");
    }
}
