//! The store keeps the working folders and logs of runs on their nodes, and serves them to their wearers. It is not a stable interface.
//!
//! Nothing is copied when a run ends: its pod has written into a folder of the node from the start. A store runs on each node, and reads only
//! the records of runs from the API server.
//!
//! | module | content |
//! |---|---|
//! | [`record`], [`dependency`] | how a run stands and how it has ended; whether another may follow it |
//! | [`job`] | the one outcome of the ranks of a multi-node job |
//! | [`names`], [`id`] | the objects and folders that all parts agree on |
//! | [`wire`], [`path`] | requests and answers |
//! | [`client`], [`download`] | asks a store, and copies files from it |
//! | [`preparation`] | what the first container of a run puts into its folder |
//! | `server` | the store itself, for Linux |

mod body;
pub mod client;
pub mod dependency;
pub mod download;
pub mod id;
pub mod job;
pub mod names;
pub mod path;
pub mod preparation;
pub mod record;
#[cfg(target_os = "linux")]
pub mod server;
pub mod wire;
