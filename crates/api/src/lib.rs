//! The resource types of hatrack and their CustomResourceDefinitions. This crate does no I/O.
//!
//! `UPDATE_MANIFESTS=1 cargo test -p hatrack-api --test manifests` generates `k8s/crds/` from these types. `kubectl explain` shows the comments
//! on their fields.

#![warn(missing_docs)]

pub mod access;
pub mod agent;
mod authority;
pub mod batch;
pub mod build;
pub mod cluster_node;
pub mod crds;
pub mod enrollment;
pub mod environment;
pub mod hat;
pub mod hat_binding;
pub mod hat_policy;
pub mod hat_swap;
pub mod health;
pub mod memory;
mod patterns;
pub mod peer;
pub mod person;
pub mod pheromone;
pub mod proposal;
pub mod quantity;
pub mod rank;
pub mod resources;
pub mod run;
#[doc(hidden)]
pub mod run_phones;
pub mod share;
mod submission;
pub mod umwelt;

pub use agent::Agent;
pub use cluster_node::{ClusterNode, ClusterNodeSpec, ClusterNodeStatus};
pub use hat::{Hat, HatSpec, HatStatus};
pub use hat_binding::{HatBinding, HatBindingSpec, HatBindingStatus};
pub use hat_policy::{HatPolicy, HatPolicySpec, HatPolicyStatus};
pub use hat_swap::{HatSwap, HatSwapSpec};
pub use memory::Memory;
pub use pheromone::Pheromone;
pub use proposal::Proposal;
pub use umwelt::Umwelt;

/// API group of the resources, and domain of the labels.
pub const GROUP: &str = "society.zeta.io";

/// API version of the resources.
pub const VERSION: &str = "v1alpha1";

/// Namespace of Leases and HatSwaps.
pub const SYSTEM_NAMESPACE: &str = "society-system";

/// Name of the Lease in [`SYSTEM_NAMESPACE`] that shows which operator leads, and so whether one runs.
pub const LEADER_LEASE: &str = "hatrack.operator";

/// Label of a ClusterNode with its class.
pub const CLASS_LABEL: &str = "society.zeta.io/class";

/// Label of HatSwaps and roles with the name of their hat.
pub const HAT_LABEL: &str = "society.zeta.io/hat";

/// User name of a node's client certificate: this prefix and the name of the ClusterNode.
pub const NODE_USER_PREFIX: &str = "society:node:";

/// Group of all client certificates of nodes.
pub const NODE_GROUP: &str = "society:nodes";
