//! The table that `make bench` prints.

use std::io::{self, Write};

use anyhow::Result;

/// One measured value beside its target.
struct Row {
    what: String,
    target: String,
    measured: String,
    met: Option<bool>,
    baseline: String,
}

/// Rows in the order in which they were measured.
#[derive(Default)]
pub(crate) struct Table {
    rows: Vec<Row>,
}

impl Table {
    /// Adds a value that shall be at most `limit`, with the baseline of the same run.
    pub(crate) fn at_most(&mut self, what: &str, limit: f64, value: f64, unit: &str, baseline: String) {
        let target = format!("≤ {limit} {unit}");
        self.rows.push(Row {
            what: what.to_owned(),
            target,
            measured: format!("{value:.3} {unit}"),
            met: Some(value <= limit),
            baseline,
        });
    }

    /// Adds a value that shall be at least `limit`, with the baseline of the same run.
    pub(crate) fn at_least(&mut self, what: &str, limit: f64, value: f64, unit: &str, baseline: String) {
        let target = format!("≥ {limit} {unit}");
        let met = Some(value >= limit);
        self.rows.push(Row { what: what.to_owned(), target, measured: format!("{value:.2} {unit}"), met, baseline });
    }

    /// Adds a value that has no target of its own.
    pub(crate) fn beside(&mut self, what: &str, measured: String, baseline: String) {
        self.rows.push(Row { what: what.to_owned(), target: String::new(), measured, met: None, baseline });
    }

    /// Writes the rows to standard output, below a line with the topic.
    pub(crate) fn print(&self, topic: &str) -> Result<()> {
        let mut out = io::stdout().lock();
        writeln!(out, "{topic:<58} {:>12} {:>18}        baseline of the same run", "target", "measured")?;
        for Row { what, target, measured, met, baseline } in &self.rows {
            let verdict = match met {
                Some(true) => "met",
                Some(false) => "MISSED",
                None => "",
            };
            writeln!(out, "{what:<58} {target:>12} {measured:>18} {verdict:<6} {baseline}")?;
        }
        Ok(writeln!(out)?)
    }
}
