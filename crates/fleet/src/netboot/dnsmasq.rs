//! dnsmasq as proxy DHCP and TFTP server. It gives nobody an address, and is the only part that runs as root.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result};
use hatrack_service::error::refusal;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStderr, Command};

use super::interface::Interface;
use super::mac_filter::MacFilter;
use super::report::is_mac;
use super::stages::Stage;
use crate::process::within;

/// Ends dnsmasq when its standard input closes. A user cannot signal root's process, and this program may be killed.
const TETHER: &str = r#"exec 3<&0; (trap '' INT HUP; read -r _ <&3; kill $$) >/dev/null 2>&1 & exec "$@""#;

/// Requests whose MAC address the log has not named yet.
const MAX_OPEN: usize = 256;

/// It includes the time to type the password of sudo.
const START_TIME: Duration = Duration::from_mins(10);
const STOP_TIME: Duration = Duration::from_mins(1);

pub struct Dnsmasq {
    process: Child,
    log: Lines<BufReader<ChildStderr>>,
    last_line: String,
    /// By transaction.
    clients: BTreeMap<String, Client>,
    _folder: TempDir,
}

enum Client {
    /// With its architecture.
    Firmware(u16),
    Ipxe,
}

pub enum Event {
    PxeRequest(PxeRequest),
    /// With the MAC address.
    Reached(String, Stage),
}

/// A firmware asks for something to boot.
pub struct PxeRequest {
    pub mac: String,
    /// As in RFC 4578: 0 is a legacy BIOS, 7 and 9 are UEFI on x86_64.
    pub architecture: u16,
}

impl Dnsmasq {
    /// Returns once it listens. `server` is the URL of the HTTP server.
    pub async fn start(interface: &Interface, filter: &MacFilter, installer: &Path, server: &str) -> Result<Self> {
        let folder = tftp_folder(installer, server).context("cannot prepare the files for TFTP")?;
        // sudo has a PATH of its own.
        let path = std::env::var_os("PATH").unwrap_or_default();
        let program = std::env::split_paths(&path).map(|folder| folder.join("dnsmasq")).find(|file| file.is_file());
        let mut command = Command::new(if nix::unistd::geteuid().is_root() { "env" } else { "sudo" });
        command.args(["/bin/sh", "-c", TETHER, "sh"]).arg(program.unwrap_or_else(|| "dnsmasq".into()));
        command.args(options(interface, filter, folder.path(), server).iter().map(|option| format!("--{option}")));
        command.env("LC_ALL", "C").stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut process = command.spawn().context("cannot start dnsmasq as root")?;
        let log = BufReader::new(process.stderr.take().context("dnsmasq has no log")?).lines();
        let mut dnsmasq = Self { process, log, last_line: String::new(), clients: BTreeMap::new(), _folder: folder };
        let listens = async {
            while !dnsmasq.line().await?.contains("TFTP root is") {}
            Ok(())
        };
        within(START_TIME, listens).await.context("cannot start dnsmasq as root")?;
        Ok(dnsmasq)
    }

    async fn line(&mut self) -> Result<String> {
        let line = self.log.next_line().await.context("cannot read the log of dnsmasq")?.ok_or_else(|| {
            let hint = "it needs root by sudo, and the UDP ports 67, 69 and 4011: `sudo ss -ulpn` shows who has them";
            refusal(format!("dnsmasq has ended: {}", self.last_line), hint)
        })?;
        if !line.ends_with("FAILED to start up") {
            self.last_line.clone_from(&line);
        }
        Ok(line)
    }

