//! `HATRACK_CLOCK`.

use std::io::ErrorKind;

use crate::assert_golden;
use crate::golden::transcript::Session;
use crate::golden::{samples, society};

#[test]
fn a_set_clock_is_refused_outside_a_folder() {
    let mut session = Session::new();
    let server = session.silent_api_server();
    session.run("nodes").run("wear observer").run("token create one --class worker");
    // Without a configuration, nothing could be reached even if the clock were accepted.
    session.set("HATRACK_OPS_CONFIG", "absent.toml");
    session.run("op ask restart:a --why test").run("op sign 0123abcd --yes").run("op refuse 0123abcd");
    assert_golden!("clock-refused", session);
    server.set_nonblocking(true).unwrap();
    assert_eq!(server.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_clock_without_a_time_is_an_error() {
    let mut session = Session::new();
    samples::write(&samples::three()[..1], &session.folder().join("lab"));
    session.set("HATRACK_CLOCK", "clock").run("nodes --cluster lab");
    for text in ["", "noon", "2027-02-03T12:00:00Z\n"] {
        session.file("clock", text).note(text).run("nodes --cluster lab");
    }
    assert_golden!("clock-file", session);
}

#[test]
fn plan_names_the_period_that_was_asked_for() {
    let mut session = Session::new();
    society::write(&session.folder().join("lab"), &[society::policy(), society::hat("plain", serde_json::json!({}))]);
    for until in ["1s", "90s", "1h", "13:30", "2026-02-04T12:00:00Z", "11:59"] {
        session.run(&format!("plan --cluster lab --until {until}"));
    }
    assert_golden!("plan-until", session);
    // With a clock that moves while the command runs.
    let real = Session::with_real_clock();
    std::fs::create_dir(real.folder().join("lab")).unwrap();
    let said = String::from_utf8(real.command("plan --cluster lab --until 1s").output().unwrap().stderr).unwrap();
    assert!(said.contains(" within 1s,"), "{said}");
}
