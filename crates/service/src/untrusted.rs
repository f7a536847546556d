//! Makes the text of others safe to show to a person at a terminal, or to a model.
//!
//! A tab or line break becomes a space. Every other character that controls a terminal, changes the direction of the text or is invisible becomes an
//! escape: `\u{202e}`. Joiners and selectors stay where scripts and emoji need them. Limits count the characters of the result.

use std::borrow::Cow;
use std::fmt::Write;

/// The emoji that are spelt with tag characters: the flags of England, Scotland and Wales.
const FLAGS: [&str; 3] = [
    "\u{1f3f4}\u{e0067}\u{e0062}\u{e0065}\u{e006e}\u{e0067}\u{e007f}",
    "\u{1f3f4}\u{e0067}\u{e0062}\u{e0073}\u{e0063}\u{e0074}\u{e007f}",
    "\u{1f3f4}\u{e0067}\u{e0062}\u{e0077}\u{e006c}\u{e0073}\u{e007f}",
];

const KEYCAP: char = '\u{20e3}';

/// The text as one safe line. Cleaning it again changes nothing.
pub fn clean(text: &str) -> String {
    clean_to(text, usize::MAX)
}

/// The same with at most `limit` characters. A text that was cut ends with `…`.
pub fn clean_to(text: &str, limit: usize) -> String {
    escape(text, limit, &[])
}

/// Cleans each line, and indents all but the first, so that none passes for a message of its own.
pub fn clean_lines(text: &str) -> String {
    text.trim_end_matches('\n').split('\n').map(clean).collect::<Vec<_>>().join("\n    ")
}

/// A safe line of at most `limit` characters between quotes, which the text cannot close.
pub fn quote(text: &str, limit: usize) -> String {
    format!("\"{}\"", escape(text, limit, &['"', '\\']))
}

/// Serialized JSON with the same value, in which the unsafe characters are escapes of JSON.
pub fn clean_json(json: &str) -> String {
    replace_hidden(json, |safe, character| {
        for unit in character.encode_utf16(&mut [0; 2]) {
            _ = write!(safe, "\\u{unit:04x}");
        }
    })
}

/// The same for YAML. The value stays the same only if each string with such a character is in double quotes.
pub fn clean_yaml(yaml: &str) -> String {
    replace_hidden(yaml, |safe, character| match u32::from(character) {
        code @ ..=0xffff => _ = write!(safe, "\\u{code:04x}"),
        code => _ = write!(safe, "\\U{code:08x}"),
    })
}

fn replace_hidden(text: &str, write_escape: fn(&mut String, char)) -> String {
    let mut safe = String::with_capacity(text.len());
    for piece in pieces(text) {
        match piece {
            Piece::Visible(text) | Piece::Break(text) => safe.push_str(text),
            Piece::Hidden(character) => write_escape(&mut safe, character),
        }
    }
    safe
}

/// `reserved` characters get a backslash. No escape is cut in two.
fn escape(text: &str, limit: usize, reserved: &[char]) -> String {
    let (mut safe, mut length, mut before_ellipsis) = (String::new(), 0_usize, 0);
    for piece in pieces(text) {
        let shown: Cow<'_, str> = match piece {
            Piece::Visible(text) if text.starts_with(reserved) => format!("\\{text}").into(),
            Piece::Visible(text) => text.into(),
            Piece::Break(_) => " ".into(),
            Piece::Hidden(character) => character.escape_unicode().to_string().into(),
        };
        length += shown.chars().count();
        if length > limit {
            safe.truncate(before_ellipsis);
            safe.extend((limit > 0).then_some('…'));
            break;
        }
        safe.push_str(&shown);
        if length < limit {
            before_ellipsis = safe.len();
        }
    }
    safe
}

enum Piece<'a> {
    Visible(&'a str),
    /// A tab or a line break.
    Break(&'a str),
    Hidden(char),
}

fn pieces(mut rest: &str) -> impl Iterator<Item = Piece<'_>> {
    let mut previous = None;
    std::iter::from_fn(move || {
        let mut characters = rest.chars();
        let (character, next) = (characters.next()?, characters.next());
        let flag = FLAGS.iter().find(|flag| rest.starts_with(**flag));
        let (text, after) = rest.split_at(flag.map_or(character.len_utf8(), |flag| flag.len()));
        let piece = match character {
            '\t' | '\n' | '\r' => Piece::Break(text),
            _ if !is_hidden(character) || is_spelling(previous, character, next) => Piece::Visible(text),
            _ => Piece::Hidden(character),
        };
        (rest, previous) = (after, matches!(piece, Piece::Visible(_)).then_some(character));
        Some(piece)
    })
}

/// Whether an invisible character belongs to the spelling of a word or an emoji. `previous` is absent unless it was kept.
fn is_spelling(previous: Option<char>, character: char, next: Option<char>) -> bool {
    let is_glyph = |character: char| !character.is_ascii() && !character.is_whitespace() && !is_hidden(character);
    match character {
        // Joiner and non-joiner: Persian, the scripts of India, and sequences of emoji.
        '\u{200c}' | '\u{200d}' => {
            previous.is_some_and(|previous| is_glyph(previous) || previous == '\u{fe0f}') && next.is_some_and(is_glyph)
        }
        // The selectors of text style and emoji style.
        '\u{fe0e}' | '\u{fe0f}' => {
            previous.is_some_and(is_glyph) || (matches!(previous, Some('0'..='9' | '#' | '*')) && next == Some(KEYCAP))
        }
        _ => false,
    }
}

