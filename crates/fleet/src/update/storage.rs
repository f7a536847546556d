//! Longhorn's volumes, and whether they can spare a machine.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde_json::Value;

use crate::cluster::{Cluster, Members, text_at};

const ALLOW_DRAIN: &str = r#"kubectl -n longhorn-system patch settings.longhorn.io node-drain-policy --type merge -p '{"value": "allow-if-replica-is-stopped"}'"#;

/// Without Longhorn it is empty.
#[derive(Debug, Clone, Default)]
pub struct Storage {
    /// Those that have a disk for volumes.
    pub machines: BTreeSet<String>,
    pub volumes: BTreeMap<String, Volume>,
    /// Whether `node-drain-policy` blocks the drain of a machine with the last replica of a volume.
    pub blocks_last_replica: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Volume {
    /// Longhorn rebuilds only attached volumes.
    pub is_attached: bool,
    /// Whether Longhorn finds no place for one of its replicas.
    pub lacks_room: bool,
    pub wanted: usize,
    pub replicas: Vec<Replica>,
}

#[derive(Debug, Clone)]
pub struct Replica {
    pub machine: String,
    pub state: ReplicaState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaState {
    /// It was never used, or is being rebuilt.
    Empty,
    Healthy,
    Failed,
}

impl Volume {
    fn of(volume: &DynamicObject, replicas: &[DynamicObject]) -> Self {
        let replica = |replica: &DynamicObject| Replica {
            machine: text_at(replica, "/spec/nodeID").to_owned(),
            state: match (text_at(replica, "/spec/healthyAt"), text_at(replica, "/spec/failedAt")) {
                ("", "") => ReplicaState::Empty,
                (_, "") => ReplicaState::Healthy,
                _ => ReplicaState::Failed,
            },
        };
        let name = volume.name_any();
        let mut conditions = volume.data.pointer("/status/conditions").and_then(Value::as_array).into_iter().flatten();
        let wanted = volume.data.pointer("/spec/numberOfReplicas").and_then(Value::as_u64);
        Self {
            is_attached: text_at(volume, "/status/state") != "detached",
            lacks_room: conditions.any(|it| it["type"] == "Scheduled" && it["status"] == "False"),
            wanted: wanted.and_then(|wanted| wanted.try_into().ok()).unwrap_or(usize::MAX),
            replicas: replicas.iter().filter(|it| text_at(it, "/spec/volumeName") == name).map(replica).collect(),
        }
    }

    fn healthy(&self) -> impl Iterator<Item = &String> {
        self.replicas.iter().filter(|it| it.state == ReplicaState::Healthy).map(|it| &it.machine)
    }
}

impl Storage {
    pub async fn read(cluster: &Cluster) -> Result<Self> {
        let all = |plural| cluster.objects("longhorn.io/v1beta2", plural, None);
        let (nodes, volumes, replicas, settings) =
            tokio::try_join!(all("nodes"), all("volumes"), all("replicas"), all("settings"))?;
        let has_disks = |node: &&DynamicObject| {
            node.data.pointer("/spec/disks").and_then(Value::as_object).is_some_and(|disks| !disks.is_empty())
        };
        let policy = settings.iter().find(|setting| setting.name_any() == "node-drain-policy");
        let policy = policy.map_or("", |setting| text_at(setting, "/value"));
        Ok(Self {
            machines: nodes.iter().filter(has_disks).map(DynamicObject::name_any).collect(),
            volumes: volumes.iter().map(|volume| (volume.name_any(), Volume::of(volume, &replicas))).collect(),
            // The other policies allow the drain, or move the replica away.
            blocks_last_replica: matches!(policy, "" | "block-if-contains-last-replica"),
        })
    }

    /// Fails with the first volume that needs the machine. `start` is the state before the update: a volume that had no room then need
    /// not become healthier than it was.
    pub fn can_spare(&self, machine: &str, drains: bool, start: &Self, members: &Members) -> Result<()> {
        for (name, volume) in &self.volumes {
            let here: Vec<_> = volume.replicas.iter().filter(|it| it.machine == machine).map(|it| it.state).collect();
            if here.is_empty() {
                continue;
            }
            let before = start.volumes.get(name).filter(|before| before.lacks_room);
            let wanted =
                before.map_or(usize::MAX, |it| it.healthy().count()).min(volume.wanted).min(self.machines.len());
            let healthy = volume.healthy().count();
            ensure!(
                !volume.is_attached || healthy >= wanted,
                "the volume {name} has {healthy} of {wanted} healthy replicas"
            );
            let takes_pods = |other: &String| members.get(other).is_none_or(|member| member.cordon.is_none());
            let is_last = here.iter().any(|state| *state != ReplicaState::Empty)
                && !volume.healthy().any(|other| other != machine && takes_pods(other));
            ensure!(
                !(drains && is_last && self.blocks_last_replica),
                "the volume {name} has no healthy replica on another uncordoned machine, so Longhorn's node-drain-policy blocks the drain; \
                 to stop the volume meanwhile, run `{ALLOW_DRAIN}`"
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::ReplicaState::{Empty, Failed, Healthy};
    use super::*;
    use crate::cluster::{Cordon, Member};

    /// A volume that wants two replicas, and has these on the machines a, b and so on.
    fn storage(states: &[ReplicaState], change: fn(&mut Volume)) -> Storage {
        let replicas: Vec<_> =
            ('a'..).zip(states).map(|(machine, &state)| Replica { machine: machine.into(), state }).collect();
        let machines = replicas.iter().map(|it| it.machine.clone()).collect();
        let mut volume = Volume { is_attached: true, lacks_room: false, wanted: 2, replicas };
        change(&mut volume);
        Storage { machines, volumes: [("data".into(), volume)].into(), blocks_last_replica: true }
    }

    fn verdict(now: &Storage, drains: bool, start: &Storage) -> String {
        now.can_spare("a", drains, start, &Members::new()).err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn only_a_volume_that_can_get_healthier_is_awaited() {
        let (healthy, degraded) = (storage(&[Healthy, Healthy], |_| {}), "the volume data has 1 of 2 healthy replicas");
        let full = storage(&[Healthy, Failed], |it| it.lacks_room = true);
        assert_eq!(verdict(&healthy, true, &healthy), "");
        assert_eq!(verdict(&storage(&[Healthy, Empty], |_| {}), false, &healthy), degraded);
        assert_eq!(verdict(&full, false, &healthy), degraded);
        assert_eq!(verdict(&full, false, &full), "");
        assert_eq!(verdict(&storage(&[Healthy], |_| {}), false, &Storage::default()), "");
        assert_eq!(verdict(&storage(&[Failed, Healthy], |it| it.is_attached = false), true, &healthy), "");
        assert_eq!(verdict(&storage(&[Empty, Empty], |it| it.is_attached = false), true, &healthy), "");
        assert_eq!(verdict(&storage(&[Healthy, Healthy, Empty], |it| _ = it.replicas.remove(0)), true, &healthy), "");
    }

    #[test]
    fn drain_that_longhorn_would_block_is_not_begun() {
        let last = storage(&[Healthy], |it| it.is_attached = false);
        assert!(verdict(&last, true, &last).contains("node-drain-policy blocks the drain; to stop the volume"));
        assert_eq!(verdict(&Storage { blocks_last_replica: false, ..last.clone() }, true, &last), "");
        let pair = storage(&[Healthy, Healthy], |_| {});
        let cordoned = [("b".into(), Member { cordon: Some(Cordon::OfPerson), ..Member::default() })].into();
        assert!(pair.can_spare("a", true, &pair, &cordoned).is_err());
    }
}
