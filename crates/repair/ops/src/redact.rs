//! Removes secrets from what a persona reads. `docs/personas.md` has an example of each pattern.
//!
//! The patterns know only the plain forms. Logs quote and encode these, so the search is repeated after each layer of escapes is decoded.

mod escapes;

use std::ops::Range;

use regex::bytes::{Regex, RegexBuilder};

/// Layers of escapes that are decoded.
const LAYERS: usize = 4;

/// Bytes at the end of a secret that are searched again: in `token: password: X`, the first value is the name of the second.
const OVERLAP: usize = 64;

/// The end of a name whose value is secret.
const WORD: &str = r#"(?i:password|passwd|passphrase|secret|token|credential|(?:api|access|private|secret)[_-]?key|key-data)[sS]?["']?"#;

/// What follows the name of a variable in Kubernetes, in JSON, YAML or Go: `","value"`.
const VALUE_FIELD: &str = r#"[ \t,+]*(?:\r?\n(?:[^\n]*\]:)?[ \t+]*)?["']?[vV]alue["']?"#;

/// The tag and the anchor before a value of YAML.
const PROPERTIES: &str = r"(?:(?:!!?\w+|&[\w-]+)[ \t]+){0,2}";

/// A flag whose value is secret.
const FLAG: &str = r#"(?:--|(?m:^)-|[^\w-]-)[\w-]*(?i:password|passwd|passphrase|secret|token|key)["']?"#;

/// A line break, with the prefix and the indentation of the next line.
const NEXT_LINE: &str = r"[ \t]*\r?\n(?:[^\n]*?\]: )?[ \t]*";

const QUOTED: &str = r#"(?:"(?:\\.|[^"\\\n])*"|'(?:''|[^'\n])*')"#;

/// A value of YAML without quotes, which ends with its line.
const PLAIN: &str = r#":[ \t]+(?<secret>[^\s"'|>][^\r\n]*)"#;

/// A name whose value is secret, with the sign that follows it.
fn name() -> String {
    format!(r"{WORD}(?:{VALUE_FIELD})?[ \t]*(?:=>|:=|[:=])[ \t]*")
}

/// The group `secret` is removed, or the whole match if there is none. `+` is a space in the query of a URL.
fn patterns() -> [String; 20] {
    let name = name();
    // Indented or in a list, and no `key: value`.
    let lone_value = format!(r"(?:[^\n]*?\]: )?(?:[ \t]+|- )(?:{QUOTED},?|(?:[^:\r\n]|:\S)+)\r?(?m:$)");
    // The quote may be the one that ends a message, as in `msg="no token:"`. So a word must follow it, and none the closing one.
    let over_lines = |quote: char| {
        let part = format!(r"(?:\\.|[^{quote}\\\n])*");
        format!(r"{name}(?<secret>{quote}\w{part}(?:\\?\n{part}){{1,8}}{quote})(?:[\s,}}]|\z)")
    };
    [
        r"(?s)-----BEGIN[A-Z0-9 +]*PRIVATE[ +]KEY([ +]BLOCK)?-----.*?(-----END[A-Z0-9 +]*-----|\z)",
        // The text may begin in the middle of a key.
        r"(?m)(^.*[A-Za-z0-9+/=]{40}\r?\n)+(.*\n)?.*-----END [A-Z0-9 ]*PRIVATE KEY( BLOCK)?-----",
        // The same in base64, as in a kubeconfig.
        r"LS0tLS1CRUdJTi[A-Za-z0-9+/=]+",
        r"(?i)(?:authorization|cookie)\W{0,2}[:=][ \t]*(?<secret>[^\r\n]+)",
        r"(?i)bearer[ \t+]+(?<secret>[\w.~+/=-]{8,})",
        r"://(?<secret>[^/\s]+)@",
        // A password with a slash. Only digits before the slash are a port.
        r#"://(?<secret>[^/\s:\["']*:(?:\d*[^\d/\s"']|/)[^\s"']*)@"#,
        &format!(r"{name}(?<secret>{PROPERTIES}(?:(?:Some\()?{QUOTED}|\S+))"),
        &over_lines('"'),
        &over_lines('\''),
        &format!(r"{name}(?<secret>\[(?:(?:(?:[ \t,]|{NEXT_LINE})*{QUOTED})+(?:[ \t]*\])?|[^\[\]\n]*\]))"),
        &format!(r"{name}\r?\n(?<secret>{lone_value}(?:\n{lone_value})*)"),
        // Several words. In the middle of a line they are rather a message: `failed to read the password: no such file`.
        &format!(r"(?:(?m:^)|\]: )[ \t-]*[\w.-]*(?i:password|passwd|passphrase){PLAIN}"),
        &format!(r"{WORD}{NEXT_LINE}value{PLAIN}"),
        // In a list of YAML, on a continued line, in a list with commas, or as typed.
        &format!(r"{FLAG}(?:{NEXT_LINE}-[ \t]+|[ \t]*[,\\]{NEXT_LINE}|[ \t]*[,=][ \t]*|[ \t+\x00]+)(?<secret>{QUOTED}|\S+)"),
        r"(\beyJ[\w-]+|eyJ[\w-]{15,})\.[\w-]+\.[\w-]*",
        r"K10[0-9a-f]+::\S+",
        r"(?:\b|_)(?<secret>[a-z0-9]{6}\.[a-z0-9]{16})(?:\b|_)",
        r"[0-9a-fA-F]{64,}",
        r"AGE-SECRET-KEY-\w+|((\b|_)(sk-|hf_|gh[pousr]_)|github_pat_|glpat-|xox[a-z]-|AIza)[\w-]{16,}|A[KS]IA[A-Z0-9]{16}|S[UAO][A-Z2-7]{56}",
    ]
    .map(str::to_owned)
}

