//! Netboot with the real dnsmasq. The test speaks for the machines, and a stand-in for `install` records its calls.

use hatrack_fake_fleet::{Deployer, Lan, Run};
use hatrack_fixtures::machine;
use hatrack_testbed::program;
use serde_json::{Value, json};

const DISK: &str = "/dev/disk/by-id/ata-A";

const INSTALL: &str = r#"
echo "$* | $(cat "$HATRACK_KNOWN_HOSTS") | $(cat "$KUBECONFIG" 2>/dev/null)" >>calls
cat "$HATRACK_CONFIRMED" >"confirmed-$1"
echo "[5/6] Erasing the disks and installing"
[ ! -e gate ] || { read -r <gate; echo "[6/6] Waiting"; echo finished >finish; }
[ ! -e fails ] || { printf 'error: %s was not installed\nhint: look at it\n' "$1"; exit 2; }"#;

/// Machine N is at 10.99.0.3N. The flake has it as `host-N`, and the first is the founder.
struct Room {
    deployer: Deployer,
    lan: Lan,
}

fn mac(number: u8) -> String {
    format!("52:54:00:00:00:0{number}")
}

impl Room {
    async fn with_hosts(hosts: u8) -> Option<Self> {
        let (lan, deployer) = (crate::lan().await?, crate::deployer());
        for file in
            ["installer/ipxe.efi", "installer/kernel", "installer/initrd", "installer/cmdline", ".ssh/known_hosts"]
        {
            deployer.write(file, "");
        }
        deployer.stand_in("hatrack-install", INSTALL);
        deployer.stand_in("ssh", "echo https://127.0.0.1:6443");
        for n in 1..=hosts {
            let facts = json!({"founds": n == 1, "address": null, "disks": [DISK], "hardwareId": format!("ID-{n}"), "macAddresses": [mac(n)]});
            deployer.declare(&format!("host-{n}"), &facts);
        }
        Some(Self { deployer, lan })
    }

    async fn netboot(&self, words: &str) -> Run {
        let mut run = self.deployer.fleet_on(&self.lan, &format!("netboot --interface br0 {words}"));
        run.says("Enter").await;
        run
    }

    async fn ask(&self, program: &str, words: &[&str]) -> String {
        String::from_utf8(self.deployer.here(self.lan.on_cable(program)).args(words).output().await.unwrap().stdout)
            .unwrap()
    }

    async fn offers(&self, firmwares: &[(u8, u8)]) -> String {
        let firmwares: Vec<_> =
            firmwares.iter().map(|(number, architecture)| format!("{}/{architecture}", mac(*number))).collect();
        let words: Vec<_> =
            ["-c", include_str!("pxe.py")].into_iter().chain(firmwares.iter().map(String::as_str)).collect();
        self.ask("python3", &words).await.trim().to_owned()
    }

    /// Sends the report of a machine, and returns the answer.
    async fn report(&self, number: u8, change: impl FnOnce(&mut Value)) -> String {
        let system = json!({"architecture": "x86_64", "kernelVersion": "6", "cpu": {"threads": 1}, "board": {"model": "Box\u{1b}[2J"}});
        let mut report = json!({
            "discovery": {"hardwareID": format!("id-{number}"), "system": system, "devices": [], "storage": []},
            "mac": mac(number), "facter": "", "hostKey": format!("ssh-ed25519 AAA{number} root@installer\n* evil"),
            "look": format!("memory=8100000\ndisk={DISK} 960197124096 sda1 ntfs Windows\n"),
        });
        change(&mut report);
        self.deployer.write("report", report.to_string());
        self.ask(
            "curl",
            &["--interface", &format!("10.99.0.3{number}"), "--data-binary", "@report", "10.99.0.2:8469/report"],
        )
        .await
    }

    /// Two machines have reported, and the question is asked.
    async fn two_wait(&self) -> Run {
        let mut run = self.netboot("host-2 host-1 -- --wait 1").await;
        for number in [2, 1] {
            assert!(self.report(number, |_| {}).await.starts_with("ssh-"));
        }
        run.says("Type \"erase 2\"").await;
        run
    }

