//! What a run needs beside its devices.

use hatrack_api::hat::VolumeStatus;
use hatrack_api::resources::Resources;

use crate::explain::Lack;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RunDemand {
    pub resources: Resources,
    pub volume: Option<Volume>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Volume {
    pub status: VolumeStatus,
    /// The node that has it or is about to, if only one can at a time.
    pub holder: Option<String>,
}

impl Volume {
    pub fn lasting_lack(&self, node: &str) -> Option<Lack> {
        let is_elsewhere = self.status.nodes.as_ref().is_some_and(|nodes| !nodes.iter().any(|name| name == node));

        if self.status.missing { Some(Lack::Claim) } else { is_elsewhere.then_some(Lack::Volume) }
    }

    pub fn is_held_elsewhere(&self, node: &str) -> bool {
        self.holder.as_ref().is_some_and(|holder| holder != node)
    }
}
