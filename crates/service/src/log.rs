//! Logging to standard error.

use std::error::Error;
use std::fmt::{self, Write};
use std::io;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use tracing::Level;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::{Targets, filter_fn};
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

#[allow(deprecated, reason = "released names")]
pub use crate::deprecated::{Trouble, begin};
use crate::untrusted::{clean, clean_json};

/// Modules of libraries whose warnings are dumps of Rust values, about errors that the programs report or recover from. They are logged
/// from the level `debug`.
const RAW_MODULES: [&str; 3] = ["kube_client::client", "kube_client::client::builder", "kube_runtime::watcher"];

/// Format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Text for people and for the journal
    Text,
    /// One JSON object per line
    Json,
}

/// Command-line options for the log.
#[derive(Debug, Args)]
pub struct Options {
    /// Log format
    #[arg(long, env = "HATRACK_LOG_FORMAT", value_enum, default_value = "text")]
    log_format: Format,
    /// Log level, with levels for single modules if needed: `info,hyper_util=debug`
    #[arg(long, env = "HATRACK_LOG", default_value = "info", value_name = "LEVELS")]
    log: Targets,
}

impl Options {
    /// Starts logging. Call this once.
    pub fn init(&self) {
        init(self.log_format, self.log.clone());
    }
}

pub(crate) fn init(format: Format, filter: Targets) {
    let layer = tracing_subscriber::fmt::layer().with_writer(io::stderr).with_target(false);
    let layer = match format {
        Format::Json => layer.json().flatten_event(true).with_writer(|| CleanJson(io::stderr())).boxed(),
        // The journal adds time and priority itself.
        Format::Text if std::env::var_os("JOURNAL_STREAM").is_some() => {
            layer.fmt_fields(CleanFields).without_time().with_ansi(false).boxed()
        }
        Format::Text => {
            let colour = io::IsTerminal::is_terminal(&io::stderr()) && std::env::var_os("NO_COLOR").is_none();
            layer.fmt_fields(CleanFields).with_ansi(colour).boxed()
        }
    };
    let hidden: Vec<_> = RAW_MODULES.into_iter().filter(|module| !filter.would_enable(module, &Level::DEBUG)).collect();
    let readable = filter_fn(move |line| !hidden.contains(&line.target()));
    tracing_subscriber::registry().with(layer).with(readable).with(filter).init();
}

/// Message and fields of a line of text. They quote others, who must not be able to begin a line of their own.
struct CleanFields;

impl<'writer> FormatFields<'writer> for CleanFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&clean(&text))
    }
}

/// Takes lines of JSON, each in one write.
struct CleanJson<W>(W);

impl<W: io::Write> io::Write for CleanJson<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.write_all(clean_json(&String::from_utf8_lossy(line)).as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// An error and its sources in one line. A source is left out if the text before it already ends with it.
pub fn chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(source) = next {
        let sentence = source.to_string();
        let sentence = sentence.trim_end();
        if !text.trim_end().ends_with(sentence) {
            _ = write!(text, ": {sentence}");
        }
        next = source.source();
    }
    text
}

/// Time until a repeated failure is logged again. It doubles each time.
const INTERVAL: Duration = Duration::from_mins(1);

const LONGEST_INTERVAL: Duration = Duration::from_hours(1);

/// Limit of different errors that are logged for one failure.
const MAX_ERRORS: usize = 8;

/// Logs a repeated failure when it starts, then at growing intervals with a count, and when it ends. A different error is logged once: an API
/// server that goes down first breaks connections, then refuses them.
#[derive(Debug, Default)]
pub struct FailureLog {
    current: Option<Current>,
}

#[derive(Debug)]
struct Current {
    logged: Vec<String>,
    began: Instant,
    count: u64,
    interval: Duration,
    next_log: Instant,
}

/// Whether a failure needs a log line.
#[derive(Debug, PartialEq, Eq)]
enum Line {
    /// The error is new.
    New,
    /// The failure continues; the number of times so far.
    Repeated(u64),
    /// The error was logged before.
    Nothing,
}

