//! Gives `tests/nix/builds` a real API server.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use hatrack_testbed::{ControlPlane, Options};
use tokio::process::Command;

#[tokio::test]
async fn control_planes_apply_the_component_of_builds() {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(hatrack_testbed::kubectl().unwrap(), folder.path().join("kubectl")).unwrap();
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/builds"));
    command.arg(plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap());
    command.env("PATH", format!("{}:{}", folder.path().display(), std::env::var("PATH").unwrap()));
    let output = command.output().await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
