//! The Debian package on a machine that does not run NixOS: installed, enrolled, upgraded, removed and purged.

use std::path::{Path, PathBuf};
use std::process::Command;

use hatrack_api::ClusterNode;
use hatrack_machine::{Machine, Payload, Phones, program, twenty};
use hatrack_testbed::unique;
use kube::ResourceExt as _;
use tempfile::TempDir;

use crate::can_run;
use crate::enrollment::{is_ready, token};
use crate::phones::{PROGRAM, adb_key, devices};
use crate::society::Society;

const BUILD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packages/debian/build");

const OLD: &str = "1.0";
const NEW: &str = "1.1";
const VERSIONS: [&str; 2] = [OLD, NEW];

/// A hat that the machine wears; the agent may start it by the package's polkit rule.
const HAT: &str = "hat@repair.target";

/// What an upgrade must leave as it is.
const KEPT: &str = "sha256sum /etc/hatrack/* /var/lib/hatrack/kubeconfig";

/// Packages of one program, as `make package` makes them but for optimisation and compression.
struct Packages(TempDir);

impl Packages {
    fn build() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let programs = program("hatrack").unwrap();
        program("hatrack-agent").unwrap();
        for version in VERSIONS {
            let mut build = Command::new(BUILD);
            build.args([programs.parent().unwrap(), folder.path()]).arg(version);
            succeeds(build.env("DPKG_DEB_COMPRESSOR_TYPE", "none"));
        }
        Self(folder)
    }

    fn path(&self, version: &str) -> PathBuf {
        self.0.path().join(format!("hatrack_{version}_amd64.deb"))
    }
}

fn succeeds(command: &mut Command) {
    let output = command.output().unwrap();
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{command:?}: {stdout}{stderr}");
}

/// Where a package lies in the machine.
fn brought(version: &str) -> String {
    format!("/root/{version}.deb")
}

async fn payload(packages: &Packages, society: &Society, name: &str, phones: &Phones) -> Payload {
    society.cluster.plane.publish_cluster_info().await.unwrap();
    let mut payload = Payload::default();
    phones.add_to(&mut payload, PROGRAM.as_ref()).unwrap();
    for version in VERSIONS {
        payload.file(&brought(version), std::fs::read(packages.path(version)).unwrap()).unwrap();
    }
    payload.root_secret("/root/token.toml", token(society, name)).unwrap();
    payload.root_secret("/root/adbkey", adb_key()).unwrap();
    payload
}

fn has_phone(node: &ClusterNode) -> bool {
    is_ready(node) && devices(node).iter().any(|device| device.health.reason == "AdbDevice")
}

#[tokio::test]
async fn debian_package_joins_a_machine_and_is_upgraded_without_losing_its_state() {
    if !can_run() {
        return;
    }
    let packages = Packages::build();
    let package = packages.path(OLD);
    let linted = tokio::task::spawn_blocking(move || lint(&package));
    let society = Society::shared().await;
    let name = unique("debian");
    let phones = Phones::new(twenty()[..1].to_vec());
    let machine = Machine::warm(payload(&packages, &society, &name, &phones).await).await.unwrap();
    // The users of the image are those of the flake.
    machine.run(&format!("userdel hatrack && userdel adb && hostname {name}")).await.unwrap();

    let said = machine.run(&format!("dpkg --install {}", brought(OLD))).await.unwrap();
    assert!(said.contains("hatrack-agent needs a configuration in /etc/hatrack/agent.toml"), "{said}");
    let states = machine.try_run("systemctl is-active hatrack-agent hatrack-adb hatrack-enroll.timer").await.unwrap();
    assert_eq!(states.output, "inactive\n".repeat(3), "nothing runs, and nothing has failed");

    join(&machine).await;
    phones.make(&machine).await.unwrap();
    phones.plug(&machine, [0]).await.unwrap();
    let node = society.cluster.node_until(&name, "the machine is Ready, with its phone", has_phone).await;

    upgrade(&machine).await;
    phones.unplug(&machine, [0]).await.unwrap();
    let heard = |node: &ClusterNode| is_ready(node) && devices(node).is_empty();
    let after = society.cluster.node_until(&name, "the new version says that the phone is gone", heard).await;
    assert_eq!(after.uid(), node.uid());

    remove(&machine).await;
    linted.await.unwrap();
}

/// What the package says to do.
async fn join(machine: &Machine) {
    let files = "install -m 600 /root/token.toml /root/adbkey /etc/hatrack && \
                 sed 's/^class = .*/class = \"phone-orchestrator\"/' /usr/share/doc/hatrack/examples/agent.toml \
                 >/etc/hatrack/agent.toml";
    machine.run(files).await.unwrap();
    machine.run("systemctl start hatrack-adb hatrack-agent").await.unwrap();
}

/// The new version runs with what the old one had, and the hats did not notice.
async fn upgrade(machine: &Machine) {
    // The certificate is enough from now on.
    machine.run("rm /etc/hatrack/token.toml").await.unwrap();
    let as_agent = "setpriv --reuid hatrack --regid hatrack --clear-groups";
    machine.run(&format!("{as_agent} systemctl start {HAT}")).await.unwrap();
    let process = "systemctl show -P MainPID hatrack-agent";
    let before = (machine.run(KEPT).await.unwrap(), machine.run(process).await.unwrap());
    machine.run(&format!("dpkg --install {}", brought(NEW))).await.unwrap();
    assert_eq!(machine.run(KEPT).await.unwrap(), before.0);
    assert_ne!(machine.run(process).await.unwrap(), before.1, "the new version runs");
    machine.run(&format!("systemctl is-active hatrack-agent hatrack-adb {HAT}")).await.unwrap();
}

/// Removed, it leaves no service behind and keeps what it knows; purged, it leaves nothing.
async fn remove(machine: &Machine) {
    let kept = machine.run(KEPT).await.unwrap();
    machine.run("dpkg --remove hatrack").await.unwrap();
    let states = machine.try_run(&format!("systemctl is-active hatrack-agent hatrack-adb {HAT}")).await.unwrap();
    assert_eq!(states.output, "inactive\n".repeat(3));
    assert_eq!(machine.run(KEPT).await.unwrap(), kept);
    machine.run("dpkg --purge hatrack").await.unwrap();
    let left = machine.run("find / -xdev -path /var/lib/dpkg -prune -o -path '*hatrack*' -print").await.unwrap();
    let ours = left.lines().filter(|path| !path.contains("hatrack-phones")).collect::<Vec<_>>();
    assert!(ours.is_empty(), "{ours:?}");
}

fn lint(package: &Path) {
    // lintian refuses a package without compression.
    let (files, compressed) = (package.with_extension("files"), package.with_extension("gzip.deb"));
    succeeds(Command::new("dpkg-deb").arg("--raw-extract").args([package, &files]));
    succeeds(Command::new("dpkg-deb").args(["-Zgzip", "-z1", "--build"]).args([&files, &compressed]));
    succeeds(Command::new("lintian").args(["--allow-root", "--fail-on", "error,warning"]).arg(compressed));
}
