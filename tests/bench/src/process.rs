//! The programs under measurement, and what their processes use.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};

/// The program that an environment variable names. The path is absolute, because topics start programs in other folders.
pub(crate) fn program(variable: &str) -> Result<PathBuf> {
    let path = std::env::var_os(variable).with_context(|| format!("{variable} names no program: run `make bench`"))?;
    std::path::absolute(path).with_context(|| format!("{variable} is not a path"))
}

/// A running program; it ends with this value.
pub(crate) struct Process(Child);

impl Process {
    pub(crate) fn start(command: &mut Command) -> Result<Self> {
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        child.map(Self).with_context(|| format!("failed to start `{}`", command.get_program().display()))
    }

    pub(crate) fn pid(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // A child that has ended already is what is wanted.
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// Processor time of a process so far, in the kernel's ticks of 10 ms (proc_pid_stat(5): fields 14 and 15 are the time in
/// user space and in the kernel; the name before them can hold spaces and ends with `)`).
pub(crate) fn processor_time(pid: u32) -> Result<Duration> {
    time_in_stat(pid, 14)
}

/// The same for the children of this process that have ended (fields 16 and 17).
pub(crate) fn processor_time_of_children() -> Result<Duration> {
    time_in_stat(std::process::id(), 16)
}

fn time_in_stat(pid: u32, first_field: usize) -> Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, fields) = stat.rsplit_once(')').context("no name in stat")?;
    let ticks: Vec<u64> =
        fields.split_whitespace().skip(first_field - 3).take(2).map(str::parse).collect::<Result<_, _>>()?;
    Ok(Duration::from_millis(10) * u32::try_from(ticks.iter().sum::<u64>())?)
}

/// Resident and anonymous memory of a process in MB (proc_pid_status(5)).
pub(crate) fn memory(pid: u32) -> Result<(f64, f64)> {
    Ok((size_in_status(pid, "VmRSS")?, size_in_status(pid, "RssAnon")?))
}

/// The most resident memory that a process has had, in MB.
pub(crate) fn peak_memory(pid: u32) -> Result<f64> {
    size_in_status(pid, "VmHWM")
}

fn size_in_status(pid: u32, name: &str) -> Result<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line =
        status.lines().find_map(|line| line.strip_prefix(name)).with_context(|| format!("no {name} in status"))?;

    let kibibytes: u64 = line.trim_start_matches(':').trim().trim_end_matches(" kB").parse()?;
    Ok(megabytes(kibibytes * 1024))
}

#[expect(clippy::cast_precision_loss, reason = "a size far below 2^52")]
pub(crate) fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}
