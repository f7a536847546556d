//! Power against the emulators of OpenStack and OpenIPMI, each in a network namespace.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use hatrack_fake_fleet::{Deployer, Lan, Run};
use hatrack_testbed::{cached, soon};
use serde_json::json;
use tokio::time::sleep;

const SUSHY: &str = "2.2.0";

struct Bmc {
    _emulator: Run,
    deployer: Deployer,
    lan: Lan,
}

impl Bmc {
    async fn start(script: &str, argument: PathBuf) -> Option<Self> {
        let (lan, deployer) = (crate::lan().await?, crate::deployer());
        deployer
            .stand_in("sops", r#"[[ $* = 'decrypt --extract ["bmc-gpu-'?'"] '*/hosts/secrets.yaml ]] && cat password"#);
        deployer.write("password", "s3cret!\n");
        for file in ["ipxe.efi", "kernel", "initrd", "cmdline"] {
            deployer.write(&format!("installer/{file}"), "");
        }
        let mut command = deployer.here(lan.on_deployer("bash"));
        command.args(["-c", script, "bmc"]).arg(argument);
        let bmc = Self { _emulator: Run::start(command), deployer, lan };
        bmc.until("ss -Hltun", "127.0.0.1").await;
        Some(bmc)
    }

    fn fleet(&self, words: &str) -> Run {
        self.deployer.fleet_on(&self.lan, words)
    }

    /// Waits until a command prints a text.
    async fn until(&self, command: &str, text: &str) {
        let printed = async || {
            self.deployer.here(self.lan.on_deployer("bash")).args(["-c", command]).output().await.unwrap().stdout
        };
        soon(text, async {
            while !String::from_utf8_lossy(&printed().await).contains(text) {
                sleep(Duration::from_millis(500)).await;
            }
        })
        .await;
    }
}

fn sushy() -> anyhow::Result<PathBuf> {
    cached("sushy-tools", SUSHY, |folder| {
        let mut pip = std::process::Command::new("python3");
        let output =
            pip.args(["-m", "pip", "install", &format!("sushy-tools=={SUSHY}"), "--target"]).arg(folder).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    })
}

#[tokio::test]
async fn redfish_switches_only_the_system_of_the_host_at_a_known_bmc() {
    let Some(bmc) = Bmc::start(include_str!("redfish.sh"), sushy().unwrap()).await else { return };
    let declare = |number: u8, fingerprint: Option<&str>| {
        let power = json!({"by": "redfish", "address": "127.0.0.1", "user": "admin", "fingerprint": fingerprint});
        let id = (number < 4).then(|| format!("4c4c4544-0042-3510-8051-00000000000{number}"));
        bmc.deployer.declare(&format!("gpu-{number}"), &json!({"power": power, "hardwareId": id, "founds": true}));
    };
    let fingerprint =
        bmc.deployer.shell("openssl x509 -in bmc.pem -noout -fingerprint -sha256 | cut -d = -f 2 | tr -d '\\n'").await;
    for (wrong, words) in [(None, "is not known"), (Some("00"), "is not the one that the flake names")] {
        declare(1, wrong);
        let said = bmc.fleet("power on gpu-1").ends(1, &fingerprint.replace(':', "").to_lowercase()).await;
        assert!(said.contains(words), "{said}");
    }
    assert!(!bmc.deployer.read("log").contains("/redfish/"));
    (1..=4).for_each(|number| declare(number, Some(&fingerprint)));
    let said = bmc.fleet("power status").ends(1, "gpu-1: off\ngpu-2: on\nerror: gpu-3: 0 systems of its BMC fit").await;
    assert!(said.contains("gpu-4: 2 systems of its BMC fit"), "{said}");

    bmc.fleet("power off gpu-2").ends(2, "hint: --force cuts the power").await;
    bmc.fleet("power off --force --dry-run gpu-2").ends(0, "gpu-2: on\ngpu-2: would be switched off").await;
    bmc.fleet("power off --force --dry-run gpu-3").ends(1, "0 systems of its BMC fit").await;
    bmc.fleet("netboot -i br0 --power gpu-2")
        .ends(2, "gpu-2: on already; `nix run .#power -- cycle --force gpu-2`")
        .await;
    assert!(!bmc.deployer.read("log").contains("POST"));
    bmc.fleet("power off --force gpu-2").ends(0, "gpu-2: switched off").await;
    bmc.fleet("netboot -i br0 --power gpu-1").ends(2, "gpu-1: switched on").await;
    let state = "curl -ksLu 'admin:s3cret!' https://127.0.0.1/redfish/v1/Systems/{one,two} |
                 jq -j '.PowerState, .Boot.BootSourceOverrideTarget, .Boot.BootSourceOverrideMode'";
    bmc.until(state, "OnPxeUEFIOff").await;
    bmc.fleet("power cycle --force --timeout 0s gpu-1").ends(0, "gpu-1: on; its BMC has accepted the restart").await;
    bmc.deployer.write("password", "wrong");
    bmc.fleet("power status gpu-1").ends(1, "its BMC refuses the login").await;
}

/// The simulator has only cipher suite 3. The file `calls` gets the suite and the command of each call, before which `first` runs.
async fn ipmi(first: &str) -> Option<Bmc> {
    let bmc = Bmc::start(include_str!("ipmi.sh"), PathBuf::new()).await?;
    let record = r#"all=$* suite=${all#*-C }; echo "${suite%% *}: ${all#*-E }" >>calls"#;
    bmc.deployer.stand_in("ipmitool", &format!("{record}\n{first}\nexec /usr/bin/ipmitool \"$@\""));
    bmc.deployer
        .declare("gpu-1", &json!({"power": {"by": "ipmi", "address": "127.0.0.1", "user": "admin"}, "founds": true}));
    Some(bmc)
}

#[tokio::test]
async fn ipmi_switches_a_machine_and_sets_its_next_boot() {
    let Some(bmc) = ipmi("").await else { return };
    bmc.fleet("netboot -i br0 --power gpu-1").ends(2, "gpu-1: switched on\n").await;
    assert_eq!(bmc.deployer.read("power") + &bmc.deployer.read("boot"), "1\npxe\n");
    let calls = "17: chassis power status\n3: chassis power status\n3: raw 0x00 0x08 0x03 0x08\n\
                 3: chassis bootdev pxe options=efiboot\n3: chassis power on\n3: chassis power status\n";
    assert_eq!(bmc.deployer.read("calls"), calls);
    bmc.deployer.write("stuck", "");
    bmc.fleet("power off --force --timeout 0s gpu-1").ends(1, "gpu-1: it is still on").await;
    bmc.deployer.shell("rm stuck").await;
    bmc.fleet("power off --force gpu-1").ends(0, "gpu-1: switched off").await;
    assert_eq!(bmc.deployer.read("power"), "0\n");
}

/// As an OpenBMC, it has cipher suite 17, and no boot timer.
#[tokio::test]
async fn ipmi_keeps_the_better_cipher_suite_and_tries_a_wrong_password_once() {
    let first = r#"[[ $* != *raw* ]] || { echo 'Unable to send RAW command (rsp=0x80): Unknown (0x80)' >&2; exit 1; }
                   set -- "${@/#17/3}""#;
    let Some(bmc) = ipmi(first).await else { return };
    bmc.fleet("netboot -i br0 --power gpu-1").ends(2, "gpu-1: switched on\n").await;
    assert_eq!(bmc.deployer.read("boot"), "pxe\n");
    assert!(bmc.deployer.read("calls").lines().all(|call| call.starts_with("17: ")));
    bmc.deployer.shell("rm calls; echo wrong >password").await;
    bmc.fleet("power on gpu-1").ends(1, "its BMC refuses the login\nhint: check address, user and password").await;
    assert_eq!(bmc.deployer.read("calls"), "17: chassis power status\n");
}

#[tokio::test]
async fn ipmi_does_not_repeat_a_restart_whose_answer_is_lost() {
    let first = "[[ $* != *cycle ]] || { echo 'Unable to set Chassis Power Control to Cycle' >&2; exit 1; }";
    let Some(bmc) = ipmi(first).await else { return };
    bmc.deployer.write("power", "1\n");
    bmc.fleet("power cycle --force --timeout 0s gpu-1").ends(1, "may or may not have restarted: Unable to set").await;
    assert!(
        bmc.deployer.read("calls").ends_with("status\n3: -R 1 -N 5 chassis power cycle\n3: chassis power status\n")
    );
}

#[tokio::test]
async fn wake_on_lan_sends_the_magic_packet_and_cannot_switch_off() {
    let (deployer, machine) = (crate::deployer(), tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let power = json!({"by": "wake-on-lan", "address": machine.local_addr().unwrap()});
    deployer.declare("gpu-1", &json!({"power": power, "macAddresses": ["01:02:03:04:05:a6"]}));
    deployer.fleet("power on gpu-1").ends(0, "gpu-1: wake-up packet sent; Wake-on-LAN cannot see").await;
    let mut packet = Vec::with_capacity(200);
    soon("the packet", machine.recv_buf(&mut packet)).await.unwrap();
    assert_eq!(packet.split_at(6), (&[0xff; 6][..], &[1, 2, 3, 4, 5, 0xa6].repeat(16)[..]));
    deployer.fleet("power off --force gpu-1").ends(2, "can only switch it on").await;
    deployer.fleet("power off").ends(2, "required arguments were not provided").await;
}

#[tokio::test]
async fn no_error_shows_the_password_of_a_bmc() {
    let deployer = crate::deployer();
    deployer.declare("gpu-1", &json!({"power": {"by": "ipmi", "address": "127.0.0.1", "user": "admin"}}));
    // The words of sops for a value that was added in the clear.
    let error =
        "Error decrypting tree: Error walking tree: Could not decrypt value: Input string s3cret does not match";
    for (status, words) in [(25, "was changed without sops"), (1, "`sops decrypt hosts/secrets.yaml` says why")] {
        deployer.stand_in("sops", &format!("echo '{error}' >&2; exit {status}"));
        let said = deployer.fleet("power status gpu-1").ends(1, words).await;
        assert!(!said.contains("s3cret"), "{said}");
    }
}

#[tokio::test]
async fn no_error_shows_the_token_of_a_kubeconfig() {
    let deployer = crate::deployer();
    deployer.declare("gpu-1", &json!({"power": {"by": "ipmi", "address": "127.0.0.1", "user": "admin"}}));
    deployer.write("kubeconfig", "users: [{name: a, user: {token: 's3cret}}]");
    let said = deployer.fleet("power off gpu-1").ends(2, "unexpected value at line").await;
    assert!(!said.contains("s3cret"), "{said}");
}
