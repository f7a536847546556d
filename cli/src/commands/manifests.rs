//! `hatrack manifests`.

use std::collections::BTreeSet;
use std::path::Path;

use crate::args::{Component, Manifests};
use crate::exit::Exit;
use crate::manifests;
use crate::output::Printer;

pub fn run(options: &Manifests, printer: &Printer) -> anyhow::Result<Exit> {
    let mut objects = Vec::new();
    for component in options.components.iter().collect::<BTreeSet<_>>() {
        for object in manifests::objects(Path::new(path(*component)))? {
            if !objects.contains(&object) {
                objects.push(object);
            }
        }
    }
    let mut text = concat!("# Written by `hatrack manifests`, version ", env!("CARGO_PKG_VERSION"), ".\n").to_owned();
    for object in &objects {
        text.push_str("---\n");
        text.push_str(&serde_saphyr::to_string(object)?);
    }
    printer.data(&text)?;
    Ok(Exit::Success)
}

/// The file or folder below `k8s/`.
fn path(component: Component) -> &'static str {
    match component {
        Component::Core => "",
        Component::Namespace => "namespace.yaml",
        Component::Crds => "crds",
        Component::Limits => "hats/policy.yaml",
        Component::Policies => "policies",
        Component::Rbac => "rbac",
        Component::Hats => "hats",
        Component::Operator => "operator",
        Component::Agents => "agents",
        Component::AgentsCrds => "agents/crds",
        Component::AgentsPolicies => "agents/policies",
        Component::AgentsRbac => "agents/rbac",
        Component::AgentsWorkloads => "agents/workloads",
        Component::Runs => "runs",
        Component::Builds => "builds",
        Component::Peers => "peers",
        Component::Gatekeeper => "policies/gatekeeper",
    }
}
