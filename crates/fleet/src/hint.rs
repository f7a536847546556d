//! Errors that say what to do.

use std::fmt::Display;

use hatrack_service::log::chain;

#[derive(Debug, thiserror::Error)]
#[error("{problem}")]
struct Hinted {
    problem: String,
    hint: String,
}

/// An error with a hint.
pub fn refusal(problem: impl Display, hint: impl Display) -> anyhow::Error {
    Hinted { problem: problem.to_string(), hint: hint.to_string() }.into()
}

pub fn hint_of(error: &anyhow::Error) -> Option<&str> {
    error.downcast_ref::<Hinted>().map(|hinted| hinted.hint.as_str())
}

/// An error and its sources as one sentence.
pub fn reason(error: &anyhow::Error) -> String {
    chain(error.as_ref())
}

pub trait WithHint<T> {
    fn hint(self, hint: impl Display) -> anyhow::Result<T>;
}

impl<T> WithHint<T> for anyhow::Result<T> {
    fn hint(self, hint: impl Display) -> Self {
        self.map_err(|error| refusal(reason(&error), hint))
    }
}
