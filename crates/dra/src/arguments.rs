//! Command line.

use std::path::PathBuf;

use clap::Parser;
use hatrack_service::log;

/// Gives the containers of runs the devices of their hats, and stops them when the hats end. It runs as root until SIGTERM. Exit status: 0
/// stopped, 2 error.
#[derive(Debug, Parser)]
#[command(name = "hatrack-dra", version)]
pub struct Arguments {
    /// Socket of the container runtime
    #[arg(long, value_name = "FILE", default_value = "/run/k3s/containerd/containerd.sock")]
    pub runtime: PathBuf,
    /// Root folder of the kubelet
    #[arg(long, value_name = "DIR", default_value = "/var/lib/kubelet")]
    pub kubelet: PathBuf,
    /// Folder in which the container runtime finds CDI files
    #[arg(long, value_name = "DIR", default_value = "/run/cdi")]
    pub cdi: PathBuf,
    /// `wear.folder` of the agent
    #[arg(long, value_name = "DIR", default_value = "/run/hatrack/hats")]
    pub hats: PathBuf,
    /// `wear.holds` of the agent; it must be empty after a reboot
    #[arg(long, value_name = "DIR", default_value = "/run/hatrack/holds")]
    pub holds: PathBuf,
    /// Folder that has the machine's `dev`
    #[arg(long, value_name = "DIR", default_value = "/")]
    pub root: PathBuf,
    #[command(flatten)]
    pub log: log::Options,
}

#[cfg(test)]
mod tests {
    #[test]
    fn commands_page_is_current() {
        hatrack_reference::commands::check::<super::Arguments>();
    }
}
