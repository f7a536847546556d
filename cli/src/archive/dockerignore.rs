//! The rules of `.dockerignore`. Unlike git's, a pattern begins at the root, and `!` brings back a file from an excluded folder.

use std::path::Path;

use anyhow::Context;
use regex::Regex;

#[derive(Default, Clone)]
pub struct Rules(Vec<Rule>);

#[derive(Clone)]
struct Rule {
    /// Whether it begins with `!`.
    keeps: bool,
    /// The pattern up to its first wildcard.
    start: String,
    has_wildcard: bool,
    /// Matches a path, and all below it.
    paths: Regex,
}

impl Rules {
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.starts_with('#') && !line.trim().is_empty());
        let rules = lines.map(|(number, line)| {
            Rule::parse(line.trim()).with_context(|| format!("line {number} is no valid pattern: {line}"))
        });
        rules.collect::<Result<_, _>>().map(Self)
    }

    /// The last rule that matches decides.
    pub fn exclude(&self, path: &Path) -> bool {
        let path = path.to_string_lossy();
        self.0.iter().rev().find(|rule| rule.paths.is_match(&path)).is_some_and(|rule| !rule.keeps)
    }

    /// Whether a rule with `!` may match something in this folder.
    pub fn may_keep_below(&self, folder: &Path) -> bool {
        let folder = format!("{}/", folder.display());
        self.0.iter().any(|rule| {
            rule.keeps && (rule.start.starts_with(&folder) || (rule.has_wildcard && folder.starts_with(&rule.start)))
        })
    }
}

impl Rule {
    fn parse(line: &str) -> Option<Self> {
        let (keeps, pattern) = line.strip_prefix('!').map_or((false, line), |pattern| (true, pattern.trim()));
        let mut parts = Vec::new();
        for part in pattern.split('/').filter(|part| !["", "."].contains(part)) {
            if part == ".." && parts.last().is_some_and(|last| *last != "..") {
                parts.pop();
            } else {
                parts.push(part);
            }
        }
        let cleaned = Some(parts.join("/")).filter(|_| !pattern.is_empty())?;
        let start = cleaned.split(['*', '?', '[', '\\']).next()?.to_owned();
        Some(Self {
            keeps,
            has_wildcard: start != cleaned,
            start,
            paths: Regex::new(&format!("(?s)^{}(/.*)?$", expression(&cleaned)?)).ok()?,
        })
    }
}

fn expression(pattern: &str) -> Option<String> {
    let literal = |character: char| regex::escape(character.encode_utf8(&mut [0; 4]));
    let (mut expression, mut rest) = (String::new(), pattern.chars().peekable());
    while let Some(character) = rest.next() {
        match character {
            '*' if rest.next_if_eq(&'*').is_some() => {
                let is_folders = rest.next_if_eq(&'/').is_some() || !expression.is_empty();
                expression += if is_folders && rest.peek().is_some() { "(.*/)?" } else { ".*" };
            }
            '*' => expression += "[^/]*",
            '?' => expression += "[^/]",
            '\\' => expression += &literal(rest.next()?),
            '[' => {
                expression += if rest.next_if_eq(&'^').is_some() { "[^" } else { "[" };
                while rest.next_if_eq(&']').is_none() {
                    expression += &match rest.next()? {
                        '-' => "-".to_owned(),
                        '\\' => literal(rest.next()?),
                        member => literal(member),
                    };
                }
                expression += "]";
            }
            _ => expression += &literal(character),
        }
    }
    Some(expression)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_mean_what_they_mean_to_docker() {
        for (rules, excluded, kept) in [
            ("*.log", "a.log a.log/b", "d/a.log alog"),
            ("**/*.log\r\n# a\r\n", "a.log d/e/a.log", "a"),
            ("/target/\n./a/../b", "target target/x b", "d/target targets a"),
            ("d/**", "d/a d/e/f", "d"),
            ("d/**/x?", "d/x1 d/e/f/x2", "d/x d/ex1"),
            ("*\n! src\nsrc/[a-c&].rs", "a src/b.rs src/&.rs", "src src/d.rs"),
            ("d\n!d/e/keep", "d d/e d/a", "d/e/keep d/e/keep/x"),
            ("a+(b)\n\\*\n.", "a+(b) *", "aab x"),
        ] {
            let parsed = Rules::parse(rules).unwrap();
            assert!(excluded.split(' ').all(|path| parsed.exclude(Path::new(path))), "{rules}");
            assert!(!kept.split(' ').any(|path| parsed.exclude(Path::new(path))), "{rules}");
        }
        for bad in ["!", "a[b", "a\\", "[z-a]"] {
            assert!(Rules::parse(&format!("a\n{bad}")).err().unwrap().to_string().starts_with("line 2"), "{bad}");
        }
    }

    #[test]
    fn an_excluded_folder_is_entered_only_for_an_exception() {
        let enters = |rules: &str, folder: &str| Rules::parse(rules).unwrap().may_keep_below(Path::new(folder));
        assert!(enters("!d/e/keep", "d") && enters("!d/*/keep", "d/e") && enters("!**/keep", "d"));
        assert!(!enters("!d/e/keep", "d/f") && !enters("!READ", "READY") && !enters("d/e", "d"));
    }
}