impl FailureLog {
    /// Call this after each failure. `what` is the log message.
    pub fn log(&mut self, what: &str, error: &dyn Error, hint: Option<&str>) {
        let error = chain(error);
        match self.failed(&error) {
            Line::New => tracing::warn!(error, hint, "{what}"),
            Line::Repeated(count) => tracing::warn!(error, hint, count, "{what} (repeated)"),
            Line::Nothing => {}
        }
    }

    /// Call this after each success. Logs `what` if there was a failure before.
    pub fn log_end(&mut self, what: &str) {
        if let Some((length, failures)) = self.end() {
            tracing::info!(failures, after = ?length, "{what}");
        }
    }

    fn failed(&mut self, what: &str) -> Line {
        self.failed_at(what, Instant::now())
    }

    fn failed_at(&mut self, what: &str, now: Instant) -> Line {
        let Some(current) = &mut self.current else {
            let logged = vec![what.to_owned()];
            self.current = Some(Current { logged, began: now, count: 1, interval: INTERVAL, next_log: now + INTERVAL });
            return Line::New;
        };
        current.count += 1;
        if current.logged.len() < MAX_ERRORS && current.logged.iter().all(|logged| logged != what) {
            current.logged.push(what.to_owned());
            return Line::New;
        }
        if now < current.next_log {
            return Line::Nothing;
        }
        current.interval = (current.interval * 2).min(LONGEST_INTERVAL);
        current.next_log = now + current.interval;
        Line::Repeated(current.count)
    }

    /// Ends the failure. Returns its duration and count.
    fn end(&mut self) -> Option<(Duration, u64)> {
        self.current.take().map(|current| (current.began.elapsed(), current.count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_others_is_escaped_in_both_formats() {
        let log = || tracing::warn!(node = %"a\u{202e}", "b\nINFO \u{e0041}");
        let (mut reader, writer) = io::pipe().unwrap();
        let writer = std::sync::Arc::new(writer);
        let lines = || tracing_subscriber::fmt().with_target(false).without_time().with_ansi(false);
        let text = lines().fmt_fields(CleanFields).with_writer(writer.clone());
        tracing::subscriber::with_default(text.finish(), log);
        let json = lines().json().flatten_event(true).with_writer(move || CleanJson(writer.try_clone().unwrap()));
        tracing::subscriber::with_default(json.finish(), log);
        let expected = [
            r" WARN b INFO \u{e0041} node=a\u{202e}",
            r#"{"level":"WARN","message":"b\nINFO \udb40\udc41","node":"a\u202e"}"#,
        ];
        assert_eq!(io::read_to_string(&mut reader).unwrap().lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn repeated_failure_is_logged_at_growing_intervals() {
        let mut failures = FailureLog::default();
        let start = Instant::now();
        let mut lines = Vec::new();
        for second in 0..600 {
            match failures.failed_at("refused", start + Duration::from_secs(second)) {
                Line::Nothing => {}
                line => lines.push((second, line)),
            }
        }
        assert_eq!(
            lines,
            [(0, Line::New), (60, Line::Repeated(61)), (180, Line::Repeated(181)), (420, Line::Repeated(421))]
        );
        assert_eq!(failures.end().map(|(_, count)| count), Some(600));
        assert!(failures.end().is_none());
        assert_eq!(failures.failed("refused"), Line::New);
    }

    #[test]
    fn each_different_error_is_logged_once() {
        let mut failures = FailureLog::default();
        let lines: Vec<_> = ["broken", "refused", "broken", "refused"].map(|what| failures.failed(what)).into();
        assert_eq!(lines, [Line::New, Line::New, Line::Nothing, Line::Nothing]);
        let new = (0..100).filter(|number| failures.failed(&format!("request {number} refused")) == Line::New).count();
        assert_eq!(new, MAX_ERRORS - 2, "errors that always differ are limited");
        assert_eq!(failures.end().map(|(_, count)| count), Some(104));
    }

    #[test]
    fn chain_leaves_out_repeated_text() {
        #[derive(Debug, thiserror::Error)]
        #[error("{text}")]
        struct Link {
            text: &'static str,
            #[source]
            source: Option<Box<Link>>,
        }
        let link = |text, source: Option<Link>| Link { text, source: source.map(Box::new) };
        let error = link("a failed", Some(link("b: c", Some(link("c", None)))));
        assert_eq!(chain(&error), "a failed: b: c");
    }
}
