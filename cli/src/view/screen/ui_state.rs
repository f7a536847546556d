//! What the user looks at, and how keys change it.

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyEventKind, KeyModifiers};

use super::items::{self, Item};
use super::layout::Panel;
use crate::output::style;
use crate::view::cluster_view::ClusterView;
use crate::view::table::Part;

/// Number of rows that Page Up and Page Down move by.
const PAGE: usize = 10;

const KEYS: &str = " q quit   Tab panel   5 agents   arrows move   Enter details   / find   ? help";

const HELP: &str = "\
Keys
  arrows, j, k         move by a row
  Page Up, Page Down   move by ten rows
  Home, End            move to the first or last row
  Tab, Shift-Tab       go to the next or previous panel
  1 2 3 4              go to NODES, HATS, DEVICES, EVENTS
  5 6 7                go to AGENTS, PROPOSALS, SIGNALS
  Enter                show a row in detail, and the commands for it
  /                    find: show only rows that contain a text
  Esc                  go back, and show all rows again
  q, Ctrl-C            quit

Nothing here changes the cluster.";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Mode {
    #[default]
    Browse,
    /// The user types a filter.
    Find,
    Details,
    Help,
}

/// A row, which stays selected while others come and go.
#[derive(Debug, Clone, Default)]
struct Selection {
    index: usize,
    key: String,
}

#[derive(Debug, Clone, Default)]
pub struct UiState {
    panel: Panel,
    mode: Mode,
    filter: String,
    selected: [Selection; Panel::ALL.len()],
    /// Number of lines that details or help are scrolled by.
    scrolled: usize,
}

impl UiState {
    pub const fn panel(&self) -> Panel {
        self.panel
    }

    pub fn filter(&self) -> &str {
        &self.filter
    }

    pub const fn scrolled(&self) -> usize {
        self.scrolled
    }

    pub fn shows_help(&self) -> bool {
        self.mode == Mode::Help
    }

    /// The keys for the last line of the screen.
    pub fn keys(&self) -> String {
        match self.mode {
            Mode::Browse if self.filter.is_empty() => KEYS.to_owned(),
            Mode::Browse => format!(" Esc show all rows  {KEYS}"),
            Mode::Find => format!(" find: {}_   Enter keep   Esc show all rows", self.filter),
            Mode::Details | Mode::Help => " Esc back   arrows scroll   q quit".to_owned(),
        }
    }

    /// The row that is shown in detail.
    pub fn opened<'a>(&self, view: &'a ClusterView) -> Option<Item<'a>> {
        let mut items = items::all(view, self.panel, &self.filter);
        if self.mode != Mode::Details || items.is_empty() {
            return None;
        }
        let position = self.position(self.panel, &items);
        Some(items.swap_remove(position))
    }

    /// The index of the selected row.
    pub fn position(&self, panel: Panel, items: &[Item<'_>]) -> usize {
        let selection = &self.selected[panel as usize];
        let same = items.iter().position(|item| item.key() == selection.key);
        same.unwrap_or(selection.index).min(items.len().saturating_sub(1))
    }

    /// Handles a key. Returns `false` if the user quits.
    pub fn press(&mut self, key: KeyEvent, view: &ClusterView) -> bool {
        if key.kind == KeyEventKind::Release {
            return true;
        }
        let is_control = key.modifiers.contains(KeyModifiers::CONTROL);
        match (self.mode, key.code) {
            (_, KeyCode::Char('c')) if is_control => return false,
            (Mode::Find, code) => self.find(code),
            (_, KeyCode::Char('q')) => return false,
            (_, KeyCode::Esc) => self.back(),
            (Mode::Browse, code) => self.browse(code, view),
            (Mode::Details | Mode::Help, code) => self.scroll(code),
        }
        true
    }

    fn find(&mut self, code: KeyCode) {
        match code {
            KeyCode::Char(c) => self.filter.push(c),
            KeyCode::Backspace => _ = self.filter.pop(),
            KeyCode::Enter => self.mode = Mode::Browse,
            KeyCode::Esc => self.back(),
            _ => {}
        }
    }

    fn back(&mut self) {
        if matches!(self.mode, Mode::Browse | Mode::Find) {
            self.filter.clear();
        }
        (self.mode, self.scrolled) = (Mode::Browse, 0);
    }

    fn browse(&mut self, code: KeyCode, view: &ClusterView) {
        match code {
            KeyCode::Tab => self.panel = self.panel.step(1),
            KeyCode::BackTab => self.panel = self.panel.step(Panel::ALL.len() - 1),
            KeyCode::Char(digit @ '1'..='7') => self.panel = Panel::ALL[digit as usize - '1' as usize],
            KeyCode::Char('/') => self.mode = Mode::Find,
            KeyCode::Char('?') => self.mode = Mode::Help,
            KeyCode::Enter => self.mode = Mode::Details,
            KeyCode::Up | KeyCode::Char('k') => self.select(view, |index| index.saturating_sub(1)),
            KeyCode::Down | KeyCode::Char('j') => self.select(view, |index| index + 1),
            KeyCode::PageUp => self.select(view, |index| index.saturating_sub(PAGE)),
            KeyCode::PageDown => self.select(view, |index| index + PAGE),
            KeyCode::Home => self.select(view, |_| 0),
            KeyCode::End => self.select(view, |_| usize::MAX),
            _ => {}
        }
    }

    fn select(&mut self, view: &ClusterView, step: impl FnOnce(usize) -> usize) {
        let items = items::all(view, self.panel, &self.filter);
        let index = step(self.position(self.panel, &items)).min(items.len().saturating_sub(1));
        let key = items.get(index).map(Item::key).unwrap_or_default();
        self.selected[self.panel as usize] = Selection { index, key };
    }

    fn scroll(&mut self, code: KeyCode) {
        self.scrolled = match code {
            KeyCode::Up | KeyCode::Char('k') => self.scrolled.saturating_sub(1),
            KeyCode::Down | KeyCode::Char('j') => self.scrolled + 1,
            KeyCode::PageUp => self.scrolled.saturating_sub(PAGE),
            KeyCode::PageDown => self.scrolled + PAGE,
            KeyCode::Home => 0,
            _ => self.scrolled,
        };
    }
}

pub fn help() -> Vec<Part> {
    HELP.lines().map(|line| (format!(" {line}"), style::PLAIN)).collect()
}
