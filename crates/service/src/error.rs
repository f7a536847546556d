//! The error with a hint, for all programs.

use std::error::Error;
use std::fmt::Display;

use crate::log::chain;

/// An error that occurs in a single place, and says what to do. A module with several errors has an enum with a method `hint` instead.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct CommandError {
    message: String,
    hint: Option<String>,
    is_refusal: bool,
    source: Option<Box<dyn Error + Send + Sync>>,
}

impl CommandError {
    /// The answer is no. `hatrack` exits with 1.
    pub fn refused(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { is_refusal: true, ..Self::failed(message).with_hint(hint) }
    }

    /// The command cannot be carried out. `hatrack` exits with 2.
    pub fn failed(message: impl Into<String>) -> Self {
        Self { message: message.into(), hint: None, is_refusal: false, source: None }
    }

    #[must_use]
    pub fn with_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    #[must_use]
    pub fn caused_by(self, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self { source: Some(source.into()), ..self }
    }

    pub fn hint(&self) -> Option<&str> {
        self.hint.as_deref()
    }

    pub fn is_refusal(&self) -> bool {
        self.is_refusal
    }
}

/// [`CommandError::refused`] for code that returns [`anyhow::Error`].
pub fn refusal(message: impl Display, hint: impl Display) -> anyhow::Error {
    CommandError::refused(message.to_string(), hint.to_string()).into()
}

/// The outermost hint of an error and its sources.
pub fn hint_of(error: &anyhow::Error) -> Option<&str> {
    error.chain().find_map(|cause| cause.downcast_ref::<CommandError>()?.hint())
}

/// An error and its sources as one sentence.
pub fn reason(error: &anyhow::Error) -> String {
    chain(error.as_ref())
}

pub trait WithHint<T> {
    /// Gives the error this hint, in place of any that it has.
    fn hint(self, hint: impl Display) -> anyhow::Result<T>;
}

impl<T> WithHint<T> for anyhow::Result<T> {
    fn hint(self, hint: impl Display) -> Self {
        self.map_err(|error| CommandError::failed(reason(&error)).with_hint(hint.to_string()).into())
    }
}

#[cfg(test)]
mod tests {
    use anyhow::{Context, anyhow};

    use super::*;

    #[test]
    fn hint_is_found_below_contexts_and_errors_without_one() {
        let inner = CommandError::refused("the disk is in use", "unmount it");
        let error = anyhow!(CommandError::failed("failed to erase").caused_by(inner)).context("gpu-1");
        assert_eq!(reason(&error), "gpu-1: failed to erase: the disk is in use");
        assert_eq!(hint_of(&error), Some("unmount it"));
        assert_eq!(hint_of(&anyhow!("no hint")), None);
    }

    #[test]
    fn later_hint_replaces_the_earlier_and_keeps_the_message() {
        let error = Err::<(), _>(refusal("no answer", "wait")).context("gpu-1").hint("check the cable").unwrap_err();
        assert_eq!((reason(&error).as_str(), hint_of(&error)), ("gpu-1: no answer", Some("check the cable")));
    }
}
