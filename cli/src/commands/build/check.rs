//! Asks the token service how the registry stands: before each build, and for `hatrack build --check`.

use std::fs;

use anyhow::Context as _;
use hatrack_api::build::{self, Build, GOLDEN, MAX_RUNNER_DAYS, RUNNER, Status};
use hatrack_api::run::Kind;

use super::context::Context;
use crate::args;
use crate::cluster::Cluster;
use crate::cluster::kubernetes::Kubernetes;
use crate::commands::run::kubernetes;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::output::Printer;
use crate::view::runs;

const DAY: i64 = 24 * 3600;

const LOOK_AT_REGISTRY: &str = "ask an administrator to look at `kubectl describe pods -n society-registry`";

const REBUILD: &str = "ask an administrator to look at `kubectl get jobs -n society-registry`, and to run \
    `kubectl create job golden-$(date +%s) --from cronjob/golden -n society-registry` if none is running";

const NO_RUNNER: &str = "the registry has no image for runners";

/// A check, with the words for it.
enum Finding {
    Good(String),
    Bad(String, &'static str),
    Unknown(String),
}

/// Refuses a build that cannot work. One that may work goes on.
pub async fn before_build(kubernetes: &Kubernetes, image: &str, printer: &Printer) -> Result<(), CommandError> {
    match kubernetes.registry_status().await {
        Ok(Status { registry: Err(why), .. }) => Err(CommandError::refused(away(&why), LOOK_AT_REGISTRY)),
        Ok(Status { runner_age: Ok(None), .. }) if image == build::image(GOLDEN, RUNNER) => {
            Err(CommandError::refused(NO_RUNNER, REBUILD))
        }
        Ok(_) => Ok(()),
        Err(error) => {
            printer.note(&format!("going on without knowing how the registry stands: {:#}", anyhow::Error::new(error)));
            Ok(())
        }
    }
}

fn away(why: &str) -> String {
    format!("the registry does not work: {why}")
}

pub async fn run(options: &args::Build, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    super::peaks(&cluster).await?;
    let status = kubernetes(&cluster, Kind::Build)?.registry_status().await?;
    let findings = findings(&status);
    for finding in &findings {
        match finding {
            Finding::Good(text) => printer.ok(text),
            Finding::Bad(text, hint) => {
                printer.no(text);
                printer.hint(hint);
            }
            Finding::Unknown(text) => printer.note(text),
        }
    }
    if findings.iter().any(|finding| matches!(finding, Finding::Bad(..))) {
        return Ok(Exit::No);
    }
    if findings.iter().any(|finding| matches!(finding, Finding::Unknown(_))) {
        return Ok(Exit::Error);
    }
    // It pulls, runs a step and pushes.
    let steps = format!(
        "FROM {} AS step\nRUN echo works >/check\nFROM scratch\nCOPY --from=step /check /\n",
        build::image(GOLDEN, RUNNER)
    );
    let folder =
        tempfile::tempdir().and_then(|folder| fs::write(folder.path().join("Dockerfile"), steps).map(|()| folder));
    let context = Context::pack(folder.context("failed to write a Dockerfile in TMPDIR")?.path(), None, printer)?;
    let build = Build { tags: vec!["hatrack-check:latest".to_owned()], no_cache: true, ..Build::default() };
    Ok(super::make(&cluster, options, &context, build, printer).await?.err().unwrap_or(Exit::Success))
}

fn findings(status: &Status) -> [Finding; 3] {
    let registry = match &status.registry {
        Ok(()) => Finding::Good(format!("the registry answers, and refuses a push of an ordinary build to {GOLDEN}/")),
        Err(why) => Finding::Bad(away(why), LOOK_AT_REGISTRY),
    };
    let age = |seconds: i64| {
        format!(
            "the runner's image is {:.1} days old",
            f64::from(i32::try_from(seconds / 60).unwrap_or(i32::MAX)) / 1440.0
        )
    };
    let runner = match &status.runner_age {
        Ok(None) => Finding::Bad(NO_RUNNER.to_owned(), REBUILD),
        Ok(Some(seconds)) if *seconds > MAX_RUNNER_DAYS * DAY => {
            Finding::Bad(format!("{}, and so above the limit of {MAX_RUNNER_DAYS}", age(*seconds)), REBUILD)
        }
        Ok(Some(seconds)) => Finding::Good(age(*seconds)),
        Err(why) => Finding::Unknown(format!("the age of the runner's image is unknown: {why}")),
    };
    let left = match &status.left {
        Ok(pods) if pods.is_empty() => Finding::Good("no runner was left".to_owned()),
        Ok(pods) => Finding::Bad(
            format!("these runners were left: {}", runs::some(pods)),
            "ask an administrator to look at `kubectl get pods -n society-builds -o wide` and \
            `kubectl logs -n society-system deployment/hatrack-builds`",
        ),
        Err(why) => Finding::Unknown(format!("it is unknown whether a runner was left: {why}")),
    };
    [registry, runner, left]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fourteen_days_pass_and_what_is_unknown_does_not() {
        let of = |runner_age| findings(&Status { registry: Ok(()), runner_age, left: Err(String::new()) });
        assert!(matches!(of(Ok(Some(14 * DAY))), [Finding::Good(_), Finding::Good(_), Finding::Unknown(_)]));
        assert!(matches!(of(Ok(Some(14 * DAY + 1))), [_, Finding::Bad(..), _]));
        assert!(matches!(of(Err(String::new())), [_, Finding::Unknown(_), _]));
    }
}
