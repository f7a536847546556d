//! `hatrack-fleet` as its user runs it. `tests/machine` has the cases that boot.

#![allow(clippy::expect_used, clippy::panic, clippy::unwrap_used, reason = "a helper of a test fails the test")]

mod check;
mod netboot;
mod power;
mod pull;
mod redfish_https;
mod released;
mod scripts;
mod update;

use hatrack_fake_fleet::{Deployer, Lan};

fn deployer() -> Deployer {
    Deployer::new(env!("CARGO_BIN_EXE_hatrack-fleet"))
}

/// Without root, the test is skipped.
async fn lan() -> Option<Lan> {
    if !hatrack_fixtures::is_root("a network namespace") {
        return None;
    }
    Some(Lan::start().await)
}
