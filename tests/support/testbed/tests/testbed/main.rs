//! The control plane that all other tests rely on, and the proxy in front of it.

mod binaries;
mod control_plane;
mod fault_proxy;
mod install;
mod private_planes;
mod sharing;
