//! The end of a log, as a terminal would leave it: without colours, and with only the last state of a progress bar.

use std::collections::VecDeque;

use hatrack_web::model::Text;

/// Most lines that are kept.
pub const LINES: u32 = 500;

/// Most bytes of a line that are kept.
const MAX_LINE: usize = 2000;

/// Each empties a line from its start.
const ERASE: [&str; 3] = ["\x1b[K", "\x1b[0K", "\x1b[2K"];

#[derive(Debug)]
pub struct Tail {
    /// The last one has not ended.
    lines: VecDeque<String>,
    /// How many lines have ended.
    ended: u64,
    /// The index of the line that the cursor is in.
    row: usize,
    /// The bytes since the cursor has last moved. They replace that line if they have text or erase it. A colour code does neither.
    written: Vec<u8>,
}

impl Default for Tail {
    fn default() -> Self {
        Self { lines: [String::new()].into(), ended: 0, row: 0, written: Vec::new() }
    }
}

impl Tail {
    pub fn add(&mut self, output: &[u8]) {
        for &byte in output {
            match byte {
                b'\r' => self.move_to(self.row),
                b'\n' => self.move_to(self.row + 1),
                _ if self.written.len() <= MAX_LINE => self.written.push(byte),
                _ => {}
            }

            if let Some(lines) = vertical_move(&self.written) {
                self.move_to(self.row.saturating_add_signed(lines.into()).min(self.lines.len() - 1));
            }
        }
    }

    fn move_to(&mut self, row: usize) {
        if let Some(text) = self.written_text() {
            self.lines[self.row] = text;
        }
        self.written.clear();
        self.row = row;

        if row == self.lines.len() {
            self.lines.push_back(String::new());
            self.ended += 1;
        }
        if self.lines.len() > LINES as usize + 1 {
            self.lines.pop_front();
            self.row -= 1;
        }
    }

    fn written_text(&self) -> Option<String> {
        let line = String::from_utf8_lossy(&self.written[..self.written.len().min(MAX_LINE)]).replace('\t', "    ");
        let cut = if self.written.len() > MAX_LINE { "…" } else { "" };
        let erases = ERASE.iter().any(|code| line.starts_with(code));

        Some(format!("{}{cut}", anstream::adapter::strip_str(&line))).filter(|text| erases || !text.is_empty())
    }

    /// The lines with their numbers.
    pub fn lines(&self) -> Vec<(u64, Text)> {
        let mut lines = Vec::from(self.lines.clone());
        if let Some(text) = self.written_text() {
            lines[self.row] = text;
        }

        let first = self.ended + 1 - lines.len() as u64;
        lines.pop_if(|open| open.is_empty());
        (first..).zip(lines.into_iter().map(Into::into)).collect()
    }

    pub fn has_dropped_lines(&self) -> bool {
        self.ended >= self.lines.len() as u64
    }
}

/// By how many lines the code at the end of `written` moves the cursor: `ESC [ A` is one up, and `ESC [ 2 B` is two down. Progress bars of
/// several lines are redrawn with them.
fn vertical_move(written: &[u8]) -> Option<i16> {
    let (direction, code) = match written {
        [code @ .., b'A'] => (-1, code),
        [code @ .., b'B'] => (1, code),
        _ => return None,
    };

    let digits = code.iter().rev().take(3).take_while(|byte| byte.is_ascii_digit()).count();
    let (start, number) = code.split_at(code.len() - digits);
    let lines = number.iter().fold(0, |lines, digit| lines * 10 + i16::from(digit - b'0'));

    start.ends_with(b"\x1b[").then_some(direction * lines.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(output: &[u8]) -> Vec<String> {
        let mut tail = Tail::default();
        for byte in output.chunks(1) {
            tail.add(byte);
        }

        tail.lines().iter().map(|(number, line)| format!("{number} {line}")).collect()
    }

    #[test]
    fn colours_and_earlier_states_of_a_progress_bar_are_dropped() {
        let output = "\x1b[31mrot\x1b[0m ü\r\n10%\r50%\r100%\r\n\n\u{202e}a\r".as_bytes();

        assert_eq!(shown(output), ["0 rot ü", "1 100%", "2 ", r"3 \u{202e}a"]);
        assert_eq!(shown(b"\xff"), ["0 \u{fffd}"]);
    }

    #[test]
    fn a_colour_code_after_a_carriage_return_overwrites_nothing() {
        let output = b"\x1b[31merror\r\x1b[0m\n\x1b[0m\n10%\r\x1b[1m50%\r\x1b[0m";

        assert_eq!(shown(output), ["0 error", "1 ", "2 50%"]);
    }

    #[test]
    fn a_line_that_is_erased_is_empty() {
        assert_eq!(shown(b"50%\r\x1b[K\n50%\r\x1b[2K\nkept\r\x1b[m\x1b[1m"), ["0 ", "1 ", "2 kept"]);
    }

    #[test]
    fn only_lines_beyond_the_limit_are_dropped() {
        let mut tail = Tail::default();

        tail.add(("\n\rbar\x1b[A".repeat(1000) + &"a\n".repeat(500)).as_bytes());
        assert!(!tail.has_dropped_lines());

        tail.add(b"a\n");
        assert!(tail.has_dropped_lines());
    }

    #[test]
    fn nested_progress_bars_keep_their_lines() {
        let inner = (0..1000).flat_map(|step| format!("\n\rbatch {step}\x1b[A").into_bytes());
        let output = [b"loss 1\n\repoch 0".to_vec(), inner.collect(), b"\repoch 1".to_vec()].concat();

        assert_eq!(shown(&output), ["0 loss 1", "1 epoch 1", "2 batch 999"]);
        assert_eq!(shown(b"a\x1b[A\x1b[A\nb"), ["0 a", "1 b"]);
    }

    #[test]
    fn the_cursor_moves_up_by_several_lines_only_for_the_whole_code() {
        assert_eq!(shown(b"top\na 1\nb 1\n\x1b[2Aa 2\nb 2\n\x1b[1A\x1b[2Kb 3"), ["0 top", "1 a 2", "2 b 3"]);
        assert_eq!(shown(b"a\nb\n\x1b[999Ac"), ["0 c", "1 b"]);
        assert_eq!(shown(b"a\n[2A 12A\nb"), ["0 a", "1 [2A 12A", "2 b"]);
    }

    #[test]
    fn bars_that_are_erased_downwards_leave_the_lines_above_them() {
        let redraw = "\x1b[1A\r\x1b[2K\x1b[1B\r\x1b[2K\x1b[1Aa 2\nb 2";

        assert_eq!(shown(format!("kept\na 1\nb 1{}", redraw.repeat(3)).as_bytes()), ["0 kept", "1 a 2", "2 b 2"]);
        assert_eq!(shown(b"a\nb\x1b[A\x1b[999B\rc"), ["0 a", "1 c"]);
    }

    #[test]
    fn lines_are_limited_in_number_and_length() {
        let lines = shown(("a\n".repeat(600) + &"b".repeat(9000)).as_bytes());

        assert_eq!((lines.len(), lines[0].as_str()), (501, "100 a"));
        assert_eq!(lines[500], format!("600 {}…", "b".repeat(MAX_LINE)));
    }
}
