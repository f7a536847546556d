//! `hatrack run` on a real kubelet, beside `kubectl run` and `kubectl cp` on the same one, and beside Slurm's `srun`.

use std::fs;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use hatrack_pods::runs::{Programs, RunCluster};
use hatrack_testbed::Cluster;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use crate::process::program;
use crate::sample::Sample;
use crate::slurm::Slurm;
use crate::table::Table;

const ROUNDS: usize = 5;

/// A command that is still there when its first line is asked for.
const WAITS: &str = "sh -c 'echo up; exec sleep 600'";

/// A real kubelet with one GPU, whose hat `gpu` the person `ada` may wear.
pub(crate) async fn start_cluster() -> Result<RunCluster> {
    if let Some(reason) = Cluster::missing()? {
        bail!("no pod can run here: {reason}");
    }

    let lab = RunCluster::start(programs()?).await;
    let gpu = json!({"name": "gpu", "class": "gpu", "selectors": ["device.attributes.vendor == 'nvidia'"]});
    lab.add_hat("gpu", &json!({"requirements": {"devices": [gpu]}}), &json!({}));
    lab.add_person("ada", "--wear gpu", "gpu").await;
    Ok(lab)
}

pub(crate) async fn measure(table: &mut Table) -> Result<()> {
    let lab = start_cluster().await?;
    let ours = first_lines(table, &lab).await?;
    match first_lines_of_slurm().await {
        Ok(theirs) => {
            let figures = ["command to first line", "Ctrl-C to the next first line"];
            for (what, (ours, theirs)) in figures.into_iter().zip(ours.into_iter().zip(theirs)) {
                let baseline = format!("{ours:.2} s; {theirs:.3} s for srun, which starts no container");
                table.beside(&format!("{what}, in times of srun"), format!("{:.1} times", ours / theirs), baseline);
            }
        }
        Err(error) => table.beside("srun", "NOT MEASURED".to_owned(), format!("{error:#}")),
    }
    uploads(table, &lab).await?;
    let plugin = lab.on_node("grep -hs VmHWM /proc/$(pidof hatrack-dra)/status");
    table.at_most("memory of the plugin, at its peak", 10.0, megabytes(&plugin)?, "MB", String::new());
    Ok(())
}

pub(crate) fn programs() -> Result<Programs> {
    let (cli, operator) = (program("HATRACK_CLI")?, program("HATRACK_OPERATOR")?);
    let entrypoint = program("HATRACK_ENTRYPOINT")?;

    Ok(Programs { cli, operator, agent: program("HATRACK_AGENT")?, plugin: program("HATRACK_DRA")?, entrypoint })
}

/// Returns the seconds of a start and of a handover.
async fn first_lines(table: &mut Table, lab: &RunCluster) -> Result<[f64; 2]> {
    let (mut times, run) = ([vec![], vec![], vec![]], format!("hatrack run gpu --no-files -- {WAITS} 2>&1"));
    for round in 0..ROUNDS {
        // kubectl misses what was printed before it has attached.
        let repeats = "sh -c 'while echo up; do sleep 0.02; done'";
        let line =
            format!("kubectl run p{round} --image {} --restart Never --attach -q -- {repeats}", Cluster::BUSYBOX);
        times[1].push(Running::start(lab, "admin", &line)?.prints("up").await?);
        lab.admin(&format!("kubectl delete pod p{round} --now"));
        let mut first = Running::start(lab, "ada", &run)?;
        times[0].push(first.prints("up").await?);
        let mut next = Running::start(lab, "ada", &run)?;
        next.prints("run: waiting for gpu: 0/1").await?;
        next.began = Instant::now();
        let ((), time) = tokio::try_join!(first.interrupt(), next.prints("up"))?;
        times[2].push(time);
        next.interrupt().await?;
        is_free(lab).await;
    }
    let [ours, theirs, handover] = times.map(|times| Sample::from_times(times).median() / 1000.0);
    let baseline = format!("{ours:.2} s with a GPU; {theirs:.2} s for kubectl run without one");
    table.at_most("command to first line, above kubectl run", 0.5, ours - theirs, "s", baseline);
    table.at_most(
        "Ctrl-C to the next wearer's first line",
        5.0,
        handover,
        "s",
        format!("{ours:.2} s for a start alone"),
    );
    Ok([ours, handover])
}

