use std::fs;
use std::path::{Path, PathBuf};

use hatrack_reference::markdown::anchor;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

/// The anchors of a page, and the targets of its links and pictures.
fn read(page: &Path) -> (Vec<String>, Vec<String>) {
    let (text, mut anchors, mut targets, mut heading) =
        (fs::read_to_string(page).unwrap(), vec![], vec![], String::new());
    for event in Parser::new_ext(&text, Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                targets.push(dest_url.into_string());
            }
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(text) | Event::Code(text) => heading.push_str(&text),
            Event::End(TagEnd::Heading(_)) => anchors.push(anchor(&heading)),
            _ => {}
        }
    }
    (anchors, targets)
}

fn broken_links(page: &Path) -> Vec<String> {
    let is_broken = |target: &String| {
        let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
        let file = if path.is_empty() { page.to_owned() } else { page.with_file_name(path) };
        !(file.exists() && (anchor.is_empty() || read(&file).0.iter().any(|known| known == anchor)))
    };
    read(page).1.into_iter().filter(|target| !target.contains("://")).filter(is_broken).collect()
}

fn pages(folder: &Path) -> Vec<PathBuf> {
    let entries = folder.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let files = entries.flat_map(|path| if path.is_dir() { pages(&path) } else { vec![path] });
    files.filter(|file| file.extension().is_some_and(|extension| extension == "md")).collect()
}

#[test]
fn links_of_the_manual_lead_somewhere() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let pages =
        pages(&root.join("docs")).into_iter().chain(["README.md", "CONTRIBUTING.md"].map(|page| root.join(page)));
    let broken: Vec<_> = pages.map(|page| (broken_links(&page), page)).filter(|(links, _)| !links.is_empty()).collect();
    assert!(broken.is_empty(), "these links lead to no file or heading: {broken:#?}");
}

#[test]
fn missing_file_and_heading_are_found() {
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("a.md");
    let links = "[a](a.md#the-top-screen) [b](#the-top-screen) [c](#bottom) ![d](d.svg) `[e](e.md)`";
    fs::write(&page, format!("# The `top` screen\n\n{links}")).unwrap();
    assert_eq!(broken_links(&page), ["#bottom", "d.svg"]);
}
