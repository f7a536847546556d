//! The keeper, hatrack-apply, the ledger and `hatrack op`, as their users run them.

#![allow(clippy::panic, clippy::unwrap_used, reason = "a helper of a test fails the test")]

mod checks;
mod kubernetes;
mod ledger;
mod mesh;
mod nats;
mod operations;
mod orders;
mod permissions;
mod persons;
mod radicle;
mod released;
mod reports;
mod requests;
mod usb;

use hatrack_repair_harness::TestHost;
use hatrack_testbed::program;

/// A rule that signs every `restart`.
const SIGN_ALL: &str = "[[auto-sign]]\nname = 'all'\nscopes = ['restart:*']\nfrom = ['persona:*', 'asker:*']\n";

async fn host(name: &str) -> TestHost {
    TestHost::new(name, [&program("hatrack").unwrap(), env!("CARGO_BIN_EXE_hatrack-keeper").as_ref()]).await
}