    async fn listens(&self) -> bool {
        !self.lan.on_deployer("ss").arg("-Hltu").output().await.unwrap().stdout.is_empty()
    }
}

#[tokio::test]
async fn only_listed_machines_get_the_installer_and_no_server_outlives_the_run() {
    let Some(room) = Room::with_hosts(2).await else { return };
    let mut run = room.netboot("host-1").await;
    assert_eq!(room.offers(&[(2, 7), (1, 7)]).await, mac(1));
    run.says("52:54:00:00:00:02 asks to boot, and gets no answer").await;
    room.offers(&[(1, 0)]).await;
    run.says("52:54:00:00:00:01 asks by legacy PXE").await;
    assert_eq!(room.ask("curl", &["10.99.0.2:8469/boot/52-54-00-00-00-02"]).await, "#!ipxe\nexit 1\n");
    assert_eq!(room.report(2, |_| {}).await, "", "it gets no keys");
    assert_eq!(room.report(1, |it| it["hostKey"] = json!("ssh-ed25519 *")).await, "hostKey is no Ed25519 key");
    assert_eq!(room.report(1, |it| it["mac"] = json!("*")).await, "mac is no MAC address");
    assert_eq!(
        room.report(1, |it| it["facter"] = json!(" ".repeat(4 << 20))).await,
        "it is cut off, or longer than 4 MiB"
    );
    assert!(room.listens().await);
    run.kill().await;
    hatrack_testbed::soon("the end of dnsmasq", async { while room.listens().await {} }).await;
}

#[tokio::test]
async fn steps_of_a_machine_are_read_from_the_log_of_dnsmasq() {
    let Some(room) = Room::with_hosts(2).await else { return };
    room.ask("ip", &["link", "set", "eth0", "address", &mac(1)]).await;
    let mut run = room.netboot("host-1 host-2").await;
    for (file, step) in [("ipxe.efi", "has fetched iPXE"), ("autoexec.ipxe", "runs iPXE")] {
        room.ask("curl", &[&format!("tftp://10.99.0.2/{file}")]).await;
        run.says(&format!("{} {step}", mac(1))).await;
    }
    room.ask("python3", &["-c", include_str!("pxe.py"), &format!("{}/7/iPXE", mac(2))]).await;
    run.says(&format!("{} runs iPXE", mac(2))).await;
}

#[tokio::test]
async fn a_batch_is_installed_only_after_the_typed_answer_and_the_founder_first() {
    let Some(room) = Room::with_hosts(2).await else { return };
    let mut run = room.two_wait().await;
    assert!(!room.listens().await);
    run.types("yes").await;
    run.ends(
        2,
        &format!("host-1 at 10.99.0.31: Box\\u{{1b}}[2J, 8 GiB of memory\n  erases {DISK}, 960 GB: sda1 ntfs Windows"),
    )
    .await;
    assert_eq!(room.deployer.read("calls"), "");

    let mut run = room.two_wait().await;
    run.types("erase 2").await;
    run.ends(0, "Installed 2 of 2 machines.").await;
    let calls = "host-1 root@10.99.0.31 --flake . --yes-erase host-1 --wait 1 | 10.99.0.31 ssh-ed25519 AAA1 | \n\
                 host-2 root@10.99.0.32 --flake . --yes-erase host-2 --wait 1 | 10.99.0.32 ssh-ed25519 AAA2 | https://10.99.0.31:6443\n";
    assert_eq!(room.deployer.read("calls"), calls);
    assert!(room.deployer.read(".ssh/known_hosts").ends_with("\n10.99.0.32 ssh-ed25519 AAA2\n"));
    assert_eq!(
        room.deployer.read("confirmed-host-2"),
        format!("memory=8100000\ndisk={DISK} 960197124096 sda1 ntfs Windows\n")
    );
}

