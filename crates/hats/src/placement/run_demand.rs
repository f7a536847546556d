//! What a run needs beside its devices.

use hatrack_api::hat::VolumeStatus;
use hatrack_api::resources::Resources;
use jiff::Timestamp;

use crate::explain::Lack;
use crate::world::room::When;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RunDemand {
    pub resources: Resources,
    pub volume: Option<Volume>,
    pub datasets: Vec<Volume>,
}

impl RunDemand {
    /// Why a node can never mount what the run needs.
    pub fn lasting_lack(&self, node: &str) -> Option<Lack> {
        let is_elsewhere =
            |status: &VolumeStatus| status.nodes.as_ref().is_some_and(|nodes| !nodes.iter().any(|name| name == node));

        match self.volume.as_ref().map(|volume| &volume.status) {
            Some(status) if status.missing => Some(Lack::Claim),
            Some(status) if is_elsewhere(status) => Some(Lack::Volume),
            _ => self.datasets.iter().any(|it| it.status.missing || is_elsewhere(&it.status)).then_some(Lack::Dataset),
        }
    }

    /// The hat's volume and its data sets.
    pub fn volumes(&self) -> impl Iterator<Item = &Volume> {
        self.volume.iter().chain(&self.datasets)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Volume {
    pub status: VolumeStatus,
    /// If only one node can mount it at a time: each node with a run that has it, and the end of that run.
    pub holders: Vec<(String, Option<Timestamp>)>,
    /// The same for the reservations of other such runs, each with its start.
    pub reserved: Vec<(String, Timestamp)>,
}

impl Volume {
    /// Whether another run keeps it from a node at a time, for a run that would end at `ends`.
    pub fn is_taken(&self, node: &str, when: When, ends: Option<Timestamp>) -> bool {
        let excludes = |other: &str| self.status.single_pod || other != node;
        let mut holders = self.holders.iter().filter(|(other, _)| excludes(other));
        let mut reserved = self.reserved.iter().filter(|(other, _)| excludes(other));

        match when {
            When::Now => holders.next().is_some() || reserved.any(|(_, start)| ends.is_none_or(|ends| ends > *start)),
            When::At(time) => holders.any(|(_, end)| end.is_none_or(|end| end > time)) || reserved.next().is_some(),
            When::Idle => false,
        }
    }
}
