//! Reports errors: the message, its causes and a hint.

use std::error::Error;

pub use hatrack_service::error::CommandError;
use hatrack_service::untrusted::{clean_lines, clean_to};

use crate::clock;
use crate::cluster::{NotFound, folder, kubernetes};
use crate::exit::Exit;
use crate::output::style::{self, paint};
use crate::output::{OutputError, Printer};
use crate::reading::{NotKept, NotLive};
use crate::registration::RegistrationError;

/// Longest line of [`text`]. Causes can quote whole objects.
const MAX_MESSAGE: usize = 2048;

/// Prints an error with its causes and a hint, and returns the exit code.
pub fn report(error: &anyhow::Error, printer: &Printer) -> Exit {
    // Only if this is the error itself. A command that fails because of it has to say so.
    if error.downcast_ref().is_some_and(OutputError::is_closed_pipe) {
        return Exit::Success;
    }
    printer.error(&error.to_string());
    let mut previous = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        // Some libraries repeat the message of the source.
        if !previous.contains(&cause) {
            let cause = clean_lines(cause.trim_end());
            printer.message(&format!("  {} {cause}", paint(style::DIM, "because:")));
        }
        previous = cause;
    }
    if let Some(hint) = error.chain().find_map(hint) {
        printer.hint(&hint);
    }
    exit(error)
}

/// An error with its causes on one line, and its hint on another.
pub fn text(error: &anyhow::Error) -> String {
    let hint = error.chain().find_map(hint).map(|hint| format!("\nhint: {}", clean_to(&hint, MAX_MESSAGE)));
    let message = clean_to(&format!("{error:#}"), MAX_MESSAGE);
    message + &hint.unwrap_or_default()
}

fn hint(error: &(dyn Error + 'static)) -> Option<String> {
    if let Some(error) = error.downcast_ref::<CommandError>() {
        error.hint().map(str::to_owned)
    } else if let Some(error) = error.downcast_ref::<NotLive>() {
        error.hint.clone()
    } else if error.is::<NotKept>() {
        Some(NotKept::HINT.to_owned())
    } else if let Some(error) = error.downcast_ref::<clock::Error>() {
        Some(error.hint())
    } else if let Some(error) = error.downcast_ref::<NotFound>() {
        error.hint()
    } else if let Some(error) = error.downcast_ref::<RegistrationError>() {
        Some(error.hint().to_owned())
    } else if let Some(error) = error.downcast_ref::<folder::Error>() {
        error.hint()
    } else if let Some(error) = error.downcast_ref::<kubernetes::Error>() {
        error.hint()
    } else {
        None
    }
}

fn exit(error: &anyhow::Error) -> Exit {
    let is_refused = error.is::<NotFound>()
        || error.is::<RegistrationError>()
        || error.downcast_ref().is_some_and(folder::Error::is_refusal)
        || error.downcast_ref().is_some_and(kubernetes::Error::is_refusal);
    if error.downcast_ref().map_or(is_refused, CommandError::is_refusal) { Exit::No } else { Exit::Error }
}

#[cfg(test)]
mod tests {
    use std::io;

    use anstream::ColorChoice;

    use super::*;

    fn reported(error: impl Into<anyhow::Error>) -> Exit {
        report(&error.into(), &Printer::new(ColorChoice::Never))
    }

    #[test]
    fn only_a_closed_stdout_is_no_error() {
        let broken = || io::Error::from(io::ErrorKind::BrokenPipe);
        assert_eq!(reported(OutputError::from(broken())), Exit::Success);
        assert_eq!(reported(OutputError::from(io::Error::from(io::ErrorKind::StorageFull))), Exit::Error);
        let unanswered = kubernetes::Error::Unanswered { action: "revoke the node", source: broken().into() };
        assert_eq!(reported(unanswered), Exit::Error, "the connection to the API server broke");
        assert_eq!(reported(anyhow::Error::from(broken()).context("failed to write `token`")), Exit::Error);
        let undelivered = CommandError::failed("failed to deliver the token").caused_by(OutputError::from(broken()));
        assert_eq!(reported(undelivered), Exit::Error);
    }
}
