//! `spec.run` of a request. What the hat would never admit is refused here.

use std::collections::BTreeSet;

use hatrack_api::Hat;
use hatrack_api::run::{Run, RunLimits, Variable};
use kube::ResourceExt;

use crate::args::CommandOptions;
use crate::errors::CommandError;
use crate::view::runs;

/// The command with its image, size and variables, and the limits of its hat.
pub fn of<'a>(options: &CommandOptions, hat: &'a Hat) -> Result<(Run, &'a RunLimits), CommandError> {
    let name = hat.name_any();
    let limits = hat.spec.run.as_ref().filter(|limits| !limits.build).ok_or_else(|| no_runs(hat))?;

    let images = || format!("use `--image` with one of: {}", limits.images.join(", "));
    let image = match &options.image {
        Some(typed) => complete(typed, limits),
        None => limits
            .default_image()
            .ok_or_else(|| CommandError::refused(format!("the hat {name} has no default image"), images()))?
            .to_owned(),
    };
    let run = Run {
        image,
        size: options.size.clone().or_else(|| Some(limits.sizes.first()?.name.clone())).unwrap_or_default(),
        command: options.command.clone(),
        env: last_values(&options.env),
        secrets: options.secret.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect(),
        ..Run::default()
    };

    if let Some(both) = run.env.iter().find(|variable| run.secrets.contains(&variable.name)) {
        return Err(
            CommandError::failed(format!("`--env` and `--secret` both set {}", both.name)).with_hint("keep one")
        );
    }

    let Err(reason) = hat.spec.size_of(&name, &run) else { return Ok((run, limits)) };
    let hint = if limits.size_of(&name, &run).is_ok() {
        "ask an administrator to add it to run.wearerSecrets of the hat".to_owned()
    } else if limits.allows(&run.image) {
        format!("use `--size` with one of: {}", runs::sizes(limits))
    } else {
        images()
    };
    Err(CommandError::refused(reason, hint))
}

fn no_runs(hat: &Hat) -> CommandError {
    let name = hat.name_any();
    let hint = if hat.spec.has_tunnel() {
        format!(
            "`hatrack wear {name} -- COMMAND` brings its phones to a command on this computer; for runs, an administrator adds `run` to its spec"
        )
    } else if hat.spec.run.is_some() {
        format!("it is for builds: `hatrack build --hat {name} -t NAME`")
    } else {
        "ask an administrator to add `run`, with images and sizes, to its spec".to_owned()
    };
    CommandError::refused(format!("the hat {name} grants no runs"), hint)
}

/// Each variable once, by name.
pub fn last_values(variables: &[Variable]) -> Vec<Variable> {
    let mut variables: Vec<Variable> = variables.iter().rev().cloned().collect();
    variables.sort_by(|one, other| one.name.cmp(&other.name));
    variables.dedup_by(|one, other| one.name == other.name);
    variables
}

/// The image that the hat allows under a short name: `detect:3` for `example.org/ml/*` or `example.org/ml/detect:3`.
fn complete(typed: &str, limits: &RunLimits) -> String {
    let has_registry = typed.split_once('/').is_some_and(|(host, _)| host == "localhost" || host.contains(['.', ':']));
    let allowed_by = |entry: &String| {
        let image = format!("{}/{typed}", entry.rsplit_once('/')?.0);
        RunLimits { images: vec![entry.clone()], ..RunLimits::default() }.allows(&image).then_some(image)
    };

    let completed = limits.images.iter().find_map(allowed_by);
    completed.filter(|_| !has_registry && !limits.allows(typed)).unwrap_or_else(|| typed.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_short_name_is_completed() {
        let images = ["example.org/ml/a:1", "example.org/base/torch:2", "example.org/ml/*", "python:*"]
            .map(String::from)
            .to_vec();
        let limits = RunLimits { images, ..RunLimits::default() };
        for (typed, image) in [
            ("torch:2", "example.org/base/torch:2"),
            ("detect:3", "example.org/ml/detect:3"),
            ("python:3", "python:3"),
            ("example.com/detect:3", "example.com/detect:3"),
        ] {
            assert_eq!(complete(typed, &limits), image);
        }
    }
}
