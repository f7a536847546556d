//! `hatrack-trial` and the updater on a machine that OVMF and systemd-boot start. The systems are stand-ins (`systems/`) that share one
//! Debian; `tests/nix/boot/cases/update` has those of NixOS.

use std::fs;
use std::time::Duration;

use hatrack_fake_fleet::{Deployer, Rack};
use hatrack_machine::{AgentFiles, Machine, Payload, boot_files, program, text};
use serde_json::json;
use tokio::time::sleep;

use crate::can_run;
use crate::cluster::{Cluster, soon};

const TRIAL: &str = "/nix/store/hatrack-trial/bin/hatrack-trial";
const AGENT_RUNS: &str = "systemctl start --no-block hatrack-agent || true";

/// Name, parameters of its kernel, and what a switch to it does.
const SYSTEMS: [(&str, &str, &str); 7] = [
    ("first", "", AGENT_RUNS),
    ("second", "", AGENT_RUNS),
    ("no-agent", "", "systemctl stop hatrack-agent"),
    ("no-switch", "", "echo the activation is broken; exit 1"),
    ("panics", "rdinit=/missing", ""),
    ("no-ssh", "systemd.mask=ssh.service systemd.mask=dbus.socket systemd.wants=emergency.target", ""),
    ("new-kernel", "new", AGENT_RUNS),
];

async fn boot(mut payload: Payload) -> Machine {
    let stand_in = |name: &str| fs::read(Deployer::source("tests/machine/systems").join(name)).unwrap();
    for (name, parameters, activation) in SYSTEMS {
        let at = |file| format!("/nix/store/{name}/{file}");
        payload.script(&at("bin/switch-to-configuration"), stand_in("switch-to-configuration")).unwrap();
        payload.link(&at("sw/bin/hatrack-trial"), TRIAL).unwrap();
        payload.file(&at("activate"), activation).unwrap();
        payload.file(&at("kernel-params"), parameters).unwrap();
        payload.file(&at("hatrack-boot"), name).unwrap();
    }
    payload.script(TRIAL, fs::read(Deployer::source("modules/fleet/trial.sh")).unwrap()).unwrap();
    payload.script("/usr/bin/nix-env", stand_in("nix-env")).unwrap();
    payload.script("/etc/systemd/system-generators/links", stand_in("links")).unwrap();
    payload.program("/usr/bin/bootctl", &boot_files().unwrap().join("bootctl")).unwrap();
    for step in ["bootctl", "mv", "nix-env", "rm", "timeout"] {
        payload.script(&format!("/usr/local/bin/{step}"), stand_in("cut")).unwrap();
    }
    payload.link("/nix/var/nix/gcroots/profiles", "/nix/var/nix/profiles").unwrap();
    payload.link("/nix/store/coreutils", "/usr").unwrap();
    payload.link("/nix/var/nix/profiles/system-1-link", "/nix/store/first").unwrap();
    payload.link("/nix/var/nix/profiles/system", "system-1-link").unwrap();
    payload.file("/etc/systemd/system/hatrack-trial.service", text("fleet", "hatrack-trial.service").unwrap()).unwrap();
    payload.link("/etc/systemd/system/sysinit.target.wants/hatrack-trial.service", "../hatrack-trial.service").unwrap();
    let machine = Machine::boot_from_disk(payload).await.unwrap();
    machine.run("systemctl is-system-running --wait").await.unwrap();
    machine
}

/// Waits until no trial is open, and returns the system that runs. It is that of the profile and of the default entry too.
async fn settled(machine: &Machine) -> String {
    let systems = "[ ! -e /var/lib/hatrack-trial/trial ] && systemctl is-active --quiet multi-user.target && \
                   { [ -e /boot/kernel ] || mount --mkdir /dev/vdc /boot; } && cd /nix/var/nix/profiles && \
                   readlink -f /run/current-system system $(sed 's/default //; s/.conf//' /boot/loader/loader.conf) | sort -u";
    soon("the end of the trial", async {
        loop {
            match machine.ask(systems).await.unwrap() {
                answer if answer.status == 0 => return answer.output.trim().replace("/nix/store/", ""),
                _ => sleep(Duration::from_secs(1)).await,
            }
        }
    })
    .await
}

async fn is_refused(machine: &Machine, words: &str, reason: &str) {
    let answer = machine.try_run(&format!("{TRIAL} {words}")).await.unwrap();
    assert!(answer.status == 2 && answer.output.contains(reason), "{words}: {answer:?}");
}

