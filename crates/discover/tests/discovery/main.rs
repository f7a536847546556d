//! The collectors on described machines. The NVML probe has its own test program (`nvidia.rs`).

mod adb_client;
mod cards;
mod cdi;
mod changed;
mod compute;
mod farm;
mod findings;
mod gauges;
mod gpu_memory;
mod hosts;
mod kinds;
mod nodes;
mod parsers;
mod phones;
mod plugging;
mod power;
mod rig;
mod symptoms;
mod unconfigured;
mod untold;
