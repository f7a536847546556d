//! Draws a cluster on a terminal.

mod details;
pub mod items;
mod layout;
#[cfg(test)]
mod tests;
mod ui_state;

use anstyle::{AnsiColor, Effects};
use hatrack_api::hat_binding::Phase;
use hatrack_service::untrusted::clean;
use k8s_openapi::jiff::tz::TimeZone;
use k8s_openapi::jiff::{Timestamp, Unit};
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};

use self::items::Item;
pub use self::layout::Panel;
use self::layout::{columns, is_wide, layout};
pub use self::ui_state::UiState;
use super::cluster_view::{ClusterView, Event, Source};
use super::nodes::Readiness;
use super::table::{Part, Table, wrap};
use super::{age, bindings, health, proposals};
use crate::output::style;

/// Longest name of a cluster in the first line.
const NAME_WIDTH: usize = 24;

/// Most lines for the reason why the view is not live.
const ERROR_LINES: usize = 3;

/// The columns of `-o wide` have spare numbers from this one on.
const WIDE_SPARE: u8 = 4;

/// What the drawing depends on besides the view.
#[derive(Debug, Clone)]
pub struct RenderOptions {
    pub now: Timestamp,
    pub zone: TimeZone,
    pub colours: bool,
}

pub fn draw(frame: &mut Frame<'_>, view: &ClusterView, ui: &UiState, options: &RenderOptions) {
    let screen = frame.area();
    let painter = Painter { view, ui, options, wide: is_wide(screen) };
    painter.line(frame, screen, 0, &headline(view, options.now, &options.zone));
    let columns = columns(screen, ui.panel());
    let rows = |panel| if columns.concat().contains(&panel) { painter.rows(panel) } else { Vec::new() };
    let rows = Panel::ALL.map(rows);
    let error = error_lines(view, screen.width);
    let head = (1..).zip(&error).last().map_or(1, |(row, _)| row + 1);
    let wanted = |panel: Panel, width| {
        let items = &rows[panel as usize];
        let wrapped = painter.wrapped(panel, items, width, screen.height.into());
        wrapped.map_or(items.len(), |lines| lines.iter().skip(has_headers(panel, items).into()).map(Vec::len).sum())
    };
    let layout = layout(screen, head, ui.panel(), wanted);
    let Some(footer) = layout.footer else { return };
    painter.line(frame, footer, 0, &[(ui.keys(), style::DIM)]);
    for (row, line) in (1..).zip(error) {
        painter.line(frame, screen, row, &[(format!(" {line}"), style::ERROR)]);
    }
    if let (Some(text), Some(room)) = (painter.text(), layout.room()) {
        let scrolled = ui.scrolled().min(text.len().saturating_sub(1));
        for (row, part) in (0..room.height).zip(text.into_iter().skip(scrolled)) {
            painter.line(frame, room, row, &[part]);
        }
        return;
    }
    for (panel, area) in layout.panels {
        painter.panel(frame, (panel, &rows[panel as usize]), area);
    }
}

fn error_lines(view: &ClusterView, width: u16) -> Vec<String> {
    let mut lines = wrap(&clean(view.problem()), usize::from(width).saturating_sub(1));
    lines.retain(|line| !line.is_empty());
    // The cause is at the end of an error.
    if lines.len() > ERROR_LINES {
        lines.drain(1..=lines.len() - ERROR_LINES);
        lines[0].push('…');
    }
    lines
}

fn has_headers(panel: Panel, items: &[Item<'_>]) -> bool {
    panel != Panel::Events && !items.is_empty()
}

/// The first line of the text output: how current the view is, the counts, and why it is not live.
pub fn summary(view: &ClusterView, now: Timestamp, zone: &TimeZone) -> String {
    let line: String = headline(view, now, zone).into_iter().map(|(text, _)| text).collect();
    format!("{line}{}", clean(view.problem())).trim().to_owned()
}

struct Painter<'a> {
    view: &'a ClusterView,
    ui: &'a UiState,
    options: &'a RenderOptions,
    /// Whether there is room for the columns of `-o wide`.
    wide: bool,
}

