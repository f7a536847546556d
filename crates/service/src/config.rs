//! Reads configuration files.

use std::io;
use std::path::{Path, PathBuf};

use serde::de::{DeserializeOwned, Error as _};
use toml::Value;

use crate::lookalike;

/// Bytes from which a value may be a secret.
const SHORTEST_SECRET: usize = 8;

/// A configuration file that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file is missing or unreadable.
    #[error("failed to read `{}`", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The file is not TOML, or has an unknown key or an invalid value.
    #[error("failed to parse `{}`", path.display())]
    Parse {
        path: PathBuf,
        /// The parser's error, with line and column.
        #[source]
        source: Box<toml::de::Error>,
    },
}

/// Reads `file`, or `default` if no file is named. Only `default` may be missing, which is the same as empty.
///
/// # Errors
/// When the file cannot be read or parsed.
pub fn read<C: DeserializeOwned>(file: Option<&Path>, default: &str) -> Result<C, FileError> {
    let path = file.unwrap_or(Path::new(default));
    let text = match crate::text::read(path) {
        Ok(text) => text,
        Err(error) if file.is_none() && error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(source) => return Err(FileError::Read { path: path.to_owned(), source }),
    };
    parse(&text).map_err(|source| FileError::Parse { path: path.to_owned(), source: Box::new(source) })
}

/// Parses TOML that may hold secrets.
///
/// # Errors
/// When the text is invalid. The error has line and column, but neither that line nor a long value.
pub fn parse<C: DeserializeOwned>(text: &str) -> Result<C, toml::de::Error> {
    toml::from_str(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start));
        let place = before.map(|before| {
            let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
            format!(" at line {}, column {column}", before.matches('\n').count() + 1)
        });
        let message = without_values(error.message(), text);
        let cause = lookalike::near(text, before.map_or(1, |before| before.matches('\n').count() + 1));
        let cause = cause.map(|cause| format!("; {cause}")).unwrap_or_default();
        toml::de::Error::custom(format!("TOML parse error{}: {message}{cause}", place.unwrap_or_default()))
    })
}

/// Only a message about valid TOML quotes values.
fn without_values(message: &str, text: &str) -> String {
    let (mut open, mut values) = (Vec::from_iter(text.parse().ok().map(Value::Table)), Vec::new());
    while let Some(value) = open.pop() {
        match value {
            Value::Table(table) => open.extend(table.into_iter().map(|(_, value)| value)),
            Value::Array(array) => open.extend(array),
            Value::String(value) if value.len() >= SHORTEST_SECRET => {
                let quoted = format!("{value:?}");
                values.extend([quoted[1..quoted.len() - 1].to_owned(), value]);
            }
            _ => {}
        }
    }
    values.sort_unstable_by_key(|value| std::cmp::Reverse(value.len()));
    // The list of what is expected comes from the program, and may have a value of another line.
    let (found, expected) = message.split_at(message.rfind(", expected ").unwrap_or(message.len()));
    values.iter().fold(found.to_owned(), |found, value| found.replace(value, "…")) + expected
}