    /// The next request, whether it is answered or not, or the next file that was sent. It is cancel-safe.
    pub async fn next(&mut self) -> Result<Event> {
        loop {
            let line = self.line().await?;
            let words: Vec<_> = line.split_once("]: ").unwrap_or_default().1.split(' ').collect();
            match words[..] {
                [transaction, "vendor", "class:", class, ..] => {
                    let architecture =
                        class.strip_prefix("PXEClient:Arch:").and_then(|rest| rest.get(..5)?.parse().ok());
                    if self.clients.len() == MAX_OPEN {
                        self.clients.clear();
                    }
                    self.clients.extend(architecture.map(|it| (transaction.to_owned(), Client::Firmware(it))));
                }
                [transaction, "user", "class:", "iPXE"] => {
                    // On a legacy BIOS, it is the firmware of a card, and gets nothing from here.
                    if let Some(client @ Client::Firmware(7 | 9)) = self.clients.get_mut(transaction) {
                        *client = Client::Ipxe;
                    }
                }
                ["sent", file, "to", address] => {
                    let stage = if file.ends_with("autoexec.ipxe") { Stage::IpxeRuns } else { Stage::Fetched };
                    if let Some(mac) = neighbour(address) {
                        return Ok(Event::Reached(mac, stage));
                    }
                }
                [transaction, kind, mac, ..] if kind.starts_with("PXE(") && is_mac(mac) => {
                    let mac = mac.to_owned();
                    match self.clients.remove(transaction) {
                        Some(Client::Firmware(architecture)) => {
                            return Ok(Event::PxeRequest(PxeRequest { mac, architecture }));
                        }
                        Some(Client::Ipxe) => return Ok(Event::Reached(mac, Stage::IpxeRuns)),
                        None => {}
                    }
                }
                _ => {}
            }
        }
    }

    pub async fn stop(mut self) -> Result<()> {
        drop((self.process.stdin.take(), self.log));
        within(STOP_TIME, async { Ok(self.process.wait().await?) }).await.map(drop).context("dnsmasq does not end")
    }
}

/// The MAC address of a machine to which this computer has just sent something.
fn neighbour(address: &str) -> Option<String> {
    let table = hatrack_service::text::read(Path::new("/proc/net/arp")).ok()?;
    table.lines().find_map(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [known, _, flags, mac, ..] if known == address && flags != "0x0" => Some(mac.to_owned()),
        _ => None,
    })
}

/// dnsmasq reads it as the user nobody, to whom the user's own TMPDIR may be closed.
fn tftp_folder(installer: &Path, server: &str) -> Result<TempDir> {
    let folder = tempfile::Builder::new().prefix("hatrack-tftp-").tempdir_in("/tmp")?;
    fs::copy(installer.join("ipxe.efi"), folder.path().join("ipxe.efi"))?;
    // This iPXE drives only the port that has loaded it (packages/installer.nix), so `dhcp` can take no other.
    // With status 1 the firmware tries its next boot entry; with 0 it may open its menu.
    fs::write(
        folder.path().join("autoexec.ipxe"),
        format!("#!ipxe\ndhcp || exit 1\nchain {server}/start || exit 1\n"),
    )?;
    for name in [".", "ipxe.efi", "autoexec.ipxe"] {
        fs::set_permissions(folder.path().join(name), Permissions::from_mode(0o755))?;
    }
    Ok(folder)
}

fn options(interface: &Interface, filter: &MacFilter, folder: &Path, server: &str) -> Vec<String> {
    let fixed = "conf-file=/dev/null port=0 bind-interfaces except-interface=lo keep-in-foreground pid-file leasefile-ro log-dhcp \
                 log-facility=- enable-tftp dhcp-match=set:ipxe,175 pxe-service=tag:!ipxe,7,hatrack,ipxe.efi \
                 pxe-service=tag:!ipxe,9,hatrack,ipxe.efi";
    let mut options: Vec<_> = fixed.split(' ').map(str::to_owned).collect();
    options.extend([
        format!("interface={}", interface.name),
        format!("dhcp-range={},proxy,{}", interface.address, interface.mask),
        format!("tftp-root={}", folder.display()),
        // For a firmware with which iPXE cannot load autoexec.ipxe.
        format!("dhcp-boot=tag:ipxe,{server}/start"),
    ]);
    let (listed, ignored): (Vec<_>, _) = match filter {
        MacFilter::Only(listed) => (listed.keys().collect(), "!listed"),
        MacFilter::AllBut(known) => (known.iter().collect(), "listed"),
    };
    options.extend(listed.into_iter().filter(|mac| is_mac(mac)).map(|mac| format!("dhcp-mac=set:listed,{mac}")));
    options.push(format!("dhcp-ignore=tag:{ignored}"));
    options
}
