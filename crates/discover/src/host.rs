//! The host: processor, memory, kernel, distribution and ids.

pub mod cpu;
pub mod hardware_id;
pub mod nixos;
pub mod os_release;

use hatrack_api::cluster_node::{Board, Identity, System};
use hatrack_api::quantity;

use crate::firmware::{DEVICE_TREE, cut, is_filler};
use crate::network;
use crate::raspberry_pi;
use crate::root::{Root, Unreadable};

/// For required fields that cannot be determined.
const UNKNOWN: &str = "unknown";

/// The host.
#[derive(Debug, Default)]
pub struct Host {
    /// Host name, addresses and ids of the installation.
    pub identity: Identity,
    /// Processor, memory, kernel and distribution.
    pub system: System,
    /// SMBIOS UUID, else device-tree serial number, else lowest permanent MAC address. Absent if there is no usable id,
    /// or if a source with precedence could not be read; the error is then in [`Host::unreadable`].
    pub hardware_id: Option<String>,
    /// What could not be read.
    pub unreadable: Vec<Unreadable>,
}

impl Host {
    /// The old name of [`Host::or_previous`].
    #[must_use]
    #[deprecated(note = "renamed to `or_previous`")]
    pub fn or_as_seen(self, identity: &Identity, system: &System) -> Self {
        self.or_previous(identity, system)
    }

    /// If something could not be read, fills missing facts from an earlier scan, because a missing fact means that the
    /// thing does not exist. The hardware id is never taken from an earlier scan.
    #[must_use]
    pub fn or_previous(mut self, identity: &Identity, system: &System) -> Self {
        if self.unreadable.is_empty() {
            return self;
        }
        let (now, before) = (&mut self.identity, identity.clone());
        if now.hostname.is_empty() {
            now.hostname = before.hostname;
        }
        if now.addresses.is_empty() {
            now.addresses = before.addresses;
        }
        now.machine_id = now.machine_id.take().or(before.machine_id);
        now.boot_id = now.boot_id.take().or(before.boot_id);
        let (now, before) = (&mut self.system, system.clone());
        for (now, before) in
            [(&mut now.architecture, before.architecture), (&mut now.kernel_version, before.kernel_version)]
        {
            if now == UNKNOWN {
                *now = before;
            }
        }
        if now.cpu.model.is_none() {
            now.cpu = before.cpu;
        }
        now.cpu.cores = now.cpu.cores.or(system.cpu.cores);
        now.os_image = now.os_image.take().or(before.os_image);
        now.memory = now.memory.take().or(before.memory);
        now.board = now.board.take().or(before.board);
        now.nixos = now.nixos.take().or(before.nixos);
        self
    }
}

/// Reads everything about the host.
pub fn collect(root: &Root) -> Host {
    let mut doubts = Doubts::default();
    let identity = Identity {
        hostname: hostname(root, &mut doubts),
        machine_id: doubts.resolve(root.text("/etc/machine-id")).filter(|id| hardware_id::is_machine_id(id)),
        boot_id: doubts.resolve(root.text("/proc/sys/kernel/random/boot_id")),
        addresses: doubts.resolve(network::address::reachable(root).map(Some)).unwrap_or_default(),
    };
    let system = system(root, &mut doubts);
    let hardware_id = doubts.resolve(hardware_id::read(root));
    Host { identity, system, hardware_id, unreadable: doubts.0 }
}

/// Collects errors while reading continues.
#[derive(Default)]
struct Doubts(Vec<Unreadable>);

impl Doubts {
    fn resolve<T>(&mut self, read: Result<Option<T>, Unreadable>) -> Option<T> {
        read.unwrap_or_else(|error| {
            self.0.push(error);
            None
        })
    }
}

fn hostname(root: &Root, doubts: &mut Doubts) -> String {
    let running = doubts.resolve(root.text("/proc/sys/kernel/hostname"));
    running.or_else(|| doubts.resolve(root.text("/etc/hostname"))).unwrap_or_default()
}

fn system(root: &Root, doubts: &mut Doubts) -> System {
    let cpuinfo = doubts.resolve(root.text("/proc/cpuinfo")).unwrap_or_default();
    let os = ["/etc/os-release", "/usr/lib/os-release"].iter().find_map(|path| doubts.resolve(root.text(path)));
    System {
        architecture: architecture(root, &cpuinfo, doubts).unwrap_or_else(|| UNKNOWN.to_owned()),
        kernel_version: kernel(root, doubts).unwrap_or_else(|| UNKNOWN.to_owned()),
        os_image: os.as_deref().and_then(|text| os_release::value(text, "PRETTY_NAME")).map(|name| cut(&name, 128)),
        cpu: cpu::read(root, &cpuinfo, doubts),
        memory: doubts
            .resolve(root.text("/proc/meminfo"))
            .and_then(|text| total_memory(&text))
            .map(quantity::from_bytes),
        board: doubts.resolve(board(root)),
        nixos: doubts.resolve(nixos::read(root)),
    }
}

