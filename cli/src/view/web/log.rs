//! The end of a log, as a terminal would leave it: without colours, and with only the last state of a progress bar.

mod line;

use std::collections::VecDeque;

use hatrack_web::model::Text;

use self::line::{COLUMNS, Line};

/// Most lines that are kept.
pub const LINES: u32 = 500;

/// More bytes than a line can show: a column has up to three characters of four bytes.
const MAX_PENDING: usize = 13 * COLUMNS;

/// Most digits of a number in a control sequence.
const MAX_DIGITS: usize = 4;

const BACKSPACE: u8 = 0x08;
const ESCAPE: u8 = 0x1b;

#[derive(Debug)]
pub struct Tail {
    /// The last one has not ended.
    lines: VecDeque<Line>,
    /// How many lines have ended.
    ended: u64,
    /// The index of the line that the cursor is in.
    row: usize,
    column: usize,
    /// The row and the column at which the cursor was saved. A line break ends this, because a screen may scroll then.
    saved: Option<(usize, usize)>,
    /// The row of the last jump, while that line is kept.
    jumped: Option<usize>,
    /// The bytes that are yet to be written at the cursor. They can begin with an escape sequence, and end within a character.
    pending: Vec<u8>,
}

impl Default for Tail {
    fn default() -> Self {
        Self {
            lines: [Line::default()].into(),
            ended: 0,
            row: 0,
            column: 0,
            saved: None,
            jumped: None,
            pending: Vec::new(),
        }
    }
}