impl Painter<'_> {
    fn rows(&self, panel: Panel) -> Vec<Item<'_>> {
        items::all(self.view, panel, self.ui.filter())
    }

    /// The text that covers the panels: details or help.
    fn text(&self) -> Option<Vec<Part>> {
        if self.ui.shows_help() {
            return Some(ui_state::help());
        }
        let item = self.ui.opened(self.view)?;
        Some(details::of(&item, self.view, self.options))
    }

    /// The table of some rows, and its width in a panel.
    fn table(&self, panel: Panel, items: &[Item<'_>], width: u16) -> (Table, usize) {
        let width = usize::from(width).saturating_sub(1);
        (items::table(self.view, panel, items, self.wide, self.options).without_spare(WIDE_SPARE, width), width)
    }

    /// The lines of the titles and of all rows, with long texts wrapped. `None` if the rows need more than `room` lines.
    fn wrapped(&self, panel: Panel, items: &[Item<'_>], width: u16, room: usize) -> Option<Vec<Vec<Vec<Part>>>> {
        let (table, width) = (items.len() <= room).then(|| self.table(panel, items, width))?;
        let has_headers = has_headers(panel, items);
        let lines = table.wrapped(width, has_headers);
        (lines.iter().map(Vec::len).sum::<usize>() <= room + usize::from(has_headers)).then_some(lines)
    }

    fn panel(&self, frame: &mut Frame<'_>, (panel, items): (Panel, &[Item<'_>]), area: Rect) {
        let is_chosen = panel == self.ui.panel();
        let title = self.title(panel, items.len(), is_chosen, area.width);
        self.line(frame, area, 0, &[(title, style::HEADING)]);
        let has_headers = has_headers(panel, items);
        let rows = usize::from(area.height).saturating_sub(1 + usize::from(has_headers));
        let selected = if is_chosen { self.ui.position(panel, items) } else { 0 };
        let window = layout::window(selected, rows, items.len());
        let entries = self.wrapped(panel, items, area.width, rows).unwrap_or_else(|| {
            let (table, width) = self.table(panel, &items[window.clone()], area.width);
            table.parts(Some(width), has_headers, 0).into_iter().map(|line| vec![line]).collect()
        });
        let lines = entries.into_iter().enumerate().flat_map(|(entry, lines)| {
            let is_selected = is_chosen && entry == usize::from(has_headers) + selected - window.start;
            lines.into_iter().enumerate().map(move |(number, parts)| (is_selected, number == 0, parts))
        });
        for (row, (is_selected, is_first, mut parts)) in (1..area.height).zip(lines) {
            parts.insert(0, (if is_selected && is_first { ">" } else { " " }.to_owned(), style::PLAIN));
            self.line(frame, area, row, &parts);
            if is_selected {
                let row = Rect { y: area.y + row, height: 1, ..area }.intersection(frame.area());
                frame.buffer_mut().set_style(row, Style::new().add_modifier(Modifier::REVERSED));
            }
        }
        if let Some(more) = items::more(items, &window, rows) {
            self.line(frame, area, area.height.saturating_sub(1), &[(format!(" {more}"), style::DIM)]);
        }
    }

    /// `-NODES, 3 match "gpu"----`.
    fn title(&self, panel: Panel, count: usize, is_chosen: bool, width: u16) -> String {
        let line = if is_chosen { "=" } else { "-" };
        let note = match (items::source(self.view, panel), self.ui.filter()) {
            (Source::Refused, _) => ": you may not list them".to_owned(),
            (Source::NotServed, _) => ": the cluster has no such resource type".to_owned(),
            (Source::Awaited, _) => ": waiting for the cluster".to_owned(),
            (_, "") if count == 0 => ": none".to_owned(),
            (_, "") => String::new(),
            (_, filter) => format!(": {count} with \"{}\"", clean(filter)),
        };
        let only =
            items::only(self.view, panel).map(|namespace| format!(" in {}", clean(namespace))).unwrap_or_default();
        let is_partial = panel == Panel::Proposals && self.view.is_held_unknown;
        let partial = if is_partial { "; held requests unknown" } else { "" };
        let title = format!("{line}{}{only}{note}{partial}", panel.title());
        let rest = usize::from(width).saturating_sub(title.chars().count());
        title + &line.repeat(rest)
    }

    fn line(&self, frame: &mut Frame<'_>, area: Rect, row: u16, parts: &[Part]) {
        let (y, screen) = (area.y.saturating_add(row), frame.area());
        if row >= area.height || y >= screen.bottom() || area.width == 0 {
            return;
        }
        let spans = parts.iter().map(|(text, style)| Span::styled(text.clone(), self.style(*style)));
        let line = Line::from(spans.collect::<Vec<_>>());
        frame.buffer_mut().set_line(area.x, y, &line, area.width);
    }

    fn style(&self, style: anstyle::Style) -> Style {
        let effects = style.get_effects();
        let modifiers = [(Effects::BOLD, Modifier::BOLD), (Effects::DIMMED, Modifier::DIM)];
        let modifiers = modifiers.into_iter().filter(|(effect, _)| effects.contains(*effect));
        let plain = modifiers.fold(Style::new(), |style, (_, modifier)| style.add_modifier(modifier));
        match style.get_fg_color().filter(|_| self.options.colours) {
            Some(anstyle::Color::Ansi(colour)) => plain.fg(colour_of(colour)),
            _ => plain,
        }
    }
}

