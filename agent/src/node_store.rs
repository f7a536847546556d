//! This machine's own ClusterNode, as last read from the API server.
//!
//! ```text
//!   list + watch (reflector) ──┐
//!                              ├──> NodeStore: the newest version wins ──> publish, lease, observe, wear, serve
//!   responses to our writes ───┘
//! ```
//!
//! The watch can deliver an older version after the response to a write. Versions are compared, so that the older one
//! is not mistaken for somebody else's change. Versions are comparable within the history of one API server only: after
//! a restore from a backup, the reflector resets the store.

pub mod reflector;

use std::sync::Arc;

use hatrack_api::{ClusterNode, GROUP, VERSION};
use tokio::sync::watch;

/// What is known of the ClusterNode.
#[derive(Debug, Clone, Default)]
pub enum CachedNode {
    /// Not read since the agent started.
    #[default]
    Unread,
    /// Every read since the agent started has failed.
    Unreadable,
    /// It does not exist.
    Absent {
        /// The resource version of the list or of the deletion.
        version: u64,
    },
    /// Its newest version.
    Present(Arc<ClusterNode>),
}

/// The newest version of the ClusterNode, shared by its readers and writers.
#[derive(Debug, Clone, Default)]
pub struct NodeStore(watch::Sender<CachedNode>);

impl NodeStore {
    /// A receiver of every newer version.
    pub fn subscribe(&self) -> watch::Receiver<CachedNode> {
        self.0.subscribe()
    }

    /// The newest version.
    pub fn get(&self) -> CachedNode {
        self.0.borrow().clone()
    }

    /// Stores a version unless a newer one is known.
    pub fn update(&self, node: ClusterNode) {
        let version = resource_version(&node);
        self.0.send_if_modified(|cached| {
            let is_newer = cached.version().is_none_or(|known| version > known);
            if is_newer {
                *cached = CachedNode::Present(Arc::new(node));
            }
            is_newer
        });
    }

    /// Stores that the ClusterNode did not exist at this version. Readers wake only if it existed before.
    pub fn set_absent(&self, version: u64) {
        self.0.send_if_modified(|cached| {
            let is_newer = cached.version().is_none_or(|known| version > known);
            let existed = !matches!(cached, CachedNode::Absent { .. });
            if is_newer {
                *cached = CachedNode::Absent { version };
            }
            is_newer && existed
        });
    }

    /// Replaces whatever is known, even by an older version.
    fn reset(&self, node: Option<ClusterNode>, version: u64) {
        self.0.send_replace(match node {
            Some(node) => CachedNode::Present(Arc::new(node)),
            None => CachedNode::Absent { version },
        });
    }

    fn set_unreadable(&self) {
        self.0.send_if_modified(|cached| {
            let is_first = matches!(cached, CachedNode::Unread);
            if is_first {
                *cached = CachedNode::Unreadable;
            }
            is_first
        });
    }
}

impl CachedNode {
    fn version(&self) -> Option<u64> {
        match self {
            Self::Unread | Self::Unreadable => None,
            Self::Absent { version } => Some(*version),
            Self::Present(node) => Some(resource_version(node)),
        }
    }
}

/// Resource versions of one resource type are comparable as numbers (KEP-5504). Anything else counts as the oldest
/// version.
fn resource_version(node: &ClusterNode) -> u64 {
    parse_version(node.metadata.resource_version.as_deref())
}

fn parse_version(version: Option<&str>) -> u64 {
    version.and_then(|version| version.parse().ok()).unwrap_or_default()
}

/// API path of a ClusterNode.
pub fn path(name: &str) -> String {
    format!("/apis/{GROUP}/{VERSION}/clusternodes/{name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(version: &str) -> ClusterNode {
        let object = serde_json::json!({
            "apiVersion": "society.zeta.io/v1alpha1", "kind": "ClusterNode",
            "metadata": {"name": "a", "resourceVersion": version}, "spec": {"class": "worker"},
        });
        serde_json::from_value(object).unwrap()
    }

    fn summary(store: &NodeStore) -> String {
        match store.get() {
            CachedNode::Unread => "unread".to_owned(),
            CachedNode::Unreadable => "unreadable".to_owned(),
            CachedNode::Absent { version } => format!("absent at {version}"),
            CachedNode::Present(node) => format!("present at {}", resource_version(&node)),
        }
    }

    #[test]
    fn older_version_does_not_replace_a_newer_one() {
        let store = NodeStore::default();
        store.set_unreadable();
        assert_eq!(summary(&store), "unreadable");
        store.set_absent(5);
        store.set_unreadable();
        assert_eq!(summary(&store), "absent at 5");
        store.update(node("9"));
        store.update(node("8"));
        store.set_absent(7);
        assert_eq!(summary(&store), "present at 9");
        store.update(node("10"));
        assert_eq!(summary(&store), "present at 10");
        store.set_absent(11);
        assert_eq!(summary(&store), "absent at 11");
    }

    #[test]
    fn reset_accepts_an_older_version() {
        let store = NodeStore::default();
        store.update(node("9"));
        let mut watched = store.subscribe();
        watched.mark_unchanged();
        store.reset(Some(node("5")), 6);
        assert!(watched.has_changed().unwrap());
        assert_eq!(summary(&store), "present at 5");
        store.update(node("7"));
        store.reset(None, 3);
        assert_eq!(summary(&store), "absent at 3");
    }

    #[test]
    fn repeated_absence_wakes_no_reader() {
        let store = NodeStore::default();
        let mut watched = store.subscribe();
        store.set_absent(5);
        assert!(watched.has_changed().unwrap());
        watched.mark_unchanged();
        store.set_absent(6);
        assert!(!watched.has_changed().unwrap());
        assert_eq!(summary(&store), "absent at 6");
    }
}
