//! Runs the command of a job. The caller clears the cgroup afterwards.

use std::fs;
use std::process::Stdio;

use anyhow::{Context, Result, bail};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

use super::child;
use super::podman::Podman;
use super::progress::{CHUNK, Progress, Stream};
use crate::protocol::{End, Job, MAX_OUTPUT};

/// The user is one of the owner's subordinate ids: root in the container would be the owner.
const SANDBOX: &str = "--network=none --no-hosts --http-proxy=false \
    --read-only --read-only-tmpfs=false --tmpfs=/dev/shm:mode=1777,size=64m --image-volume=ignore \
    --user=65534:65534 --env=HOME=/tmp --cap-drop=all --security-opt=no-new-privileges --ulimit=core=0:0 --oom-score-adj=1000 \
    --cgroups=split --pids-limit=0 --log-driver=none --no-healthcheck --systemd=false --sdnotify=ignore";

/// This file is in the store while that may have a container.
const STARTED: &str = "started";

/// The exit code of podman for a program that the image lacks.
const NOT_FOUND: u8 = 127;

pub async fn run(podman: &Podman<'_>, job: &Job, progress: &Progress) -> Result<End> {
    let (cgroup, started) = (podman.cgroup, podman.store.join(STARTED));
    // `podman run --replace` would print the old name into the job's stdout.
    if started.exists() {
        let removed = child::output_of(podman.command("rm")?.args(["--force", "--ignore", "job"]), child::TIME).await;
        removed.context("failed to remove the last container")?;
    }
    fs::write(started, "").context("failed to write to the store")?;
    let (kills, shortages) = (cgroup.memory_events("oom_kill")?, cgroup.memory_events("oom")?);
    progress.start(cgroup.memory);
    let ended = timeout(job.time_limit.get(), start(podman, job, progress)).await;
    if cgroup.memory_events("oom_kill")? == kills {
        ended.unwrap_or_else(|_| Ok(End::Limit(job.time_limit.to_string())))
    } else if cgroup.memory_events("oom")? == shortages {
        // The whole computer has lacked memory.
        Ok(End::Interrupted)
    } else {
        Ok(End::Limit(format!("{} MiB of memory", cgroup.memory >> 20)))
    }
}

async fn start(podman: &Podman<'_>, job: &Job, progress: &Progress) -> Result<End> {
    let (mut command, pid_file) = (podman.command("run")?, podman.runtime.join("pid"));
    command.args(["--rm", "--name=job", "--pull=never"]).args(SANDBOX.split_whitespace());
    command
        .arg(format!("--tmpfs=/tmp:exec,mode=1777,size={}", podman.cgroup.memory / 2))
        .arg("--pidfile")
        .arg(&pid_file);
    command.arg(format!("--entrypoint={}", serde_json::to_string(&job.command)?)).arg(job.image.as_str());
    let process = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut process = process.context("failed to start podman")?;
    let (stdout, stderr) = process.stdout.take().zip(process.stderr.take()).context("podman has no pipes")?;
    if let Err(end) = tokio::try_join!(copy(stdout, Stream::Stdout, progress), copy(stderr, Stream::Stderr, progress)) {
        return Ok(end);
    }
    // podman's own exit codes are also those of a command. Only a container that was created has a pid.
    let status = process.wait().await?;
    match status.code().and_then(|code| u8::try_from(code).ok()) {
        Some(code) if pid_file.exists() || code == NOT_FOUND => {
            _ = fs::remove_file(podman.store.join(STARTED));
            Ok(End::Exited(code))
        }
        _ => bail!("podman could not run the command ({status})"),
    }
}

async fn copy(mut pipe: impl AsyncRead + Unpin, stream: Stream, progress: &Progress) -> Result<(), End> {
    let mut buffer = vec![0; CHUNK];
    loop {
        let read = pipe.read(&mut buffer).await;
        match read.map_err(|error| End::Failed(format!("failed to read the output: {error}")))? {
            0 => return Ok(()),
            count if progress.print(stream, &buffer[..count]) => {}
            _ => return Err(End::Limit(format!("{} MiB of output", MAX_OUTPUT >> 20))),
        }
    }
}
