//! Runs `hatrack` and records the output.

use std::fmt::Write;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use tempfile::TempDir;
use tokio::net::TcpSocket;

/// The time at which every session starts: 2026-02-03T12:00:00Z.
pub const START: Timestamp = Timestamp::constant(1_770_120_000, 0);

/// A temporary folder for commands, and the transcript of their output.
pub struct Session {
    folder: TempDir,
    environment: Vec<(String, String)>,
    transcript: String,
    /// The file that sets the clock of the commands, and its time.
    clock: Option<(TempDir, Timestamp)>,
}

impl Session {
    /// Starts with an empty folder, and without a cluster. The clock stands at [`START`].
    pub fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let clock = Some((tempfile::tempdir().unwrap(), START));
        let mut session = Self { folder, environment: Vec::new(), transcript: String::new(), clock };
        session.set_clock(START);
        session
    }

    /// Starts with the system's clock, which Kubernetes and `hatrack op` need.
    pub fn with_real_clock() -> Self {
        Self { clock: None, ..Self::new() }
    }

    /// Sets the clock, also of the commands that are running.
    pub fn set_clock(&mut self, time: Timestamp) -> &mut Self {
        let (folder, now) = self.clock.as_mut().unwrap();
        *now = time;
        // Renamed into place, so that no command starts with half of it.
        std::fs::write(folder.path().join("new"), time.to_string()).unwrap();
        std::fs::rename(folder.path().join("new"), folder.path().join("clock")).unwrap();
        self
    }

    /// Advances the clock by a duration such as `90s`, and notes that in the transcript.
    pub fn advance(&mut self, duration: &str) -> &mut Self {
        let time = self.clock.as_ref().unwrap().1 + duration.parse::<SignedDuration>().unwrap();
        self.set_clock(time).note(&format!("{duration} later"))
    }

    /// The working directory of the commands.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Sets an environment variable for the following commands.
    pub fn set(&mut self, name: &str, value: &str) -> &mut Self {
        self.environment.retain(|(known, _)| known != name);
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Links a fixture to `machine`.
    pub fn machine(&mut self, name: &str) -> &mut Self {
        // Leaked, because the expanded fixture must live as long as the session.
        let fixture = Box::leak(Box::new(hatrack_fixtures::machine(name).unwrap()));
        let link = self.folder().join("machine");
        _ = std::fs::remove_file(&link);
        std::os::unix::fs::symlink(fixture.path(), link).unwrap();
        self
    }

    /// Sets a kubeconfig without a CA certificate, whose server never answers.
    pub fn silent_api_server(&mut self) -> TcpListener {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let kubeconfig = json!({
            "clusters": [{"name": "a", "cluster": {"server": format!("https://{}", server.local_addr().unwrap())}}],
            "users": [{"name": "a", "user": {"token": "a"}}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "current-context": "a",
        });
        self.file("kubeconfig", &kubeconfig.to_string()).set("KUBECONFIG", "kubeconfig");
        server
    }

    pub fn file(&mut self, path: &str, content: &str) -> &mut Self {
        let path = self.folder().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
        self
    }

    /// Adds a comment to the transcript.
    pub fn note(&mut self, text: &str) -> &mut Self {
        for line in text.lines() {
            writeln!(self.transcript, "| {line}").unwrap();
        }
        self
    }

    /// Runs a command line. Arguments are separated by spaces.
    pub fn run(&mut self, line: &str) -> &mut Self {
        let output = self.command(line).output().unwrap();
        let set = self.environment.iter().map(|(name, value)| format!("{name}={value}"));
        let words: Vec<_> =
            set.chain(["hatrack".to_owned()]).chain(line.split_whitespace().map(str::to_owned)).collect();
        let typed = self.redacted(&words.join(" "));
        writeln!(self.transcript, "$ {typed}").unwrap();
        writeln!(self.transcript, "exit {}", output.status.code().unwrap()).unwrap();
        for (stream, bytes) in [("stdout", output.stdout), ("stderr", output.stderr)] {
            if !bytes.is_empty() {
                let text = self.redacted(&String::from_utf8(bytes).unwrap());
                write!(self.transcript, "--- {stream}\n{text}").unwrap();
            }
        }
        self.transcript.push('\n');
        self
    }

    /// The command that [`Session::run`] runs.
    pub fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_hatrack"));
        command
            .args(line.split_whitespace())
            .current_dir(self.folder())
            .env_clear()
            .env("HOME", self.folder())
            .env("TMPDIR", self.folder())
            .env("TZ", "UTC")
            .envs(self.clock.iter().map(|(folder, _)| ("HATRACK_CLOCK", folder.path().join("clock"))))
            .envs(self.environment.clone())
            .stdin(Stdio::null());
        command
    }

    pub fn transcript(&self) -> &str {
        self.transcript.trim_end()
    }

    /// Makes escape sequences visible, and replaces random names.
    fn redacted(&self, text: &str) -> String {
        let text = text.replace(&self.folder().display().to_string(), "[FOLDER]").replace('\u{1b}', "␛");
        let differing = [
            (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "[UUID]"),
            (r"hatrack-[A-Za-z0-9]{6}\b", "hatrack-[RANDOM]"),
        ];
        differing.iter().fold(text, |text, (pattern, name)| {
            let pattern = regex::RegexBuilder::new(pattern).multi_line(true).build().unwrap();
            pattern.replace_all(&text, *name).into_owned()
        })
    }
}

/// An address at which no adb server listens while the socket exists. Commands that read this machine would ask its own adb server.
pub fn no_adb_server() -> (TcpSocket, String) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let option = format!("--adb-server {}", socket.local_addr().unwrap());
    (socket, option)
}

/// Compares the transcript of a session with a snapshot.
#[macro_export]
macro_rules! assert_golden {
    ($name:expr, $session:expr) => {
        insta::with_settings!({ omit_expression => true, prepend_module_to_snapshot => false, snapshot_path => "snapshots" }, {
            insta::assert_snapshot!($name, $session.transcript());
        });
    };
}
