//! The validation modes. A finding is a line `KIND: TEXT`; what a check cannot find out is one too.

mod contract;
mod ledger;
pub mod machine;

use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use anyhow::Result;
use hatrack_ops::config::Config;
use hatrack_ops::policy::Policy;
use hatrack_service::untrusted::clean;

use crate::arguments::{Check, Mode};
use crate::results::CheckResult;
use crate::settings;

pub async fn run(file: &Path, Check { record, mode }: &Check) -> Result<ExitCode> {
    let findings = findings(file, mode).await;
    // Printed first: the finding may be that the disk is full.
    for finding in findings.iter().flatten() {
        writeln!(io::stdout(), "{}", clean(finding))?;
    }
    if *record {
        let count = findings.as_ref().ok().and_then(|findings| findings.len().try_into().ok());
        let result = CheckResult { time: jiff::Timestamp::now().as_second(), findings: count };
        result.write(&settings::read::<Config>(file)?.apply.checks, mode.name())?;
    }
    if !findings?.is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    _ = writeln!(io::stderr(), "ok: found nothing wrong with the {}", mode.name());
    Ok(ExitCode::SUCCESS)
}

async fn findings(file: &Path, mode: &Mode) -> Result<Vec<String>> {
    let config = || settings::read::<Config>(file);
    match mode {
        Mode::Contract => Ok(contract::check(&config()?).await),
        Mode::Policy { file } => policy(&config()?, file.as_deref()),
        Mode::Ledger { clone: Some(clone) } => ledger::check_clone(clone).await,
        Mode::Ledger { clone: None } => ledger::check(&config()?).await,
        Mode::Machine => Ok(machine::check(&config()?).await),
    }
}

fn policy(config: &Config, file: Option<&Path>) -> Result<Vec<String>> {
    let mut mistakes = config.validate();
    if let Some(file) = file.or(config.keeper.as_ref().map(|keeper| keeper.policy.as_path())) {
        let policy: Policy = settings::read(file)?;
        mistakes.extend(policy.validate(config).into_iter().chain(policy.unmatched(config)));
    }
    Ok(mistakes.iter().map(|mistake| format!("mistake: {mistake}")).collect())
}

/// The findings of a part of a check, or its error as a finding of this kind.
fn or_error(kind: &str, part: Result<Vec<String>>) -> Vec<String> {
    part.unwrap_or_else(|error| vec![format!("{kind}: {error:#}")])
}
