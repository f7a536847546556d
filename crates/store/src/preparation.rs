//! What the controller of runs tells the container `files`, which fills the working folder before the command starts.

use hatrack_api::run::Files;
use serde::{Deserialize, Serialize};

use crate::id::Id;
use crate::names::StorePod;
use crate::path::WorkPath;
use crate::record::Record;

/// Its variables with the wearer's key, and with the name of its node.
pub const KEY_VARIABLE: &str = "HATRACK_KEY";
pub const NODE_VARIABLE: &str = "HATRACK_NODE";

/// Annotation of the pod with the addresses of the stores. The controller keeps it up to date, because a store has a new one after a reboot.
pub const STORES_ANNOTATION: &str = "society.zeta.io/stores";

/// The folder and the file in which the container finds that annotation.
pub const POD_FOLDER: &str = "/.hatrack/pod";
pub const STORES_FILE: &str = "stores";

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Preparation {
    pub owner: Id,
    pub run: Id,
    pub attempt: u32,
    /// The working folder of the attempt before. If it is found, nothing else is needed.
    pub resume: Option<Origin>,
    pub from: Option<Origin>,
    /// It is unpacked last.
    pub archive: Option<Files>,
    /// Whether the wearer sends the archive to stdin. Otherwise a store has it.
    pub by_stdin: bool,
    /// Mounted folders that every user must be able to write to.
    pub writable: Vec<String>,
    /// Seconds without progress after which it gives up.
    pub patience: u64,
}

/// Files of a run on some node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    pub name: String,
    pub run: Id,
    /// `None` if all stores have to be asked.
    pub node: Option<String>,
    /// Without `node`: one that has had the files, so its store has to be among those that answer.
    pub earlier_node: Option<String>,
    pub path: WorkPath,
}

impl Origin {
    pub fn of(record: &Record, path: WorkPath) -> Self {
        let Record { name, id, node, earlier_node, .. } = record.clone();

        Self { name, run: id, node, earlier_node, path }
    }
}

/// The value of [`STORES_ANNOTATION`]: `NODE=ADDRESS` for each store. The address of one that is down is empty.
pub fn addresses(stores: &[StorePod]) -> String {
    let entry = |store: &StorePod| format!("{}={}", store.node, store.address.as_deref().unwrap_or_default());

    stores.iter().map(entry).collect::<Vec<_>>().join(" ")
}

/// Each node and its address in such a value.
pub fn parse_addresses(text: &str) -> impl Iterator<Item = (&str, Option<std::net::IpAddr>)> {
    text.split_whitespace()
        .filter_map(|entry| entry.split_once('='))
        .map(|(node, address)| (node, address.parse().ok()))
}
