//! A small build on each member and for each platform. Each member then pulls an image of its own platform.

use std::collections::{BTreeMap, BTreeSet};
use std::{fmt, fs};

use futures::future::join_all;
use hatrack_api::build::{self, CHECK_TAG};
use hatrack_checks::facts::{Cluster, Node};
use hatrack_checks::layers::builds::{self, BUILD, PULL};
use hatrack_checks::layers::images::lacks_image;
use hatrack_checks::layers::runs::INTERNET;
use hatrack_checks::object::Object;
use hatrack_checks::report::Finding;
use hatrack_checks::{Check, Gap, Known, NotPassed, Verdict, broken, not_applicable, unknown};
use serde_json::{Value, json};

use super::network::takes_pods;
use super::own_command::OwnCommand;
use super::sandbox::Sandbox;
use super::{Findings, Work};
use crate::options::Deep;

pub const CHECKS: [&Check; 2] = [&BUILD, &PULL];

/// The default of `hatrack build`.
const HAT: &str = "builder";

/// The architectures that builds have.
const ARCHITECTURES: [&str; 2] = ["amd64", "arm64"];

/// Without a right to read Nodes, `hatrack build` chooses both.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Place<'a> {
    architecture: Option<&'a str>,
    node: Option<&'a str>,
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.architecture.zip(self.node) {
            Some((architecture, node)) => write!(formatter, "for {architecture} on {node}"),
            None => formatter.write_str("for the usual platform"),
        }
    }
}

/// The image of each build, or why there is none.
type Images<'a> = BTreeMap<Place<'a>, Result<String, NotPassed>>;

pub async fn run(work: &Work<'_>, deep: &Deep) -> Findings {
    let mut findings = Findings::default();
    if !CHECKS.iter().any(|check| work.wants(check)) {
        return findings;
    }

    let built = build_all(work, deep).await;
    let pulled = match &built {
        Ok(images) if work.wants(&PULL) => {
            let pull_all = async |sandbox: &Sandbox<'_>| {
                let nodes = work.machines.iter().map(|name| Node::new(name, work.cluster));
                join_all(nodes.enumerate().map(|(index, node)| pull(sandbox, node, images, index))).await
            };
            work.in_sandbox(deep, pull_all).await
        }
        Ok(_) => not_applicable("you have not selected it"),
        Err(gap) => Err(gap.clone()),
    };

    let pulled = pulled.unwrap_or_else(|gap| vec![Err(gap.into()); work.machines.len()]);
    for (machine, verdict) in work.machines.iter().zip(pulled) {
        findings.add(machine, &PULL, verdict);
    }
    let verdict = built.map_err(Into::into).and_then(|images| judge(images, url(work, deep).is_some()));
    findings.cluster.push(Finding::of(&BUILD, verdict));
    findings
}

/// A failure says more than a build that has not started.
fn judge(images: Images<'_>, fetches: bool) -> Verdict {
    let architectures: BTreeSet<&str> = images.keys().filter_map(|place| place.architecture).collect();
    let nodes: BTreeSet<&str> = images.keys().filter_map(|place| place.node).collect();
    let places = match Vec::from_iter(nodes).join(", ") {
        nodes if nodes.is_empty() => Place::default().to_string(),
        nodes => format!("for {} on {nodes}", Vec::from_iter(architectures).join(" and ")),
    };
    let worst = images.into_values().filter_map(Result::err).min_by_key(|it| matches!(it, NotPassed::Gap(_)));

    let without = if fetches { "" } else { ", without fetching a page" };
    worst.map_or_else(|| Ok(format!("it has worked {places}{without}")), Err)
}

fn url<'a>(work: &Work<'_>, deep: &'a Deep) -> Option<&'a str> {
    (!work.examination.options.selection.skips(INTERNET.name)).then_some(&deep.url)
}

fn architecture(member: &Value) -> &str {
    member.text("/metadata/labels/kubernetes.io~1arch")
}

