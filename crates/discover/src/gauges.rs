//! Measurements for metrics: load, memory, temperatures and file systems of this machine, and those of its
//! [`devices`].

pub mod dead;
pub mod devices;
mod drivers;
mod hwmon;
pub mod measurement;
mod readers;
mod sysfs;
mod temperatures;

use std::time::Instant;

use sysinfo::{CpuRefreshKind, DiskRefreshKind, Disks, MemoryRefreshKind, RefreshKind, System};

use self::temperatures::Temperatures;
use crate::root::Root;

/// One measurement. Values that cannot be measured are absent.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Sample {
    /// Load averages over 1, 5 and 15 minutes.
    pub load: Option<[f64; 3]>,
    /// Share of all CPUs that was in use since the last sample, 0 to 1; absent in the first sample.
    pub cpu_use: Option<f64>,
    /// Used and total memory in bytes. Used is what programs cannot get without swapping.
    pub memory: Option<(u64, u64)>,
    /// The temperatures of all sensors.
    pub temperatures: Vec<Temperature>,
    /// File systems on local disks.
    pub filesystems: Vec<Filesystem>,
}

/// The temperature of one sensor.
#[derive(Debug, Clone, PartialEq)]
pub struct Temperature {
    /// Chip and sensor, as hwmon names them, with the device and the channel if several sensors have the same name.
    pub sensor: String,
    /// In degrees Celsius.
    pub celsius: f64,
}

/// One mounted file system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Filesystem {
    /// The mount point.
    pub mount: String,
    /// Size in bytes.
    pub total: u64,
    /// Space available to unprivileged programs, in bytes.
    pub available: u64,
}

/// Takes samples. CPU use is measured since the previous one.
#[derive(Debug)]
pub struct Gauges {
    system: System,
    has_sampled: bool,
    temperatures: Temperatures,
}

impl Gauges {
    /// Fails if this machine cannot be measured.
    pub fn new() -> Result<Self, sysinfo::Error> {
        Ok(Self { system: System::new()?, has_sampled: false, temperatures: Temperatures::default() })
    }

    /// Takes a sample, which takes some milliseconds. NFS and CIFS are skipped. Other network file systems whose server
    /// is gone (FUSE, Ceph, 9P), and dead disks, can block forever, so no important task may wait for this.
    pub fn sample(&mut self) -> Sample {
        let memory = MemoryRefreshKind::nothing().with_ram();
        let cpu = CpuRefreshKind::nothing().with_usage();
        self.system.refresh_specifics(RefreshKind::nothing().with_memory(memory).with_cpu(cpu));
        let cpu_use = self.has_sampled.then(|| f64::from(self.system.global_cpu_usage()) / 100.0);
        self.has_sampled = true;
        let total = self.system.total_memory();
        Sample {
            load: System::load_average().ok().map(|load| [load.one, load.five, load.fifteen]),
            cpu_use,
            memory: (total > 0).then(|| (total.saturating_sub(self.system.available_memory()), total)),
            temperatures: self.temperatures.read(&Root::machine(), Instant::now()),
            filesystems: filesystems(),
        }
    }
}

/// Sorted by mount point. A file system with several mount points appears several times.
fn filesystems() -> Vec<Filesystem> {
    let storage = DiskRefreshKind::nothing().with_storage();
    let Ok(disks) = Disks::new_with_refreshed_list_specifics(storage) else { return Vec::new() };
    let mounted = disks.iter().filter(|disk| disk.total_space() > 0).map(|disk| Filesystem {
        mount: disk.mount_point().to_string_lossy().into_owned(),
        total: disk.total_space(),
        available: disk.available_space(),
    });
    let mut filesystems: Vec<_> = mounted.collect();
    filesystems.sort_by(|a, b| a.mount.cmp(&b.mount));
    filesystems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_is_measured() {
        let mut gauges = Gauges::new().unwrap();
        let first = gauges.sample();
        assert_eq!(first.cpu_use, None);
        assert!(first.memory.is_some_and(|(used, total)| used > 0 && used < total), "{first:?}");
        assert!(first.filesystems.iter().all(|fs| fs.available <= fs.total), "{:?}", first.filesystems);
        let second = gauges.sample();
        assert!(second.cpu_use.is_some_and(|share| (0.0..=1.0).contains(&share)), "{second:?}");
        assert!(second.load.is_some_and(|load| load.iter().all(|load| *load >= 0.0)));
    }
}
