//! `spec.run` of a request. What the hat would never admit is refused here.

use hatrack_api::run::{Run, RunLimits, Variable};

use crate::args;
use crate::errors::CommandError;
use crate::view::runs;

/// The run without its files.
pub fn of(options: &args::Run, hat: &str, limits: &RunLimits) -> Result<Run, CommandError> {
    let images = || format!("use `--image` with one of: {}", limits.images.join(", "));
    let image = match &options.image {
        Some(typed) => complete(typed, limits),
        None => limits
            .default_image()
            .ok_or_else(|| CommandError::refused(format!("the hat {hat} has no default image"), images()))?
            .to_owned(),
    };
    let run = Run {
        image,
        size: options.size.clone().or_else(|| Some(limits.sizes.first()?.name.clone())).unwrap_or_default(),
        command: options.command.clone(),
        build: None,
        env: last_values(&options.env),
        files: None,
        output: options.output.as_ref().map(|path| path.display().to_string()),
        ports: options.port.iter().map(|forward| forward.remote.into()).collect(),
        terminal: options.tty,
    };
    let Err(reason) = limits.size_of(hat, &run) else { return Ok(run) };
    let hint =
        if limits.allows(&run.image) { format!("use `--size` with one of: {}", runs::sizes(limits)) } else { images() };
    Err(CommandError::refused(reason, hint))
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
    let below = |entry: &String| Some(format!("{}/{typed}", entry.rsplit_once('/')?.0));
    let completed = limits.images.iter().filter_map(below).find(|image| limits.allows(image));
    completed.filter(|_| !has_registry && !limits.allows(typed)).unwrap_or_else(|| typed.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_short_name_is_completed() {
        let images = ["example.org/base/torch:2", "example.org/ml/*", "python:*"].map(String::from).to_vec();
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
