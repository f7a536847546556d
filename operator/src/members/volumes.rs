//! Reads the claims that hats name as their volumes and data sets. There are few, so they are polled, which needs no permission to list all volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hatrack_api::hat::VolumeStatus;
use hatrack_api::run;
use hatrack_hats::World;
use hatrack_service::log::FailureLog;
use k8s_openapi::api::core::v1::{NodeSelector, PersistentVolume, PersistentVolumeClaim};
use kube::{Api, Client};
use tokio::time::Instant;

use super::member::Members;
use crate::api_error::{ApiError, Reason, with_timeout};
use crate::context::Context;
use crate::observe::Cache;

/// Time between two looks at a claim that may be bound at any moment.
const WHILE_UNBOUND: Duration = Duration::from_secs(2);

/// The same for any other.
const PERIOD: Duration = Duration::from_secs(30);

const PERMISSION_HINT: &str = "run `hatrack manifests runs | kubectl apply -f -` with this version";

/// What limits the nodes of a claim.
#[derive(Debug, Default)]
struct Claim {
    /// Without the name and the nodes.
    status: VolumeStatus,
    is_bound: bool,
    affinity: Option<NodeSelector>,
}

pub struct Volumes {
    client: Client,
    cache: Cache,
    timeout: Duration,
    /// What was read of each claim, if anything, and when it is read again.
    claims: BTreeMap<String, (Option<Claim>, Instant)>,
    failures: FailureLog,
}

impl Volumes {
    pub fn new(context: &Context) -> Self {
        Self {
            client: context.client.clone(),
            cache: context.cache.clone(),
            timeout: context.config.api.request_timeout.get(),
            claims: BTreeMap::new(),
            failures: FailureLog::default(),
        }
    }

    /// Reads the claims that are due, and tells the world where each can be mounted. Returns when the next is due. What cannot be read stays as
    /// it was known.
    pub async fn update(&mut self, world: &World, members: &Members) -> Option<Instant> {
        let runs = || world.hats().filter_map(|hat| hat.spec.run.as_ref());
        let datasets = runs().flat_map(|run| &run.datasets).map(|dataset| dataset.claim.as_str());
        let named: BTreeSet<&str> = runs().filter_map(|run| run.volume.as_deref()).chain(datasets).collect();
        self.claims.retain(|name, _| named.contains(name.as_str()));

        for name in named {
            if self.claims.get(name).is_none_or(|(_, due)| *due <= Instant::now()) {
                self.refresh(name).await;
            }
            if let Some((Some(claim), _)) = self.claims.get(name) {
                self.cache.update(|state| state.world.observe_volume(claim.status(name, members)));
            }
        }
        self.claims.values().map(|(_, due)| *due).min()
    }

    async fn refresh(&mut self, name: &str) {
        let known = self.claims.remove(name).and_then(|(claim, _)| claim);
        let (claim, pause) = match self.read(name).await {
            Ok(claim) => {
                self.failures.log_end("reading the volumes of hats again");
                let pause = if claim.is_bound { PERIOD } else { WHILE_UNBOUND };
                (Some(claim), pause)
            }
            Err(failure) => {
                let hint = (failure.reason() == Reason::Forbidden).then_some(PERMISSION_HINT).or(failure.hint());
                self.failures.log("failed to read the volume of a hat", &failure, hint);
                (known, PERIOD)
            }
        };

        self.claims.insert(name.to_owned(), (claim, Instant::now() + pause));
    }

    async fn read(&self, name: &str) -> Result<Claim, ApiError> {
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), run::NAMESPACE);
        let volumes: Api<PersistentVolume> = Api::all(self.client.clone());

        let claim = with_timeout(self.timeout, claims.get_opt(name)).await?;
        let volume = match claim.as_ref().and_then(|claim| claim.spec.as_ref()?.volume_name.as_ref()) {
            Some(name) => with_timeout(self.timeout, volumes.get_opt(name)).await?,
            None => None,
        };
        Ok(Claim::of(claim, volume))
    }
}

impl Claim {
    /// An unbound claim may end up on the node of its first run, so it is exclusive until then. After that, Kubernetes enforces the access mode
    /// only for a volume that it attaches, and not for a folder or NFS.
    fn of(claim: Option<PersistentVolumeClaim>, volume: Option<PersistentVolume>) -> Self {
        let mut status = VolumeStatus::default();
        let Some(claim) = claim.filter(|claim| claim.metadata.deletion_timestamp.is_none()) else {
            status.missing = true;
            return Self { status, ..Self::default() };
        };

        let volume = volume.and_then(|volume| volume.spec);
        let modes = volume.as_ref().map_or_else(|| claim.spec?.access_modes, |volume| volume.access_modes.clone());
        let has_mode = |end: &str| modes.iter().flatten().any(|mode| mode.ends_with(end));
        let is_attached = volume.as_ref().is_none_or(|it| it.csi.is_some() || it.iscsi.is_some() || it.fc.is_some());
        status.single_pod = has_mode("OncePod");
        status.exclusive = status.single_pod || (is_attached && !has_mode("Many"));

        Self { status, is_bound: volume.is_some(), affinity: volume.and_then(|volume| volume.node_affinity?.required) }
    }

    fn status(&self, name: &str, members: &Members) -> VolumeStatus {
        let matching = |affinity| members.iter().filter(move |(name, member)| member.matches(name, affinity));
        let nodes = self.affinity.as_ref().map(|affinity| matching(affinity).map(|(name, _)| name.clone()));

        let mut status = self.status.clone();
        name.clone_into(&mut status.claim);
        status.nodes =
            nodes.map(|names| names.filter(|name| hatrack_api::cluster_node::check_name(name).is_ok()).collect());
        status
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn only_an_unbound_or_attached_volume_for_one_node_is_exclusive() {
        let is_exclusive = |mode: &str, source: Option<(&str, Value)>| {
            let spec = json!({"accessModes": [mode]});
            let volume = source
                .map(|(kind, source)| from_value(json!({"spec": {"accessModes": [mode], kind: source}})).unwrap());
            Claim::of(Some(from_value(json!({"spec": spec})).unwrap()), volume).status.exclusive
        };
        let longhorn = || Some(("csi", json!({"driver": "driver.longhorn.io", "volumeHandle": "a"})));

        assert!(is_exclusive("ReadWriteOnce", None) && is_exclusive("ReadWriteOnce", longhorn()));
        assert!(!is_exclusive("ReadWriteMany", None) && !is_exclusive("ReadWriteMany", longhorn()));
        assert!(is_exclusive("ReadWriteOncePod", Some(("hostPath", json!({"path": "/"})))));
        assert!(!is_exclusive("ReadWriteOnce", Some(("nfs", json!({"server": "nas", "path": "/"})))));
    }
}
