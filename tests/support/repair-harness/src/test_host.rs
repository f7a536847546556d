//! One machine.

use std::fs;
use std::ops::Deref;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use hatrack_testbed::{Manager, Program};
use tempfile::TempDir;
use toml::{Table, Value};

use crate::{REPOSITORY, Shell};

/// A machine in a folder, and root's shell on it.
///
/// Its operations `restart` and `risky`, which is disruptive, run `operation.sh`. The folder has the keys `ada` of a person, `keeper`, and
/// `pod` of an asker. `otto COMMAND` runs `hatrack COMMAND` as a persona.
pub struct TestHost {
    /// Its systemd.
    pub manager: Manager,
    shell: Shell,
    folder: TempDir,
}

impl TestHost {
    /// A machine on which none of hatrack's services runs yet. `programs` are `hatrack` and `hatrack-keeper`.
    pub async fn new(name: &str, programs: [&Path; 2]) -> Self {
        let folder = tempfile::Builder::new().prefix("hatrack-host").tempdir().unwrap();
        let shell = Shell::new(folder.path()).with("HATRACK_OPS_CONFIG", folder.path().join("ops.toml"));
        let shell = shell.with("MACHINE_LOCK", folder.path().join("lock"));
        let host = Self { manager: Manager::start().await, shell, folder };
        for (name, program) in ["hatrack", "hatrack-keeper"].into_iter().zip(programs) {
            symlink(program.canonicalize().unwrap(), host.path("bin").join(name)).unwrap();
        }
        let (at, bus) = (host.folder.path().display(), host.manager.bus());
        for (name, command) in [
            // The programs may lie where only root can look.
            ("otto", "setpriv --reuid nobody --inh-caps +dac_override --ambient-caps +dac_override hatrack"),
            (
                "systemctl",
                &format!("env DBUS_SESSION_BUS_ADDRESS={bus} SYSTEMCTL_FORCE_BUS=1 /usr/bin/systemctl --user"),
            ),
        ] {
            host.script(name, &format!("exec {command} \"$@\"")).await;
        }
        host.ok("touch ops.toml starts").await;
        host.ok("for key in ada keeper pod; do ssh-keygen -q -t ed25519 -N '' -f $key; done").await;
        let [ada, keeper, pod] = ["ada", "keeper", "pod"].map(|key| host.public_key(key));
        host.configure(&format!(
            "workspace = 'home'
             machine = '{name}'
             signers.ada = {{ key = '{ada}', scopes = ['restart:*', 'risky:*'] }}
             signers.keeper = {{ key = '{keeper}', scopes = ['restart:*', 'risky:*'], keeper = true }}
             askers.pod.key = '{pod}'
             personas.otto.user = 'nobody'
             operations.risky.disruptive = true
             keeper = {{ socket = '{at}/ask', policy = '{at}/keeper.toml', key-file = '{at}/keeper', requests-per-minute = 1000 }}
             ledger.repository = '{at}/ledger.git'
             [apply]
             socket = '{at}/order'
             journal = '{at}/journal.jsonl'
             stop-file = '{at}/stopped'
             checks = '{at}/checks'
             bus = '{bus}'
             listen = '127.0.0.1:0'"
        ));
        host.policy("");
        for name in ["restart", "risky"] {
            host.operation(
                name,
                "usb-cycle",
                "tests/support/repair-harness/src/operation.sh",
                &format!("TEST_HOST={at}"),
            );
        }
        host
    }

    /// Enables an operation: the unit that the flake renders for `like`, with a script of the repository and further variables.
    pub fn operation(&self, name: &str, like: &str, script: &str, variables: &str) {
        let (path, lock) = (self.variables["PATH"].display(), self.variables["MACHINE_LOCK"].display());
        let unit = fs::read_to_string(format!("{REPOSITORY}/tests/nix/texts/repair/hatrack-op-{like}@.service"))
            .unwrap()
            .replace(
                "/nix/store/hatrack-operation/bin/hatrack-operation",
                &format!("{REPOSITORY}/modules/repair/operation.sh"),
            )
            .replace(&format!("/nix/store/hatrack-op-{like}.sh"), &format!("{REPOSITORY}/{script}"))
            .replace("/var/lib/hatrack-stopped", self.path("stopped").to_str().unwrap());
        self.manager.unit(
            &format!("hatrack-op-{name}@.service"),
            &format!("{unit}Environment=\"PATH={path}\" MACHINE_LOCK={lock} {variables}\n"),
        );
        self.manager.run(&["daemon-reload"]);
        self.configure(&format!("operations.{name} = {{ arguments = ['*'], limit = {{ count = 1000, per = '1h' }} }}"));
    }

    /// A file in its folder.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The text of such a file.
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// The public half of a key in its folder.
    pub fn public_key(&self, name: &str) -> String {
        self.read(&format!("{name}.pub")).trim().to_owned()
    }

    /// Adds settings to `ops.toml`, for the programs that start from now on.
    pub fn configure(&self, settings: &str) {
        let mut table = self.read("ops.toml").parse().unwrap();
        merge(&mut table, settings.parse().unwrap());
        fs::write(self.path("ops.toml"), table.to_string()).unwrap();
    }

    /// Replaces the rules of the keeper.
    pub fn policy(&self, rules: &str) {
        fs::write(self.path("keeper.toml"), format!("version = 1\nworkspace = 'home'\n{rules}")).unwrap();
    }

    /// Starts `apply`, `keep` or `ledger`, and waits until it works.
    pub async fn start(&self, service: &str) -> Program {
        let program = Program::start(&mut self.command(&format!("exec hatrack-keeper --log-format json {service}")));
        program.says(if service == "ledger" { "writing the ledger" } else { "taking " }).await;
        program
    }

    /// The argument of each start of `restart` and `risky`.
    pub fn starts(&self) -> Vec<String> {
        self.read("starts").lines().filter_map(|line| Some(line.split_once(' ')?.0.to_owned())).collect()
    }
}

fn merge(table: &mut Table, more: Table) {
    for (key, value) in more {
        match (table.get_mut(&key), value) {
            (Some(Value::Table(inner)), Value::Table(more)) => merge(inner, more),
            (_, value) => _ = table.insert(key, value),
        }
    }
}

impl Deref for TestHost {
    type Target = Shell;

    fn deref(&self) -> &Shell {
        &self.shell
    }
}
