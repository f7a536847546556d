//! Characters that look like the syntax of TOML, YAML or JSON. Web pages, chats and word processors put them into text that people paste.

use std::fmt;

/// The most characters that [`changing`] tries one by one.
const MAX_TRIALS: usize = 64;

/// Such a character in a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lookalike {
    character: char,
    offset: usize,
    line: usize,
    column: usize,
    place: Place,
}

/// From the most suspicious to the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    /// At the edge of a key or a value.
    Edge,
    /// Between words that are not quoted.
    Word,
    Quoted,
    Comment,
}

/// The name of a character, and the text that was meant.
const fn describe(character: char) -> Option<(&'static str, &'static str)> {
    Some(match character {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", " "),
        '\u{1680}' | '\u{2000}'..='\u{200a}' | '\u{205f}' | '\u{3000}' => ("a typographic space", " "),
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => ("an invisible character", ""),
        '\u{2018}'..='\u{201b}' => ("a typographic quote", "'"),
        '\u{201c}'..='\u{201f}' => ("a typographic quote", "\""),
        '\u{2010}'..='\u{2014}' | '\u{2212}' => ("a typographic dash", "-"),
        _ => return None,
    })
}

impl fmt::Display for Lookalike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { character, line, column, .. } = *self;
        let (name, meant) = describe(character).unwrap_or_default();
        write!(f, "line {line}, column {column} has {name} (U+{:04X}): ", u32::from(character))?;
        match meant {
            "" => f.write_str("delete it"),
            " " => f.write_str("replace it with a plain space"),
            _ => write!(f, "replace it with {meant}"),
        }
    }
}

/// The character that may have caused an error in a line: one in that line, or else the nearest at the edge of a key or a value. Lines count from 1.
pub fn near(text: &str, line: usize) -> Option<Lookalike> {
    let suspects = all(text).filter(|found| found.place == Place::Edge || found.line == line);
    suspects.filter(|found| found.place != Place::Comment).min_by_key(|found| (found.line.abs_diff(line), found.place))
}

/// The first character that silently changes the meaning of a text. `read` returns `None` for an invalid text, and passes string values
/// through [`plain`], so that prose does not count.
pub fn changing<T: PartialEq>(text: &str, read: impl Fn(&str) -> Option<T>) -> Option<Lookalike> {
    let suspects: Vec<_> = all(text).filter(|found| found.place == Place::Edge).collect();
    let first = suspects.first()?;
    let actual = read(text);
    if actual.as_ref() == Some(&read(&replaced(text, &suspects))?) {
        return None;
    }
    let mut trials = suspects.iter().take(MAX_TRIALS);
    Some(*trials.find(|found| read(&replaced(text, &[**found])) != actual).unwrap_or(first))
}

/// The text with the plain form of each such character.
pub fn plain(text: &str) -> String {
    replaced(text, &all(text).collect::<Vec<_>>())
}

fn replaced(text: &str, found: &[Lookalike]) -> String {
    let (mut result, mut end) = (String::with_capacity(text.len()), 0);
    for Lookalike { character, offset, .. } in found {
        result.extend([&text[end..*offset], describe(*character).unwrap_or_default().1]);
        end = offset + character.len_utf8();
    }
    result + &text[end..]
}

fn all(text: &str) -> impl Iterator<Item = Lookalike> {
    let mut start = 0;
    text.split_inclusive('\n').zip(1..).flat_map(move |(line, number)| {
        start += line.len();
        if line.is_ascii() { Vec::new() } else { in_line(line, number, start - line.len()) }
    })
}

/// Strings of several lines are not recognised: their characters count as not quoted.
fn in_line(text: &str, line: usize, start: usize) -> Vec<Lookalike> {
    let is_blank = |character: char| character.is_whitespace() || matches!(describe(character), Some((_, "")));
    let (mut found, mut quote, mut is_escaped, mut is_comment) = (Vec::new(), None, false, false);
    let (mut begins_value, mut follows_space) = (true, true);
    // Index of the first of `found` after which there were only blanks.
    let mut trailing = 0;
    for ((offset, character), column) in text.char_indices().zip(1..) {
        if describe(character).is_some() {
            let place = match quote {
                _ if is_comment => Place::Comment,
                Some(_) => Place::Quoted,
                None if begins_value => Place::Edge,
                None => Place::Word,
            };
            if !is_blank(character) {
                trailing = found.len();
            }
            found.push(Lookalike { character, offset: start + offset, line, column, place });
            begins_value &= is_blank(character) || matches!(describe(character), Some((_, "-")));
        } else if let Some(open) = quote {
            quote = quote.filter(|_| is_escaped || character != open);
            is_escaped = open == '"' && character == '\\' && !is_escaped;
        } else if !is_comment && !is_blank(character) {
            if ":=,]}#".contains(character) {
                to_edge(&mut found[trailing..]);
            }
            trailing = found.len();
            quote = Some(character).filter(|_| begins_value && "\"'".contains(character));
            is_comment = character == '#' && follows_space;
            begins_value = ":=,[{".contains(character) || (character == '-' && begins_value);
        }
        follows_space = matches!(character, ' ' | '\t');
    }
    to_edge(&mut found[trailing..]);
    found
}

fn to_edge(found: &mut [Lookalike]) {
    found.iter_mut().filter(|found| found.place == Place::Word).for_each(|found| found.place = Place::Edge);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn character_is_named_with_its_place_and_its_remedy() {
        for (text, said) in [
            ("a = 1\nä\u{a0}= 1", "line 2, column 2 has a no-break space (U+00A0): replace it with a plain space"),
            ("a = 1\r\nb = “c”", "line 2, column 5 has a typographic quote (U+201C): replace it with \""),
            ("\nb = 'c\u{200b}'", "line 2, column 7 has an invisible character (U+200B): delete it"),
            ("a:\n– b", "line 2, column 1 has a typographic dash (U+2013): replace it with -"),
            ("a:\u{2003}b\nc: d", "line 1, column 3 has a typographic space (U+2003): replace it with a plain space"),
            (
                "\n{\"a\u{a0}\":\u{202f}1}",
                "line 2, column 7 has a no-break space (U+202F): replace it with a plain space",
            ),
        ] {
            assert_eq!(near(text, 2).map(|found| found.to_string()).as_deref(), Some(said), "{text}");
        }
    }

    #[test]
    fn comments_and_the_prose_of_other_lines_are_not_blamed() {
        for text in ["a: 1\nb # “c”", "a: Ada’s 5\u{a0}kg\nb", "a = \"\\\": “b”\"\nc", "# a:\u{a0}b\nc", "a: 1\nb"]
        {
            assert_eq!(near(text, 2), None, "{text}");
        }
    }

    #[test]
    fn any_text_becomes_plain() {
        let alphabet: Vec<char> = "a \n\r\"'\\#:-=,[{}]ä\u{a0}\u{200b}“’–".chars().collect();
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2000 {
            let text: String = (0..random.usize(..20)).filter_map(|_| random.choice(&alphabet)).collect();
            assert!(plain(&text).chars().all(|character| describe(character).is_none()), "{text:?}");
        }
    }
}