/// A test compares this with the properties of Unicode, whose tables are too large for the agent.
fn is_hidden(character: char) -> bool {
    let is_noncharacter = u32::from(character) & 0xfffe == 0xfffe;
    character.is_control()
        || is_noncharacter
        || matches!(
            character,
            '\u{ad}'
                | '\u{34f}'
                | '\u{61c}'
                | '\u{115f}'..='\u{1160}'
                | '\u{17b4}'..='\u{17b5}'
                | '\u{180b}'..='\u{180f}'
                | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{2800}'
                | '\u{3164}'
                | '\u{e000}'..='\u{f8ff}'
                | '\u{fdd0}'..='\u{fdef}'
                | '\u{fe00}'..='\u{fe0f}'
                | '\u{feff}'
                | '\u{ffa0}'
                | '\u{fff0}'..='\u{fffb}'
                | '\u{13430}'..='\u{1343f}'
                | '\u{1bca0}'..='\u{1bca3}'
                | '\u{1d173}'..='\u{1d17a}'
                | '\u{e0000}'..='\u{e0fff}'
                | '\u{f0000}'..
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_characters_are_those_that_unicode_calls_so() {
        // U+2800 is a blank in Braille. The marks that are taken out are format characters with a glyph.
        let classes = r"[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Co}\p{Default_Ignorable_Code_Point}\p{Noncharacter_Code_Point}\u2800--\p{Prepended_Concatenation_Mark}]+";
        let all: String = ('\0'..=char::MAX).collect();
        let expected: String = regex::Regex::new(classes).unwrap().find_iter(&all).map(|run| run.as_str()).collect();
        let hidden: String = all.chars().filter(|character| is_hidden(*character)).collect();
        assert_eq!(hidden.chars().zip(expected.chars()).find(|(ours, theirs)| ours != theirs), None);
        assert_eq!(hidden.len(), expected.len());
    }

    #[test]
    fn control_format_and_direction_characters_are_escaped() {
        for (text, safe) in [
            ("a\tb\r\nc", "a b  c"),
            ("\u{1b}[2J\u{9b}\u{7f}", r"\u{1b}[2J\u{9b}\u{7f}"),
            ("a\u{202e}b\u{2066}\u{200f}", r"a\u{202e}b\u{2066}\u{200f}"),
            ("a\u{200b}\u{2028}\u{3164}\u{e0041}", r"a\u{200b}\u{2028}\u{3164}\u{e0041}"),
            ("ad\u{200d}min\u{fe0f}", r"ad\u{200d}min\u{fe0f}"),
            ("😀\u{fe0f}\u{fe0f}\u{e0100}", "😀\u{fe0f}\\u{fe0f}\\u{e0100}"),
            ("😀\u{200d}\u{200c}😀", r"😀\u{200d}\u{200c}😀"),
            ("🏴\u{e0067}\u{e007f}", r"🏴\u{e0067}\u{e007f}"),
        ] {
            assert_eq!(clean(text), safe);
        }
        assert_eq!(clean_lines("a\u{7}\nb\n"), "a\\u{7}\n    b");
    }

    #[test]
    fn scripts_and_emoji_stay_as_they_are() {
        let words = ["Büro e\u{301}", "日本語\u{3000}한국어", "שלום", "می\u{200c}خواهم", "हिन्दी क्\u{200d}ष", "น้ำ"];
        let emoji = ["👩🏽\u{200d}💻", "🏳\u{fe0f}\u{200d}🌈", "1\u{fe0f}\u{20e3}", "🇺🇦", FLAGS[1]];
        for text in words.into_iter().chain(emoji) {
            assert_eq!((clean(text), quote(text, 20)), (text.to_owned(), format!("\"{text}\"")));
        }
    }

    #[test]
    fn text_is_cut_after_escaping() {
        assert_eq!(clean_to(&"\u{e0041}".repeat(1024), 20), r"\u{e0041}\u{e0041}…");
        assert_eq!([0, 1, 2, 3].map(|limit| clean_to("äöü", limit)), ["", "…", "ä…", "äöü"]);
        assert_eq!(quote(r#"a"b\"#, 6), r#""a\"b\\""#);
        assert_eq!(quote(r#"a"b\"#, 3), r#""a…""#);
    }

    #[test]
    fn any_text_is_safe_within_its_limit_and_json_keeps_its_value() {
        let alphabet: Vec<char> =
            "a1 \"\\\n\u{1b}\u{85}ä😀🏴\u{200d}\u{fe0f}\u{20e3}\u{202e}\u{e0067}".chars().collect();
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2000 {
            let text: String = (0..random.usize(..12)).map(|_| alphabet[random.usize(..alphabet.len())]).collect();
            let (safe, limit) = (clean(&text), random.usize(..30));
            assert!(!safe.contains(['\n', '\u{1b}', '\u{85}', '\u{202e}', '\u{e0067}']), "{text:?}");
            assert_eq!(clean(&safe), safe, "{text:?}");
            assert!(clean_to(&text, limit).chars().count() <= limit, "{text:?}");
            let bare = quote(&text, limit).replace(r"\\", "").replace("\\\"", "");
            assert_eq!(bare.matches('"').count(), 2, "{text:?}");
            let json = clean_json(&serde_json::to_string_pretty(&[&text]).unwrap());
            assert!(!json.contains(['\u{85}', '\u{202e}', '\u{e0067}']), "{text:?}");
            assert_eq!(serde_json::from_str::<[String; 1]>(&json).unwrap(), [text]);
        }
    }
}
