//! The operator's process.

use std::path::Path;
use std::process::{Command, Stdio};

use hatrack_testbed::Program;

/// Path of the operator.
pub const PROGRAM: &str = env!("CARGO_BIN_EXE_hatrack-operator");

/// Short periods, so that tests need not wait.
const PERIODS: &str = r#"
[canary]
period = "500ms"
retry = "100ms"
[backoff]
min = "20ms"
max = "500ms"
"#;

/// A leader that is replaced soon after it falls silent.
const SHORT_LEASE: &str = "period = \"500ms\"\ndeadline = \"6s\"\nduration = \"7s\"\n";

/// One that a busy host does not silence. It keeps later operators waiting until it is stopped or the Lease is deleted.
const LONG_LEASE: &str = "period = \"1s\"\ndeadline = \"9m\"\nduration = \"10m\"\n";

/// Configuration of an operator.
#[derive(Debug, Clone)]
pub struct Setup {
    /// Keys of the table `[leader]`.
    leader: String,
    /// How long an object is skipped after a rejected write.
    pub set_aside: &'static str,
    /// How long a node is Ready without a renewal.
    pub node_lease: &'static str,
    /// Keys of the table `[api]`.
    pub api: String,
    /// Further tables.
    pub tables: String,
}

impl Setup {
    /// An operator with this kubeconfig.
    pub fn new(kubeconfig: &Path) -> Self {
        Self { api: format!("kubeconfig = \"{}\"\n", kubeconfig.display()), ..Self::in_pod() }
    }

    /// An operator that finds its access in the files of its pod.
    pub fn in_pod() -> Self {
        Self {
            leader: LONG_LEASE.to_owned(),
            set_aside: "500ms",
            node_lease: "3s",
            api: String::new(),
            tables: String::new(),
        }
    }

    /// The same with a lease that ends soon, for tests of a takeover. A busy host may silence it at any time.
    pub fn with_short_lease(self) -> Self {
        Self { leader: SHORT_LEASE.to_owned(), ..self }
    }

    /// The same with a lease that is not renewed while a test runs.
    pub fn with_rare_renewals(self) -> Self {
        Self { leader: "period = \"1h\"\ndeadline = \"2h\"\nduration = \"3h\"\n".to_owned(), ..self }
    }

    /// The same with another name for the leader's Lease.
    pub fn with_lease_named(self, name: &str) -> Self {
        Self { leader: format!("{}lease = \"{name}\"\n", self.leader), ..self }
    }

    /// The command that starts the operator.
    pub fn command(&self, folder: &Path) -> Command {
        let file = folder.join(format!("operator-{}.toml", next_number()));
        let api =
            format!("listen = \"127.0.0.1:0\"\n[api]\nrequest-timeout = \"1m\"\nwatch-silence = \"4m\"\n{}", self.api);
        let requests = format!("[requests]\ntext = \"200ms\"\nset-aside = \"{}\"\n", self.set_aside);
        let nodes = format!("[nodes]\nlease = \"{}\"\nstop = \"1s\"\ndevice-grace = \"1s\"\n", self.node_lease);
        std::fs::write(&file, format!("{api}{nodes}{requests}[leader]\n{}{PERIODS}{}", self.leader, self.tables))
            .unwrap();
        let mut command = Command::new(PROGRAM);
        command.args(["run", "--log-format", "json", "--config"]).arg(&file);
        command.env("HATRACK_LOG", "info,hatrack_operator=debug").stdin(Stdio::null());
        command
    }

    /// Starts the operator. It is killed when the value is dropped.
    pub fn start(&self, folder: &Path) -> Program {
        Program::start(&mut self.command(folder))
    }

    /// Starts an operator that is killed when this process ends, for values in statics, which are never dropped.
    pub fn start_for_all(&self, folder: &Path) -> Program {
        let operator = self.command(folder);
        let mut command = Command::new("sh");
        command.args(["-c", "\"$@\" & read -r _; kill -9 $!", "sh"]).arg(operator.get_program());
        command.args(operator.get_args()).envs(operator.get_envs().filter_map(|(key, value)| Some((key, value?))));
        Program::start_with_stdin(&mut command)
    }
}

/// A unique number for file names.
fn next_number() -> u64 {
    use std::sync::atomic::{AtomicU64, Ordering};
    static TAKEN: AtomicU64 = AtomicU64::new(0);
    TAKEN.fetch_add(1, Ordering::Relaxed)
}
