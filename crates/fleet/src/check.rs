//! `nix run .#check`: evaluates each host in a process of its own, and reports all that fail.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use futures::{StreamExt as _, stream};
use hatrack_service::error::reason;

use crate::flake::{self, Evaluations};
use crate::process::within;
use crate::release;
use crate::terminal::{count, say};

/// For one host. Nix may have to download the inputs.
const PATIENCE: Duration = Duration::from_mins(30);

/// The derivation of the system, which checks all assertions. The value is the release of NixOS.
const SYSTEM: &str = "host: builtins.seq host.config.system.build.toplevel.drvPath host.config.system.nixos.release";

/// Evaluate the hosts of the flake, one by one
///
/// It finds misspelt options, missing secrets and contradictions between hosts. It builds nothing, and needs no cluster.
#[derive(clap::Args)]
pub struct Options {
    /// The hosts to check [default: all]
    names: Vec<String>,
    #[command(flatten)]
    evaluations: Evaluations,
}

/// What Nix has made of one host.
struct Verdict {
    /// Only a host that evaluates has one.
    release: Option<String>,
    /// Its warnings and its error.
    messages: String,
}

impl Verdict {
    /// Without the trace before an error, which differs from host to host.
    fn gist(&self) -> &str {
        self.messages.rsplit("error:").next().unwrap_or_default()
    }
}

pub async fn run(reference: &str, options: &Options) -> Result<ExitCode> {
    // Only the names: a mistake in one host can make the facts of all unreadable.
    let mut names = flake::attributes(reference).await?;
    flake::check_names(&options.names, &names.iter().map(String::as_str).collect::<Vec<_>>())?;
    names.retain(|name| options.names.is_empty() || options.names.contains(name));
    if names.is_empty() {
        say(format!("The flake has no hosts yet: {}", flake::FIRST_HOST_HINT));
        return Ok(ExitCode::SUCCESS);
    }

    say(format!("Evaluating {}", count(names.len(), "host")));
    let mut verdicts = stream::iter(&names)
        .map(async |name| (name.as_str(), evaluate(reference, name).await))
        .buffered(options.evaluations.get());
    let mut shown = Vec::new();
    while let Some((name, verdict)) = verdicts.next().await {
        show(name, &verdict, &shown);
        shown.push((name, verdict));
    }
    release::warn(shown.iter().filter_map(|(_, verdict)| verdict.release.as_deref()));

    let failed: Vec<_> = shown.iter().filter(|(_, verdict)| verdict.release.is_none()).map(|(name, _)| *name).collect();
    if failed.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    say(format!("{} of {} failed: {}", failed.len(), count(names.len(), "host"), failed.join(", ")));
    Ok(ExitCode::FAILURE)
}

async fn evaluate(reference: &str, name: &str) -> Verdict {
    // Two processes that share the cache complain that it is busy.
    let mut nix = flake::nix_eval();
    nix.args(["--no-eval-cache", "--apply", SYSTEM, &format!("{reference}#nixosConfigurations.\"{name}\"")]);
    let output = match within(PATIENCE, async { Ok(nix.output().await?) }).await {
        Ok(output) => output,
        Err(error) => return Verdict { release: None, messages: format!("error: nix: {}", reason(&error)) },
    };

    let release = serde_json::from_slice(&output.stdout).ok().filter(|_| output.status.success());
    let said = String::from_utf8_lossy(&output.stderr);
    let messages = match output.status.code() {
        Some(_) => said.into_owned(),
        None => format!("{said}error: nix ended with {}: if memory ran out, pass --evaluations 1", output.status),
    };
    Verdict { release, messages }
}

/// A mistake in a module of all hosts is printed once.
fn show(name: &str, verdict: &Verdict, earlier: &[(&str, Verdict)]) {
    let (result, kind) = if verdict.release.is_some() { ("ok", "warnings") } else { ("failed", "error") };
    let is_alike = |other: &Verdict| !other.messages.is_empty() && other.gist() == verdict.gist();
    if let Some((first, _)) = earlier.iter().find(|(_, other)| is_alike(other)) {
        say(format!("{name}: {result}, with the same {kind} as {first}"));
        return;
    }

    say(format!("{name}: {result}"));
    for line in verdict.messages.lines() {
        say(format!("  {line}"));
    }
}
