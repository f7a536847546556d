//! How `hatrack-bench` runs its topics. Nothing here is timed.

#![expect(clippy::unwrap_used, reason = "a helper of a test fails the test")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

/// Runs two topics in `folder`. The first starts `script` as the command line, which is named by a relative path.
fn bench(folder: &Path, script: &str) -> Output {
    let program = folder.join("program");
    fs::write(&program, format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();

    let mut command = Command::new(env!("CARGO_BIN_EXE_hatrack-bench"));
    command
        .args(["folder", "binary"])
        .current_dir(folder)
        .envs([("HATRACK_CLI", "program"), ("HATRACK_AGENT", "program")]);
    command.output().unwrap()
}

#[test]
fn relative_program_is_found_and_a_topic_that_dies_ends_no_other() {
    let folder = tempfile::tempdir().unwrap();
    let output = bench(folder.path(), r#"touch "$0.started"; kill -KILL $PPID"#);
    let errors = String::from_utf8_lossy(&output.stderr);

    assert!(folder.path().join("program.started").exists(), "{errors}");
    assert_eq!(output.status.code(), Some(1));
    assert!(errors.contains("these topics have failed: folder\n"), "{errors}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("agent binary"));
}
