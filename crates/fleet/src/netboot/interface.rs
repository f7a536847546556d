//! The network interface on the cable of the machines.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Context as _, Result};
use hatrack_service::error::refusal;

const HINT: &str = "netboot needs a Linux computer on the same cable as the machines";

pub struct Interface {
    pub name: String,
    pub address: Ipv4Addr,
    pub mask: Ipv4Addr,
}

impl Interface {
    pub fn find(name: &str) -> Result<Self> {
        check_cable(Path::new("/"), name)?;
        let all = nix::ifaddrs::getifaddrs().context("cannot list the network interfaces")?.filter_map(|found| {
            let (address, mask) = (found.address?.as_sockaddr_in()?.ip(), found.netmask?.as_sockaddr_in()?.ip());
            Some(Self { name: found.interface_name, address, mask })
        });
        let (named, others): (Vec<_>, Vec<_>) = all.partition(|interface| interface.name == name);
        named.into_iter().next().ok_or_else(|| {
            let others: Vec<_> = others.iter().map(|it| format!("{} ({})", it.name, it.address)).collect();
            refusal(
                format!("there is no interface {name} with an IPv4 address"),
                format!("this computer has {}", others.join(", ")),
            )
        })
    }
}

/// The broadcasts of a firmware pass neither the NAT of WSL nor most access points.
fn check_cable(root: &Path, name: &str) -> Result<()> {
    if std::fs::read_to_string(root.join("proc/sys/kernel/osrelease"))
        .is_ok_and(|it| it.to_lowercase().contains("microsoft"))
    {
        return Err(refusal("this is WSL", HINT));
    }
    if root.join("sys/class/net").join(name).join("phy80211").exists() {
        return Err(refusal(format!("{name} is Wi-Fi"), HINT));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wifi_and_wsl_are_refused() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        for folder in ["sys/class/net/wlan0/phy80211", "proc/sys/kernel"] {
            std::fs::create_dir_all(root.join(folder)).unwrap();
        }
        check_cable(root, "eth0").unwrap();
        assert_eq!(check_cable(root, "wlan0").unwrap_err().to_string(), "wlan0 is Wi-Fi");
        std::fs::write(root.join("proc/sys/kernel/osrelease"), "6.6.87.2-microsoft-standard-WSL2\n").unwrap();
        assert_eq!(check_cable(root, "eth0").unwrap_err().to_string(), "this is WSL");
    }
}