#[derive(Debug)]
pub struct Redactor {
    patterns: Vec<Regex>,
    /// The line before a block of YAML with a secret.
    block: Regex,
}

impl Redactor {
    /// Compiles the patterns.
    pub fn new() -> Result<Self, regex::Error> {
        let compile = |pattern: &String| RegexBuilder::new(pattern).unicode(false).build();
        Ok(Self {
            patterns: patterns().iter().map(compile).collect::<Result<_, _>>()?,
            block: compile(&format!(r"{}{PROPERTIES}\+?[|>][-+0-9]{{0,2}}(?:[ \t]+#[^\n]*)?[ \t]*\r?\n", name()))?,
        })
    }

    /// The text with `[removed]` in place of each secret. It need not be UTF-8.
    pub fn redact(&self, text: &[u8]) -> Vec<u8> {
        let (mut rest, mut kept) = (0, Vec::with_capacity(text.len()));
        for secret in self.secrets(text, LAYERS) {
            kept.extend(&text[rest..secret.start]);
            kept.extend(b"[removed]");
            rest = secret.end;
        }
        kept.extend(&text[rest..]);
        kept
    }

    /// The secrets in a text and in its decoded forms: in order, not empty, and apart from each other.
    fn secrets(&self, text: &[u8], layers: usize) -> Vec<Range<usize>> {
        let mut found: Vec<_> = self.patterns.iter().flat_map(|pattern| matches(pattern, text)).collect();
        let mut rest = 0;
        while let Some(head) = self.block.find_at(text, rest) {
            rest = head.end() + block_length(&text[head.end()..]);
            found.push(head.end()..rest);
        }
        if layers > 0 {
            let decoded = escapes::decode(text);
            if decoded.len() < text.len() {
                found.extend(escapes::sources(text, &self.secrets(&decoded, layers - 1)));
            }
        }
        found.retain(|secret| !secret.is_empty());
        found.sort_unstable_by_key(|secret| secret.start);
        found.dedup_by(|next, earlier| {
            let touches = next.start <= earlier.end;
            if touches {
                earlier.end = earlier.end.max(next.end);
            }
            touches
        });
        found
    }
}

fn matches<'a>(pattern: &'a Regex, text: &'a [u8]) -> impl Iterator<Item = Range<usize>> + 'a {
    let (mut from, has_group) = (0, pattern.capture_names().any(|name| name == Some("secret")));
    std::iter::from_fn(move || {
        if !has_group {
            return pattern.find_at(text, from).map(|secret| secret.range()).inspect(|secret| from = secret.end);
        }
        let groups = pattern.captures_at(text, from)?;
        let secret = groups.name("secret")?.range();
        from = secret.start.max(secret.end.saturating_sub(OVERLAP)).max(groups.get(0)?.start() + 1);
        Some(secret)
    })
}

/// The length of a block of YAML: its first line, and the following lines that are indented as far.
fn block_length(text: &[u8]) -> usize {
    // A line that was passed on has several prefixes such as `k3s[1]: `. `None` for an empty line.
    let indentation = |line: &[u8]| {
        let starts = (0..=line.len()).filter(|start| matches!(line[..*start], [] | [.., b']', b':', b' ' | b'+']));
        let mut indentations = starts.map(|start| line[start..].iter().position(|byte| !b" +\r".contains(byte)));
        indentations.try_fold(0, |most, indentation| Some(most.max(indentation?)))
    };
    let (mut lines, mut length, mut depth) = (text.split(|byte| *byte == b'\n'), 0, None);
    while let Some(line) = lines.next().filter(|_| depth != Some(0)) {
        match (depth, indentation(line)) {
            (Some(depth), Some(indentation)) if indentation < depth => break,
            (None, first) => depth = first,
            _ => {}
        }
        length += line.len() + 1;
    }
    length.saturating_sub(1)
}
