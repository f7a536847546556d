//! `docs/tutorial.md`, typed into bash against an empty control plane, with the real operator, agent and systemd.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};

use hatrack_testbed::{ControlPlane, Manager, Options, PATIENCE, Program, kubectl, program};
use tempfile::TempDir;
use tokio::time::{Duration, Instant, sleep};

use crate::transcript::{Step, steps};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const PAUSE: Duration = Duration::from_millis(250);

/// Commands that change nothing. A reader repeats them until the cluster has caught up.
const LOOKING: [&str; 6] =
    ["hatrack nodes", "hatrack why", "hatrack hats", "kubectl get", "systemctl is-active", "cat /"];

/// The refusal after which the page says to try again.
const TOO_EARLY: &str = "failed to find resource referenced by paramKind";

/// One folder stands for the clone, the homes of all users and the machine.
struct Terminal {
    folder: TempDir,
    /// By user, the lines that prepare its shell.
    profiles: BTreeMap<String, String>,
    programs: Vec<Program>,
}

#[tokio::test(flavor = "multi_thread")]
async fn tutorial_works_as_written() {
    if !hatrack_fixtures::is_root("systemd") || !hatrack_fixtures::has(&["systemctl"]) {
        return;
    }
    let (plane, manager) =
        tokio::join!(ControlPlane::private(Options { audit: false, ..Options::default() }), Manager::start());
    let plane = plane.unwrap();
    plane.publish_cluster_info().await.unwrap();
    let machine = hatrack_fixtures::machine("server-8gpu").unwrap();
    // The page has to install this unit itself.
    let target = manager.property("hat@probe.target", "FragmentPath");
    fs::remove_file(&target).unwrap();
    manager.run(&["daemon-reload"]);
    let units = Path::new(&target).parent().unwrap();

    let mut terminal = Terminal::new(&plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap(), &manager, units);
    let (here, root, bus) = (terminal.folder.path().display(), machine.path().display(), manager.bus());
    // On a busy host, an operator with the default periods can lose the lead.
    let operator = "listen = \"127.0.0.1:0\"\n[leader]\ndeadline = \"5m\"\nduration = \"6m\"\n";
    fs::write(terminal.folder.path().join("operator.toml"), operator).unwrap();
    let agent = format!(
        "root = \"{root}\"\nstate-dir = \"{here}/state\"\nlisten = \"127.0.0.1:0\"\n[nvml]\nmode = \"off\"\n\
         [wear]\nfolder = \"{here}/hats\"\nbus = \"{bus}\"\n[enrollment]"
    );
    // All that differs from the page: the places and ports of the machine that runs the test stay untouched.
    let mut page = fs::read_to_string(format!("{REPOSITORY}/docs/tutorial.md")).unwrap();
    for (written, typed) in [
        ("/etc/systemd/system", units.display().to_string()),
        ("/run/hatrack/hats", format!("{here}/hats")),
        ("hatrack-operator run", "hatrack-operator run --config operator.toml".to_owned()),
        ("[enrollment]\n", agent + "\n"),
        ("/var/log/", format!("{here}/")),
    ] {
        assert!(page.contains(written), "{written}");
        page = page.replace(written, &typed);
    }
    let steps = steps(&page);
    assert!(steps.iter().any(|step| step.command.starts_with("hatrack release")), "{steps:#?}");
    for step in &steps {
        terminal.follow(step).await;
    }
}

impl Terminal {
    fn new(admin: &Path, manager: &Manager, units: &Path) -> Self {
        let folder = TempDir::new().unwrap();
        let bin = folder.path().join("bin");
        fs::create_dir(&bin).unwrap();
        for name in ["hatrack", "hatrack-operator", "hatrack-agent"] {
            symlink(program(name).unwrap(), bin.join(name)).unwrap();
        }
        symlink(kubectl().unwrap(), bin.join("kubectl")).unwrap();
        let (config, bus) = (units.ancestors().nth(2).unwrap(), manager.bus());
        let node = format!(
            "export XDG_CONFIG_HOME='{}' XDG_RUNTIME_DIR='{}' DBUS_SESSION_BUS_ADDRESS='{bus}' SYSTEMCTL_FORCE_BUS=1\n\
             systemctl() {{ command systemctl --user \"$@\"; }}\n",
            config.display(),
            config.with_file_name("run").display(),
        );
        let owner = format!("export KUBECONFIG='{}'\n", admin.display());
        let profiles = [("owner".to_owned(), owner), ("node".to_owned(), node)].into();
        Self { folder, profiles, programs: Vec::new() }
    }

    fn shell(&self, user: &str, script: &str) -> Command {
        let (folder, profile) = (self.folder.path(), self.profiles.get(user).map_or("", String::as_str));
        let mut bash = Command::new("bash");
        bash.args(["-o", "pipefail", "-c", &format!("{profile}{script}")]).current_dir(folder).stdin(Stdio::null());
        bash.env_clear().env("HOME", folder).env("COLUMNS", "120");
        bash.env("PATH", format!("{}/bin:{}", folder.display(), std::env::var("PATH").unwrap()));
        bash
    }

    async fn follow(&mut self, step: &Step) {
        let Step { user, command, .. } = step;
        eprintln!("{user}$ {command}");
        if let Some(command) = command.strip_suffix(" &") {
            self.programs.push(Program::start(&mut self.shell(user, &format!("exec {command}"))));
            return;
        }
        if command.starts_with("export ") {
            self.profiles.entry(user.clone()).or_default().extend([command, "\n"]);
            return;
        }
        let (is_looking, deadline) =
            (LOOKING.iter().any(|start| command.starts_with(start)), Instant::now() + PATIENCE);
        loop {
            let mut bash = self.shell(user, &format!("exec 2>&1\n{command}"));
            let ended = tokio::task::spawn_blocking(move || bash.output().unwrap()).await.unwrap();
            let (code, output) = (ended.status.code().unwrap(), String::from_utf8(ended.stdout).unwrap());
            if step.shows(code, &output) {
                eprint!("{output}");
                return;
            }
            let may_repeat = (is_looking || output.contains(TOO_EARLY)) && Instant::now() < deadline;
            assert!(
                may_repeat,
                "the page shows {step:#?}\nbut the exit code is {code}, with\n{output}\n{}",
                self.logs()
            );
            sleep(PAUSE).await;
        }
    }

    fn logs(&self) -> String {
        let read = |file| fs::read_to_string(self.folder.path().join(file)).unwrap_or_default();
        format!("operator:\n{}\nagent:\n{}", read(".hatrack-operator/log"), read("agent.log"))
    }
}