/// The same two for jobs that ask for the one GPU of Slurm.
async fn first_lines_of_slurm() -> Result<[f64; 2]> {
    let slurm = Slurm::start().await?;
    // Without the option, only a second Ctrl-C ends the job.
    let start = || Running::of(slurm.shell(&format!("exec srun --quit-on-interrupt --gpus 1 {WAITS} 2>&1")));
    let mut times = [vec![], vec![]];
    for _ in 0..ROUNDS {
        slurm.is_idle().await?;
        let mut first = start()?;
        times[0].push(first.prints("up").await?);
        let mut next = start()?;
        next.prints("srun: job").await?;
        next.began = Instant::now();
        let ((), time) = tokio::try_join!(first.interrupt(), next.prints("up"))?;
        times[1].push(time);
        next.interrupt().await?;
    }
    Ok(times.map(|times| Sample::from_times(times).median() / 1000.0))
}

/// The time that the files add to a start, and the memory of the command line.
async fn uploads(table: &mut Table, lab: &RunCluster) -> Result<()> {
    lab.admin(&format!(
        "kubectl run copy --image {0} && kubectl wait --for=condition=Ready --timeout=2m pod/copy",
        Cluster::BUSYBOX
    ));
    let mut measured = Vec::new();
    for size in [0, 20, 200] {
        lab.admin(&format!("head -c {size}MB /dev/urandom >data"));
        let mut run = Running::start(lab, "ada", &format!("hatrack run gpu -- {WAITS} 2>&1"))?;
        let time = run.prints("up").await?.as_secs_f64();
        let status = fs::read_to_string(format!("/proc/{}/status", run.pid()?))?;
        run.interrupt().await?;
        is_free(lab).await;
        let began = Instant::now();
        lab.admin("kubectl cp data copy:/data");
        measured.push((time, began.elapsed().as_secs_f64(), megabytes(&status)?));
    }
    let [empty, small, large] = measured[..] else { bail!("a size is missing") };
    let baseline =
        format!("{:.1} s with 200 MB, {:.1} s with none; kubectl cp takes {:.1} s", large.0, empty.0, large.1);
    table.at_most(
        "time that 200 MB add to a start, in times of kubectl cp",
        1.0,
        (large.0 - empty.0) / large.1,
        "times",
        baseline,
    );
    let baseline = format!("{:.1} MB with 20 MB of files", small.2);
    table.at_most("growth of the command line's memory from 20 to 200 MB", 1.0, large.2 - small.2, "MB", baseline);
    Ok(())
}

async fn is_free(lab: &RunCluster) {
    lab.until("admin", "kubectl get clusternodes -o 'jsonpath={..status.hats[*]}'", str::is_empty).await;
}

/// The peak of the resident memory in the status of a process.
pub(crate) fn megabytes(status: &str) -> Result<f64> {
    let line =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")).context("the process has no peak of memory")?;
    Ok(line.trim_end_matches("kB").trim().parse::<f64>()? * 1.024 / 1000.0)
}

struct Running {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    began: Instant,
}

impl Running {
    fn start(lab: &RunCluster, user: &str, line: &str) -> Result<Self> {
        Self::of(lab.shell(user, &format!("exec {line}")).into())
    }

    fn of(mut command: Command) -> Result<Self> {
        let (began, mut child) = (Instant::now(), command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?);
        let lines = BufReader::new(child.stdout.take().context("the command has no output")?).lines();
        Ok(Self { child, lines, began })
    }

    /// The time until a line begins with these words.
    async fn prints(&mut self, words: &str) -> Result<Duration> {
        while !self.lines.next_line().await?.with_context(|| format!("`{words}` was not printed"))?.starts_with(words) {
        }
        Ok(self.began.elapsed())
    }

    fn pid(&self) -> Result<Pid> {
        Ok(Pid::from_raw(self.child.id().context("the command has ended")?.try_into()?))
    }

    async fn interrupt(&mut self) -> Result<()> {
        kill(self.pid()?, Signal::SIGINT)?;
        ensure!(self.child.wait().await?.code().is_some(), "a signal has ended the command line");
        Ok(())
    }
}
