//! A program that a person watches and types into.

use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, Command};

/// For the next output. Machines may be emulated on a busy host.
const PATIENCE: Duration = Duration::from_mins(10);

/// It is killed with its value.
pub struct Run {
    process: Child,
    output: Receiver,
    said: String,
}

impl Run {
    /// Starts a program. Standard output and standard error are read as one.
    pub fn start(mut command: Command) -> Self {
        let (output, writer) = std::io::pipe().unwrap();
        command.stdin(Stdio::piped()).stdout(writer.try_clone().unwrap()).stderr(writer).kill_on_drop(true);
        Self {
            process: command.spawn().unwrap(),
            output: Receiver::from_owned_fd(output.into()).unwrap(),
            said: String::new(),
        }
    }

    #[expect(clippy::print_stdout, reason = "a failed test shows what the person saw")]
    async fn read(&mut self) -> bool {
        let mut bytes = Vec::with_capacity(4096);
        tokio::time::timeout(PATIENCE, self.output.read_buf(&mut bytes)).await.unwrap().unwrap();
        let text = String::from_utf8_lossy(&bytes);
        print!("{text}");
        self.said.push_str(&text);
        !bytes.is_empty()
    }

    /// Waits until it has printed this.
    pub async fn says(&mut self, text: &str) {
        while !self.said.contains(text) {
            assert!(self.read().await, "it ended without `{text}`:\n{}", self.said);
        }
    }

    pub async fn types(&mut self, line: &str) {
        self.process.stdin.as_mut().unwrap().write_all(format!("{line}\n").as_bytes()).await.unwrap();
    }

    /// Ctrl-C.
    pub fn interrupt(&self) {
        kill(Pid::from_raw(self.pid().cast_signed()), Signal::SIGINT).unwrap();
    }

    /// Kills it, and waits for that.
    pub async fn kill(mut self) {
        self.process.kill().await.unwrap();
    }

    pub fn pid(&self) -> u32 {
        self.process.id().unwrap()
    }

    /// Closes its input, and checks its exit status and that it has printed `text`. Returns all that it has printed.
    pub async fn ends(mut self, status: i32, text: &str) -> String {
        self.process.stdin.take();
        while self.read().await {}
        self.says(text).await;
        assert_eq!(self.process.wait().await.unwrap().code(), Some(status), "{}", self.said);
        self.said
    }
}