/// The colours of `output::style`.
const fn colour_of(colour: AnsiColor) -> Color {
    match colour {
        AnsiColor::Green => Color::Green,
        AnsiColor::Yellow => Color::Yellow,
        AnsiColor::Red => Color::Red,
        AnsiColor::Cyan => Color::Cyan,
        _ => Color::Reset,
    }
}

/// ` home   LIVE 14:03   4/5 nodes ready   2 hats worn   1 request waits`.
fn headline(view: &ClusterView, now: Timestamp, zone: &TimeZone) -> Vec<Part> {
    let name: String = clean(&view.name).chars().take(NAME_WIDTH).collect();
    let (state, state_style) = match view.source() {
        Source::Live => (format!("LIVE {}", items::time_of_day(now, zone, "%H:%M")), style::SUCCESS),
        Source::Old(at) => (format!("LAST KNOWN, {}", age::ago(at, now)), style::WARNING),
        Source::Awaited => ("CONNECTING".to_owned(), style::WARNING),
        Source::Refused | Source::NotServed => ("NO ACCESS".to_owned(), style::ERROR),
    };
    let nodes = &view.nodes.all;
    let ready = nodes.iter().filter(|node| Readiness::of(node) == Readiness::Ready).count();
    let count =
        |wanted: fn(Phase) -> bool| view.bindings.all.iter().filter(|binding| wanted(bindings::phase(binding))).count();
    let (worn, waiting) = (count(Phase::is_worn), count(|phase| phase == Phase::Pending));
    let hats = if worn == 1 { "hat" } else { "hats" };
    let requests = if waiting == 1 { "request waits" } else { "requests wait" };
    let to_review = proposals::to_review(&view.proposals.all) + view.held.len();
    let unhealthy = view.bindings.all.iter().filter(|binding| health::is_unhealthy(binding)).count();
    let alarm = |is_alarming| if is_alarming { style::WARNING } else { style::PLAIN };
    vec![
        (format!(" {name}   "), style::HEADING),
        (format!("{state}   "), state_style),
        (format!("{ready}/{} nodes ready   ", nodes.len()), alarm(ready < nodes.len())),
        (format!("{worn} {hats} worn   "), style::PLAIN),
        (if unhealthy > 0 { format!("{unhealthy} unhealthy   ") } else { String::new() }, style::ERROR),
        (format!("{waiting} {requests}   "), alarm(waiting > 0)),
        (if to_review > 0 { format!("{to_review} to review   ") } else { String::new() }, style::WARNING),
    ]
}

pub fn event_line(event: &Event) -> String {
    let seconds = event.at.round(Unit::Second).unwrap_or(event.at);
    format!("{seconds}  {}  {}", clean(&event.about), clean(&event.text))
}