/// The architecture of this machine's kernel. For a copied tree, what its kernel reported, or else what `/proc/cpuinfo`
/// implies. Never the architecture of this program.
fn architecture(root: &Root, cpuinfo: &str, doubts: &mut Doubts) -> Option<String> {
    if root.is_machine() {
        let name = nix::sys::utsname::uname().ok()?;
        return Some(name.machine().to_string_lossy().into_owned());
    }
    // Since Linux 6.1 (kernel documentation, `admin-guide/sysctl/kernel.rst`).
    let said = doubts.resolve(root.text("/proc/sys/kernel/arch"));
    said.or_else(|| cpu::architecture(cpuinfo).map(str::to_owned))
}

fn kernel(root: &Root, doubts: &mut Doubts) -> Option<String> {
    let release = doubts.resolve(root.text("/proc/sys/kernel/osrelease"));
    release.or_else(|| {
        let version = doubts.resolve(root.text("/proc/version"))?;
        version.strip_prefix("Linux version ")?.split_whitespace().next().map(str::to_owned)
    })
}

/// `MemTotal` of `/proc/meminfo` in bytes (proc_meminfo(5)).
pub fn total_memory(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kibibytes.checked_mul(1024)
}

/// The board: a Raspberry Pi with its add-ons, or else what SMBIOS or the device tree names.
fn board(root: &Root) -> Result<Option<Board>, Unreadable> {
    if let Some(board) = raspberry_pi::board(root)? {
        return Ok(Some(board));
    }
    // Complete machines have a product name. For boards that are sold alone, it is often a placeholder, but the board's
    // name is not.
    for (vendor, model) in [("sys_vendor", "product_name"), ("board_vendor", "board_name")] {
        let read = |name| Ok(root.text(format!("/sys/class/dmi/id/{name}"))?.filter(|text| !is_filler(text)));
        if let Some(model) = read(model)? {
            return Ok(Some(Board {
                vendor: read(vendor)?.map(|name| cut(&name, 64)),
                model: cut(&model, 128),
                add_ons: vec![],
            }));
        }
    }
    let model = root.text(format!("{DEVICE_TREE}/model"))?.filter(|text| !text.is_empty());
    Ok(model.map(|model| Board { vendor: None, model: cut(&model, 128), add_ons: vec![] }))
}

#[cfg(test)]
mod tests {
    use hatrack_fixtures::machine_copy;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn unreadable_facts_are_kept_except_the_hardware_id() {
        let copy = machine_copy("pi5-ai-hat-plus-2").unwrap();
        let before = collect(&Root::at(copy.path()));
        assert!(before.unreadable.is_empty());
        let files = [
            "proc/cpuinfo",
            "proc/meminfo",
            "proc/sys/kernel/hostname",
            "etc/hostname",
            "proc/sys/kernel/osrelease",
            "proc/version",
            "proc/sys/kernel/random/boot_id",
            "etc/machine-id",
            "etc/os-release",
            "sys/firmware/devicetree/base/compatible",
            "sys/firmware/devicetree/base/serial-number",
        ];
        for file in files {
            copy.make_unreadable(file).unwrap();
        }
        let doubtful = collect(&Root::at(copy.path()));
        assert!(doubtful.unreadable.len() >= files.len(), "{:?}", doubtful.unreadable);
        assert!(doubtful.system.cpu.threads >= 1, "the schema requires at least one thread");
        let now = doubtful.or_previous(&before.identity, &before.system);
        assert_eq!((now.identity, now.system), (before.identity, before.system));
        assert_eq!(now.hardware_id, None);
    }

    #[test]
    fn removed_facts_are_not_kept() {
        let copy = machine_copy("pi5-ai-hat-plus-2").unwrap();
        let before = collect(&Root::at(copy.path()));
        copy.remove("run/current-system").unwrap();
        copy.remove("etc/os-release").unwrap();
        let now = collect(&Root::at(copy.path())).or_previous(&before.identity, &before.system);
        assert_eq!((now.system.nixos, now.system.os_image), (None, None));
    }

    #[test]
    fn placeholders_are_detected_in_any_spelling() {
        for filler in
            ["To Be Filled By O.E.M.", "to be filled by o.e.m", "Default_string", "System Product Name", "...", "", " "]
        {
            assert!(is_filler(filler), "{filler}");
        }
        for told in ["PRIME Z370-P", "0A9C", "Standard PC (Q35 + ICH9, 2009)"] {
            assert!(!is_filler(told), "{told}");
        }
    }

    #[test]
    fn this_machine_is_scanned() {
        let host = collect(&Root::machine());
        assert!(!host.identity.hostname.is_empty() && host.system.memory.is_some(), "{host:?}");
        let sysinfo = sysinfo::System::new_with_specifics(
            sysinfo::RefreshKind::nothing().with_memory(sysinfo::MemoryRefreshKind::nothing().with_ram()),
        );
        let total = sysinfo.unwrap().total_memory();
        assert_eq!(host.system.memory, Some(quantity::from_bytes(total)));
        assert_eq!(host.system.architecture, sysinfo::System::cpu_arch());
    }

    proptest! {
        #[test]
        fn arbitrary_meminfo_does_not_panic(text in "(MemTotal:)?[ 0-9kB\\n]{0,40}") {
            let _ = total_memory(&text);
        }
    }
}
