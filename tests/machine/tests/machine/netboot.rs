//! A machine starts by UEFI PXE, dnsmasq and iPXE beside a router, reports, and is installed by the real `install.sh`. Debian stands in
//! for the installer's NixOS, and a script that writes the disk for nixos-anywhere.

use std::fs;

use hatrack_fake_fleet::{Deployer, Lan};
use hatrack_machine::{Machine, Payload, boot_files, program};
use serde_json::json;

use crate::can_run;

const DISK: &str = "/dev/disk/by-id/virtio-system";

#[tokio::test]
async fn a_machine_that_boots_from_the_network_keeps_its_disk_until_the_answer_is_typed() {
    if !can_run() {
        return;
    }
    let (deployer, lan) = (Deployer::new(program("hatrack-fleet").unwrap()), Lan::start().await);
    std::os::unix::fs::symlink(boot_files().unwrap(), deployer.at("installer")).unwrap();
    let key = deployer.shell("mkdir .ssh; ssh-keygen -qt ed25519 -N '' -f key; cat key.pub").await;
    deployer.declare("gpu-1", &json!({"founds": true, "address": "10.99.0.50", "macAddresses": ["52:54:00:12:34:56"], "disks": [DISK], "sshKeys": [key]}));
    deployer
        .stand_in("hatrack-install", &format!("exec '{}' \"$@\"", Deployer::source("packages/install.sh").display()));
    deployer.stand_in(
        "nixos-anywhere",
        &format!("[[ $* != *disko,* ]] || ssh -i key \"${{!#}}\" mkfs.ext4 -qF -L installed {DISK}"),
    );
    let mut payload = Payload::default();
    payload.program("/usr/bin/hatrack", &program("hatrack").unwrap()).unwrap();
    payload.borrow("/usr/bin/curl").unwrap();
    for (folder, script) in [("modules/fleet", "report.sh"), ("packages", "look.sh")] {
        payload.script(&format!("/opt/{script}"), fs::read(Deployer::source(folder).join(script)).unwrap()).unwrap();
    }
    payload.file("/etc/systemd/network/10-test.network", "[Match]\nDriver=virtio_net\n[Network]\nDHCP=ipv4\n").unwrap();
    let netboot = || deployer.fleet_on(&lan, "netboot --interface br0 gpu-1 -- --identity key --wait 0");

    let mut run = netboot();
    run.says("Start them from the network").await;
    let mut machine = Machine::boot_from_network(lan.pid(), payload).await.unwrap();
    run.says("52:54:00:12:34:56 loads the installer").await;
    machine.add_disk("system", 64 << 20).await.unwrap();
    // On a busy host, the user manager of a login takes longer to start than ssh waits for an answer.
    machine.run("sed --in-place /pam_systemd/d /etc/pam.d/common-session").await.unwrap();
    let start = format!(
        "mkfs.ext4 -q -L photos {DISK} && udevadm settle && systemctl start ssh && systemd-run -qu report /opt/report.sh /opt/look.sh"
    );
    machine.run(&start).await.unwrap();
    let id = machine.run("cat /sys/class/dmi/id/product_uuid").await.unwrap();
    let facts = json!({"system": "x86_64-linux", "disks": [DISK], "founds": true, "initrdModules": ["virtio_pci", "virtio_blk"], "hardwareId": id.trim()});
    deployer.write("facts/gpu-1.config.hatrack.installation", facts.to_string());
    let label = async || machine.run(&format!("e2label {DISK}")).await.unwrap();

    // Somebody mounts the disk after the report.
    run.says("ext4 photos\nType \"erase 1\"").await;
    machine
        .run(&format!("mount {DISK} /mnt && until [ -s /root/.ssh/authorized_keys ]; do sleep 1; done"))
        .await
        .unwrap();
    run.types("erase 1").await;
    run.ends(1, &format!("{DISK} is in use (/mnt)")).await;
    machine.run("umount /mnt && systemctl restart report").await.unwrap();

    let mut run = netboot();
    run.says("Type \"erase 1\"").await;
    assert_eq!(label().await, "photos\n");
    run.types("erase 1").await;
    run.ends(0, "Installed 1 of 1 machine.").await;
    assert_eq!(label().await, "installed\n");
}
