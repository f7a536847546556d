//! Decides which panels a screen shows, and where.

use std::ops::Range;

use ratatui::layout::Rect;

/// From this size on, several panels are shown.
const MANY: (u16, u16) = (80, 24);

/// From this size on, the devices are shown too, and the tables have more columns.
const WIDE: (u16, u16) = (160, 40);

/// From this size on, the panels stand in two columns. On a narrower screen, their rows would be cut.
const TWO_COLUMNS: (u16, u16) = (240, 40);

/// Below this size, only the first line is shown.
const SMALL: (u16, u16) = (40, 8);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Panel {
    #[default]
    Nodes,
    Hats,
    Devices,
    Events,
    Agents,
    Proposals,
    Signals,
}

impl Panel {
    pub const ALL: [Self; 7] =
        [Self::Nodes, Self::Hats, Self::Devices, Self::Events, Self::Agents, Self::Proposals, Self::Signals];

    /// The panels of the second screen.
    const SOCIETY: [Self; 3] = [Self::Agents, Self::Proposals, Self::Signals];

    pub const fn title(self) -> &'static str {
        match self {
            Self::Nodes => "NODES",
            Self::Hats => "HATS",
            Self::Devices => "DEVICES",
            Self::Events => "EVENTS",
            Self::Agents => "AGENTS",
            Self::Proposals => "PROPOSALS",
            Self::Signals => "SIGNALS",
        }
    }

    /// The panel that follows after a number of steps.
    pub fn step(self, steps: usize) -> Self {
        Self::ALL[(self as usize + steps) % Self::ALL.len()]
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct ScreenLayout {
    pub panels: Vec<(Panel, Rect)>,
    pub footer: Option<Rect>,
}

impl ScreenLayout {
    /// The area of all panels.
    pub fn room(&self) -> Option<Rect> {
        self.panels.iter().map(|(_, area)| *area).reduce(Rect::union)
    }
}

const fn fits(screen: Rect, (width, height): (u16, u16)) -> bool {
    screen.width >= width && screen.height >= height
}

/// Whether there is room for the columns of `-o wide`.
pub const fn is_wide(screen: Rect) -> bool {
    fits(screen, WIDE)
}

/// The panels that a screen has room for, by column.
pub fn columns(screen: Rect, chosen: Panel) -> Vec<Vec<Panel>> {
    if !fits(screen, SMALL) {
        vec![]
    } else if fits(screen, MANY) && Panel::SOCIETY.contains(&chosen) {
        vec![Panel::SOCIETY.to_vec()]
    } else if fits(screen, TWO_COLUMNS) {
        vec![vec![Panel::Nodes, Panel::Hats], vec![Panel::Devices, Panel::Events]]
    } else if fits(screen, WIDE) {
        vec![vec![Panel::Nodes, Panel::Hats, Panel::Devices, Panel::Events]]
    } else if fits(screen, MANY) && chosen != Panel::Devices {
        vec![vec![Panel::Nodes, Panel::Hats, Panel::Events]]
    } else {
        vec![vec![chosen]]
    }
}

/// Divides a screen below its first lines. `wanted` is the number of lines that a panel of a width could fill.
pub fn layout(screen: Rect, head: u16, chosen: Panel, wanted: impl Fn(Panel, u16) -> usize) -> ScreenLayout {
    let columns = columns(screen, chosen);
    if columns.is_empty() {
        return ScreenLayout { panels: Vec::new(), footer: None };
    }
    let room = Rect { y: screen.y + head, height: screen.height - head - 1, ..screen };
    let footer = Some(Rect { y: room.bottom(), height: 1, ..screen });
    let stack = |area: Rect, panels: &[Panel]| {
        let wanted: Vec<usize> = panels.iter().map(|panel| wanted(*panel, area.width)).collect();
        let mut y = area.y;
        let heights = share(area.height, &wanted);
        let place = |(panel, height): (&Panel, u16)| {
            let place = Rect { y, height, ..area };
            y += height;
            (*panel, place)
        };
        panels.iter().zip(heights).map(place).collect::<Vec<_>>()
    };
    let panels = match columns.as_slice() {
        [left, right] => {
            let left_room = Rect { width: room.width / 5 * 3, ..room };
            let right_room = Rect { x: left_room.right() + 1, width: room.width - left_room.width - 1, ..room };
            [stack(left_room, left), stack(right_room, right)].concat()
        }
        columns => columns.iter().flat_map(|panels| stack(room, panels)).collect(),
    };
    ScreenLayout { panels, footer }
}

/// The heights of panels that stand on each other. Each gets an equal share, except for what it does not need; the last one gets the rest.
fn share(room: u16, wanted: &[usize]) -> Vec<u16> {
    /// The title and the titles of the columns.
    const FRAME: usize = 2;
    let wanted: Vec<u16> = wanted.iter().map(|rows| u16::try_from(rows + FRAME).unwrap_or(u16::MAX)).collect();
    let equal = room / u16::try_from(wanted.len()).unwrap_or(1).max(1);
    let mut heights: Vec<u16> = wanted.iter().map(|wanted| equal.min(*wanted)).collect();
    let mut left = room - heights.iter().sum::<u16>();
    for (height, wanted) in heights.iter_mut().zip(wanted) {
        let more = left.min(wanted - *height);
        *height += more;
        left -= more;
    }
    if let Some(last) = heights.last_mut() {
        *last += left;
    }
    heights
}

/// The rows that are visible around the selected one. If not all fit, the last line is left for their number.
pub fn window(selected: usize, rows: usize, total: usize) -> Range<usize> {
    if total <= rows {
        return 0..total;
    }
    let visible = if rows > 1 { rows - 1 } else { rows };
    let start = (selected + 1).saturating_sub(visible).min(total - visible);
    start..start + visible
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panels_fill_the_screen_without_overlap() {
        for (width, height) in [(80, 24), (100, 30), (159, 60), (160, 40), (200, 60), (240, 40), (60, 15), (40, 8)] {
            for (chosen, head) in Panel::ALL.into_iter().flat_map(|panel| [(panel, 1), (panel, 2)]) {
                let screen = Rect::new(0, 0, width, height);
                let layout = layout(screen, head, chosen, |panel, _| 7 * panel as usize);
                let lines: u32 = layout.panels.iter().map(|(_, area)| area.area()).sum();
                let rows = u32::from(height - head - 1);
                let gap = if columns(screen, chosen).len() > 1 { rows } else { 0 };
                assert_eq!(lines + gap, u32::from(width) * rows, "{width}x{height}");
                assert!(layout.panels.iter().any(|(panel, _)| *panel == chosen), "{width}x{height} {chosen:?}");
            }
        }
    }

    #[test]
    fn a_panel_leaves_the_lines_that_it_does_not_need() {
        assert_eq!(share(22, &[2, 30, 30]), [4, 11, 7]);
        assert_eq!(share(22, &[0, 0, 0]), [2, 2, 18]);
        assert_eq!(share(22, &[100, 100, 100]), [8, 7, 7]);
    }

    #[test]
    fn the_selected_row_is_always_visible() {
        for total in 0..12 {
            for rows in 0..8 {
                for selected in 0..total {
                    let window = window(selected, rows, total);
                    assert!(window.len() <= rows && window.end <= total, "{selected} {rows} {total}");
                    assert!(rows == 0 || window.contains(&selected), "{selected} {rows} {total}");
                }
            }
        }
    }
}
