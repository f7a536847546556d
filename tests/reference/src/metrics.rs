//! `metrics.md`: the metrics of the programs.

use std::fmt::Debug;

use crate::markdown::{code, sentence, table};
use crate::page::Page;

/// Each program with metrics, and where it serves them.
const PROGRAMS: [(&str, &str); 4] = [
    (
        "hatrack-agent",
        "The address is `listen` of [agent.toml](configuration.md#agenttoml). [Metrics of devices](../metrics.md) says what each driver offers.",
    ),
    ("hatrack-operator", "The address is `listen` of [operator.toml](configuration.md#operatortoml)."),
    (
        "hatrack-operator tokens",
        "The token service of the [registry](../build.md) serves them at port 5001 of its pod.",
    ),
    (
        "hatrack-keeper",
        "`hatrack-keeper apply` serves them. The address is `listen` of [ops.toml](configuration.md#opstoml-apply).",
    ),
];

const INTRODUCTION: &str =
    "Each program serves `/metrics` in OpenMetrics 1.0. A metric with labels is absent while it has no sample.";

/// `text` is the encoded `registry`, with a sample of each metric.
pub fn check(program: &str, registry: &impl Debug, text: &str) {
    let place = PROGRAMS.iter().find(|(name, _)| *name == program).map_or("", |(_, place)| place);
    Page::new("metrics.md", "the registries of the programs", "Metrics", INTRODUCTION).check_sections(
        &PROGRAMS.map(|(name, _)| name),
        &[(program, format!("{place}\n\n{}", render(registry, text)))],
    );
}

pub fn render(registry: &impl Debug, text: &str) -> String {
    let families: Vec<&str> = text.split("# HELP ").skip(1).collect();
    // The encoder leaves out a metric without samples, and only `Debug` lists what a registry has.
    let registry = format!("{registry:?}");
    let registered: Vec<_> =
        registry.split("Descriptor { name: \"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    let mut unseen = families.iter().peekable();
    let mut is_next = |name: &str| unseen.next_if(|family| family.split(' ').next().unwrap().contains(name)).is_some();
    let missing: Vec<_> = registered.iter().filter(|name| !is_next(name)).collect();
    assert!(registered.len() == families.len(), "give each metric a sample in this test; without one: {missing:?}");
    let mut rows: Vec<_> = families.into_iter().map(row).collect();
    rows.sort();
    table(["metric", "type", "labels", "description"], &rows)
}

fn row(family: &str) -> [String; 4] {
    let (name, help) = family.lines().next().and_then(|line| line.split_once(' ')).unwrap();
    assert!(help.contains(' '), "{name} needs a help text");
    let kind = family.lines().find_map(|line| line.strip_prefix("# TYPE ")?.rsplit(' ').next()).unwrap();
    let sample = family.lines().skip(1).find(|line| !line.starts_with('#')).unwrap();
    let labels = sample.split_once('{').map_or("", |(_, labels)| labels);
    let labels: Vec<_> = labels.split("\",").filter_map(|label| Some(code(label.split_once('=')?.0))).collect();
    let suffix = if kind == "counter" { "_total" } else { "" };
    [code(&format!("{name}{suffix}")), kind.to_owned(), labels.join(", "), sentence(help)]
}
