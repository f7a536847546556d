//! Decodes one layer of the escapes in logs: backslashes as in JSON, C and Go, percent signs as in URLs, `#012` as in rsyslog, and the
//! colours of terminals.

use std::ops::Range;

/// In place of a character outside ASCII, which is part of no pattern.
const OTHER: u8 = 0x80;

/// The text with one byte in place of each escape.
pub fn decode(text: &[u8]) -> Vec<u8> {
    units(text).map(|(_, byte)| byte).collect()
}

/// Where parts of the decoded text are in `text`. The parts are in order, not empty, and do not overlap.
pub fn sources(text: &[u8], parts: &[Range<usize>]) -> Vec<Range<usize>> {
    let (mut units, mut index) = (units(text).map(|(source, _)| source), 0);
    let source = |part: &Range<usize>| {
        let mut inside = units.by_ref().skip(part.start - index).take(part.len());
        index = part.end;
        let first = inside.next()?;
        Some(first.start..inside.last().map_or(first.end, |last| last.end))
    };
    parts.iter().filter_map(source).collect()
}

/// Each decoded byte, with its place in the text.
fn units(text: &[u8]) -> impl Iterator<Item = (Range<usize>, u8)> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let (start, byte) = (end, *text.get(end)?);
        let (length, byte) = escape(&text[start..]).unwrap_or((1, byte));
        end += length;
        Some((start..end, byte))
    })
}

/// Length and meaning of the escape at the start of a text.
fn escape(text: &[u8]) -> Option<(usize, u8)> {
    let number = |digits: Range<usize>, radix| {
        let value = text
            .get(digits.clone())?
            .iter()
            .try_fold(0, |sum, digit| Some(sum * radix + char::from(*digit).to_digit(radix)?))?;
        Some((digits.end, u8::try_from(value).unwrap_or(OTHER)))
    };
    match text {
        [b'%', ..] => number(1..3, 16),
        [b'#', b'0', b'0'..=b'3', ..] => number(1..4, 8),
        [b'\\', b'x', ..] => number(2..4, 16),
        [b'\\', b'u', b'{', rest @ ..] => {
            let end = 3 + rest.iter().take(7).position(|byte| *byte == b'}')?;
            number(3..end, 16).map(|(_, byte)| (end + 1, byte))
        }
        [b'\\', b'u', ..] => number(2..6, 16),
        [b'\\', b'0'..=b'3', ..] => number(1..4, 8).or_else(|| number(1..2, 8)),
        [b'\\', b'n', ..] => Some((2, b'\n')),
        [b'\\', b'r', ..] => Some((2, b'\r')),
        [b'\\', b'e', ..] | [b'^', b'[', ..] => Some((2, 0x1b)),
        [b'\\', b't' | b'a' | b'b' | b'f' | b'v', ..] => Some((2, b'\t')),
        [b'\\', itself @ (b'\\' | b'"' | b'\'' | b'/' | b' '), ..] => Some((2, *itself)),
        // A colour separates words.
        [0x1b, b'[', rest @ ..] => {
            let length = rest.iter().take(64).position(|byte| !byte.is_ascii_digit() && *byte != b';')?;
            rest[length].is_ascii_alphabetic().then_some((length + 3, b' '))
        }
        _ => None,
    }
}
