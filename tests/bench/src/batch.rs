//! `hatrack submit` and `hatrack fetch` on a real kubelet, beside `kubectl cp` on the same one.

use std::time::Instant;

use anyhow::Result;
use hatrack_pods::runs::RunCluster;

use crate::runs::{megabytes, start_cluster};
use crate::sample::Sample;
use crate::table::Table;

const ROUNDS: usize = 3;

pub(crate) async fn measure(table: &mut Table) -> Result<()> {
    let lab = start_cluster().await?;

    measure_store(table, &lab)?;
    measure_fetch(table, &lab).await?;
    measure_arrays(table, &lab).await;
    Ok(())
}

fn measure_store(table: &mut Table, lab: &RunCluster) -> Result<()> {
    let status = lab.on_node("cat /proc/$(pgrep -f '^[^ ]*hatrack run-files store')/status");
    let own = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap_or_default().replace("RssAnon", "VmHWM");

    let baseline = format!("{:.1} MB of that are not pages of the program's file", megabytes(&own)?);
    table.at_most("memory of an idle store", 15.0, megabytes(&status)?, "MB", baseline);
    Ok(())
}

/// The files have holes, because the disk of the node is memory. Both programs send the zeros.
async fn measure_fetch(table: &mut Table, lab: &RunCluster) -> Result<()> {
    let makes = "dd if=/dev/null of=small bs=1000000 seek=200; dd if=/dev/null of=large bs=1000000 seek=2000";
    lab.expect("ada", &format!("hatrack submit gpu --name first -- sh -c '{makes}; echo up; exec sleep 3000'"), 0, &[]);
    lab.until("ada", "hatrack logs first", |log| log.contains("up\n") || log.ends_with("up")).await;

    let pod = lab.admin("kubectl get pods -n society-runs -o 'jsonpath={.items[0].metadata.name}'");
    let copy = format!("kubectl cp -n society-runs -c command {pod}:small small");
    let mut times = [vec![], vec![]];
    for _ in 0..ROUNDS {
        for (times, (user, line)) in times.iter_mut().zip([("ada", "hatrack fetch first small"), ("admin", &copy)]) {
            let began = Instant::now();
            lab.expect(user, line, 0, &[]);
            times.push(began.elapsed());
            lab.admin("rm small");
        }
    }

    let [ours, theirs] = times.map(|times| Sample::from_times(times).median() / 1000.0);
    let baseline = format!("{ours:.1} s for 200 MB; {theirs:.1} s for kubectl cp");
    table.at_least("speed of fetch, of that of kubectl cp", 90.0, 100.0 * theirs / ours, "%", baseline);

    let peak = |file: &str| {
        let watch = "while now=$(grep -s VmHWM /proc/$!/status); do last=$now; sleep 0.05; done; wait $! && echo $last";
        megabytes(&lab.expect("ada", &format!("hatrack fetch first {file} & {watch} && rm {file}"), 0, &[]))
    };
    let small = peak("small")?;
    let baseline = format!("{small:.1} MB for 200 MB");
    table.at_most("growth of the memory of fetch from 200 MB to 2 GB", 1.0, peak("large")? - small, "MB", baseline);
    Ok(())
}

/// The arrays wait for the one GPU, so that no pod takes time from them.
async fn measure_arrays(table: &mut Table, lab: &RunCluster) {
    lab.admin("echo true >job.sh");

    let mut seconds = [0.0; 2];
    for (seconds, count) in seconds.iter_mut().zip([100, 1000]) {
        let began = Instant::now();
        lab.expect("ada", &format!("hatrack submit gpu --name of-{count} --array 1-{count} -- sh job.sh"), 0, &[]);
        *seconds = began.elapsed().as_secs_f64();

        lab.until("ada", "hatrack runs", |text| text.contains(&format!("{count} Queued"))).await;
    }

    let [small, large] = seconds;
    table.at_most("submit of an array of 100", 5.0, small, "s", String::new());
    table.at_most("submit of 1,000, in times of that", 12.0, large / small, "times", format!("{large:.1} s"));
}
