use std::fs;

use hatrack_reference::page::Page;
use tempfile::TempDir;

const SECTIONS: [&str; 2] = ["a", "ab"];

fn page(folder: &TempDir, writes: bool) -> Page {
    Page::at(folder.path().join("page.md"), "the code", "# Page", writes)
}

/// A page whose sections were written one by one.
fn written() -> TempDir {
    let folder = TempDir::new().unwrap();
    page(&folder, true).check_sections(&SECTIONS, &[("ab", "second\n\n### below".to_owned())]);
    page(&folder, true).check_sections(&SECTIONS, &[("a", "first".to_owned())]);
    folder
}

fn text(folder: &TempDir) -> String {
    fs::read_to_string(folder.path().join("page.md")).unwrap()
}

#[test]
fn written_page_is_accepted() {
    let folder = written();
    let head = "*Generated from the code by `make reference`. Do not edit it.*\n\n# Page\n\n[a](#a) · [ab](#ab)";
    assert_eq!(text(&folder), format!("{head}\n\n## a\n\nfirst\n\n## ab\n\nsecond\n\n### below\n"));
    page(&folder, false).check_sections(&SECTIONS, &[("a", "first".to_owned())]);
}

#[test]
fn changed_source_fails_with_the_difference_and_the_command() {
    let folder = written();
    let (before, page) = (text(&folder), page(&folder, false));
    let failure = std::panic::catch_unwind(|| page.check_sections(&SECTIONS, &[("a", "new".to_owned())])).unwrap_err();
    let message = failure.downcast_ref::<String>().unwrap();
    assert!(
        message.contains("page.md is stale: run `make reference`") && message.contains("-first\n+new\n"),
        "{message}"
    );
    assert_eq!(text(&folder), before);
}

#[test]
#[should_panic = "-## by hand"]
fn section_that_was_added_by_hand_fails() {
    let folder = written();
    fs::write(folder.path().join("page.md"), text(&folder) + "\n## by hand\n").unwrap();
    page(&folder, false).check_sections(&SECTIONS, &[("a", "first".to_owned())]);
}

#[test]
#[should_panic = "is stale"]
fn missing_page_fails() {
    page(&TempDir::new().unwrap(), false).check("text");
}

#[test]
#[should_panic = "`c` is not among the sections"]
fn unlisted_section_is_not_dropped_silently() {
    page(&written(), true).check_sections(&SECTIONS, &[("c", String::new())]);
}
