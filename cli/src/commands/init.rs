//! `hatrack init`: creates a cluster in a folder, or runs `hatrack-init`, which needs age and sops.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use hatrack_api::HatPolicy;
use hatrack_api::hat_policy::{NAME, throttle};
use kube::ResourceExt;

use crate::args::Init;
use crate::cluster::folder::Folder;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::hints::cluster_option;
use crate::output::Printer;
use crate::starter;

const PROGRAM: &str = "hatrack-init";

pub fn run(options: &Init, printer: &Printer) -> anyhow::Result<Exit> {
    let domain = options.trust_domain.as_deref();
    if let Some(folder) = &options.cluster {
        return create(folder, domain, printer);
    }
    let mut command = Command::new(PROGRAM);
    if let Some(domain) = domain {
        command.arg("--trust-domain").arg(domain);
    }
    let error = command.exec();
    let hint = "in the repository of your cluster, run `nix run .#init`, or enter `nix develop` first; \
        run `hatrack init --cluster DIR` to create a cluster in a folder without Nix";
    Err(CommandError::failed(format!("failed to start `{PROGRAM}`")).caused_by(error).with_hint(hint).into())
}

/// Creates the default policy and the built-in hats. Existing files are kept.
fn create(path: &Path, domain: Option<&str>, printer: &Printer) -> anyhow::Result<Exit> {
    let folder = Folder::at(path);
    let mut policy = starter::policy()?;
    if let Some(domain) = domain {
        policy.spec.trust_domain = Some(domain.to_owned());
    }
    let mut objects = vec![(format!("hatpolicy/{NAME}"), folder.add(policy)?)];
    for hat in starter::first_hats()? {
        objects.push((format!("hat/{}", hat.name_any()), folder.add(hat)?));
    }
    let (created, kept): (Vec<_>, Vec<_>) = objects.into_iter().partition(|(_, is_new)| *is_new);
    let names = |objects: Vec<(String, bool)>| objects.into_iter().map(|(name, _)| name).collect::<Vec<_>>().join(", ");
    let place = path.display();
    if !created.is_empty() {
        printer.ok(&format!("created in `{place}`: {}", names(created)));
    }
    if !kept.is_empty() {
        printer.ok(&format!("already in `{place}`, and unchanged: {}", names(kept)));
    }
    if let Some(known) = domain.and_then(|domain| other_domain(&folder, domain).transpose()) {
        let file = folder.file_of::<HatPolicy>(None, NAME);
        printer.no(&format!("the trust domain in `{}` is {}", file.display(), known?));
        return Ok(Exit::No);
    }
    let option = cluster_option(Some(path));
    printer.hint(&format!(
        "run `hatrack register{option}` to register this machine, and \
         `hatrack wear observer{option} --as-service-account default/ada` to request a hat"
    ));
    Ok(Exit::Success)
}

/// The trust domain of the existing policy, if it differs from `domain`.
fn other_domain(folder: &Folder, domain: &str) -> anyhow::Result<Option<String>> {
    let policy = folder.get::<HatPolicy>(None, NAME)?;
    let known = policy.and_then(|policy| policy.spec.trust_domain).unwrap_or_else(|| throttle::TRUST_DOMAIN.to_owned());
    Ok((known != domain).then_some(known))
}
