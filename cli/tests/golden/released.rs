//! Compatibility with the released command line and its folder-based clusters.

use std::fs;
use std::path::Path;

use hatrack_fixtures::released::{self, must_have};
use serde_json::Value;

use crate::golden::transcript::Session;

const HATRACK: &str = env!("CARGO_BIN_EXE_hatrack");

/// Shortly after the release wrote the folder, so that no term has ended.
const NOW: &str = "2026-12-18T16:45:00Z";

/// Commands that print objects, with their exit codes. The whole output must match.
const OBJECTS: [(&str, i32); 4] = [("nodes", 0), ("hats", 0), ("bindings", 0), ("phones workbench", 0)];

/// Commands whose output depends on the time, with their exit codes. Only the fields must match.
const ANSWERS: [(&str, i32); 6] = [
    ("why second", 1),
    ("why trainer", 0),
    ("plan", 0),
    ("hats observer --at 2026-12-18T16:44:00Z", 0),
    ("hats observer --at 2020-01-01T00:00:00Z", 1),
    ("schedule", 0),
];

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::write(target, fs::read(entry.path()).unwrap()).unwrap();
        }
    }
}

/// The JSON output of a command for the folder of the release.
fn answer(session: &Session, line: &str, code: i32) -> Value {
    let output = session.command(&format!("{line} --cluster lab -o json")).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn released_commands_and_options_still_exist() {
    must_have("hatrack.txt", &released::usage(Path::new(HATRACK)));
}

#[test]
fn a_released_folder_is_read_with_the_same_output() {
    let mut session = Session::new();
    session.set_clock(NOW.parse().unwrap());
    copy(&released::file("cluster"), &session.folder().join("lab"));
    for (line, code) in OBJECTS {
        let name = line.split(' ').next().unwrap();
        must_have(&format!("answers/{name}.txt"), &released::facts(&answer(&session, line, code)));
    }
    for (number, (line, code)) in ANSWERS.into_iter().enumerate() {
        let name = line.split(' ').next().unwrap();
        must_have(&format!("answers/{name}-{number}.txt"), &released::shape(&answer(&session, line, code)));
    }
}

#[test]
fn discover_has_the_released_fields() {
    let mut session = Session::new();
    session.machine("mixed-accelerators");
    let output = session.command("discover --root machine -o json").output().unwrap();
    must_have("answers/discover.txt", &released::shape(&serde_json::from_slice(&output.stdout).unwrap()));
}
