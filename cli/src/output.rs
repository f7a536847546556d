//! Output: data goes to stdout, everything else to stderr. No other module writes to them.

mod yaml;

use std::io::{self, IsTerminal, Write};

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

/// Writes to stdout and stderr, with colours if they are wanted.
#[derive(Debug)]
pub struct Printer {
    color: ColorChoice,
    /// Maximum width of tables. Unlimited if absent.
    pub width: Option<usize>,
}

impl Printer {
    pub fn new(color: ColorChoice) -> Self {
        Self { color, width: width() }
    }

    /// Whether to use colours on stdout.
    pub fn has_colours(&self) -> bool {
        let choice = match self.color {
            ColorChoice::Auto => AutoStream::choice(&io::stdout()),
            choice => choice,
        };
        choice != ColorChoice::Never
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
        self.message(&format!("{} {}", paint(style, label), clean_lines(text)));
    }

    pub fn ok(&self, text: &str) {
        self.labelled(style::SUCCESS, "ok:", text);
    }

    pub fn no(&self, text: &str) {
        self.labelled(style::ERROR, "no:", text);
    }

    pub fn note(&self, text: &str) {
        self.labelled(style::WARNING, "note:", text);
    }

    pub fn hint(&self, text: &str) {
        self.labelled(style::HINT, "hint:", text);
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
