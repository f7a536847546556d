//! The operations that need a kernel or a system, on a machine without network and API server.

use hatrack_machine::{Machine, Payload, Phones, twenty};

use super::{assert_output, order, server, until};
use crate::can_run;

/// Generations in the form of NixOS, of which 4 runs. 1 takes no orders, and the switch to 2 fails halfway.
const GENERATIONS: &str = r##"set -e
mkdir -p /nix/var/nix/profiles /nix/store/system-{1,2,3,4}/{bin,etc/systemd/system} && cd /nix/var/nix/profiles
for number in 1 2 3 4; do
  system=/nix/store/system-$number
  ln -s $system system-$number-link
  [ $number = 1 ] || : >$system/etc/systemd/system/hatrack-apply.service
  echo "#!/bin/sh
    [ \$1 = test ] || exit 0
    ln -sfn $system /run/current-system
    [ $number != 3 ] || { systemctl daemon-reload; systemctl restart hatrack-apply; exit 4; }
    [ $number != 2 ]" >$system/bin/switch-to-configuration
done
chmod +x /nix/store/system-*/bin/*
ln -s system-4-link system && ln -s /nix/store/system-4 /run/current-system
systemd-run --unit hatrack-agent sleep infinity"##;

#[tokio::test]
async fn operations_work_without_network_and_clock_but_not_on_a_full_disk() {
    if !can_run() {
        return;
    }
    let (phones, mut payload) = (Phones::new(twenty()[..1].to_vec()), Payload::default());
    phones.add_to(&mut payload, env!("CARGO_BIN_EXE_hatrack-phones").as_ref()).unwrap();
    payload.program("/usr/bin/git", "/usr/bin/git".as_ref()).unwrap();
    payload.file("/etc/systemd/system/k3s.service", "[Service]\nExecStart=false\n").unwrap();
    let machine = server(payload).await;
    machine.set_network(false).await.unwrap();

    phones.make(&machine).await.unwrap();
    phones.plug(&machine, [0]).await.unwrap();
    let number = "cat /sys/devices/platform/dummy_hcd.0/usb*/*-1/devnum";
    until(&machine, number).await;
    let before = machine.run(number).await.unwrap();
    order(&machine, "usb-cycle:dummy_hcd.0/1", "Done").await;
    assert_ne!(machine.run(number).await.unwrap(), before, "the kernel has enumerated it again");
    order(&machine, "usb-cycle:dummy_hcd.0/1.2", "there is no port").await;

    rollback(&machine).await;
    wrong_clock(&machine).await;

    machine.run("systemctl start hatrack-ledger").await.unwrap();
    until(&machine, "test -e /var/lib/hatrack-ledger/ledger.git/refs/heads/main").await;
    machine.run("systemctl start hatrack-check-{contract,ledger}; systemctl stop hatrack-ledger").await.unwrap();
    for mode in ["contract", "ledger"] {
        assert_output(
            &machine,
            "busybox wget -q -O - 127.0.0.1:9472/metrics",
            0,
            &format!("check_findings{{mode=\"{mode}\"}} 0"),
        )
        .await;
    }

    let small = "systemctl stop hatrack-apply && mount -t tmpfs -o size=2M none /var/lib/hatrack-apply && systemctl start hatrack-apply";
    machine
        .run(&format!("{small} && hatrack op status && ! cat /dev/zero >/var/lib/hatrack-apply/filler"))
        .await
        .unwrap();
    let before = machine.run(number).await.unwrap();
    order(&machine, "usb-cycle:dummy_hcd.0/1", "No space left on device").await;
    assert_output(&machine, "hatrack-keeper check machine", 1, "disk: 0 MiB").await;
    assert_eq!(machine.run(number).await.unwrap(), before);
    machine.run("rm /var/lib/hatrack-apply/filler").await.unwrap();
    order(&machine, "rollback:9", "there is no generation 9").await;
}

async fn rollback(machine: &Machine) {
    let current = "readlink /run/current-system /nix/var/nix/profiles/system";
    machine.run(GENERATIONS).await.unwrap();
    order(machine, "rollback:4", "runs already").await;
    order(machine, "rollback:1", "takes no orders").await;
    order(machine, "rollback:2", "was taken back").await;
    assert_output(machine, current, 0, "system-4\nsystem-4-link").await;
    let locked =
        "mkdir /run/nixos && flock /run/nixos/switch-to-configuration.lock hatrack op ask rollback:3 --why test";
    assert_output(machine, locked, 1, "a switch runs").await;
    order(machine, "rollback:3", "Done").await;
    assert_output(machine, current, 0, "system-3\nsystem-3-link").await;
    // The owner's way, as a service.
    assert_output(machine, "hatrack-trial rollback 9", 75, "there is no generation 9").await;
    assert_output(machine, "hatrack-trial rollback 4", 0, "rolled back to /nix/store/system-4").await;
    assert_output(machine, current, 0, "system-4\nsystem-4-link").await;
}

/// The clock falls years behind between the signature and the machine. This ssh goes nowhere: it sets the clock before the second call.
async fn wrong_clock(machine: &Machine) {
    let ssh = r#"#!/bin/sh
        { read -r call; printf "%s\n" "$call"; read -r call; date -s 2020-01-01 >/dev/null; printf "%s\n" "$call"; cat; } | hatrack op relay"#;
    machine.run(&format!("echo '{ssh}' >/root/ssh && chmod +x /root/ssh && systemctl start k3s")).await.unwrap();
    let ask =
        "PATH=/root:$PATH hatrack op ask restart:k3s.service --why test --key /root/key --on control-1 --ssh here";
    let output = assert_output(machine, ask, 1, "ordered by keeper-control-1: k3s.service did not stay active").await;
    assert_output(machine, "hatrack op log -n 1", 0, "2020-01-01").await;
    // The command of the hint.
    assert_output(
        machine,
        &format!("journalctl --sync; {}", output.split('`').nth(1).unwrap()),
        0,
        "did not stay active",
    )
    .await;
}
