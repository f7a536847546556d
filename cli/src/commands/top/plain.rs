//! The text output, for pipes and screen readers: a summary, then a line for each change.

use k8s_openapi::jiff::Timestamp;
use k8s_openapi::jiff::tz::TimeZone;

use crate::clock;
use crate::live::Live;
use crate::output::Printer;
use crate::view::picture::{Event, Picture, Source};
use crate::view::screen;

pub async fn run(live: &mut Live, printer: &Printer) -> anyhow::Result<()> {
    let mut report = Report::default();
    loop {
        let lines = report.lines(&live.picture(), clock::now());
        if !lines.is_empty() {
            printer.data(&lines)?;
        }
        live.changed().await?;
    }
}

/// What has been printed.
#[derive(Default)]
struct Report {
    is_live: Option<bool>,
    events: Option<Vec<Event>>,
}

impl Report {
    /// The new lines: a summary at first and when the API server goes away or comes back, else the new events.
    fn lines(&mut self, picture: &Picture, now: Timestamp) -> String {
        let is_live = picture.source() == Source::Live;
        // At first, some lists are still on their way.
        if !is_live && picture.trouble.is_empty() {
            return String::new();
        }
        let mut lines = String::new();
        if self.is_live.replace(is_live) != Some(is_live) {
            lines = screen::summary(picture, now, &TimeZone::system()) + "\n";
        }
        if is_live {
            let events = picture.events();
            let is_new = |event: &&Event| self.events.as_ref().is_some_and(|known| !known.contains(event));
            lines.extend(events.iter().rev().filter(is_new).map(|event| screen::event_line(event) + "\n"));
            self.events = Some(events);
        }
        lines
    }
}
