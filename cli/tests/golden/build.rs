//! What `hatrack build` checks before it needs a cluster.

use std::fs::File;

use crate::golden::transcript::Session;

#[test]
fn the_dockerfile_is_found_as_docker_and_podman_find_it() {
    let mut session = Session::new();
    session.file("app/note", "");

    for (file, words) in [("note", "there is no app/Dockerfile"), ("Containerfile", "app/Containerfile is empty")] {
        let output = session.file(&format!("app/{file}"), "").command("build -t a app").output().unwrap();
        assert!(String::from_utf8(output.stderr).unwrap().contains(words), "{words}");
    }

    let output = session.file("app/dockerfile", "").command("build -q -t a app").output().unwrap();
    assert!(String::from_utf8(output.stderr).unwrap().to_lowercase().contains("app/dockerfile is empty"));
}

#[test]
fn a_dockerfile_on_stdin_must_be_short_text() {
    let session = Session::new();
    let file = session.folder().join("steps");

    for (steps, words) in [
        (vec![b'\n'], "the Dockerfile on stdin is empty"),
        (vec![b'#'; (1 << 20) + 1], "has more than 1 MiB"),
        (b"FROM \xff".to_vec(), "failed to read the Dockerfile from stdin"),
    ] {
        std::fs::write(&file, steps).unwrap();
        let output = session.command("build -t a -f - .").stdin(File::open(&file).unwrap()).output().unwrap();

        let said = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && said.contains(words), "{said}");
    }
}
