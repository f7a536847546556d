//! The end of a log, as a terminal would leave it: without colours, and with only the last state of a progress bar.

use std::collections::VecDeque;

use hatrack_web::model::Text;

/// Most lines that are kept.
pub const LINES: u32 = 500;

/// Most characters of a line that are shown.
const MAX_LINE: usize = 2000;

/// More bytes than the characters of a line can have.
const MAX_PENDING: usize = 5 * MAX_LINE;

const BACKSPACE: u8 = 0x08;
const ESCAPE: u8 = 0x1b;

#[derive(Debug)]
pub struct Tail {
    /// The last one has not ended. A line that is too long has one character more than is shown.
    lines: VecDeque<Vec<char>>,
    /// How many lines have ended.
    ended: u64,
    /// The index of the line that the cursor is in.
    row: usize,
    column: usize,
    /// The bytes that are yet to be written at the cursor. They can begin with an escape sequence, and end within a character.
    pending: Vec<u8>,
}

impl Default for Tail {
    fn default() -> Self {
        Self { lines: [Vec::new()].into(), ended: 0, row: 0, column: 0, pending: Vec::new() }
    }
}

impl Tail {
    pub fn add(&mut self, output: &[u8]) {
        for &byte in output {
            if matches!(byte, b'\r' | b'\n' | BACKSPACE | ESCAPE) {
                self.column = overwrite(&mut self.lines[self.row], self.column, &self.pending);
                self.pending.clear();
            }

            match byte {
                b'\r' => self.column = 0,
                b'\n' => self.next_line(),
                BACKSPACE => self.column = self.column.saturating_sub(1),
                _ if self.pending.len() < MAX_PENDING => self.pending.push(byte),
                _ => {}
            }

            if let Some((command, number)) = control_sequence(&self.pending) {
                self.obey(command, number);
                self.pending.clear();
            }
        }
    }

    fn next_line(&mut self) {
        self.row += 1;
        self.column = 0;

        if self.row == self.lines.len() {
            self.lines.push_back(Vec::new());
            self.ended += 1;
        }
        if self.lines.len() > LINES as usize + 1 {
            self.lines.pop_front();
            self.row -= 1;
        }
    }

    /// Knows the commands with which progress bars are redrawn: those of ECMA-48 that move the cursor by lines or columns, or erase.
    fn obey(&mut self, command: u8, number: usize) {
        let steps = number.max(1);

        match (command, number) {
            (b'A', _) => self.row = self.row.saturating_sub(steps),
            (b'B', _) => self.row = (self.row + steps).min(self.lines.len() - 1),
            (b'C', _) => self.column = self.column.saturating_add(steps),
            (b'D', _) => self.column = self.column.saturating_sub(steps),
            (b'E' | b'F', _) => {
                self.obey(if command == b'E' { b'B' } else { b'A' }, steps);
                self.column = 0;
            }
            (b'G', _) => self.column = steps - 1,
            (b'J', 0) => {
                self.lines[self.row].truncate(self.column);
                self.lines.range_mut(self.row + 1..).for_each(Vec::clear);
            }
            (b'K', 0) => self.lines[self.row].truncate(self.column),
            (b'K', 1) => self.lines[self.row].iter_mut().take(self.column.saturating_add(1)).for_each(|it| *it = ' '),
            (b'K', 2) => self.lines[self.row].clear(),
            _ => {}
        }
    }

    /// The lines with their numbers.
    pub fn lines(&self) -> Vec<(u64, Text)> {
        let mut lines = Vec::from(self.lines.clone());
        overwrite(&mut lines[self.row], self.column, &self.pending);

        let first = self.ended + 1 - lines.len() as u64;
        lines.pop_if(|open| open.is_empty());
        (first..).zip(lines.iter().map(|line| text(line))).collect()
    }

    pub fn has_dropped_lines(&self) -> bool {
        self.ended >= self.lines.len() as u64
    }
}

/// Writes the text of `output` into a line from `column` on, and returns the column after it.
fn overwrite(line: &mut Vec<char>, mut column: usize, output: &[u8]) -> usize {
    let output = String::from_utf8_lossy(output).replace('\t', "    ");

    for character in anstream::adapter::strip_str(&output).flat_map(str::chars) {
        let place = column.min(MAX_LINE);
        line.resize(line.len().max(place + 1), ' ');
        line[place] = character;
        column = column.saturating_add(1);
    }
    column
}

fn text(line: &[char]) -> Text {
    let cut = (line.len() > MAX_LINE).then_some(&'…');

    line.iter().take(MAX_LINE).chain(cut).collect::<String>().trim_end_matches(' ').to_owned().into()
}

/// The letter and the number of a whole sequence such as `ESC [ 2 A`. A missing number is 0.
fn control_sequence(bytes: &[u8]) -> Option<(u8, usize)> {
    let [ESCAPE, b'[', digits @ .., command @ b'A'..=b'Z'] = bytes else { return None };
    let is_number = digits.len() <= 4 && digits.iter().all(u8::is_ascii_digit);

    is_number.then(|| (*command, digits.iter().fold(0, |number, digit| number * 10 + usize::from(digit - b'0'))))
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
    fn text_stays_until_it_is_overwritten() {
        let output = b"\router 1\n\rinner 1\x1b[A loss is nan\n\rinner 2\x1b[A\router 2";

        assert_eq!(shown(output), ["0 outer 2 loss is nan", "1 inner 2"]);
        assert_eq!(shown(b"100 of 100\rdone\x1b[K"), ["0 done"]);
    }

    #[test]
    fn shorter_text_leaves_nothing_of_what_was_erased() {
        assert_eq!(shown(b"downloading 100%\x1b[1K\rdone"), ["0 done"]);
        assert_eq!(shown(b"kept\nstep 1000\nloss 9\x1b[F\x1b[Jstep 5\n"), ["0 kept", "1 step 5"]);
        assert_eq!(shown(b"a\nb 1\x1b[A\x1b[Ec"), ["0 a", "1 c 1"]);
    }

    #[test]
    fn the_cursor_moves_within_a_line() {
        assert_eq!(shown(b"\x08step 10\x08\x0811\x08\x0812"), ["0 step 12"]);
        assert_eq!(shown(b"step 10\x1b[2D11\x1b[GS\x1b[7Cok"), ["0 Step 11 ok"]);
    }

    #[test]
    fn a_link_shows_its_text_and_an_unfinished_sequence_ends_with_its_line() {
        assert_eq!(shown(b"\x1b]8;;file:a\x1b\\text\x1b]8;;\x1b\\\n\x1b]0;title\nnext"), ["0 text", "1 ", "2 next"]);
    }

    #[test]
    fn lines_are_limited_in_number_and_length() {
        let lines = shown(("a\n".repeat(600) + &"é".repeat(9000)).as_bytes());

        assert_eq!((lines.len(), lines[0].as_str()), (501, "100 a"));
        assert_eq!(lines[500], format!("600 {}…", "é".repeat(MAX_LINE)));
    }
}
