//! `hatrack cosign`.

use std::cell::Cell;

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::Cosignature;
use hatrack_api::run::Run;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::args::Cosign;
use crate::clock;
use crate::cluster::{Cluster, missing_binding};
use crate::exit::Exit;
use crate::identity;
use crate::output::{Printer, style};
use crate::view::{runs, wearer};

pub async fn run(options: &Cosign, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let me = identity::of(&cluster, &options.identity).await?.spiffe_id;
    let namespace = options.binding.namespace.as_deref().unwrap_or_else(|| cluster.namespace());
    let signed_at = Some(Time(clock::now()));
    let has_signed = Cell::new(false);
    let sign = |binding: &HatBinding| {
        identity::must_not_be_wearer(&me, binding, "co-sign")?;
        has_signed.set(binding.spec.cosigned_by.iter().any(|entry| entry.spiffe_id == me));
        if has_signed.get() {
            return Ok(None);
        }
        let mut spec = binding.spec.clone();
        let entry = Cosignature {
            spiffe_id: me.clone(),
            signed_at: signed_at.clone(),
            attestation: options.attestation.clone(),
            format: binding.spec.run.as_ref().and_then(Run::signature_format),
        };
        spec.cosigned_by.push(entry);
        Ok(Some(spec))
    };
    let signed = cluster.update_binding(namespace, &options.binding.name, sign).await;
    let signed = missing_binding::explained(signed, &cluster, namespace).await?;
    cluster.schedule()?;
    let wearer = wearer::short(&signed.spec.wearer.spiffe_id);
    let (me, hat, count) = (wearer::short(&me), &signed.spec.hat, signed.spec.cosigned_by.len());
    let noun = if count == 1 { "co-signer" } else { "co-signers" };
    let done = if has_signed.get() { "has already co-signed" } else { "has co-signed" };
    printer.ok(&format!("{me} {done} the request of {wearer} for {hat} ({count} {noun})"));
    for line in signed.spec.run.iter().flat_map(runs::lines) {
        printer.labelled(style::HINT, "run:", &line);
    }
    Ok(Exit::Success)
}
