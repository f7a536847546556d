//! Reads an object without the values that cannot be read.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

/// A value is cut at this depth at the latest, as `/status/health/checkedAt`.
const MAX_DEPTH: usize = 3;

/// Each cut parses the object again. After this many, a list or map with a bad entry goes as a whole.
const MAX_SINGLE_CUTS: usize = 16;

/// More than any kind has lists.
const MAX_CUTS: usize = 32;

/// The entries of this list always go one by one, so that no Revoke is lost among them.
const VERDICTS: &str = "/spec/verdicts/";

/// The limit of the schema.
const MAX_VERDICTS: usize = 64;

/// The text of an object with only its metadata, and with all but the content of that. Then a large part slows down no cut in the other.
pub fn split(text: &str) -> Option<(String, String)> {
    let mut fields: BTreeMap<String, &RawValue> = serde_json::from_str(text).ok()?;
    let metadata = fields.insert("metadata".to_owned(), serde_json::from_str("{}").ok()?)?;
    Some((format!(r#"{{"metadata":{metadata}}}"#), serde_json::to_string(&fields).ok()?))
}

/// The rest of an object, and the JSON pointers of what was cut, as a JSON patch would remove it one after the other.
pub fn salvage<K: DeserializeOwned>(text: &str) -> (Option<K>, Vec<String>) {
    let (mut text, mut pointers) = (text.to_owned(), Vec::<String>::new());
    let (mut cuts, mut verdicts) = (0, 0);
    while cuts < MAX_CUTS {
        let error = match serde_json::from_str(&text) {
            Ok(rest) => return (Some(rest), pointers),
            Err(error) => error,
        };
        let Some((shorter, pointer)) = cut(&text, &error, cuts < MAX_SINGLE_CUTS) else { break };
        if pointer.starts_with(VERDICTS) && verdicts < MAX_VERDICTS {
            verdicts += 1;
        } else {
            cuts += 1;
        }
        let inside = format!("{pointer}/");
        pointers.retain(|earlier| !earlier.starts_with(&inside));
        pointers.push(pointer);
        text = shorter;
    }
    (None, pointers)
}

/// The text without the field or list entry at which the parser has stopped, and its pointer.
fn cut(text: &str, error: &serde_json::Error, is_single: bool) -> Option<(String, String)> {
    let lines_before = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let offset = lines_before.map(str::len).sum::<usize>() + error.column();
    // The parser stops before a value of the wrong type, and after any other.
    let has_error = |value: &RawValue| {
        let span = span(text, value.get());
        (span.start..=span.end).contains(&offset)
    };
    let (mut parent, mut pointer, mut found) = (text, String::new(), None);
    for _ in 0..MAX_DEPTH - usize::from(!is_single) {
        if let Ok(mut fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(parent) {
            let Some((key, value)) = fields.extract_if(.., |_, value| has_error(value)).next() else { break };
            pointer = format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"));
            found = Some((span(text, parent), serde_json::to_string(&fields).ok()?));
            parent = value.get();
            continue;
        }
        if let Ok(mut entries) = serde_json::from_str::<Vec<&RawValue>>(parent)
            && let Some(index) = entries.iter().position(|entry| has_error(entry))
        {
            entries.remove(index);
            pointer = format!("{pointer}/{index}");
            found = Some((span(text, parent), serde_json::to_string(&entries).ok()?));
        }
        break;
    }
    let (span, rest) = found?;
    Some(([text.get(..span.start)?, &rest, text.get(span.end..)?].concat(), pointer))
}

/// The place of a part that is borrowed from the text.
fn span(text: &str, part: &str) -> Range<usize> {
    let start = part.as_ptr().addr() - text.as_ptr().addr();
    start..start + part.len()
}
