//! The registry and the runners of builds. `hatrack build --check` makes the same checks.

use hatrack_api::build::{GOLDEN, MAX_RUNNER_DAYS, RUNNER, Status, image};

use crate::check::{Check, Judge, Layer};
use crate::verdict::{Verdict, broken, some_of, unknown};

const DAY: i64 = 24 * 3600;

pub const LOOK_AT_REGISTRY: &str = "ask an administrator to look at `kubectl describe pods -n society-registry`";

pub const REBUILD: &str = "ask an administrator to look at `kubectl get jobs -n society-registry`, and to run \
    `kubectl create job golden-$(date +%s) --from cronjob/golden -n society-registry` if none is running";

pub const NO_RUNNER: &str = "the registry has no image for runners";

pub const BUILD: Check = Check::new(
    "builds.build",
    "On each member of Kubernetes and for each platform, a small build pulls an image, fetches `--url` in a step, and pushes",
    Judge::ClusterWork,
);

pub const PULL: Check =
    Check::new("builds.pull", "Each member of Kubernetes pulls the image of that build", Judge::NodeWork);

pub const LAYER: Layer = Layer {
    name: "builds",
    summary: "The registry and the runners of builds",
    checks: &[
        Check::new(
            "builds.registry",
            "The registry answers, and protects `golden/`",
            Judge::Cluster(|cluster| registry(cluster.registry.as_ref()?)),
        ),
        Check::new(
            "builds.runner",
            "The image of the runners is at most 14 days old",
            Judge::Cluster(|cluster| runner(cluster.registry.as_ref()?)),
        ),
        Check::new(
            "builds.left",
            "No runner has outlasted its build",
            Judge::Cluster(|cluster| left(cluster.registry.as_ref()?)),
        ),
        BUILD,
        PULL,
    ],
};

/// It pulls, runs a step and pushes an image that no machine has. The step fetches the argument `URL` if that is given.
pub fn dockerfile() -> String {
    format!(
        "FROM {} AS step\nARG URL\nRUN cat /proc/sys/kernel/random/uuid >/check && {{ [ -z \"$URL\" ] || wget -q -T 20 -O /dev/null \"$URL\"; }}\n\
         FROM scratch\nCOPY --from=step /check /\n",
        image(GOLDEN, RUNNER)
    )
}

pub fn away(why: &str) -> String {
    format!("the registry does not work: {why}")
}

pub fn registry(status: &Status) -> Verdict {
    match &status.registry {
        Ok(()) => Ok(format!("the registry answers, and refuses a push of an ordinary build to {GOLDEN}/")),
        Err(why) => broken(away(why), LOOK_AT_REGISTRY),
    }
}

pub fn runner(status: &Status) -> Verdict {
    let age = |seconds: i64| {
        let days = f64::from(i32::try_from(seconds / 60).unwrap_or(i32::MAX)) / 1440.0;
        format!("the runner's image is {days:.1} days old")
    };

    match &status.runner_age {
        Ok(None) => broken(NO_RUNNER, REBUILD),
        Ok(Some(seconds)) if *seconds > MAX_RUNNER_DAYS * DAY => {
            broken(format!("{}, and so above the limit of {MAX_RUNNER_DAYS}", age(*seconds)), REBUILD)
        }
        Ok(Some(seconds)) => Ok(age(*seconds)),
        Err(why) => unknown(format!("the age of the runner's image is unknown: {why}")),
    }
}

pub fn left(status: &Status) -> Verdict {
    match &status.left {
        Ok(pods) if pods.is_empty() => Ok("no runner was left".to_owned()),
        Ok(pods) => broken(
            format!("these runners were left: {}", some_of(pods)),
            "ask an administrator to look at `kubectl get pods -n society-builds -o wide` and \
            `kubectl logs -n society-system deployment/hatrack-builds`",
        ),
        Err(why) => unknown(format!("it is unknown whether a runner was left: {why}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::{failure, is_unknown};

    #[test]
    fn fourteen_days_pass_and_what_is_unknown_does_not() {
        let of = |runner_age| Status { registry: Ok(()), runner_age, left: Err(String::new()) };

        assert!(runner(&of(Ok(Some(14 * DAY)))).is_ok());
        assert!(failure(runner(&of(Ok(Some(14 * DAY + 1))))).contains("above the limit"));
        assert!(is_unknown(&runner(&of(Err(String::new())))));
        assert!(is_unknown(&left(&of(Ok(None)))));
    }
}
