//! Repair by signed orders, with the units, users and polkit rule that the flake renders (`tests/nix/repair.nix`).

mod operations;
mod personas;
mod restarts;

use std::fs;
use std::path::Path;

use hatrack_machine::{Machine, Payload, program, text};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The keeper gets a key of this test.
const INSTALL: &str = r#"set -e
chmod +x /nix/store/hatrack-*/bin/*
systemd-sysusers /etc/sysusers.d/repair.conf
ssh-keygen -q -t ed25519 -N '' -f /root/key
sed -i "s#KEY-OF-THE-KEEPER#$(cat /root/key.pub)#" /etc/hatrack/ops.toml
systemd-tmpfiles --create /etc/tmpfiles.d/secrets.conf
systemctl start hatrack-apply hatrack-keeper"#;

/// A machine on which hatrack-apply and the keeper run, also after a boot.
async fn server(mut payload: Payload) -> Machine {
    for name in ["hatrack", "hatrack-keeper"] {
        let path = format!("/nix/store/{name}/bin/{name}");
        payload.program(&path, &program(name).unwrap()).unwrap();
        payload.link(&format!("/usr/local/bin/{name}"), &path).unwrap();
    }
    payload.link("/usr/local/bin/hatrack-trial", "/nix/store/hatrack-trial/bin/hatrack-trial").unwrap();
    for unit in ["hatrack-apply.service", "hatrack-keeper.service"] {
        payload.link(&format!("/etc/systemd/system/multi-user.target.wants/{unit}"), &format!("../{unit}")).unwrap();
    }
    let mut file = |path: &str, content: &str| payload.file(path, content).unwrap();
    for (name, content) in files("tests/nix/texts/repair").filter(|(name, _)| name.starts_with("hatrack-")) {
        // Shorter waits, and no watchdog that would end a frozen service.
        let content = content.replace("STEADY=60", "STEADY=1").replace("OnActiveSec=2m", "OnActiveSec=1s");
        file(&format!("/etc/systemd/system/{name}"), &content.replace("WatchdogSec=120", ""));
    }
    for (name, content) in files("modules/repair/operations") {
        file(&format!("/nix/store/hatrack-op-{name}"), &content);
    }
    for (name, source) in [
        ("operation", "repair/operation"),
        ("trial", "fleet/trial"),
        ("wake", "repair/persona-wake"),
        ("persona", "repair/persona"),
        ("firstaid", "repair/firstaid"),
    ] {
        let script = fs::read_to_string(format!("{REPOSITORY}/modules/{source}.sh")).unwrap();
        file(&format!("/nix/store/hatrack-{name}/bin/hatrack-{name}"), &script);
    }
    let rendered = |name| text("repair", name).unwrap();
    let [mut config, policy] =
        ["ops.json", "keeper.json"].map(|name| serde_json::from_str::<toml::Table>(&rendered(name)).unwrap());
    config["signers"]["keeper-control-1"]["key"] = "KEY-OF-THE-KEEPER".into();
    config["agent"].as_table_mut().unwrap().insert("api-away-after".into(), "1s".into());
    file("/etc/hatrack/ops.toml", &config.to_string());
    file("/etc/hatrack/keeper.toml", &policy.to_string());
    file("/etc/polkit-1/rules.d/10-nixos.rules", &rendered("polkit.js"));
    file("/etc/sysusers.d/repair.conf", &rendered("users.conf"));
    file(
        "/etc/tmpfiles.d/secrets.conf",
        "C /run/secrets/keeper-key 0400 - - - /root/key\nf /run/secrets/model-key 0400 - - - of-the-model\n",
    );
    for persona in ["otto", "firstaid"] {
        file(&format!("/nix/store/task-of-{persona}"), "Find the fault.");
    }
    let machine = Machine::warm(payload).await.unwrap();
    machine.run(INSTALL).await.unwrap();
    machine
}

/// Name and content of each file in a folder of the repository.
fn files(folder: &str) -> impl Iterator<Item = (String, String)> {
    let entries = fs::read_dir(Path::new(REPOSITORY).join(folder)).unwrap().map(Result::unwrap);
    entries.map(|entry| (entry.file_name().into_string().unwrap(), fs::read_to_string(entry.path()).unwrap()))
}

/// Runs a command that has to end with this status and print these words.
async fn assert_output(machine: &Machine, command: &str, status: i32, words: &str) -> String {
    let answer = machine.try_run(command).await.unwrap();
    assert!(
        answer.status == status && answer.output.contains(words),
        "`{command}`: expected {status} and `{words}`: {answer:#?}"
    );
    answer.output
}

/// Orders an operation as root, which succeeds if `words` is `Done`.
async fn order(machine: &Machine, scope: &str, words: &str) -> String {
    assert_output(machine, &format!("hatrack op ask {scope} --why test"), (words != "Done").into(), words).await
}

async fn until(machine: &Machine, command: &str) {
    machine
        .run(&format!("SECONDS=0; until {command}; do [ $SECONDS -lt 600 ] || exit 1; sleep 3; done"))
        .await
        .unwrap();
}