async fn build_all<'a>(work: &Work<'a>, deep: &Deep) -> Known<Images<'a>> {
    let status = work.cluster.registry.as_ref().map_err(Clone::clone)?;
    if work.examination.options.selection.skips(BUILD.name) {
        return Err(Gap::LeftOut("it needs the build that you have skipped".to_owned()));
    }
    if [builds::registry, builds::runner, builds::left].iter().any(|judge| judge(status).is_err()) {
        return unknown("an earlier check of this layer has not passed");
    }

    let mut images = Images::new();
    for place in places(work.cluster, work.machines)? {
        images.insert(place, build_one(work, deep, place).await);
    }
    Ok(images)
}

/// Each platform of the examined machines, on each of them that can have a runner. That tolerates no taint. If none can, another member builds.
fn places<'a>(cluster: &'a Cluster, machines: &[&str]) -> Known<BTreeSet<Place<'a>>> {
    let members = match &cluster.nodes {
        Err(Gap::LeftOut(_)) => return Ok([Place::default()].into()),
        members => members.as_ref().map_err(Clone::clone)?,
    };

    let members = || members.iter().filter(|member| ARCHITECTURES.contains(&architecture(member)));
    let is_examined = |member: &&Value| machines.contains(&member.name());
    let wanted: BTreeSet<&str> = members().filter(is_examined).map(architecture).collect();
    if wanted.is_empty() {
        return not_applicable("none of these machines runs images of builds");
    }

    let takes_runner = |member: &&Value| {
        let node = Node::new(member.name(), cluster);
        takes_pods(&node).is_ok() && !node.is_tainted()
    };
    let mut builders: Vec<&Value> = members().filter(takes_runner).filter(is_examined).collect();
    if builders.is_empty() {
        builders.extend(members().find(takes_runner));
    }

    let on =
        |member: &'a Value| wanted.iter().map(move |it| Place { architecture: Some(it), node: Some(member.name()) });
    let places: BTreeSet<Place<'a>> = builders.into_iter().flat_map(on).collect();
    if places.is_empty() { unknown("no member takes pods") } else { Ok(places) }
}

/// Returns the image, with its digest.
async fn build_one(work: &Work<'_>, deep: &Deep, place: Place<'_>) -> Result<String, NotPassed> {
    let folder = tempfile::tempdir()
        .and_then(|folder| fs::write(folder.path().join("Dockerfile"), builds::dockerfile()).map(|()| folder))
        .map_err(|error| Gap::Unknown(format!("cannot write a Dockerfile in TMPDIR: {error}")))?;
    let path = folder.path().to_string_lossy();
    let platform = place.architecture.map(|name| format!("--platform=linux/{name}"));
    let options: Vec<String> = platform.into_iter().chain(place.node.map(|node| format!("--node={node}"))).collect();
    let argument = format!("--build-arg=URL={}", url(work, deep).unwrap_or_default());

    work.note(&format!("making a small build {place}"));
    let mut words = vec!["build", "--hat", HAT, "--tag", CHECK_TAG, "--no-cache", &argument, &path];
    words.extend(options.iter().map(String::as_str));
    let is_own = |binding: &Value| binding["spec"]["run"]["build"]["tags"][0] == CHECK_TAG;
    let ended = OwnCommand::new(work, deep).wear(&words, &[], is_own, async |_| ()).await?;

    if ended.output.has_succeeded() {
        return Ok(format!("{}@{}", build::image(HAT, CHECK_TAG), ended.output.stdout.trim()));
    }
    if let Some((_, error)) = ended.output.stderr.lines().find_map(|line| line.split_once(" wget: ")) {
        return broken(
            format!("a step of a build {place} cannot fetch {}: {error}", deep.url),
            "check the way out of the cluster; a private address needs a NetworkPolicy in `society-builds`. `--skip runs.internet` fetches no page",
        );
    }
    match ended.binding {
        Some(_) => {
            let command = [&["hatrack build --check".to_owned()], options.as_slice()].concat().join(" ");
            broken(
                format!("a build {place} fails: {}", ended.complaint),
                format!("run `{command}` to see all its output"),
            )
        }
        None => unknown(ended.complaint),
    }
}

