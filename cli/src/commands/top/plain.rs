//! The text output, for pipes and screen readers: a summary, then a line for each change.

use k8s_openapi::jiff::Timestamp;
use k8s_openapi::jiff::tz::TimeZone;

use crate::clock;
use crate::live::Live;
use crate::output::Printer;
use crate::view::cluster_view::{ClusterView, Event, Source};
use crate::view::screen;

pub async fn run(live: &mut Live, printer: &Printer) -> anyhow::Result<()> {
    let mut report = Report::default();
    loop {
        let lines = report.lines(&live.view(), clock::now());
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
    /// The records of runs can arrive after the first report.
    began_at: Option<Timestamp>,
}

impl Report {
    /// The new lines: a summary at first and when the API server goes away or comes back, else the new events.
    fn lines(&mut self, view: &ClusterView, now: Timestamp) -> String {
        let is_live = view.source() == Source::Live;
        // At first, some lists are still on their way.
        if !is_live && view.error.is_empty() {
            return String::new();
        }
        let mut lines = String::new();
        if self.is_live.replace(is_live) != Some(is_live) {
            lines = screen::summary(view, now, &TimeZone::system()) + "\n";
        }
        if is_live {
            let events = view.events();
            let began_at = *self.began_at.get_or_insert(now);
            let is_new = |event: &&Event| {
                self.events.as_ref().is_some_and(|known| !known.contains(event))
                    && !(event.is_end_of_run() && event.at < began_at)
            };
            lines.extend(events.iter().rev().filter(is_new).map(|event| screen::event_line(event) + "\n"));
            self.events = Some(events);
        }
        lines
    }
}
