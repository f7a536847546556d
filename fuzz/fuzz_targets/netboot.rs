//! The report of an installer, which anybody on the cable can send.
#![no_main]

// hatrack-fleet is a program, and cannot be linked.
#[allow(dead_code)]
#[path = "../../crates/fleet/src/netboot/report.rs"]
mod report;

use libfuzzer_sys::fuzz_target;

use crate::report::Report;

fuzz_target!(|bytes: &[u8]| {
    let Ok(report) = Report::parse(bytes) else { return };

    // These two are written into known_hosts and into the files of a host.
    assert_eq!(report.host_key.split_whitespace().count(), 2);
    assert!(report.host_key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"- +/=".contains(&byte)));
    assert!(report.mac.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b':'));

    report.hardware();
    for path in report.look.split(['=', ' ']) {
        _ = (report.disk(path), report.use_of(path), report.twin_of(path));
    }
});
