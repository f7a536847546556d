//! The repository of the ledger, by the program `git`. It has no work tree and no index that a crash could leave half written.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use hatrack_ops::validated::{Name, list};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;

pub const BRANCH: &str = "refs/heads/main";

const TIMEOUT: Duration = Duration::from_mins(5);

pub struct Repository<'a>(pub &'a Path);

impl Repository<'_> {
    async fn run(&self, arguments: &[&str], input: &str) -> Result<Vec<u8>> {
        let run = async {
            // Named outright, so that git does not take a repository around the folder for it.
            let folder = Some(self.0.join(".git")).filter(|folder| folder.exists());
            let mut git = Command::new("git");
            git.arg("--git-dir").arg(folder.as_deref().unwrap_or(self.0));
            git.args(["--no-replace-objects", "-c", "core.fsync=all", "-c", "gc.autoDetach=false"]).args(arguments);
            git.env("GIT_TERMINAL_PROMPT", "0").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
            let mut child = git.kill_on_drop(true).spawn()?;
            let mut stdin = child.stdin.take().context("it has no standard input")?;
            // If git does not read it all, its own words say why.
            let feed = async move { _ = stdin.write_all(input.as_bytes()).await };
            let output = timeout(TIMEOUT, async { tokio::join!(feed, child.wait_with_output()).1 }).await??;
            ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
            Ok(output.stdout)
        };
        run.await
            .with_context(|| format!("`git {}` failed in `{}`", arguments.first().unwrap_or(&""), self.0.display()))
    }

    async fn text(&self, arguments: &[&str]) -> Result<String> {
        Ok(String::from_utf8_lossy(&self.run(arguments, "").await?).into_owned())
    }

    /// The commit of the branch in a list of references. Patterns of git match other names too, such as `refs/heads/a/refs/heads/main`.
    async fn branch_in(&self, arguments: &[&str]) -> Result<Option<String>> {
        let rows = self.text(arguments).await?;
        let branch = rows.lines().filter_map(|row| row.split_once('\t')).find(|(_, name)| *name == BRANCH);
        Ok(branch.map(|(commit, _)| commit.to_owned()))
    }

    pub async fn init(&self) -> Result<()> {
        self.text(&["init", "--quiet", "--bare", "--initial-branch=main"]).await.map(drop)
    }

    /// The newest commit; `None` before the first.
    pub async fn head(&self) -> Result<Option<String>> {
        self.branch_in(&["for-each-ref", "--format=%(objectname)%09%(refname)", BRANCH]).await
    }

    pub async fn remote_head(&self, remote: &str) -> Result<Option<String>> {
        self.branch_in(&["ls-remote", "--", remote, BRANCH]).await
    }

    pub async fn fetch(&self, remote: &str) -> Result<()> {
        self.text(&["fetch", "--quiet", "--", remote, &format!("{BRANCH}:{BRANCH}")]).await.map(drop)
    }

    /// Never by force: a remote with another history is evidence.
    pub async fn push(&self, remote: &str) -> Result<()> {
        self.text(&["push", "--quiet", "--", remote, &format!("{BRANCH}:{BRANCH}")]).await.map(drop)
    }

    /// The journals in a commit, by path.
    pub async fn journals(&self, commit: &str) -> Result<Vec<(String, Vec<u8>)>> {
        let mut journals = Vec::new();
        for path in self.text(&["ls-tree", "-r", "-z", "--name-only", "--full-tree", commit]).await?.split('\0') {
            if is_journal(path) {
                journals
                    .push((path.to_owned(), self.run(&["cat-file", "blob", &format!("{commit}:{path}")], "").await?));
            }
        }
        Ok(journals)
    }

    /// The commits up to `head`, the newest first, each with its time in seconds since 1970.
    pub async fn history(&self, head: &str) -> Result<Vec<(i64, String)>> {
        let text = self.text(&["rev-list", "--timestamp", head]).await?;
        text.lines()
            .filter_map(|line| line.split_once(' '))
            .map(|(time, commit)| Ok((time.parse()?, commit.to_owned())))
            .collect()
    }

    /// Each commit that removed or changed lines of a journal, with the path of the journal.
    pub async fn removals(&self, head: &str) -> Result<Vec<(String, String)>> {
        let (mut removals, mut commit) = (Vec::new(), "");
        let log = self.text(&["log", "--format=%H", "--numstat", "--no-renames", "-m", head, "--"]).await?;
        for line in log.lines().filter(|line| !line.is_empty()) {
            match line.split('\t').collect::<Vec<_>>()[..] {
                [_, removed, path] if removed != "0" && is_journal(path) => {
                    removals.push((commit.to_owned(), path.to_owned()));
                }
                [hash] => commit = hash,
                _ => {}
            }
        }
        Ok(removals)
    }

    /// Commits files (git-fast-import(1)). Their paths consist of checked names and hashes.
    pub async fn commit(&self, writer: &Name, files: &BTreeMap<String, String>) -> Result<()> {
        let message = format!("Record {}", list(files.keys().filter_map(|path| path.split('/').next())));
        let mut input = format!("commit {BRANCH}\ncommitter hatrack-ledger <ledger@{writer}> now\n");
        writeln!(input, "data {}\n{message}", message.len())?;
        if let Some(head) = self.head().await? {
            writeln!(input, "from {head}")?;
        }
        for (path, text) in files {
            writeln!(input, "M 100644 inline {path}\ndata {}\n{text}", text.len())?;
        }
        self.run(&["fast-import", "--quiet", "--done", "--date-format=now"], &(input + "done\n")).await.map(drop)
    }

    /// Packs the versions of the files, which have most of their lines in common.
    pub async fn pack(&self) -> Result<()> {
        self.text(&["gc", "--auto", "--quiet"]).await.map(drop)
    }
}

fn is_journal(path: &str) -> bool {
    Path::new(path).extension().is_some_and(|extension| extension == "jsonl")
}