#[tokio::test]
async fn a_founder_with_a_static_address_is_reached_there() {
    let Some(room) = Room::with_hosts(2).await else { return };
    let facts =
        json!({"founds": true, "address": "10.99.0.7", "isStatic": true, "disks": [DISK], "macAddresses": [mac(1)]});
    room.deployer.declare("host-1", &facts);
    let mut run = room.netboot("host-1 host-2").await;
    for number in [1, 2] {
        room.report(number, |_| {}).await;
    }
    run.says("moves to its static address 10.99.0.7").await;
    run.says("Type \"erase 2\"").await;
    run.types("erase 2").await;
    run.ends(0, "nix run .#add -- host-1 root@10.99.0.7").await;
    let calls = room.deployer.read("calls");
    assert!(calls.contains("| 10.99.0.31,10.99.0.7 ssh-ed25519 AAA1 |"), "{calls}");
    assert!(calls.ends_with("| https://10.99.0.7:6443\n"), "{calls}");
}

#[tokio::test]
async fn founder_that_waits_for_a_restore_is_not_asked_for_its_kubeconfig() {
    let Some(room) = Room::with_hosts(2).await else { return };
    room.deployer.stand_in("ssh", "exit 1");
    let mut run = room.netboot("host-1 host-2 -- --for-restore").await;
    for number in [1, 2] {
        room.report(number, |_| {}).await;
    }
    run.says("Type \"erase 2\"").await;
    run.types("erase 2").await;
    let said = run.ends(0, "Installed 2 of 2 machines.").await;
    assert!(!said.contains("new cluster") && !said.contains("Get access"), "{said}");
}

#[tokio::test]
async fn a_disk_whose_id_another_one_has_is_refused_before_the_question() {
    let Some(room) = Room::with_hosts(1).await else { return };
    let mut run = room.netboot("host-1").await;
    room.report(1, |it| it["look"] = json!(format!("disk={DISK} 1 ext4\ntwin={DISK} /dev/sdb\n"))).await;
    let refusal = format!("{DISK} is also the id of /dev/sdb");
    // The end of its input would make it go on without a report that it has not read yet.
    run.says(&refusal).await;
    run.ends(2, &refusal).await;
    assert_eq!(room.deployer.read("calls"), "");
}

#[tokio::test]
async fn after_a_failure_or_a_kill_no_other_machine_is_erased() {
    let Some(room) = Room::with_hosts(2).await else { return };
    room.deployer.write("fails", "");
    let mut run = room.two_wait().await;
    run.types("erase 2").await;
    run.says("host-1  host-1 was not installed; look at it (log: ").await;
    run.ends(1, "host-2  not begun, because another has failed\nTo try again").await;

    room.deployer.shell("rm fails; mkfifo gate finish").await;
    let mut run = room.two_wait().await;
    run.types("erase 2").await;
    run.says("host-1: [5/6] Erasing").await;
    run.kill().await;
    assert_eq!(room.deployer.shell("echo >gate; timeout 60 cat finish").await, "finished\n");
    assert!(!room.deployer.read("calls").contains("host-2"));
}

#[tokio::test]
async fn a_machine_that_may_be_another_one_is_left_out() {
    let Some(room) = Room::with_hosts(8).await else { return };
    room.deployer.declare("host-5", &json!({"macAddresses": [mac(5)]}));
    let mut run = room.netboot("host-1 host-2 host-3 host-4 host-5 host-6 host-7").await;
    room.report(2, |it| it["discovery"]["hardwareID"] = json!("id-0")).await;
    room.report(3, |it| it["look"] = json!(format!("disk={DISK} 1 ext4\nbusy={DISK} /home\n"))).await;
    room.report(4, |it| it["look"] = json!("")).await;
    room.report(5, |it| it["discovery"]["hardwareID"] = json!("id-8")).await;
    room.report(6, |_| {}).await;
    room.report(9, |it| it["mac"] = json!(mac(6))).await;
    room.report(1, |_| {}).await;
    run.says("10.99.0.31 is host-1").await;
    run.types("\nerase 1").await;
    let refusals = format!(
        "host-2 is left out: the machine has the hardware id id-0, not ID-2\n\
         host-3 is left out: {DISK} is in use (/home)\n\
         host-4 is left out: the machine does not have {DISK}\n\
         host-5 is left out: the machine is host-8\n\
         host-6 is left out: both 10.99.0.36 and 10.99.0.39 report its MAC address\n\
         host-7 is left out: it has not reported\n"
    );
    run.ends(1, &refusals).await;
    assert_eq!(room.deployer.read("calls").lines().count(), 1);
    room.netboot("host-1 host-2").await.ends(2, "the founder host-1 cannot be installed").await;
}

