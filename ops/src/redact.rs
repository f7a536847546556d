//! Removes secrets from what a persona reads. `docs/personas.md` has an example of each pattern.

use regex::bytes::{Regex, RegexBuilder};

/// The group `keep` stays, the rest of a match goes.
const PATTERNS: [&str; 12] = [
    r"(?s)-----BEGIN [A-Z0-9 ]*PRIVATE KEY( BLOCK)?-----.*?(-----END [A-Z0-9 ]*-----|\z)",
    // The text may begin in the middle of a key.
    r"(?m)(^.*[A-Za-z0-9+/=]{40}\r?\n)+(.*\n)?.*-----END [A-Z0-9 ]*PRIVATE KEY( BLOCK)?-----",
    // The same in base64, as in a kubeconfig.
    r"LS0tLS1CRUdJTi[A-Za-z0-9+/=]+",
    r"(?i)(?<keep>\b(authorization|cookie)\W{0,2}[:=][ \t]*)[^\r\n]+",
    r"(?i)(?<keep>\bbearer[ \t]+)[\w.~+/=-]{8,}",
    r"(?<keep>://)[^/\s]+(?<after>@)",
    r#"(?i)(?<keep>(password|passwd|passphrase|secret|token|credential|(api|access|private|secret)[_-]?key|key-data)s?\\?["']?[ \t]*[:=][ \t]*|--[\w-]*(password|secret|token|key)[ \t]+)(\\"[^"\n]*"|"(\\.|[^"\\\n])*"|'[^'\n]*'|\S+)"#,
    r"\beyJ[\w-]+\.[\w-]+\.[\w-]*",
    r"\bK10[0-9a-f]+::\S+",
    r"\b[a-z0-9]{6}\.[a-z0-9]{16}\b",
    r"\b[0-9a-f]{64}\b",
    r"\b(AGE-SECRET-KEY-\w+|(sk-|gh[pousr]_|github_pat_|glpat-|xox[a-z]-|hf_|AIza)[\w-]{16,}|A[KS]IA[A-Z0-9]{16}|S[UAO][A-Z2-7]{56})",
];

/// The filter.
#[derive(Debug)]
pub struct Redactor(Vec<Regex>);

impl Redactor {
    /// Compiles the patterns.
    pub fn new() -> Result<Self, regex::Error> {
        PATTERNS
            .iter()
            .map(|pattern| RegexBuilder::new(pattern).unicode(false).build())
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// The text with `[removed]` in place of each secret. It need not be UTF-8.
    pub fn redact(&self, text: &[u8]) -> Vec<u8> {
        self.0
            .iter()
            .fold(text.to_vec(), |text, pattern| pattern.replace_all(&text, b"${keep}[removed]${after}").into_owned())
    }
}
