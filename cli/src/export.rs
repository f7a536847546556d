//! The hats of a cluster, as `hatrack export` writes them and `hatrack diff` compares them.

use hatrack_api::{Hat, HatPolicy, HatPolicySpec};
use hatrack_compare::Export;
use serde_json::json;

use crate::cluster::Cluster;
use crate::cluster::kind::Kind;
use crate::{errors, starter};

pub async fn of_cluster(cluster: &Cluster) -> anyhow::Result<Export> {
    let (policy, stored) = match cluster {
        Cluster::Folder(folder) => {
            let stored = |(name, hat): (String, Result<Hat, _>)| {
                (name, hat.map(|hat| json!(hat)).map_err(|error| format!("{:#}", anyhow::Error::new(error))))
            };
            let stored: Vec<_> = folder.list_each()?.into_iter().map(stored).collect();
            (completed(cluster.policy().await?), stored)
        }
        Cluster::Kubernetes(kubernetes) => {
            let stored = kubernetes.stored_hats().await?.into_iter().map(|(name, hat)| (name, Ok(hat)));
            // A limit that cannot be read must not pass for its default.
            let written = kubernetes.stored_policy().await?.data;
            let spec = json!({"throttles": written["spec"]["throttles"], "sharing": written["spec"]["sharing"]});
            let status = written.get("status").map(|status| json!({"sharingByDefault": status["sharingByDefault"]}));
            let policy = serde_json::from_value(json!({"metadata": {}, "spec": spec, "status": status}));
            let policy = policy.map_err(|error| {
                errors::CommandError::failed("the throttles of HatPolicy default cannot be read")
                    .with_hint("run `kubectl edit hatpolicy default`")
                    .caused_by(error)
            })?;
            (completed(policy), stored.collect())
        }
    };
    Ok(Export::of(stored, &policy))
}

/// The hats with which a cluster of this version begins.
pub fn of_first_hats() -> anyhow::Result<Export> {
    let stored = |hat: Hat| (hat.key(), Ok(json!(hat)));
    Ok(Export::of(starter::first_hats()?.into_iter().map(stored), &completed(starter::policy()?)))
}

/// The spec of a policy, with the default that is in its status.
fn completed(policy: HatPolicy) -> HatPolicySpec {
    HatPolicySpec { sharing: Some(policy.sharing()), ..policy.spec }
}
