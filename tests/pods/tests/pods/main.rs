//! hatrack in real pods: a kubelet, containerd, the scheduler and all default controllers run the shipped manifests.

#![allow(clippy::expect_used, clippy::panic, clippy::unwrap_used, reason = "a helper of a test fails the test")]
#![allow(clippy::print_stderr, reason = "a failed test shows its commands and the state of its cluster")]

mod example;
mod images;
mod lab;
mod manual;
mod node;
mod operator;

use hatrack_fixtures::skip;
use hatrack_testbed::Cluster;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Whether pods can run here. Where they cannot, the test is skipped.
fn can_run() -> bool {
    let missing = Cluster::missing().unwrap();
    if let Some(reason) = &missing {
        skip(&format!("no pod can run here: {reason}"));
    }
    missing.is_none()
}
