//! The cgroups that systemd delegates to the service: `main` has this process, and `job` has podman with all that it starts.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hatrack_service::error::WithHint;
use sysinfo::System;
use tokio::process::Command;
use tokio::time::sleep;

pub const ROOT: &str = "/sys/fs/cgroup";

const MAX_TASKS: &str = "2048";

/// Time for killed processes to go.
const EXIT_TIME: Duration = Duration::from_secs(30);

pub struct Cgroup {
    service: PathBuf,
    job: PathBuf,
    /// The limit of a job, in bytes.
    pub memory: u64,
}

impl Cgroup {
    /// Fails if any limit cannot be enforced.
    pub fn create(memory_percent: u8) -> Result<Self> {
        let mut system = System::new().context("failed to read the size of the memory")?;
        system.refresh_memory();
        let created = Self::with_limit(system.total_memory() / 100 * u64::from(memory_percent));
        created.hint("lending needs Linux 5.15 and systemd 252 or later, with cgroup v2 and its controllers cpu, memory and pids")
    }

    fn with_limit(memory: u64) -> Result<Self> {
        let own = fs::read_to_string("/proc/self/cgroup").context("failed to read /proc/self/cgroup")?;
        let service = Path::new(ROOT).join(own.trim().strip_prefix("0::/").context("the computer has cgroup v1")?);
        let (main, job) = (service.join("main"), service.join("job"));
        for group in [&main, &job] {
            fs::create_dir_all(group).with_context(|| format!("failed to create {}", group.display()))?;
        }
        write(&main, "cgroup.procs", "0")?;
        write(&service, "cgroup.subtree_control", "+cpu +memory +pids")?;
        for (file, value) in [
            ("cgroup.kill", "1"),
            ("cpu.idle", "1"),
            ("memory.max", &memory.to_string()),
            ("memory.swap.max", "0"),
            ("memory.oom.group", "1"),
            ("pids.max", MAX_TASKS),
        ] {
            write(&job, file, value)?;
        }
        Ok(Self { service, job, memory })
    }

    pub fn service(&self) -> &Path {
        &self.service
    }

    /// A program that starts in a cgroup `name` of the job. It is the kernel's first choice if the whole computer lacks memory.
    pub fn command(&self, name: &str, program: &str) -> Result<Command> {
        let group = self.job.join(name);
        fs::create_dir_all(&group).with_context(|| format!("failed to create {}", group.display()))?;
        let mut command = Command::new("/bin/sh");
        command.args(["-c", r#"echo 0 >"$0/cgroup.procs" && echo 1000 >/proc/self/oom_score_adj && exec "$@""#]);
        command.arg(group).arg(program).kill_on_drop(true);
        Ok(command)
    }

    /// The number of such events in all jobs so far.
    pub fn memory_events(&self, event: &str) -> Result<u64> {
        counter(&self.job, "memory.events", event)
    }

    /// Kills all processes of the job, and waits until they are gone.
    pub async fn clear(&self) -> Result<()> {
        let began = Instant::now();
        while counter(&self.job, "cgroup.events", "populated")? != 0 {
            write(&self.job, "cgroup.kill", "1")?;
            ensure!(began.elapsed() < EXIT_TIME, "processes of the job are still there {EXIT_TIME:?} after SIGKILL");
            sleep(Duration::from_millis(10)).await;
        }
        remove_children(&self.job).context("failed to remove the cgroups of the job")
    }
}

pub fn processor_time(group: &Path) -> Result<Duration> {
    counter(group, "cpu.stat", "usage_usec").map(Duration::from_micros)
}

fn write(group: &Path, file: &str, value: &str) -> Result<()> {
    fs::write(group.join(file), value).with_context(|| format!("failed to write {value} to {}/{file}", group.display()))
}

fn counter(group: &Path, file: &str, key: &str) -> Result<u64> {
    let file = group.join(file);
    let text = fs::read_to_string(&file).with_context(|| format!("failed to read {}", file.display()))?;
    let value = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' ')?.parse().ok());
    value.with_context(|| format!("{} has no {key}", file.display()))
}

fn remove_children(group: &Path) -> io::Result<()> {
    for entry in fs::read_dir(group)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_children(&entry.path())?;
            fs::remove_dir(entry.path())?;
        }
    }
    Ok(())
}
