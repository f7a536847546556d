//! Commands as a person types them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use hatrack_testbed::soon;
use tokio::process::Command;

/// A shell with a home folder, whose `bin` is first on its path, and without the variables of whoever runs the tests.
#[derive(Debug, Clone)]
pub struct Shell {
    home: PathBuf,
    pub(crate) variables: BTreeMap<&'static str, OsString>,
}

/// What a command did.
#[derive(Debug)]
pub struct Output {
    pub code: Option<i32>,
    /// Standard output.
    pub data: String,
    /// Standard error.
    pub messages: String,
}

impl Shell {
    pub fn new(home: &Path) -> Self {
        std::fs::create_dir_all(home.join("bin")).unwrap();
        let path = format!("{}/bin:{}", home.display(), std::env::var("PATH").unwrap());
        Self { home: home.to_owned(), variables: [("HOME", home.into()), ("PATH", path.into())].into() }
    }

    /// The same shell with one more variable.
    #[must_use]
    pub fn with(&self, name: &'static str, value: impl Into<OsString>) -> Self {
        let mut shell = self.clone();
        shell.variables.insert(name, value.into());
        shell
    }

    /// A command that has not started yet.
    pub fn command(&self, line: &str) -> std::process::Command {
        let mut bash = std::process::Command::new("bash");
        bash.args(["-e", "-o", "pipefail", "-c", line]).env_clear().envs(&self.variables);
        bash.current_dir(&self.home).stdin(Stdio::null());
        bash
    }

    /// Runs a command, however it ends.
    pub async fn run(&self, line: &str) -> Output {
        let output = soon(line, Command::from(self.command(line)).kill_on_drop(true).output()).await.unwrap();
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        Output { code: output.status.code(), data: text(&output.stdout), messages: text(&output.stderr) }
    }

    /// Runs a command that has to succeed, and returns its data.
    pub async fn ok(&self, line: &str) -> String {
        self.assert_output(line, 0, "").await
    }

    /// Runs a command that has to end with this code and print these words, and returns its data.
    pub async fn assert_output(&self, line: &str, code: i32, words: &str) -> String {
        let output = self.run(line).await;
        let has_words = output.data.contains(words) || output.messages.contains(words);
        assert!(output.code == Some(code) && has_words, "`{line}`: expected {code} and `{words}`: {output:#?}");
        output.data.trim_end().to_owned()
    }

    /// Puts a script on the path.
    pub async fn script(&self, name: &str, text: &str) {
        self.with("text", format!("#!/bin/sh\n{text}"))
            .ok(&format!("cat >bin/{name} <<<\"$text\"; chmod +x bin/{name}"))
            .await;
    }

    /// Repeats a command until it succeeds.
    pub async fn until(&self, line: &str) {
        until(line, async || self.run(line).await.code == Some(0)).await;
    }
}

/// Waits for something that has no event.
pub async fn until(what: &str, is_so: impl AsyncFn() -> bool) {
    let polled = async {
        while !is_so().await {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    soon(what, polled).await;
}

/// All commands under a heading of `docs/playbooks.md`.
pub fn playbook<const N: usize>(heading: &str) -> [String; N] {
    let page = std::fs::read_to_string(Path::new(crate::REPOSITORY).join("docs/playbooks.md")).unwrap();
    let section = page.split("\n## ").find(|section| section.lines().next() == Some(heading)).unwrap();
    let commands = section.lines().filter_map(|line| line.trim_start().strip_prefix("$ "));
    commands.map(str::to_owned).collect::<Vec<_>>().try_into().unwrap()
}
