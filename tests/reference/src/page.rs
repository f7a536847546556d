//! Compares a page with its file, or writes it.

use std::fs;
use std::path::PathBuf;

use similar::TextDiff;

use crate::markdown::{blocks, contents};
use crate::source::in_repository;

pub struct Page {
    path: PathBuf,
    /// Everything above the first section.
    head: String,
    writes: bool,
}

impl Page {
    /// A page of `docs/reference`, which is written if `HATRACK_RECORD` is set.
    pub(crate) fn new(file: &str, source: &str, title: &str, introduction: &str) -> Self {
        let writes = std::env::var_os("HATRACK_RECORD").is_some();
        Self::at(in_repository("docs/reference").join(file), source, &format!("# {title}\n\n{introduction}"), writes)
    }

    pub fn at(path: PathBuf, source: &str, head: &str, writes: bool) -> Self {
        let head = format!("*Generated from {source} by `make reference`. Do not edit it.*\n\n{}", head.trim_end());
        Self { path, head, writes }
    }

    /// Fails with the difference unless the file has this body.
    pub fn check(&self, body: &str) {
        let (old, new) = (self.read(), format!("{}\n\n{body}\n", self.head));
        if old != new && self.writes {
            fs::write(&self.path, new).unwrap();
        } else {
            assert!(
                old == new,
                "docs/reference/{} is stale: run `make reference`, and commit the page\n{}",
                self.path.file_name().unwrap().display(),
                TextDiff::from_lines(&old, &new).unified_diff().context_radius(1).header("committed", "generated"),
            );
        }
    }

    /// The same for a page with a section for each of `all` headings, which come from the tests of different programs. Cargo runs those
    /// one after another. Sections that are not `own` stay as they are.
    pub fn check_sections(&self, all: &[&str], own: &[(&str, String)]) {
        for (heading, _) in own {
            assert!(
                all.contains(heading),
                "`{heading}` is not among the sections {all:?}: add it in tests/reference/src"
            );
        }
        let old = self.read();
        let section = |heading: &&str| {
            let given = own.iter().find(|(name, _)| name == heading).map(|(_, text)| text.as_str());
            let kept = || old.split("\n## ").find_map(|text| text.strip_prefix(heading)?.strip_prefix('\n'));
            blocks([format!("## {heading}"), given.or_else(kept).unwrap_or_default().trim().to_owned()])
        };
        self.check(&blocks([contents(all.iter().copied())].into_iter().chain(all.iter().map(section))));
    }

    fn read(&self) -> String {
        if self.path.exists() { fs::read_to_string(&self.path).unwrap() } else { String::new() }
    }
}
