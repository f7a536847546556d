//! `check ledger`: the chains, the signatures, the history in git, and on the writer's machine the other copies.

use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use hatrack_ops::config::Config;
use hatrack_ops::ledger::Ledger;
use hatrack_ops::line::Entry;
use hatrack_ops::validated::list;
use hatrack_transport::nats::{Nats, Stream};
use hatrack_transport::{read_journal, socket};
use jiff::Timestamp;
use nix::unistd::Uid;

use super::or_error;
use crate::git::Repository;

/// Seconds that a line may take into the ledger, and a commit to the remote.
const LAG: u64 = 300;

pub async fn check_clone(folder: &Path) -> Result<Vec<String>> {
    Ok(content(&Repository(folder), &[]).await?.1)
}

pub async fn check(config: &Config) -> Result<Vec<String>> {
    let settings = crate::ledger::settings(config)?;
    let repository = Repository(&settings.repository);
    let (ledger, mut findings) = content(&repository, &settings.known_forks).await?;
    findings.extend(or_error("unknown", own_journal(config, &ledger).await));
    if config.nats.is_some() {
        findings.extend(or_error("unknown", Box::pin(other_journals(config, &ledger)).await));
    }
    if let Some(url) = &settings.remote {
        findings.extend(or_error("unknown", remote(&repository, url).await));
    }
    Ok(findings)
}

async fn head(repository: &Repository<'_>) -> Result<String> {
    repository.head().await?.with_context(|| format!("`{}` has no branch main", repository.0.display()))
}

async fn content(repository: &Repository<'_>, known_forks: &[String]) -> Result<(Ledger, Vec<String>)> {
    // The configuration of a repository can make git run commands.
    let folder = repository.0.display();
    ensure!(
        repository.0.metadata().with_context(|| format!("failed to open `{folder}`"))?.uid()
            == Uid::effective().as_raw(),
        "`{folder}` belongs to another user: check a clone of your own, or run `systemctl start hatrack-check-ledger`"
    );
    let (head, mut ledger, mut findings) = (head(repository).await?, Ledger::default(), Vec::new());
    for (path, bytes) in repository.journals(&head).await? {
        findings.extend(ledger.load(&path, &bytes).err().map(|corrupt| format!("changed: {path}: {corrupt}")));
    }
    for (commit, path) in repository.removals(&head).await? {
        findings.push(format!("changed: commit {commit:.12} has removed or rewritten lines of {path}"));
    }
    for path in ledger.forks().filter(|path| !known_forks.contains(path)) {
        findings.push(format!(
            "fork: {path} branches off another journal: if a disk was copied or restored, add it to hatrack.ops.ledger.knownForks"
        ));
    }
    _ = writeln!(
        io::stderr(),
        "read {} lines at commit {head:.12}; signers: {}",
        ledger.lines(),
        list(ledger.signers())
    );
    Ok((ledger, findings))
}

fn is_overdue(time: i64) -> bool {
    Timestamp::now().as_second().abs_diff(time) > LAG
}

async fn own_journal(config: &Config, ledger: &Ledger) -> Result<Vec<String>> {
    let journal = read_journal(0..usize::MAX, async |call| socket::call(&config.apply.socket, call).await).await?;
    let missing = journal.iter().position(|entry| !ledger.has(entry) && is_overdue(entry.line.time.as_second()));
    let describe = |index| {
        format!("behind: line {} of this machine's journal is missing: see `journalctl -u hatrack-ledger`", index + 1)
    };
    Ok(missing.map(describe).into_iter().collect())
}

/// Lines are chained, so the ledger has all lines of a journal if it has the last. The journal from before a reinstallation is not compared.
async fn other_journals(config: &Config, ledger: &Ledger) -> Result<Vec<String>> {
    let (nats, mut findings) = (Nats::connect(config).await?, Vec::new());
    for machine in nats.audited_machines().await? {
        let Some((_, line)) = nats.last(Stream::Audit, machine.as_str()).await? else { continue };
        match Entry::parse(&line) {
            Ok(entry) if ledger.has(&entry) || !is_overdue(entry.line.time.as_second()) => {}
            Ok(_) => findings.push(format!(
                "behind: the last line of {machine} in NATS is missing: see `journalctl -u hatrack-ledger`"
            )),
            Err(_) => findings.push(format!("unknown: the last message of {machine} in NATS is no line of a journal")),
        }
    }
    Ok(findings)
}

async fn remote(repository: &Repository<'_>, url: &str) -> Result<Vec<String>> {
    // In this order, because the writer commits before it pushes.
    let theirs = repository.remote_head(url).await?;
    let ours = repository.history(&head(repository).await?).await?;
    let unpushed: Vec<_> = ours.iter().take_while(|(_, commit)| Some(commit) != theirs.as_ref()).collect();
    Ok(match theirs {
        Some(theirs) if unpushed.len() == ours.len() => {
            vec![format!("changed: the remote is at commit {theirs:.12}, which this machine has not written")]
        }
        _ if unpushed.iter().any(|(time, _)| is_overdue(*time)) => {
            vec!["behind: the remote lacks commits: see `journalctl -u hatrack-ledger`".to_owned()]
        }
        _ => Vec::new(),
    })
}