#[tokio::test]
async fn hosts_that_cannot_be_installed_are_refused_before_any_server_starts() {
    let deployer = crate::deployer();
    for (facts, words) in [
        (json!({}), "without a cluster, the founder must be among the hosts"),
        (json!({"founds": true, "macAddresses": []}), "gpu-1 has no MAC address"),
        (json!({"founds": true, "sshKeys": []}), "gpu-1 has no ssh key"),
        (json!({"founds": true, "system": "aarch64-linux"}), "gpu-1 is not x86_64"),
        (json!({"founds": true}), "gpu-1 cannot be switched"),
    ] {
        deployer.declare("gpu-1", &facts);
        deployer.fleet("netboot --interface lo --dry-run --power gpu-1").ends(2, words).await;
    }
    deployer.fleet("netboot --interface none0 gpu-1").ends(2, "there is no interface none0").await;
}

/// `tests/nix/described.nix` evaluates the same files.
#[tokio::test]
async fn new_machines_become_hosts_by_their_devices() {
    let Some(room) = Room::with_hosts(1).await else { return };
    let hatrack = program("hatrack").unwrap();
    let mut run = room.netboot("--new").await;
    assert_eq!(room.offers(&[(1, 7), (2, 7)]).await, mac(2));
    for (number, name) in (2..).zip(["server-8gpu", "vm-tesla-p40", "phones-20", "vm-empty"]) {
        let tree = machine(name).unwrap();
        let seen = room
            .deployer
            .shell(&format!("'{}' discover -o json --root '{}'", hatrack.display(), tree.path().display()))
            .await;
        assert_eq!(room.report(number, |it| it["discovery"] = serde_json::from_str(&seen).unwrap()).await, "");
    }
    room.report(1, |_| {}).await;
    run.says("10.99.0.31 is host-1").await;
    for (line, answer) in [
        ("a 10.99.0.35 ../up", "cannot name a host"),
        ("a 10.99.0.35 host-1", "is taken"),
        ("a 10.99.0.35 attic", "Wrote hosts/attic"),
    ] {
        run.types(line).await;
        run.says(answer).await;
    }
    run.types("a\na\nq").await;
    run.ends(0, "nix run .#netboot -- --interface br0 gpu-1 gpu-2 phones-1 attic\n").await;
    let expected = Deployer::source("tests/nix/described");
    let compare = if std::env::var_os("HATRACK_RECORD").is_some() { "cp -rT" } else { "diff -ru >&2" };
    room.deployer.shell(&format!("{compare} hosts '{}'", expected.display())).await;
    assert_eq!(room.deployer.read("calls"), "");
}

#[tokio::test]
async fn new_host_has_the_release_of_the_flake_and_the_first_one_comes_from_add() {
    const FIRST: &str = "`nix run .#add -- control-1 root@ADDRESS` adds the first machine";
    let Some(room) = Room::with_hosts(0).await else { return };
    room.deployer.fleet_on(&room.lan, "netboot --interface br0 --new --dry-run").ends(0, FIRST).await;
    let mut unaided = room.deployer.here(room.lan.on_deployer(env!("CARGO_BIN_EXE_hatrack-fleet")));
    unaided.args(["netboot", "--interface", "br0", "--new"]).env_remove("HATRACK_NIXOS_RELEASE");
    Run::start(unaided).ends(2, "no host of the flake tells its release of NixOS").await;

    room.deployer.declare("control-1", &json!({"release": "27.05"}));
    let mut run = room.netboot("--new").await;
    room.report(2, |_| {}).await;
    run.says("10.99.0.32 is a new").await;
    run.types("a 10.99.0.32 attic\nq").await;
    assert!(!run.ends(0, "Wrote hosts/attic").await.contains(FIRST));
    assert!(room.deployer.read("hosts/attic/default.nix").contains("system.stateVersion = \"27.05\";"));
}
