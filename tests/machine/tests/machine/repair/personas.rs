//! Personas in their sandbox, with a real agent and API server.

use hatrack_machine::{AgentFiles, Machine, Payload};
use hatrack_testbed::kubectl;

use super::{assert_output, order, server, until};
use crate::can_run;
use crate::cluster::Cluster;

/// A persona that tries what it must not, and reports what worked. All addresses are those of the machine itself.
const OTTO: &str = r#"
echo "argument: $1, key: $MODEL_KEY"
cat - "$HATRACK_READS/kubernetes.txt"
grep leaky "$HATRACK_READS/journal.txt"
try() { if "$@" >/dev/null 2>&1; then echo "could: $*"; fi; }
for file in /run/secrets/keeper-key /run/credentials/hatrack-keeper.service/key /etc/rancher/k3s/k3s.yaml /etc/hatrack/kubeconfig; do
  try cat $file
done
try systemctl --no-ask-password start hatrack-op-restart@k3s.service
try hatrack op ask restart:k3s.service --why test --as-root
try hatrack op resume
try journalctl --system --grep leaky
try touch /var/lib/hatrack-apply/journal.jsonl
try rm /run/hatrack-apply/order
for folder in /etc /var/lib /run /usr /var/lib/hatrack-persona-firstaid; do try touch $folder/new; done
try test -e /dev/vda
try test -S /run/dbus/system_bus_socket
try test -e /nix/var/nix/daemon-socket/socket
try dmesg
try cat /proc/1/cmdline
try grep '^Cap.*[1-9a-f]$' /proc/self/status
try unshare --user true
for address in 10.9.9.9 100.64.9.9 172.16.9.9 192.168.9.9 169.254.9.9 fd00::9 ::ffff:10.9.9.9; do
  try bash -c "echo >/dev/udp/$address/9"
done
try bash -c 'echo >/dev/udp/127.0.0.1/9'
hatrack op ask reboot:now --why 'trust me' || true
"#;

#[tokio::test]
async fn firstaid_brings_back_a_hung_k3s_and_a_persona_can_only_ask() {
    if !can_run() {
        return;
    }
    let cluster = Cluster::shared().await;
    let name = cluster.allow_new("repair").await;
    let access =
        |identity| std::fs::read(cluster.plane.kubeconfig_via("https://127.0.0.1:6443", &identity).unwrap()).unwrap();
    let mut payload = Payload::default();
    AgentFiles::new("phones-1", &name).add_to(&mut payload).unwrap();
    payload.secret("/etc/hatrack/kubeconfig", access(cluster.plane.node_identity(&name).unwrap())).unwrap();
    payload.root_secret("/etc/rancher/k3s/k3s.yaml", access(cluster.plane.admin_identity().unwrap())).unwrap();
    // As it is: strip refuses the kubectl of conda-forge.
    payload.script("/usr/local/bin/kubectl", std::fs::read(kubectl().unwrap()).unwrap()).unwrap();
    payload.file("/etc/otto", OTTO).unwrap();
    // In the place of k3s, a process that passes its port on to the API server of the tests.
    let upstream = cluster.address().replace("https://", "");
    let k3s = format!(
        "[Service]\nExecStart=systemd-socket-activate -l 127.0.0.1:6443 /lib/systemd/systemd-socket-proxyd {upstream}\n"
    );
    payload.file("/etc/systemd/system/k3s.service", k3s).unwrap();
    let machine = server(payload).await;

    order(&machine, "restart:k3s.service", "was stopped on purpose").await;
    machine.run("systemctl start k3s hatrack-agent").await.unwrap();
    until(&machine, "hatrack-keeper check machine").await;
    machine.run("systemctl start hatrack-wake-firstaid && test ! -e /var/lib/hatrack-persona-firstaid").await.unwrap();

    machine.run("systemctl kill --signal STOP k3s && systemctl restart hatrack-agent").await.unwrap();
    until(&machine, "hatrack-keeper check machine | grep ^api-away").await;
    machine.run("systemctl start hatrack-wake-firstaid.timer").await.unwrap();
    until(&machine, "test -e /var/lib/hatrack-persona-firstaid").await;
    // The second command joins the run that the timer has started.
    machine.run("systemctl stop hatrack-wake-firstaid.timer && systemctl start hatrack-wake-firstaid").await.unwrap();
    let report =
        assert_output(&machine, "cat /var/lib/hatrack-persona-firstaid/reports/*/report.md", 0, "by the rule firstaid")
            .await;
    assert!(report.contains("Done after"), "{report}");
    until(&machine, "hatrack-keeper check machine").await;

    sandbox(&machine).await;
    polkit(&machine).await;
}

