//! A lent computer in a virtual machine: how soon a job starts, beside `podman run` there, and how soon it is dead.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use hatrack_lend_harness::{Computer, Queue};

use crate::process::program;
use crate::sample::Sample;
use crate::table::Table;

const ROUNDS: usize = 5;

pub(crate) async fn measure(table: &mut Table) -> Result<()> {
    if let Some(reason) = hatrack_machine::missing() {
        bail!("no machine can run here: {reason}");
    }
    let queue = Queue::start(&program("HATRACK_LEND")?).await;
    let computer = Computer::start(&queue).await;
    // The commands of the benchmark would count as the owner's load.
    computer.set_terms("load-percent = 100").await;
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    let ends = [("key press", "idle false"), ("hung service", "signal STOP"), ("`off`", "as_bob hatrack-lend off")];
    for (what, command) in ends {
        let mut times = Vec::new();
        for _ in 0..ROUNDS {
            computer.root("computer idle true && computer as_bob hatrack-lend on").await;
            // It pulls the image.
            queue.shell.ok(&format!("hatrack-lend run {} -- true", computer.image)).await;
            let (began, sender) =
                (Instant::now(), queue.send(&format!("{} -- sh -c 'echo begun; exec sleep 4242'", computer.image)));
            sender.says("begun").await;
            ours.push(began.elapsed());
            times.push(microseconds(&computer, &format!("computer until_dead {command}")).await?);
        }
        let sample = Sample::from_times(times);
        let median = format!("{:.0} ms in the median", sample.median());
        table.at_most(&format!("{what} to dead job, slowest of {ROUNDS}"), 1000.0, sample.quantile(1.0), "ms", median);
    }
    let peer = format!(
        "began=${{EPOCHREALTIME/./}}; computer as_bob podman --storage-driver overlay run --rm --network none {} echo 2>/dev/null | \
         {{ read -r && echo $((${{EPOCHREALTIME/./}} - began)); }}",
        computer.image
    );
    computer.root(&peer).await;
    for _ in 0..ROUNDS {
        theirs.push(microseconds(&computer, &peer).await?);
    }
    let [ours, theirs] = [ours, theirs].map(|times| Sample::from_times(times).median());
    let baseline = format!("{:.1} times `podman run` ({theirs:.0} ms)", ours / theirs);
    table.beside("submission to first line, median", format!("{ours:.0} ms"), baseline);
    Ok(())
}

async fn microseconds(computer: &Computer, command: &str) -> Result<Duration> {
    Ok(Duration::from_micros(computer.root(command).await.parse()?))
}
