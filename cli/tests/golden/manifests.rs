//! `hatrack manifests`. `tests/manifests` compares all components with kustomize, and applies them.

use crate::assert_golden;
use crate::golden::transcript::Session;

#[test]
fn components_are_printed_once_and_in_their_order() {
    let mut session = Session::new();
    session.run("manifests limits namespace limits").run("manifests crd");
    assert_golden!("manifests", session);
}
