//! The agent's process: its configuration, log, HTTP server and exit.

use std::fmt::Write as _;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use hatrack_testbed::Program;
use nix::sys::signal::Signal;

/// The tested program.
pub const PROGRAM: &str = env!("CARGO_BIN_EXE_hatrack-agent");

/// Short periods, so that no test waits long.
const PERIODS: &str = "
[backoff]
min = \"20ms\"
max = \"300ms\"
[discovery]
coalesce = \"5ms\"
";

/// Configuration and environment of the agent.
#[derive(Debug, Clone)]
pub struct Setup {
    pub name: String,
    pub class: &'static str,
    pub root: PathBuf,
    pub folder: PathBuf,
    /// Keys of the table `[api]`.
    pub api: String,
    /// No busy machine reaches the default, so that a test can count requests and warnings.
    pub request_timeout: &'static str,
    /// How long the agent stays ready without a renewal.
    pub lease_duration: &'static str,
    /// Keys outside of any table.
    pub top: String,
    /// A command that starts the program, such as a shell that prepares something.
    pub wrapper: Vec<String>,
    /// How long a restarted agent waits for answers.
    pub settle: &'static str,
    /// The longest time between two scans.
    pub full_pass: &'static str,
    /// Further tables.
    pub tables: String,
    pub environment: Vec<(&'static str, String)>,
}

impl Setup {
    /// A worker with this name whose `/` is `root`, without access to an API server.
    pub fn new(name: &str, root: &Path, folder: &Path) -> Self {
        Self {
            name: name.to_owned(),
            class: "worker",
            root: root.to_owned(),
            folder: folder.to_owned(),
            api: String::new(),
            request_timeout: "2m",
            lease_duration: "2s",
            top: String::new(),
            wrapper: Vec::new(),
            settle: "30s",
            full_pass: "1h",
            tables: "[nvml]\nmode = \"off\"\n".to_owned(),
            environment: Vec::new(),
        }
    }

    pub fn state_dir(&self) -> PathBuf {
        self.folder.join("state")
    }

    /// Access by a kubeconfig file.
    pub fn kubeconfig(&mut self, path: &Path) -> &mut Self {
        self.api("kubeconfig", path.display())
    }

    /// Sets a key of the table `[api]`.
    pub fn api(&mut self, key: &str, value: impl std::fmt::Display) -> &mut Self {
        _ = writeln!(self.api, "{key} = \"{value}\"");
        self
    }

    /// Starts the program.
    pub fn start(&self) -> Agent {
        let file = self.folder.join("agent.toml");
        let mut text = format!(
            "name = \"{}\"\nclass = \"{}\"\nroot = \"{}\"\nstate-dir = \"{}\"\nlisten = \"127.0.0.1:0\"\n{}[api]\n\
             request-timeout = \"{}\"\n{}[lease]\nperiod = \"200ms\"\nduration = \"{}\"{PERIODS}settle = \"{}\"\nfull-pass = \"{}\"\n{}",
            self.name,
            self.class,
            self.root.display(),
            self.state_dir().display(),
            self.top,
            self.request_timeout,
            self.api,
            self.lease_duration,
            self.settle,
            self.full_pass,
            self.tables
        );
        // The default folder is that of the machine on which the tests run.
        if !text.contains("[wear]") {
            _ = write!(text, "[wear]\nfolder = \"{}\"\n", self.folder.join("hats").display());
        }
        std::fs::write(&file, text).unwrap();
        let mut line = self.wrapper.clone();
        line.extend([PROGRAM, "run", "--log-format", "json", "--config"].map(String::from));
        let mut command = Command::new(&line[0]);
        command.args(&line[1..]).arg(&file).env("HATRACK_LOG", "info,hatrack_agent=debug");
        command.envs(self.environment.iter().cloned());
        Agent::spawn(&mut command)
    }
}

/// A running agent. It is killed when the value is dropped.
pub struct Agent(Program);

impl Deref for Agent {
    type Target = Program;

    fn deref(&self) -> &Program {
        &self.0
    }
}

impl Agent {
    /// Runs `command`.
    pub fn spawn(command: &mut Command) -> Self {
        Self(Program::start(command))
    }

    /// Waits until the agent has completed this many requested scans.
    pub async fn scanned(&self, times: f64) {
        self.scanned_for("asked", times).await;
    }

    /// Waits until the agent has completed this many scans for one cause.
    pub async fn scanned_for(&self, cause: &str, times: f64) {
        self.reaches(&format!("hatrack_agent_looks_total{{cause=\"{cause}\"}}"), times).await;
    }

    /// Requests a scan, because a described machine has no hotplug events.
    pub fn rescan(&self) {
        self.signal(Signal::SIGHUP);
    }

    /// Stops the agent with SIGTERM.
    pub async fn stop(self) -> ExitStatus {
        self.0.stop().await
    }

    /// Waits until the process has ended.
    pub async fn end(self) -> ExitStatus {
        self.0.end().await
    }
}
