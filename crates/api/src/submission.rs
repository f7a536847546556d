//! The part of a submitted run that says where it belongs. [`batch`](crate::batch) has what that means for its binding.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::patterns;

/// Most runs in an array.
pub const MAX_ARRAY: u32 = 1000;

/// Highest index in an array.
pub const MAX_INDEX: u32 = 999_999;

/// Most times that a run is queued again.
pub const MAX_REQUEUE: u32 = 100;

/// Most machines of a multi-node job.
pub const MAX_NODES: u32 = 64;

/// Pattern of the id of a submission or of a run.
const ID: &str = "^[0-9a-f]{32}$";

/// How a run belongs to a submission, and to earlier runs.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[x_kube(validation = Rule::new("!has(self.attempt) || (has(self.requeue) && self.attempt <= self.requeue)")
    .message("attempt is at most requeue"))]
#[x_kube(validation = Rule::new("!has(self.multiNode) || !self.multiNode || \
    (has(self.member.index) && has(self.member.count) && self.member.index < self.member.count)")
    .message("a rank of a multi-node job has a member.index below its member.count"))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Batch {
    /// The submission, and the place of this run in it.
    pub member: Member,

    /// Whether the runs of the submission are the ranks of one job. They then start together, each on another node, reach each other, and have
    /// one outcome. The hat's `run.maxNodes` limits their number.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub multi_node: bool,

    /// Runs of the same wearer that have to succeed first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub after: Vec<Member>,

    /// Files of an ended run of the same wearer, with which the working folder begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Source>,

    /// How often the run is queued again, with its working folder, when its term ends or its machine is drained.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(max = MAX_REQUEUE))]
    pub requeue: u32,

    /// How often the run has been queued again when this binding is worn.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(max = MAX_REQUEUE))]
    pub attempt: u32,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// A run of a submission, or all of them.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq, Hash)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Member {
    /// Name of the submission.
    #[schemars(length(min = 1, max = 253), regex(pattern = patterns::NAME))]
    pub name: String,

    /// Tells submissions of the same name apart.
    #[schemars(length(max = 32), regex(pattern = ID))]
    pub id: String,

    /// The value of `HATRACK_ARRAY_INDEX`, or the rank. Absent if the submission is no array, or if all of its runs are meant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = MAX_INDEX))]
    pub index: Option<u32>,

    /// Number of runs in the array, or of ranks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = MAX_ARRAY))]
    pub count: Option<u32>,
}

impl Member {
    /// A submission, with the size of its array if it is one.
    pub fn new(name: String, id: String, count: Option<u32>) -> Self {
        Self { name, id, index: None, count }
    }

    /// `NAME`, or `NAME-INDEX` for one run of an array.
    pub fn full_name(&self) -> String {
        self.index.map_or_else(|| self.name.clone(), |index| format!("{}-{index}", self.name))
    }
}

/// A file or folder of an ended run.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Source {
    /// Name of the run.
    #[schemars(length(min = 1, max = 253), regex(pattern = patterns::NAME))]
    pub name: String,

    /// Id of the run, as `hatrack runs -o wide` shows it.
    #[schemars(length(max = 32), regex(pattern = ID))]
    pub id: String,

    /// A path below its working folder. Empty for all of that.
    #[schemars(length(max = 256))]
    pub path: String,
}

impl Source {
    /// A path of the run with this name and id.
    pub fn new(name: String, id: String, path: String) -> Self {
        Self { name, id, path }
    }
}
