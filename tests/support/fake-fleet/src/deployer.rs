//! The owner's computer: a folder with a flake, and a stand-in for Nix that answers from files.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use crate::{Lan, Run};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

/// Programs run in its folder, which is also their home. They know no cluster unless it has a file `kubeconfig`.
pub struct Deployer {
    folder: TempDir,
    fleet: PathBuf,
}

impl Deployer {
    /// `fleet` is the program `hatrack-fleet`.
    pub fn new(fleet: impl Into<PathBuf>) -> Self {
        let deployer = Self { folder: TempDir::new().unwrap(), fleet: fleet.into() };
        deployer.write("flake.nix", "");
        deployer.write("facts/all", "{}");
        deployer.stand_in("nix", include_str!("../scripts/nix"));
        deployer
    }

    /// A file of hatrack's repository.
    pub fn source(path: &str) -> PathBuf {
        Path::new(REPOSITORY).join(path)
    }

    /// The path of one of its files.
    pub fn at(&self, path: &str) -> PathBuf {
        self.folder.path().join(path)
    }

    /// A missing file is empty.
    pub fn read(&self, path: &str) -> String {
        fs::read_to_string(self.at(path)).unwrap_or_default()
    }

    /// Writes a file, and its folders.
    pub fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.at(path).parent().unwrap()).unwrap();
        fs::write(self.at(path), content).unwrap();
    }

    /// Puts a script for bash into the PATH. Another process writes it: a fork of this one could keep it open, and so busy.
    pub fn stand_in(&self, program: &str, script: &str) {
        self.write("script", format!("#!/bin/bash\n{script}"));
        let mut install = std::process::Command::new("install");
        assert!(install.arg("-D").args([self.at("script"), self.at("bin").join(program)]).status().unwrap().success());
    }

    /// Adds a host to the flake, or replaces it. It has the facts that Nix gives for the example gpu-1, but for these.
    pub fn declare(&self, name: &str, facts: &Value) {
        let examples: Value =
            serde_json::from_slice(&fs::read(Self::source("tests/nix/texts/fleet/hosts.json")).unwrap()).unwrap();
        let mut host = examples["gpu-1"].as_object().unwrap().clone();
        for changes in [&json!({"name": name, "address": "127.0.0.1", "power": null}), facts] {
            host.extend(changes.as_object().unwrap().clone());
        }
        let mut all: Value = serde_json::from_str(&self.read("facts/all")).unwrap();
        all[name] = host.into();
        self.write("facts/all", all.to_string());
    }

    /// Gives a host the system `/nix/store/SYSTEM`.
    pub fn set_system(&self, name: &str, system: &str, boot_hash: &str) {
        self.set_system_with(name, system, boot_hash, &json!({}));
    }

    /// The same with further facts of `modules/fleet/trial.nix`.
    pub fn set_system_with(&self, name: &str, system: &str, boot_hash: &str, more: &Value) {
        let path = format!("/nix/store/{system}");
        let mut facts = json!({"path": path, "derivation": format!("{path}.drv"), "bootHash": boot_hash, "bootsOnce": true, "k3s": null,
            "charts": {}, "hasFirmware": false});
        facts.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        self.write(&format!("facts/{name}.config.hatrack.trial.system"), facts.to_string());
    }

    /// Gives a command the environment of this computer.
    pub fn here(&self, mut command: Command) -> Command {
        let path = format!("{}:{}:/usr/sbin", self.at("bin").display(), std::env::var("PATH").unwrap());
        command.current_dir(self.folder.path()).env_clear().env("PATH", path).env("NIX_SSHOPTS", "-F ssh_config");
        command.env("HATRACK_NIXOS_RELEASE", "26.05");
        command.envs(
            [("HOME", ""), ("TMPDIR", ""), ("KUBECONFIG", "kubeconfig"), ("HATRACK_INSTALLER", "installer")]
                .map(|(name, file)| (name, self.at(file))),
        );
        command
    }

    /// Runs a script that must succeed, and returns its output.
    pub async fn shell(&self, script: &str) -> String {
        let output = self.here(Command::new("bash")).args(["-ec", script]).output().await.unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// `hatrack-fleet` with these words.
    pub fn command(&self, words: &str) -> Command {
        let mut command = self.here(Command::new(&self.fleet));
        command.args(words.split(' '));
        command
    }

    /// Starts that.
    pub fn fleet(&self, words: &str) -> Run {
        Run::start(self.command(words))
    }

    /// The same on a network.
    pub fn fleet_on(&self, lan: &Lan, words: &str) -> Run {
        let mut command = self.here(lan.on_deployer(&self.fleet));
        command.args(words.split(' '));
        Run::start(command)
    }
}
