//! What the pods of runs and the stores do with the files of runs.

use std::path::PathBuf;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub enum RunFiles {
    /// Unpack the archive on stdin, and fail unless it is this one.
    Receive {
        sha256: String,
        bytes: u64,
        #[arg(long)]
        keep_modes: bool,
    },
    /// Send this folder or file to each connection.
    Serve { folder: PathBuf },
    /// Fill the working folder of a kept run, as this JSON says.
    Prepare { preparation: String },
    /// Be the adb server of a run with phones, as the variables of its container say.
    Phones,
    /// Be the store of a node.
    #[cfg(target_os = "linux")]
    Store(ServeStore),
}

#[cfg(target_os = "linux")]
#[derive(Debug, clap::Args)]
pub struct ServeStore {
    /// Where the store's folder of the node is mounted
    pub folder: PathBuf,

    /// Name of the node
    #[arg(long, env = "HATRACK_NODE")]
    pub node: String,

    /// Percentage of the disk that one wearer may fill
    #[arg(long, env = "HATRACK_STORE_SHARE", default_value_t = 50, value_parser = clap::value_parser!(u8).range(1..=100))]
    pub share: u8,

    /// Time between two measurements
    #[arg(long, env = "HATRACK_STORE_PERIOD", default_value = "30s", value_parser = super::values::duration_between("1s", "1h"))]
    pub period: std::time::Duration,

    #[command(flatten)]
    pub log: hatrack_service::log::Options,
}