#[tokio::test]
async fn a_new_system_becomes_the_boot_default_only_if_the_machine_is_as_good_as_before() {
    if !can_run() {
        return;
    }
    boot_files().unwrap();
    let rack =
        Rack::start(Deployer::new(program("hatrack-fleet").unwrap()), &program("hatrack-operator").unwrap()).await;
    let (deployer, cluster) = (&rack.deployer, Cluster::of(rack.plane.clone()).await);
    let name = cluster.allow_new("trial").await;
    let settings = toml::toml! { lease = {period = "2s"} };
    let mut payload = cluster.payload(&AgentFiles { settings, ..AgentFiles::new("phones-1", &name) }).unwrap();
    payload.file("/etc/hostname", &name).unwrap();
    payload.borrow("/usr/bin/curl").unwrap();
    payload.link("/etc/systemd/system/multi-user.target.wants/ssh.service", "/lib/systemd/system/ssh.service").unwrap();
    payload.file("/etc/ssh/sshd_config.d/light.conf", "UsePAM no\n").unwrap();
    payload
        .root_secret(
            "/root/.ssh/authorized_keys",
            deployer.shell("ssh-keygen -qt ed25519 -N '' -f key; cat key.pub").await,
        )
        .unwrap();
    let machine = boot(payload).await;
    let port = machine.forward(22).await.unwrap();
    deployer.write(
        "ssh_config",
        format!("Port {port}\nIdentityFile key\nUserKnownHostsFile known\nStrictHostKeyChecking accept-new\n"),
    );
    deployer.declare(&name, &json!({}));
    let update = async |system, boot_hash| {
        // Ready may still be that of the time before the agent was away.
        machine.run("until curl --silent --fail 127.0.0.1:9470/readyz; do sleep 1; done").await.unwrap();
        soon("Ready", async {
            while !rack.is_ready(&name).await {
                sleep(Duration::from_millis(500)).await;
            }
        })
        .await;
        deployer.set_system(&name, system, boot_hash);
        deployer.fleet("update --yes --settle 5s")
    };

    update("no-switch", "first").await.ends(1, "the activation is broken").await;
    let mut run = update("no-agent", "first").await;
    run.says("on trial: its agent is not ready").await;
    is_refused(&machine, "begin /nix/store/second switch 60", "no-agent is on trial").await;
    let look = machine
        .run("systemctl list-units --state active,activating --plain --no-legend 'hatrack-trial*'")
        .await
        .unwrap();
    assert!(look.contains("hatrack-trial-timer-"), "operations would not see the trial: {look}");
    is_refused(&machine, "keep /nix/store/second", "another system is on trial").await;
    run.interrupt();
    run.ends(1, "back on the old system").await;
    machine.run(&format!("{TRIAL} begin /nix/store/second switch 1")).await.unwrap();
    assert_eq!(settled(&machine).await, "first", "nobody has kept it");
    is_refused(&machine, "keep /nix/store/second", "no system is on trial").await;
    is_refused(&machine, "begin /nix/store/none switch 60", "is not a NixOS system").await;

    update("second", "first").await.ends(0, "switches without a reboot").await;
    update("panics", "panics").await.ends(1, "back on the old system: it has restarted into the old system").await;
    assert_eq!(settled(&machine).await, "second");
    update("new-kernel", "new-kernel").await.ends(0, "Updated 1 of 1").await;
    assert_eq!(settled(&machine).await, "new-kernel");
}

#[tokio::test]
#[ignore = "some twenty boots: `make ignored` runs it"]
async fn silence_or_a_power_cut_at_any_step_of_a_trial_leaves_a_system_that_was_good() {
    if !can_run() {
        return;
    }
    let machine = boot(Payload::default()).await;
    let after = async |command: String| {
        machine.reboot_by(&command).await.unwrap();
        settled(&machine).await
    };
    for how in ["reboot", "no-way-back"] {
        assert_eq!(after(format!("{TRIAL} begin /nix/store/no-ssh {how} 10")).await, "first", "{how}");
    }
    // The steps: state, profile, boot entries, one-shot entry, state.
    for step in 0..5 {
        assert_eq!(
            after(format!("echo {step} >/run/steps-left; {TRIAL} begin /nix/store/new-kernel reboot 1")).await,
            "first",
            "{step}"
        );
    }
    // State, profile, the profile of the trial, boot entries, state.
    let steps =
        [("second", "first"), ("second", "first"), ("second", "first"), ("second", "second"), ("first", "first")];
    for (step, (tried, left)) in steps.into_iter().enumerate() {
        machine.run(&format!("{TRIAL} begin /nix/store/{tried} switch 900")).await.unwrap();
        assert_eq!(after(format!("echo {step} >/run/steps-left; {TRIAL} keep")).await, left, "{step}");
    }

    let by_hand = "nix-env --profile /nix/var/nix/profiles/system --set /nix/store";
    machine
        .run(&format!("{TRIAL} begin /nix/store/second switch 900 && {by_hand}/second && {TRIAL} back"))
        .await
        .unwrap();
    assert_eq!(settled(&machine).await, "second", "the choice of a person stays");
    is_refused(&machine, "begin /nix/store/second switch 60", "runs already").await;
    machine.run(&format!("{by_hand}/first")).await.unwrap();
    is_refused(&machine, "begin /nix/store/panics reboot 60", "is not the boot default").await;
}
