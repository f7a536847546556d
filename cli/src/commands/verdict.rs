//! `hatrack verdict`.

mod known;
mod report;
mod target;

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::{Verdict as Entry, VerdictAction};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use self::known::Known;
use self::target::Target;
use crate::args::Verdict;
use crate::clock;
use crate::cluster::{Cluster, missing_binding};
use crate::exit::Exit;
use crate::identity;
use crate::output::Printer;

pub async fn run(options: &Verdict, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let me = identity::of(&cluster, &options.identity).await?.spiffe_id;
    let action = options.action.0;

    let namespace = options.binding.namespace.as_deref().unwrap_or_else(|| cluster.namespace());
    let known = match Known::read(&cluster, namespace).await {
        // Only the report of a revocation needs it.
        Err(_) if action == VerdictAction::Revoke => Known::default(),
        known => known?,
    };

    let target = target::find(&cluster, &known, action, namespace, &options.binding.name).await?;
    let (namespace, name) = match &target {
        Target::Unknown => (namespace.to_owned(), options.binding.name.clone()),
        Target::Named(binding) | Target::Other(binding) | Target::Temporary(binding) => {
            (binding.namespace().unwrap_or_default(), binding.name_any())
        }
    };
    if matches!(target, Target::Other(_)) {
        printer.note(&format!(
            "{} is gone, so the wearer's binding {name} in {namespace} takes the verdict",
            options.binding.name
        ));
    }

    let now = clock::now().as_second();
    let judge = |binding: &HatBinding| {
        identity::must_not_be_wearer(&me, binding, "judge")?;
        let at = Time(Timestamp::from_second(known.second_for(action, binding, &me, now))?);

        let mut spec = binding.spec.clone();
        spec.verdicts.push(Entry { by: me.clone(), action, reason: options.reason.clone(), at });
        Ok(Some(spec))
    };
    let judged = cluster.update_binding(&namespace, &name, judge).await;
    if let Target::Temporary(temporary) = &target {
        // In a folder, this adds the finalizer, without which the verdict would go with its binding.
        cluster.schedule()?;
        cluster.release(temporary).await?;
    }
    let judged = missing_binding::explained(judged, &cluster, &namespace).await?;

    if let Some(own) = judged.spec.verdicts.iter().rfind(|verdict| verdict.by == me) {
        clock::sleep_until(own.at.0).await;
    }
    cluster.schedule()?;

    report::print(&cluster, options, &judged, &known, printer).await;
    Ok(Exit::Success)
}
