//! Texts that are checked when they are read, because they end up in names of units, files and subjects, and on terminals.

use std::borrow::Borrow;
use std::fmt::{self, Write};
use std::str::FromStr;

use hatrack_service::untrusted::clean;
use serde::{Deserialize, Serialize};

/// A text that is not what it has to be.
#[derive(Debug, thiserror::Error)]
#[error("expected {0}")]
pub struct Invalid(&'static str);

macro_rules! checked_text {
    ($(#[$doc:meta])* $name:ident, $is_valid:ident, $expected:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(try_from = "String")]
        pub struct $name(String);

        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl TryFrom<String> for $name {
            type Error = Invalid;

            fn try_from(text: String) -> Result<Self, Invalid> {
                if $is_valid(&text) { Ok(Self(text)) } else { Err(Invalid($expected)) }
            }
        }

        impl FromStr for $name {
            type Err = Invalid;

            fn from_str(text: &str) -> Result<Self, Invalid> {
                text.to_owned().try_into()
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

checked_text!(
    /// Name of a workspace, machine, operation, signer, asker or rule.
    Name, is_name, "a name of at most 63 lower-case letters, digits and dashes"
);
checked_text!(
    /// Identifies a request, from the requester to the ledger.
    Id, is_id, "an id of 8 to 63 lower-case letters, digits and dashes"
);
checked_text!(
    /// An operation with its argument: `restart:k3s.service`. Tokens, journals and settings call it `scope`.
    Action, is_action, "NAME:ARGUMENT, such as restart:k3s.service; the argument has at most 80 letters, digits and . _ : / @ -"
);
checked_text!(
    /// A text in which `*` stands for any characters.
    Glob, is_glob, "a pattern of letters, digits, . _ : / @ - and *"
);
checked_text!(
    /// One line of free text, such as the reason for a request.
    Message, is_message, "one line of 1 to 300 characters, without control characters"
);

const MAX_MESSAGE: usize = 300;

/// systemd.unit(5).
const MAX_UNIT_NAME: usize = 255;

fn is_name(text: &str) -> bool {
    (1..=63).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
        && text.trim_matches('-') == text
}

fn is_id(text: &str) -> bool {
    text.len() >= 8 && is_name(text)
}

fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._:/@-".contains(character)
}

fn is_action(text: &str) -> bool {
    text.split_once(':').is_some_and(|(operation, argument)| {
        is_name(operation)
            && argument.len() <= 80
            && argument.starts_with(|first: char| first.is_ascii_alphanumeric())
            && argument.chars().all(is_plain)
            && !argument.contains("..")
            && unit(operation, argument).len() <= MAX_UNIT_NAME
    })
}

fn is_glob(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|character| is_plain(character) || character == '*')
}

/// The characters that no journal contains. More cannot be refused, because journals must stay readable: readers clean the messages that they show.
fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn is_message(text: &str) -> bool {
    !text.trim().is_empty() && text.chars().count() <= MAX_MESSAGE && !text.contains(is_control)
}

/// The instance is escaped as by systemd-escape(1).
fn unit(operation: &str, argument: &str) -> String {
    let mut unit = format!("hatrack-op-{operation}@");
    for character in argument.chars() {
        match character {
            '/' => unit.push('-'),
            '-' | '@' => _ = write!(unit, "\\x{:02x}", u32::from(character)),
            _ => unit.push(character),
        }
    }
    unit + ".service"
}

impl Action {
    /// The part before the colon.
    pub fn operation(&self) -> &str {
        self.0.split_once(':').unwrap_or_default().0
    }

    /// The part after the colon.
    pub fn argument(&self) -> &str {
        self.0.split_once(':').unwrap_or_default().1
    }

    /// The unit that carries it out.
    pub fn unit(&self) -> String {
        unit(self.operation(), self.argument())
    }
}

impl Glob {
    /// Whether the whole text matches.
    pub fn matches(&self, text: &str) -> bool {
        let mut parts = self.0.split('*');
        let Some(rest) = text.strip_prefix(parts.next().unwrap_or_default()) else { return false };
        let Some(last) = parts.next_back() else { return rest.is_empty() };
        parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)).is_some_and(|rest| rest.ends_with(last))
    }

    /// Whether a text matches both patterns.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        match (self.ends(), other.ends()) {
            (None, _) => other.matches(&self.0),
            (_, None) => self.matches(&other.0),
            (Some((a, y)), Some((b, z))) => {
                (a.starts_with(b) || b.starts_with(a)) && (y.ends_with(z) || z.ends_with(y))
            }
        }
    }

    /// The texts before the first `*` and after the last.
    fn ends(&self) -> Option<(&str, &str)> {
        Some((self.0.split_once('*')?.0, self.0.rsplit_once('*')?.1))
    }

    /// The operation of a pattern of scopes, if it is given by name.
    pub fn operation(&self) -> Option<&str> {
        self.0.split_once(':').map(|(operation, _)| operation).filter(|operation| is_name(operation))
    }
}

pub fn any_matches(globs: &[Glob], text: &str) -> bool {
    globs.iter().any(|glob| glob.matches(text))
}

impl Message {
    /// Any text, cleaned and then cut. `None` if nothing is left.
    pub fn lossy(text: &str) -> Option<Self> {
        clean(text).trim().chars().take(MAX_MESSAGE).collect::<String>().try_into().ok()
    }
}

/// Values with commas between them, or `none`.
pub fn list(values: impl IntoIterator<Item = impl fmt::Display>) -> String {
    let texts: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
    if texts.is_empty() { "none".to_owned() } else { texts.join(", ") }
}

pub fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}
