//! An update of eight stand-in workers, four at a time and one after the other.

use std::time::Instant;

use anyhow::{Result, ensure};
use hatrack_fake_fleet::{Deployer, Rack};

use crate::process::program;
use crate::table::Table;

/// Each worker is drained, takes five seconds to reboot, and settles for one.
pub(crate) async fn measure(table: &mut Table) -> Result<()> {
    let mut rack = Rack::start(Deployer::new(program("HATRACK_FLEET")?), &program("HATRACK_OPERATOR")?).await;
    let names: Vec<_> = (1..=8).map(|number| format!("gpu-{number}")).collect();
    for name in &names {
        rack.add(&program("HATRACK_AGENT")?, name, "gpu-worker").await;
        rack.deployer.write(&format!("{name}/on-begin"), "sleep 5");
    }
    let seconds = async |max_unavailable: &str| {
        for name in &names {
            rack.deployer.set_system(name, max_unavailable, max_unavailable);
        }
        let start = Instant::now();
        let output = rack
            .deployer
            .command(&format!("update --yes --settle 1s --max-unavailable {max_unavailable}"))
            .output()
            .await?;
        ensure!(output.status.success(), "the update failed: {output:?}");
        Ok(start.elapsed().as_secs_f64())
    };
    let (alone, together) = (seconds("1").await?, seconds("4").await?);
    let baseline = format!("one after the other: {alone:.1} s, {:.2} times as long", alone / together);
    table.beside("update of 8 workers with --max-unavailable 4", format!("{together:.1} s"), baseline);
    Ok(())
}
