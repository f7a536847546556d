//! What `hatrack-entrypoint` agrees on with the controller of runs, the store and the command line. It is not a stable interface.
//!
//! The program is the first process in the container of a run. It is linked statically, because it has to start in any image.

mod report;

pub use self::report::{Ending, Report};

/// Name of the program.
pub const PROGRAM: &str = "hatrack-entrypoint";

/// The folder of a node in which the files of runs are kept.
pub const STORE_FOLDER: &str = "/var/lib/hatrack-store";

/// The folders of the container.
pub mod folder {
    /// Has the program. Read-only.
    pub const BIN: &str = "/.hatrack/bin";
    /// Has the log. It is locked while the command runs.
    pub const OUT: &str = "/.hatrack/out";
    /// What the store tells this run. Read-only.
    pub const CONTROL: &str = "/.hatrack/control";
    /// What the store tells all runs of the wearer. Read-only.
    pub const NOTICES: &str = "/.hatrack/notices";
    /// What the controller tells a rank of a multi-node job. Read-only.
    pub const JOB: &str = "/.hatrack/job";
    /// The home of a user that has none in the image.
    pub const HOME: &str = "/.hatrack/home";
    /// The cache, if the hat has one. It has a shared lock while the command runs.
    pub const CACHE: &str = "/cache";
}

/// The files in those folders.
pub mod file {
    /// In [`OUT`](super::folder::OUT): all output of the command.
    pub const LOG: &str = "log";
    /// In [`CONTROL`](super::folder::CONTROL): stops the command. It has the name of an [`Ending`](super::Ending).
    pub const STOP: &str = "stop";
    /// In [`JOB`](super::folder::JOB): the addresses of all ranks, separated by spaces. It is empty until all are ready to start.
    pub const ADDRESSES: &str = "addresses";
    /// In [`NOTICES`](super::folder::NOTICES): the wearer has used up its share of the disk.
    pub const SHARE_USED: &str = "share-used";
}

/// Seconds between SIGTERM and SIGKILL, unless the hat gives more.
pub const STOP_SECONDS: u64 = 20;

/// The options before `--` and the command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// When the command gets SIGTERM because its term is about to end, in seconds since 1970.
    pub stop_at: Option<u64>,
    /// How long it has after its wearer has asked for the end.
    pub stop_seconds: Option<u64>,
    /// Whether it has a terminal. Nothing is recorded then.
    pub terminal: bool,
    /// Whether it is a rank of a job, and starts only together with the others.
    pub is_rank: bool,
}

impl Options {
    pub fn arguments(&self) -> Vec<String> {
        let stop_at = self.stop_at.map(|time| format!("--stop-at={time}"));
        let stop_seconds = self.stop_seconds.map(|seconds| format!("--stop-seconds={seconds}"));
        let terminal = self.terminal.then(|| "--terminal".to_owned());
        let rank = self.is_rank.then(|| "--rank".to_owned());

        [stop_at, stop_seconds, terminal, rank].into_iter().flatten().collect()
    }

    /// Ignores what it does not know, because nodes and controller are upgraded one after the other.
    pub fn parse(arguments: impl Iterator<Item = impl AsRef<str>>) -> Self {
        let mut options = Self::default();
        for argument in arguments {
            match argument.as_ref().split_once('=') {
                Some(("--stop-at", time)) => options.stop_at = time.parse().ok(),
                Some(("--stop-seconds", seconds)) => options.stop_seconds = seconds.parse().ok(),
                None if argument.as_ref() == "--rank" => options.is_rank = true,
                _ => options.terminal |= argument.as_ref() == "--terminal",
            }
        }
        options
    }
}

/// The room on a file system.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    pub bytes: u64,
    pub free_bytes: u64,
    /// 0 if the file system has no fixed number.
    pub inodes: u64,
    pub free_inodes: u64,
}

impl Space {
    /// Below this percentage of free room, a node deletes its unused caches and takes no further runs.
    pub const LOW: u64 = 15;
    /// Below this one, its commands are killed. The kubelet of k3s begins to evict pods at 5.
    pub const CRITICAL: u64 = 10;

    #[cfg(target_os = "linux")]
    pub fn at(path: &std::path::Path) -> std::io::Result<Self> {
        let found = nix::sys::statvfs::statvfs(path)?;

        // As for `df`, the blocks that are reserved for root do not count.
        let blocks = found.blocks().saturating_sub(found.blocks_free()).saturating_add(found.blocks_available());
        Ok(Self {
            bytes: blocks.saturating_mul(found.fragment_size()),
            free_bytes: found.blocks_available().saturating_mul(found.fragment_size()),
            inodes: found.files(),
            free_inodes: found.files_available(),
        })
    }

    /// Stores and runs exist only on Linux.
    #[cfg(not(target_os = "linux"))]
    pub fn at(_: &std::path::Path) -> std::io::Result<Self> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    /// The room after so many more bytes are written.
    #[must_use]
    pub fn less(self, bytes: u64) -> Self {
        Self { free_bytes: self.free_bytes.saturating_sub(bytes), ..self }
    }

    /// Whether less than this percentage of the bytes or of the inodes is free.
    pub fn is_below(&self, percent: u64) -> bool {
        let is_below = |free: u64, all: u64| u128::from(free) * 100 < u128::from(all) * u128::from(percent);

        is_below(self.free_bytes, self.bytes) || is_below(self.free_inodes, self.inodes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_back_beside_unknown_ones() {
        for options in
            [Options::default(), Options { stop_at: Some(7), stop_seconds: Some(8), terminal: true, is_rank: true }]
        {
            let arguments = options.arguments().into_iter().chain(["--later=1".to_owned()]);
            assert_eq!(Options::parse(arguments), options);
        }
    }

    #[test]
    fn bytes_or_inodes_make_a_disk_full() {
        let space = |free_bytes, inodes, free_inodes| Space { bytes: 1000, free_bytes, inodes, free_inodes };

        let all = [space(100, 50, 5), space(99, 50, 5), space(100, 50, 4), space(100, 0, 0)];
        assert_eq!(all.map(|space| space.is_below(Space::CRITICAL)), [false, true, true, false]);
    }
}
