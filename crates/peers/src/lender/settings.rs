//! The options of `hatrack peer serve`.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use http::uri::Authority;

pub struct Settings {
    /// Folder for the host key and the files of sshd.
    pub state: PathBuf,
    /// Where peers reach this machine.
    pub address: Authority,
    pub listen: Vec<SocketAddr>,
    pub profile: Option<String>,
    /// The addresses of nodes, in place of those that they report.
    pub node_addresses: BTreeMap<String, IpAddr>,
    /// How long a waiting request keeps its place while its borrower is away.
    pub grace: Duration,
}
