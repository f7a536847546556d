//! One line of a log, by the columns of a terminal. Progress bars count in columns when they overwrite their last state.

use hatrack_web::model::Text;
use unicode_width::UnicodeWidthChar;

/// Most columns that are shown.
pub const COLUMNS: usize = 2000;

const TAB_WIDTH: usize = 8;

/// It turns the narrow symbol before it into a wide emoji.
const EMOJI_SELECTOR: char = '\u{fe0f}';

/// A character, and the combining marks that follow it.
type Cell = [Option<char>; 3];

const BLANK: Cell = [Some(' '), None, None];

/// The second column of a wide character.
const CONTINUATION: Cell = [None; 3];

/// A line that is too long has one cell more than is shown.
#[derive(Debug, Clone, Default)]
pub struct Line(Vec<Cell>);

impl Line {
    /// Writes the text of `output` from `column` on, and returns the column after it.
    pub fn write(&mut self, column: usize, output: &[u8]) -> usize {
        let output = String::from_utf8_lossy(output);
        let characters = anstream::adapter::strip_str(&output).flat_map(str::chars);

        characters.fold(column, |column, character| column.saturating_add(self.put(column, character)))
    }

    /// Returns by how many columns the cursor moves.
    fn put(&mut self, column: usize, character: char) -> usize {
        if character == '\t' {
            return TAB_WIDTH - column % TAB_WIDTH;
        }

        // A mark that finds no room gets a column of its own.
        if character.width() == Some(0)
            && let Some(room) = self.room_for_mark(column)
        {
            *room = Some(character);
            return if character == EMOJI_SELECTOR { self.widen(column - 1) } else { 0 };
        }

        let width = if character.width() == Some(2) { 2 } else { 1 };
        let start = column.min(COLUMNS);
        let end = (start + width).min(COLUMNS + 1);
        self.split_at(start);
        self.split_at(end);

        self.0.resize(self.0.len().max(end), BLANK);
        self.0[start] = [Some(character), None, None];
        self.0[start + 1..end].fill(CONTINUATION);
        width
    }

    /// Gives a narrow character a second column, and returns how many columns it has gained.
    fn widen(&mut self, column: usize) -> usize {
        let is_wide = self.0[column..].iter().take(2).any(|cell| *cell == CONTINUATION);
        if is_wide || column == COLUMNS {
            return 0;
        }

        self.put(column + 1, ' ');
        self.0[column + 1] = CONTINUATION;
        1
    }

    fn room_for_mark(&mut self, column: usize) -> Option<&mut Option<char>> {
        let before = self.0.get_mut(..column)?.iter_mut().rfind(|cell| **cell != CONTINUATION)?;

        before.iter_mut().find(|room| room.is_none())
    }

    /// Erases a wide character that would lose one half to a change that begins or ends at `column`.
    fn split_at(&mut self, column: usize) {
        if self.0.get(column) == Some(&CONTINUATION) {
            self.0[column - 1..=column].fill(BLANK);
        }
    }

    pub fn erase_from(&mut self, column: usize) {
        self.split_at(column);
        self.0.truncate(column);
    }

    pub fn erase(&mut self, column: usize, count: usize) {
        let end = column.saturating_add(count);
        if end >= self.0.len() {
            return self.erase_from(column);
        }

        self.split_at(column);
        self.split_at(end);
        self.0[column..end].fill(BLANK);
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn text(&self) -> Text {
        let cut = (self.0.len() > COLUMNS).then_some(&'…');
        let text: String = self.0.iter().take(COLUMNS).flatten().flatten().chain(cut).collect();

        text.trim_end_matches(' ').to_owned().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_beyond_the_limit_takes_one_cell() {
        let mut line = Line::default();

        assert_eq!(line.write(9999, "a訓".as_bytes()), 10_002);
        assert_eq!(line.write(COLUMNS, "⚠\u{fe0f}".as_bytes()), COLUMNS + 1);
        assert_eq!(line.0.len(), COLUMNS + 1);
    }
}