impl Tail {
    pub fn add(&mut self, output: &[u8]) {
        for &byte in output {
            if matches!(byte, b'\r' | b'\n' | BACKSPACE | ESCAPE) {
                self.column = self.lines[self.row].write(self.column, &self.pending);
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
        self.saved = None;

        if self.row == self.lines.len() {
            self.lines.push_back(Line::default());
            self.ended += 1;
        }
        if self.lines.len() > LINES as usize + 1 {
            self.lines.pop_front();
            self.row -= 1;
            self.jumped = self.jumped.and_then(|row| row.checked_sub(1));
        }
    }

    /// A log has no screen. Text for a place on one gets a new line, where it neither joins nor overwrites other text.
    fn jump(&mut self) {
        self.row = self.lines.len() - 1;
        self.column = 0;
        self.saved = None;

        if !self.lines[self.row].is_empty() {
            self.next_line();
        }
        self.jumped = Some(self.row);
    }

    /// After a jump, only the lines that were written since are in the order of the screen. `None` is above all lines.
    fn move_to(&mut self, row: Option<usize>) {
        match self.jumped {
            Some(first) if !row.is_some_and(|row| (first..self.lines.len()).contains(&row)) => self.jump(),
            _ => self.row = row.unwrap_or(0).min(self.lines.len() - 1),
        }
    }

    /// Knows the commands with which progress bars are redrawn: those that move, save or restore the cursor, or erase.
    fn obey(&mut self, command: u8, number: usize) {
        let steps = number.max(1);

        match (command, number) {
            (b'A', _) => self.move_to(self.row.checked_sub(steps)),
            (b'B', _) => self.move_to(Some(self.row + steps)),
            (b'C', _) => self.column = self.column.saturating_add(steps),
            (b'D', _) => self.column = self.column.saturating_sub(steps),
            (b'E' | b'F', _) => {
                self.obey(if command == b'E' { b'B' } else { b'A' }, steps);
                self.column = 0;
            }
            (b'G', _) => self.column = steps - 1,
            (b'H' | b'd' | b'f', _) | (b'J', 2) => self.jump(),
            (b'J', 0) => {
                self.lines[self.row].erase_from(self.column);
                self.lines.range_mut(self.row + 1..).for_each(|line| line.erase_from(0));
            }
            (b'K', 0) => self.lines[self.row].erase_from(self.column),
            (b'K', 1) => self.lines[self.row].erase(0, self.column.saturating_add(1)),
            (b'K', 2) => self.lines[self.row].erase_from(0),
            (b'X', _) => self.lines[self.row].erase(self.column, steps),
            (b's', 0) => self.saved = Some((self.row, self.column)),
            (b'u', 0) => match self.saved {
                Some(saved) => (self.row, self.column) = saved,
                None => self.jump(),
            },
            _ => {}
        }
    }

    /// The lines with their numbers.
    pub fn lines(&self) -> Vec<(u64, Text)> {
        let mut current = self.lines[self.row].clone();
        current.write(self.column, &self.pending);

        let mut lines: Vec<&Line> = self.lines.iter().collect();
        lines[self.row] = &current;

        let first = self.ended + 1 - lines.len() as u64;
        lines.pop_if(|open| open.is_empty());
        (first..).zip(lines.into_iter().map(Line::text)).collect()
    }

    pub fn has_dropped_lines(&self) -> bool {
        self.ended >= self.lines.len() as u64
    }
}

/// The letter and the number of a whole sequence such as `ESC [ 2 A`, or of its equivalent. A number that is missing or not needed is 0.
fn control_sequence(bytes: &[u8]) -> Option<(u8, usize)> {
    match bytes {
        [ESCAPE, b'7'] => Some((b's', 0)),
        [ESCAPE, b'8'] => Some((b'u', 0)),
        [ESCAPE, b'M'] => Some((b'A', 0)),
        [ESCAPE, b'[', place @ .., command @ (b'H' | b'f')] if place.len() <= 2 * MAX_DIGITS + 1 => {
            place.split(|byte| *byte == b';').all(|digits| number(digits).is_some()).then_some((*command, 0))
        }
        [ESCAPE, b'[', digits @ .., command] if command.is_ascii_alphabetic() => Some((*command, number(digits)?)),
        _ => None,
    }
}

fn number(digits: &[u8]) -> Option<usize> {
    let is_number = digits.len() <= MAX_DIGITS && digits.iter().all(u8::is_ascii_digit);

    is_number.then(|| digits.iter().fold(0, |number, digit| number * 10 + usize::from(digit - b'0')))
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
    fn a_number_of_more_than_four_digits_is_ignored() {
        assert_eq!(shown(b"ab\x1b[9999Dc\nab\x1b[10000Dc"), ["0 cb", "1 abc"]);
        assert_eq!(shown(format!("ab\x1b[{}Dc", "9".repeat(30)).as_bytes()), ["0 abc"]);
    }

    #[test]
    fn a_wide_character_overwrites_two_columns() {
        assert_eq!(shown("train 1 9it/s]\r訓練 🚀 8it/s]".as_bytes()), ["0 訓練 🚀 8it/s]"]);
        assert_eq!(shown("訓練 50%\rtest".as_bytes()), ["0 test 50%"]);
        assert_eq!(shown("ok 1\r⚠\u{fe0f} 2".as_bytes()), shown("⚠\u{fe0f} 2".as_bytes()));
    }

    #[test]
    fn an_emoji_with_its_selector_is_one_wide_character() {
        assert_eq!(shown("⚡\u{fe0f} 10%\rok 20%".as_bytes()), ["0 ok 20%"]);
        assert_eq!(shown("⚠\u{fe0f} 1\rx".as_bytes()), ["0 x  1"]);
        assert_eq!(shown("a訓 1\r⚠\u{fe0f}".as_bytes()), ["0 ⚠\u{fe0f}  1"]);
        assert_eq!(shown("⚡a\x1b[2G\u{fe0f}".as_bytes()), ["0 ⚡\u{fe0f}a"]);
    }

    #[test]
    fn a_wide_character_that_loses_a_half_is_erased() {
        let output = "訓練\ra\n訓練\x08a\n訓練\x08\x1b[K\n訓練\r\x1b[1K";

        assert_eq!(shown(output.as_bytes()), ["0 a 練", "1 訓 a", "2 訓", "3   練"]);
    }

    #[test]
    fn a_combining_mark_takes_no_column_and_none_is_lost() {
        assert_eq!(shown("cafe 1\rcafe\u{301}\nか\u{3099} 1\rg".as_bytes()), ["0 cafe\u{301} 1", "1 g  1"]);

        let marks = "\u{301}".repeat(9);
        assert_eq!(shown(format!("a{marks}").as_bytes()), [format!("0 a{marks}")]);
    }

    #[test]
    fn a_tab_moves_to_the_next_stop_and_erases_nothing() {
        let output = b"epoch\tloss\n1\t0.5\r\t0.4\naccuracy\t1";

        assert_eq!(shown(output), ["0 epoch   loss", "1 1       0.4", "2 accuracy        1"]);
    }

    #[test]
    fn the_cursor_returns_to_where_it_was_saved() {
        assert_eq!(shown(b"step \x1b71\x1b82\x1b83"), ["0 step 3"]);
        assert_eq!(shown(b"a 1\nb \x1b[s\x1bM2\x1b[u3"), ["0 a 2", "1 b 3"]);
    }

    #[test]
    fn a_cursor_that_was_saved_before_a_line_break_erases_nothing() {
        let output = b"\x1b7step 1\nerror\n\x1b8\x1b[Jstep 2\x1b8step 3";

        assert_eq!(shown(output), ["0 step 1", "1 error", "2 step 2", "3 step 3"]);
    }

    #[test]
    fn text_for_a_place_on_the_screen_gets_a_line_of_its_own() {
        for jump in ["\x1b[H", "\x1b[2J", "\x1b[H\x1b[J", "\x1b[50;1H\x1b[2K", "\x1b[24;80f", "\x1b[3d"] {
            assert_eq!(shown(format!("a\nb\x1b[A{jump}c").as_bytes()), ["0 a", "1 b", "2 c"]);

            let status = format!("\x1b7{jump}step 1234567\x1b8loss 0.1");
            assert_eq!(shown(status.as_bytes()), ["0 step 1234567", "1 loss 0.1"]);
        }
        assert_eq!(shown(b"a \x1b[1;31mHalf"), ["0 a Half"]);
        assert_eq!(shown(b"ab\x1b[2K\x1b[Hc\x1b[3Jd\x1b[1;1;1;1;1;1He"), ["0 cde"]);
    }

    #[test]
    fn after_a_jump_only_newer_lines_are_redrawn() {
        assert_eq!(shown(b"error\n\x1b[H\x1bMx"), ["0 error", "1 x"]);
        assert_eq!(shown(b"\x1b[10;1Herror\x1b[Fstep 1"), ["0 error", "1 step 1"]);
        assert_eq!(shown(b"a\x1b[Hb\x1b[Ec"), ["0 a", "1 b", "2 c"]);

        let bars = "a\n".repeat(600) + "\x1b[Houter 1\ninner 1\x1b[Fouter 2\x1b[Anew";
        assert_eq!(shown(bars.as_bytes())[497..], ["599 a", "600 outer 2", "601 inner 1", "602 new"]);
    }

    #[test]
    fn erased_columns_leave_no_digits_and_no_ellipsis() {
        assert_eq!(shown(b"loss 0.123\r\x1b[20Xloss 0.5\n1234\r\x1b[2X"), ["0 loss 0.5", "1   34"]);
        assert_eq!(shown("訓練a\x1b[2G\x1b[2X".as_bytes()), ["0     a"]);
        assert_eq!(shown(b"ab\r\x1b[X\nab\r\x1b[2X"), ["0  b"]);
        assert_eq!(shown(("a".repeat(3000) + "\x1b[1K\rok").as_bytes()), ["0 ok"]);
    }

    #[test]
    fn the_bytes_of_an_open_line_are_limited_to_what_it_can_show() {
        let largest = "𝐚\u{1d167}\u{1d167}";
        let mut tail = Tail::default();
        tail.add(largest.repeat(2 * COLUMNS).as_bytes());

        assert_eq!(tail.pending.len(), MAX_PENDING);
        assert!(Line::default().write(0, &tail.pending) > COLUMNS);
    }

    #[test]
    fn wide_characters_count_twice_for_the_length_of_a_line() {
        let full = "訓".repeat(COLUMNS / 2);

        assert_eq!(shown(format!("{full}\n{full}練").as_bytes()), [format!("0 {full}"), format!("1 {full}…")]);
    }

    #[test]
    fn a_link_shows_its_text_and_an_unfinished_sequence_ends_with_its_line() {
        assert_eq!(shown(b"\x1b]8;;file:a\x1b\\text\x1b]8;;\x1b\\\n\x1b]0;title\nnext"), ["0 text", "1 ", "2 next"]);
    }

    #[test]
    fn lines_are_limited_in_number_and_length() {
        let lines = shown(("a\n".repeat(600) + &"é".repeat(9000)).as_bytes());

        assert_eq!((lines.len(), lines[0].as_str()), (501, "100 a"));
        assert_eq!(lines[500], format!("600 {}…", "é".repeat(COLUMNS)));
    }
}
