//! Output: data goes to stdout, everything else to stderr. No other module writes to them.

mod yaml;

use std::collections::VecDeque;
use std::io::{self, IsTerminal, Write};
use std::sync::{Mutex, PoisonError};

use anstream::{AutoStream, ColorChoice};
use anstyle::Style;
use hatrack_service::untrusted::{clean_json, clean_lines};
use serde::Serialize;
use tokio::io::AsyncWriteExt;

use self::style::paint;
pub use self::yaml::yaml;
use crate::args::Format;

#[derive(Debug, thiserror::Error)]
#[error("failed to write to standard output")]
pub struct OutputError(#[from] io::Error);

impl OutputError {
    /// Whether the reader has closed the pipe, as `head` does.
    pub fn is_closed_pipe(&self) -> bool {
        self.0.kind() == io::ErrorKind::BrokenPipe
    }
}

/// Styles by meaning. The text must be clear without them.
pub mod style {
    use anstyle::{AnsiColor, Style};

    pub const HEADING: Style = Style::new().bold();
    pub const SUCCESS: Style = AnsiColor::Green.on_default();
    pub const WARNING: Style = AnsiColor::Yellow.on_default();
    pub const ERROR: Style = AnsiColor::Red.on_default();
    pub const HINT: Style = AnsiColor::Cyan.on_default();
    pub const DIM: Style = Style::new().dimmed();
    pub const PLAIN: Style = Style::new();

    pub fn paint(style: Style, text: &str) -> String {
        if text.is_empty() || style == PLAIN { text.to_owned() } else { format!("{style}{text}{style:#}") }
    }
}

/// Most bytes of output that a quiet printer keeps.
const MAX_WITHHELD: usize = 64 << 10;

/// Writes to stdout and stderr, with colours if they are wanted.
#[derive(Debug)]
pub struct Printer {
    color: ColorChoice,
    /// Maximum width of tables. Unlimited if absent.
    pub width: Option<usize>,
    /// With `--quiet`, the end of what would have gone to stderr. It is printed before the first failure.
    withheld: Option<Mutex<VecDeque<u8>>>,
}

impl Printer {
    pub fn new(color: ColorChoice) -> Self {
        Self { color, width: width(), withheld: None }
    }

    /// A printer that withholds reports of progress and success, if `is_quiet`.
    pub fn quiet(&self, is_quiet: bool) -> Self {
        Self { color: self.color, width: self.width, withheld: is_quiet.then(Mutex::default) }
    }

    /// Keeps the output of a command for the case that it fails. Returns `false` if the caller has to show it.
    pub fn withhold(&self, output: &[u8]) -> bool {
        let Some(withheld) = &self.withheld else { return false };
        let mut withheld = withheld.lock().unwrap_or_else(PoisonError::into_inner);

        withheld.extend(output);
        let excess = withheld.len().saturating_sub(MAX_WITHHELD);
        withheld.drain(..excess);
        true
    }

    /// Whether to use colours on stdout.
    pub fn has_colours(&self) -> bool {
        let choice = match self.color {
            ColorChoice::Auto => AutoStream::choice(&io::stdout()),
            choice => choice,
        };
        choice != ColorChoice::Never
    }

    pub fn show_withheld(&self) {
        if let Some(withheld) = &self.withheld {
            let output = std::mem::take(&mut *withheld.lock().unwrap_or_else(PoisonError::into_inner));
            _ = io::stderr().write_all(&Vec::from(output));
        }
    }

    /// Writes data to stdout and flushes it.
    pub fn data(&self, text: &str) -> Result<(), OutputError> {
        let mut stdout = AutoStream::new(io::stdout(), self.color).lock();
        stdout.write_all(text.as_bytes())?;
        Ok(stdout.flush()?)
    }

    /// Writes data as JSON or YAML. Returns `false` if the format is neither.
    pub fn structured(&self, format: Format, data: &impl Serialize) -> anyhow::Result<bool> {
        let text = structured(format, data)?;
        text.as_ref().map(|text| self.data(text)).transpose()?;
        Ok(text.is_some())
    }

    /// Writes a line to stderr. A closed stderr is not an error.
    pub fn message(&self, text: &str) {
        let mut stderr = AutoStream::new(io::stderr(), self.color).lock();
        _ = writeln!(stderr, "{text}");
    }

    /// Writes a line with a coloured label to stderr. The text is cleaned, because it may quote others.
    pub fn labelled(&self, style: Style, label: &str, text: &str) {
        if !self.withhold(format!("{label} {}\n", clean_lines(text)).as_bytes()) {
            self.always(style, label, text);
        }
    }

    /// The same even if the printer is quiet, for what the user may have to act on.
    pub fn always(&self, style: Style, label: &str, text: &str) {
        self.message(&format!("{} {}", paint(style, label), clean_lines(text)));
    }

    pub fn ok(&self, text: &str) {
        self.labelled(style::SUCCESS, "ok:", text);
    }

    pub fn no(&self, text: &str) {
        self.show_withheld();
        self.always(style::ERROR, "no:", text);
    }

    pub fn error(&self, text: &str) {
        self.always(style::ERROR.bold(), "error:", text);
    }

    pub fn note(&self, text: &str) {
        self.always(style::WARNING, "note:", text);
    }

    pub fn hint(&self, text: &str) {
        self.always(style::HINT, "hint:", text);
    }
}

/// Writes the output of a user's command as it is. Other tasks go on while the reader is slow.
pub async fn relay(mut stream: impl AsyncWriteExt + Unpin, output: &[u8]) -> Result<(), OutputError> {
    stream.write_all(output).await?;
    Ok(stream.flush().await?)
}

/// Data as JSON or YAML. `None` if the format is neither.
pub fn structured(format: Format, data: &impl Serialize) -> anyhow::Result<Option<String>> {
    Ok(match format {
        Format::Json => Some(clean_json(&serde_json::to_string_pretty(data)?) + "\n"),
        Format::Yaml => Some(yaml(data)?),
        Format::Table | Format::Wide | Format::Name => None,
    })
}

/// `COLUMNS`, or else the width of the terminal.
fn width() -> Option<usize> {
    let columns = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok()).filter(|columns| *columns > 0);
    columns.or_else(|| {
        let (width, _) = io::stdout().is_terminal().then(|| terminal_size::terminal_size_of(io::stdout()))??;
        Some(usize::from(width.0))
    })
}

/// Joins texts, each on its own line.
pub fn lines(texts: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    texts.into_iter().fold(String::new(), |all, text| all + text.as_ref() + "\n")
}
