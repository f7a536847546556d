//! The examples in `k8s/hats/examples`.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use hatrack_discover::inventory::{self, Answers, Inventory};
use hatrack_discover::names::Names;
use hatrack_discover::nvidia::{self, LIBRARY_VARIABLE};
use hatrack_discover::root::Root;
use serde_json::{Value, json};

use crate::golden::samples;
use crate::golden::society::{policy, write};
use crate::golden::transcript::Session;

/// Timeout that is long enough for a busy machine.
const PATIENCE: Duration = Duration::from_mins(3);

const EXAMPLES: [&str; 2] = ["trainer", "phone-tester"];

fn folder(example: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../k8s/hats/examples").join(example)
}

#[test]
fn every_example_is_tested() {
    let folders =
        std::fs::read_dir(folder("")).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir());
    let mut names: Vec<_> = folders.map(|path| path.file_name().unwrap().to_str().unwrap().to_owned()).collect();
    names.sort();
    let mut tested = EXAMPLES.to_vec();
    tested.sort_unstable();
    assert_eq!(names, tested);
}

#[tokio::test]
async fn every_example_becomes_active_on_a_suitable_node() {
    let mut session = Session::new();
    let gpus = discovered_gpus(&mut session).await;
    assert_all_become_active(session, gpus);
}

#[test]
fn trainer_fits_a_dgx_spark() {
    let machine = hatrack_fixtures::machine("gb10").unwrap();
    let root = Root::at(machine.path());
    let inventory = Inventory::compose(&root, inventory::scan(&root), &Answers::default(), &mut Names::default(), None);
    assert_all_become_active(Session::new(), serde_json::to_value(inventory.devices).unwrap());
}

/// Schedules the examples on a box of phones and a machine with these GPUs.
fn assert_all_become_active(mut session: Session, devices: Value) {
    let lab = session.folder().join("lab");
    let mut gpus = samples::three()[0].clone();
    gpus["status"]["devices"] = devices;
    let mut phones = samples::phone_box();
    // As their agent reports them.
    for phone in phones["status"]["devices"].as_array_mut().unwrap() {
        phone["attributes"]["cleanup"] = json!({"bool": true});
    }
    samples::write(&[gpus, phones], &lab);
    write(&lab, &[policy()]);
    for example in EXAMPLES {
        let text = |file: &str| std::fs::read_to_string(folder(example).join(file)).unwrap();
        let binding = text("binding.yaml");
        let name = binding.lines().find_map(|line| line.strip_prefix("  name: ")).unwrap();
        session.file(&format!("lab/hats/{example}.yaml"), &text("hat.yaml"));
        session.file(&format!("lab/hatbindings/farm/{name}.yaml"), &binding);
    }
    let scheduled = session.command("schedule --cluster lab").output().unwrap();
    let listed = session.command("bindings --cluster lab --no-headers").output().unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    let active = listed.lines().filter(|line| line.contains("Active")).count();
    assert_eq!(active, EXAMPLES.len(), "{listed}{}", String::from_utf8_lossy(&scheduled.stderr));
}

/// The discovered devices of a machine, with a fake driver that reports the memory of one card.
async fn discovered_gpus(session: &mut Session) -> Value {
    let library = std::env::current_exe().unwrap().parent().unwrap().join("libhatrack_fake_nvml.so");
    assert!(library.exists(), "cargo has not built {}", library.display());
    session.file("nvml.json", &json!({"gpus": [{}]}).to_string());
    let probe = session.folder().join("probe");
    let script = format!(
        "#!/bin/sh\n{}='{}' {LIBRARY_VARIABLE}='{}' exec '{}' \"$@\"\n",
        hatrack_fake_nvml::VARIABLE,
        session.folder().join("nvml.json").display(),
        library.display(),
        env!("CARGO_BIN_EXE_hatrack"),
    );
    session.file("probe", &script);
    std::fs::set_permissions(&probe, std::fs::Permissions::from_mode(0o755)).unwrap();
    let machine = hatrack_fixtures::machine("server-8gpu").unwrap();
    let root = Root::at(machine.path());
    let answers = Answers { nvml: nvidia::probe::ask(&probe, PATIENCE).await, ..Answers::default() };
    let inventory = Inventory::compose(&root, inventory::scan(&root), &answers, &mut Names::default(), None);
    serde_json::to_value(inventory.devices).unwrap()
}

#[test]
fn hats_with_a_plain_unit_have_one_wearer() {
    for example in EXAMPLES {
        let hat = std::fs::read_to_string(folder(example).join("hat.yaml")).unwrap();
        let hat: Value = serde_saphyr::from_str(&hat).unwrap();
        assert_eq!(hat["spec"]["maxWearers"], 1, "{example}.service is not a template unit");
    }
}

#[test]
fn the_units_are_valid_and_bound_to_the_hat() {
    if !hatrack_fixtures::has(&["systemd-analyze"]) {
        return;
    }
    for example in EXAMPLES {
        let units = tempfile::tempdir().unwrap();
        let unit = units.path().join(format!("{example}.service"));
        let text = std::fs::read_to_string(folder(example).join(format!("{example}.service"))).unwrap();
        std::fs::write(&unit, &text).unwrap();
        std::fs::write(units.path().join("hat@.target"), "[Unit]\nDescription=Hat %i\n").unwrap();
        let verified = Command::new("systemd-analyze").args(["verify", "--man=no"]).arg(&unit).output().unwrap();
        let said = String::from_utf8_lossy(&verified.stderr).into_owned();
        assert!(verified.status.success() && !said.contains(example), "{said}");
        for line in [format!("PartOf=hat@{example}.target"), format!("WantedBy=hat@{example}.target")] {
            assert!(text.lines().any(|found| found == line), "{example}: {line}");
        }
        assert!(text.contains(&format!("EnvironmentFile=/run/hatrack/hats/{example}/*.env")), "{example}");
    }
}