/// The image has no program, so its container fails after the pull.
async fn pull(sandbox: &Sandbox<'_>, node: Node<'_>, images: &Images<'_>, index: usize) -> Verdict {
    takes_pods(&node)?;
    let image = image_for(node.member()?, images)?;

    let mut pod = sandbox.pod(&format!("pull-{index}"), Some(node.name), &[]);
    pod["spec"]["containers"][0]["image"] = json!(image);
    pod["spec"]["containers"][0]["command"] = json!(["/check"]);
    let has_image = |pod: &Value| !pod.text("/status/containerStatuses/0/imageID").is_empty();
    let pod = sandbox.start(&pod, has_image).await?;

    if has_image(&pod) {
        return Ok("it has pulled it".to_owned());
    }
    let trouble = sandbox.trouble(&pod).await?;
    if !lacks_image(&pod) {
        return unknown(format!("no pod starts there: {trouble}"));
    }
    broken(
        format!("it cannot pull from the cluster's registry: {trouble}"),
        "update the machine, so that it knows the address of the registry; without NixOS, see docs/build.md of hatrack",
    )
}

fn image_for<'a>(member: &'a Value, images: &'a Images<'a>) -> Known<&'a String> {
    let own = images.iter().filter(|(place, _)| place.architecture == Some(architecture(member)));

    match own.map(|(_, built)| built).min_by_key(|built| built.is_err()) {
        Some(Ok(image)) => Ok(image),
        Some(Err(NotPassed::Gap(gap))) => Err(gap.clone()),
        Some(Err(NotPassed::Broken { problem, .. })) => unknown(format!("the build has failed: {problem}")),
        None => not_applicable("no machine of its platform takes builds"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(architecture: &'static str, node: &'static str) -> Place<'static> {
        Place { architecture: Some(architecture), node: Some(node) }
    }

    fn member(name: &str, architecture: &str, taints: &Value) -> Value {
        let status = json!({"conditions": [{"type": "Ready", "status": "True"}]});

        json!({"metadata": {"name": name, "labels": {"kubernetes.io/arch": architecture}}, "spec": {"taints": taints}, "status": status})
    }

    #[test]
    fn each_member_that_takes_runners_builds_for_each_platform() {
        let tainted = json!([{"key": "own", "effect": "NoSchedule"}]);
        let members =
            vec![member("a", "amd64", &json!([])), member("b", "amd64", &json!([])), member("c", "arm64", &tainted)];
        let cluster = Cluster { nodes: Ok(members), ..Cluster::of_machines(Ok(vec![]), &Gap::Unknown(String::new())) };

        let all = [place("amd64", "a"), place("amd64", "b"), place("arm64", "a"), place("arm64", "b")];
        assert_eq!(places(&cluster, &["a", "b", "c"]), Ok(all.into()));
        assert_eq!(places(&cluster, &["b"]), Ok([place("amd64", "b")].into()));
        assert_eq!(places(&cluster, &["c"]), Ok([place("arm64", "a")].into()));
    }

    #[test]
    fn a_build_that_fails_costs_no_other_its_pull() {
        let images = |of_a: Result<String, NotPassed>| {
            let of_b = (place("amd64", "b"), Ok("image".to_owned()));
            Images::from([(place("amd64", "a"), of_a.clone()), (place("arm64", "a"), of_a), of_b])
        };
        let failed = images(broken("no room", "wait"));

        assert_eq!(image_for(&member("a", "amd64", &json!([])), &failed).unwrap(), "image");
        assert_eq!(image_for(&member("c", "arm64", &json!([])), &failed), unknown("the build has failed: no room"));
        assert_eq!(judge(failed, true), broken("no room", "wait"));
        assert_eq!(
            judge(images(Ok(String::new())), false).unwrap(),
            "it has worked for amd64 and arm64 on a, b, without fetching a page"
        );
    }
}
