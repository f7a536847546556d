//! `tests/rdf`, with the `hatrack` of this build.

use std::process::Command;

use hatrack_testbed::program;

#[test]
fn rdf_libraries_read_an_export_offline() {
    let mut run = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../rdf/run"));
    let output = run.env("HATRACK", program("hatrack").unwrap()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
