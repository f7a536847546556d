//! Formats data for people.

pub mod age;
pub mod agents;
pub mod amount;
pub mod bindings;
pub mod changes;
pub mod cluster_view;
pub mod device;
pub mod devices;
pub mod hats;
pub mod health;
pub mod inventory;
pub mod last_known;
pub mod nodes;
pub mod ops;
pub mod order;
pub mod people;
pub mod phones;
pub mod proposals;
pub mod resources;
pub mod screen;
pub mod signals;
pub mod table;
pub mod tokens;
pub mod transitions;
pub mod tree;
pub mod wearer;