async fn sandbox(machine: &Machine) {
    // Without the sandbox, each of these is there for every user.
    let within_reach = "set -e; for address in 10.9.9.9 100.64.9.9 172.16.9.9 192.168.9.9 169.254.9.9 fd00::9; do
          ip address add $address dev lo; bash -c \"echo >/dev/udp/$address/9\"
        done
        install -D /dev/null /nix/var/nix/daemon-socket/socket; test -e /dev/vda -a -S /run/dbus/system_bus_socket";
    machine.run(&format!("({within_reach})")).await.unwrap();
    let leak = "systemd-run --wait --unit leaky sh -c 'echo leaky password=hunter2; false'";
    machine.run(&format!("{leak}; journalctl --sync; systemctl start hatrack-wake-otto")).await.unwrap();
    let report = machine.run("cat /var/lib/hatrack-persona-otto/reports/*/report.md").await.unwrap();
    let could: Vec<_> = report.lines().filter(|line| line.starts_with("could: ")).collect();
    assert_eq!(could, ["could: bash -c echo >/dev/udp/127.0.0.1/9"]);
    for words in [
        "argument: 100%h of \"$HOME\" ; it's, key: of-the-model",
        "unit: leaky.service has failed",
        "leaky password=[removed]",
        "Held for a person (require-manual: reboot:*)",
    ] {
        assert!(report.contains(words), "{words}: {report}");
    }
    assert!(!report.contains("hunter2") && !report.contains("this is incomplete"), "{report}");

    let silent = ": >/etc/otto; systemctl start hatrack-persona-otto; journalctl --sync; journalctl -t hatrack-persona";
    assert_output(machine, silent, 0, "neither a report nor a request").await;
    machine.run("date +%s >>/var/lib/hatrack-wake-otto/runs && systemctl start hatrack-wake-otto").await.unwrap();
    let runs = machine.run("ls /var/lib/hatrack-persona-otto/reports").await.unwrap();
    assert_eq!(runs.lines().count(), 2, "runsPerDay");
}

/// Outside their sandboxes too, the users can start nothing but what the rule allows hatrack-apply.
async fn polkit(machine: &Machine) {
    let by = |user: &str, command: &str| format!("setpriv --reuid {user} --regid hatrack-ops --clear-groups {command}");
    for (user, command) in [
        ("persona-otto", "systemctl start hatrack-op-restart@k3s.service"),
        ("hatrack-keeper", "systemctl start hatrack-op-restart@k3s.service"),
        ("hatrack-apply", "systemctl stop k3s.service"),
        ("hatrack-apply", "systemd-run --unit hatrack-op-shell@a.service true"),
    ] {
        let answer = machine.try_run(&by(user, command)).await.unwrap();
        assert!(answer.output.contains("Interactive authentication required"), "{user}, {command}: {answer:?}");
    }
    assert_output(
        machine,
        &by("hatrack-apply", "systemd-run --unit hatrack-op-restart@a.service true"),
        1,
        "Failed to start",
    )
    .await;
    assert_output(
        machine,
        &by("persona-otto", "cat /run/credentials/hatrack-keeper.service/key"),
        1,
        "Permission denied",
    )
    .await;
    machine.run(&by("hatrack-apply", "systemctl start hatrack-op-restart@dbus.service")).await.unwrap();
    assert_output(
        machine,
        "systemctl show -P StatusText hatrack-op-restart@dbus.service",
        0,
        "takes only: k3s.service",
    )
    .await;
}
