//! What keeps the program from starting. `tests/e2e/monitoring` sends messages.

#![allow(clippy::unwrap_used, reason = "a helper of a test fails the test")]

use std::process::Command;

use hatrack_fixtures::released;

fn error(url: Option<&str>) -> String {
    let folder = tempfile::tempdir().unwrap();
    if let Some(url) = url {
        std::fs::write(folder.path().join("url"), url).unwrap();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_hatrack-notify"));
    let output =
        command.args(["--listen", "127.0.0.1:0", "--ntfy-url-file", "url"]).current_dir(&folder).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_file_without_a_topic_is_named_and_not_shown() {
    assert!(error(None).starts_with("error: failed to read url: "));
    for url in ["s3cret", "http://127.0.0.1", "ftp://127.0.0.1/s3cret"] {
        assert_eq!(error(Some(url)), "error: url has no URL of a topic\nhint: write it as https://SERVER/TOPIC\n");
    }
}

#[test]
fn commands_and_flags_of_the_releases_still_exist() {
    released::must_have("hatrack-notify.txt", &released::usage(env!("CARGO_BIN_EXE_hatrack-notify").as_ref()));
}
