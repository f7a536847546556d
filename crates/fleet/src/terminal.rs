//! What people see and type. Machines supply much of the text, so all of it is cleaned.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, Write as _};
use std::time::Duration;

use hatrack_service::untrusted::clean;
use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};
use tokio::sync::mpsc;

fn plain(text: impl Display) -> String {
    clean(&text.to_string()).trim_end().to_owned()
}

/// Prints one line. A closed pipe must not end a run half-way.
pub fn say(line: impl Display) {
    _ = writeln!(io::stdout(), "{}", plain(line));
}

/// Prints a name and a text on each line, in two columns.
pub fn list(rows: &[(&str, String)]) {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    for (name, text) in rows {
        say(format!("  {name:width$}  {text}"));
    }
}

pub fn count(number: usize, thing: &str) -> String {
    format!("{number} {thing}{}", if number == 1 { "" } else { "s" })
}

/// The lines of standard input.
pub struct Keyboard(mpsc::Receiver<String>);

impl Keyboard {
    /// A thread reads them, because a read of standard input cannot be cancelled.
    pub fn open() -> Self {
        let (typed, lines) = mpsc::channel(1);
        std::thread::spawn(move || {
            io::stdin().lines().map_while(Result::ok).try_for_each(|line| typed.blocking_send(line))
        });
        Self(lines)
    }

    pub async fn line(&mut self) -> Option<String> {
        self.0.recv().await.map(|line| line.trim().to_owned())
    }

    pub async fn ask(&mut self, question: &str) -> String {
        _ = write!(io::stdout(), "{} ", plain(question)).and_then(|()| io::stdout().flush());
        let answer = self.line().await.unwrap_or_default();
        say("");
        answer
    }
}

/// One line for each machine under way on a terminal, and one for each change in a pipe.
pub struct Progress {
    screen: MultiProgress,
    lines: RefCell<BTreeMap<String, ProgressBar>>,
}

impl Progress {
    pub fn new() -> Self {
        Self { screen: MultiProgress::with_draw_target(ProgressDrawTarget::stdout()), lines: RefCell::default() }
    }

    pub fn show(&self, name: &str, doing: impl Display) {
        let text = plain(format!("{name}: {doing}"));
        let mut lines = self.lines.borrow_mut();
        let line = lines.entry(name.to_owned()).or_insert_with(|| {
            let style = ProgressStyle::with_template("{spinner} {elapsed:>3} {wide_msg}");
            let line = self.screen.add(ProgressBar::new_spinner());
            line.set_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
            line.enable_steady_tick(Duration::from_millis(250));
            line
        });
        if self.screen.is_hidden() && line.message() != text {
            say(&text);
        }
        line.set_message(text);
    }

    /// Replaces the line of a machine with one that stays.
    pub fn finish(&self, name: &str, result: impl Display) {
        if let Some(line) = self.lines.borrow_mut().remove(name) {
            line.finish_and_clear();
        }
        self.screen.suspend(|| say(format!("{name}: {result}")));
    }
}
