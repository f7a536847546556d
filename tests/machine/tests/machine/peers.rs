//! The example `workbench`, borrowed from the host: through the unit of the NixOS module, with its sshd, and through agent and sandbox.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use hatrack_machine::{AgentFiles, Machine, program, text};
use hatrack_testbed::kubectl;
use serde_json::{Value, json};
use tokio::process::Command;

use crate::can_run;
use crate::cluster::{MANIFESTS, soon};
use crate::lent::{INSTALL, add_examples};
use crate::society::Society;

const START: &str = "useradd --system --user-group --home-dir / --shell /bin/dash hatrack-peers \
    && systemctl start hatrack-agent hatrack-peers";

/// Waits until sshd lets the peer in.
const HOST_KEY: &str = "until grep -qs ssh-ed25519 /var/lib/hatrack-peers/authorized_keys \
    && ssh-keyscan -t ed25519 -p 2222 127.0.0.1 2>/dev/null; do sleep 1; done | grep -o 'ssh-ed25519 .*'";

#[tokio::test]
async fn peer_borrows_the_workbench_through_the_hardened_unit() {
    if !can_run() {
        return;
    }
    let society = Society::shared().await;
    let (cluster, plane) = (&society.cluster, &society.cluster.plane);
    plane.install(&Path::new(MANIFESTS).join("peers")).await.unwrap();
    let name = cluster.allow_new("lends").await;
    let hatrack = program("hatrack").unwrap();

    let settings = toml::toml! { lease = {period = "2s", duration = "20s"} };
    let mut payload = cluster.payload(&AgentFiles { settings, ..AgentFiles::new("gpu-1", &name) }).unwrap();
    add_examples(&mut payload);
    payload.program("/nix/store/hatrack/bin/hatrack", &hatrack).unwrap();
    let unit = text("peers", "hatrack-peers.service").unwrap().replace("=first=", &format!("={name}="));
    payload.file("/etc/systemd/system/hatrack-peers.service", unit).unwrap();
    let lender = plane.client_certificate("society:lender", &[], Duration::from_hours(1)).unwrap();
    let access = std::fs::read(plane.kubeconfig_via(&cluster.address(), &lender).unwrap()).unwrap();
    payload.root_secret("/var/lib/hatrack-lender/kubeconfig", access).unwrap();
    let machine = Machine::warm(payload).await.unwrap();
    machine.run(&format!("{INSTALL} && {START}")).await.unwrap();

    let home = tempfile::tempdir().unwrap();
    let administrator = plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap();
    let shell = async |line: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-ec", line]).current_dir(&home).env("HOME", home.path()).env("KUBECONFIG", &administrator);
        shell.env("hatrack", &hatrack).env("kubectl", kubectl().unwrap());
        let output = soon(line, shell.stdin(Stdio::null()).kill_on_drop(true).output()).await.unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    };
    for hat in ["llm", "workbench"] {
        let folder = format!("{MANIFESTS}/peers/examples/{hat}");
        let accepted = shell(&format!("\"$kubectl\" create --dry-run=server -o json -f '{folder}/hat.yaml'")).await;
        let mut spec = serde_json::from_str::<Value>(&accepted).unwrap()["spec"].take();
        shell(&format!("grep -x ListenStream={} '{folder}'/*.socket", spec["port"])).await;
        // The machine has no GPU.
        spec["requirements"] = json!({});
        society.hat(hat, &name, spec).await;
    }
    shell("ssh-keygen -qt ed25519 -N '' -f key; \"$hatrack\" peer add garage --key key.pub --hat workbench").await;

    let host_key = machine.run(HOST_KEY).await.unwrap();
    let borrow = format!(
        "\"$hatrack\" borrow workbench --from ssh://hatrack-peers@127.0.0.1:{} --key key --host-key '{}' \
         -- sh -c 'curl -sSf --data-binary whoami http://$HATRACK_ADDRESS/cgi-bin/cell'",
        machine.forward(2222).await.unwrap(),
        host_key.trim(),
    );
    assert_eq!(shell(&borrow).await, "lent-workbench");
    cluster.node_until(&name, "no hat", |node| json!(node)["status"]["worn"].is_null()).await;
    assert_eq!(machine.run("pgrep -u lent-workbench; ss -Hltn sport = 8601").await.unwrap(), "");

    let stop = "systemctl show -P NRestarts hatrack-peers && systemctl stop hatrack-peers \
        && systemctl show -P Result hatrack-peers";
    assert_eq!(machine.run(stop).await.unwrap().trim(), "0\nsuccess");
}
