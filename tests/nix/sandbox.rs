//! Gives `tests/nix/sandbox` a real API server, and the programs of the workspace.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::os::unix::fs::symlink;

use hatrack_testbed::{ControlPlane, Options};
use tokio::process::Command;

#[tokio::test]
async fn sandbox_wears_hats_and_leaves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    symlink(hatrack_testbed::kubectl().unwrap(), folder.path().join("kubectl")).unwrap();
    for name in ["hatrack", "hatrack-operator"] {
        symlink(hatrack_testbed::program(name).unwrap(), folder.path().join(name)).unwrap();
    }
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/sandbox"));
    command.arg(plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap());
    command.env("PATH", format!("{}:{}", folder.path().display(), std::env::var("PATH").unwrap()));
    let output = command.output().await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
