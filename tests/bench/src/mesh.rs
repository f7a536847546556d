//! Airtime and lost packets of a machine behind a radio. The simulated channels run in real time, because the timers of rns do.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use hatrack_repair_harness::{Lora, Mesh, NatsServer, until};
use hatrack_testbed::Program;
use tokio::process::Command;
use tokio::time::sleep;

use crate::process::program;
use crate::sample::Sample;
use crate::table::Table;

const SF7: Lora = Lora { spreading_factor: 7, loss: 0.0, seed: 0, speedup: 1 };
const SF9: Lora = Lora { spreading_factor: 9, ..SF7 };

/// Longer than a link stays open, so that each exchange pays for its own.
const IDLE: Duration = Duration::from_secs(100);

/// Channels with loss, and the orders on each.
const SEEDS: [u64; 4] = [1, 2, 3, 4];
const ORDERS: usize = 5;

pub(crate) async fn measure(table: &mut Table) -> Result<()> {
    let (sound, troubled, short, long, lossy) = tokio::try_join!(
        at_rest(&[]),
        at_rest(&["camera", "weather-station", "mosquitto", "backup-to-usb", "door-sensor", "irrigation"]),
        order("ada", None),
        order("pod", Some(Duration::from_secs(65))),
        try_join_all(SEEDS.map(with_loss)),
    )?;
    table.at_most("airtime of an hour at rest, SF9", 12.0, sound, "s", String::new());
    table.at_most("the same with a report full of findings", 12.0, troubled, "s", String::new());
    table.at_most("airtime of an order with outcome and journal, SF7", 15.0, short, "s", String::new());
    table.at_most("the same for a keeper's order that runs for 65 s", 15.0, long, "s", String::new());
    let times = lossy.concat();
    let (done, longest) = (u32::try_from(times.len())?, times.iter().max().copied().unwrap_or_default());
    ensure!(done > 0, "no order was done");
    let times = format!("median {:.0} s, longest {} s", Sample::from_times(times).median() / 1e3, longest.as_secs());
    table.at_least("orders of 20 that ran once and were answered, 10 % loss", 20.0, done.into(), "", times);
    Ok(())
}

/// Runs `work` with all programs, once the bridge has heard the machine.
async fn with_mesh<T>(lora: Lora, arguments: &str, work: impl AsyncFnOnce(&Mesh, &Program) -> Result<T>) -> Result<T> {
    let (server, pi) = (NatsServer::start().await, hatrack_fixtures::machine_copy("pi5-ai-hat-plus")?);
    let mesh = Mesh::new([&program("HATRACK_CLI")?, &program("HATRACK_KEEPER")?], &server, lora).await;
    mesh.control.policy("auto-sign = [{ name = 'all', scopes = ['restart:*'], from = ['asker:*'] }]");
    let _agent = mesh.start_agent(&program("HATRACK_AGENT")?, pi.path()).await;
    let _programs = (mesh.start_link().await, mesh.control.start("keep").await);
    work(&mesh, &mesh.start_bridge(arguments).await).await
}

/// Two whole periods, as an hour has. They are shortened, because nothing is sent without a link.
async fn at_rest(failed_units: &[&str]) -> Result<f64> {
    let work = async |mesh: &Mesh, bridge: &Program| {
        for unit in failed_units {
            mesh.shed.manager.unit(&format!("{unit}.service"), "[Service]\nType=oneshot\nExecStart=false\n");
            mesh.shed.ok(&format!("systemctl daemon-reload; ! systemctl start {unit}")).await;
        }
        let mut airtimes = Vec::new();
        for reports in 2..=4 {
            until("a report", async || bridge.count("received a report") >= reports).await;
            airtimes.push(mesh.channel.traffic().airtime.as_secs_f64());
        }
        Ok(airtimes[2] - airtimes[0])
    };
    Box::pin(with_mesh(SF9, &format!("--period {}s", IDLE.as_secs()), work)).await
}

/// From before the link until after its end. The operation ends at once unless it has a `length`.
async fn order(key: &str, length: Option<Duration>) -> Result<f64> {
    let work = async |mesh: &Mesh, _: &Program| {
        sleep(IDLE).await;
        let before = mesh.channel.traffic().airtime.as_secs_f64();
        let end = async {
            if let Some(length) = length {
                mesh.shed.until("test -s starts").await;
                sleep(length).await;
            }
            mesh.shed.ok("touch waiting.service").await
        };
        ensure!(tokio::join!(ask(mesh, "waiting.service", key), end).0?, "the order has failed");
        sleep(IDLE).await;
        Ok(mesh.channel.traffic().airtime.as_secs_f64() - before)
    };
    Box::pin(with_mesh(SF7, "", work)).await
}

/// The time of each order that has succeeded.
async fn with_loss(seed: u64) -> Result<Vec<Duration>> {
    let work = async |mesh: &Mesh, _: &Program| {
        let mut times = Vec::new();
        for number in 0..ORDERS {
            let (unit, began) = (format!("camera-{number}.service"), Instant::now());
            if ask(mesh, &unit, "ada").await? && mesh.shed.starts().iter().filter(|start| **start == unit).count() == 1
            {
                times.push(began.elapsed());
            }
        }
        Ok(times)
    };
    Box::pin(with_mesh(Lora { loss: 0.1, seed, ..SF7 }, "", work)).await
}

/// Whether one `hatrack op ask` reports `Done`.
async fn ask(mesh: &Mesh, unit: &str, key: &str) -> Result<bool> {
    let command =
        mesh.control.command(&format!("exec hatrack op ask restart:{unit} --why 'it hangs' --on shed-1 --key {key}"));
    Ok(Command::from(command).kill_on_drop(true).output().await?.status.success())
}
