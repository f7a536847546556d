//! Methods and modules that were released and have a successor. The former name of a type stands in the module of that type.

use crate::config::Config;
use crate::journal::Journal;
use crate::line::Decision;
use crate::policy::Policy;

/// The former name of [`crate::validated`].
#[deprecated(note = "renamed to `validated`")]
pub mod values {
    pub use crate::validated::{Glob, Id, Invalid, Name, any_matches, hex, list};

    #[deprecated(note = "renamed to `validated::Action`")]
    pub type Scope = crate::validated::Action;

    #[deprecated(note = "renamed to `validated::Message`")]
    pub type Words = crate::validated::Message;
}

impl Config {
    #[deprecated(note = "renamed to `validate`")]
    pub fn mistakes(&self) -> Vec<String> {
        self.validate()
    }
}

impl Policy {
    #[deprecated(note = "renamed to `validate`")]
    pub fn mistakes(&self, config: &Config) -> Vec<String> {
        self.validate(config)
    }
}

impl Journal {
    #[deprecated(note = "renamed to `is_circuit_open`")]
    pub fn is_for_persons_only(&self) -> bool {
        self.is_circuit_open()
    }
}

impl Decision {
    #[deprecated(note = "renamed to `requester`")]
    pub fn asker(&self) -> &str {
        self.requester()
    }
}
