//! From `hatrack op ask` to the start of the unit, and orders through the journal.

use std::fs::File;
use std::io::Write;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, Result};
use hatrack_ops::key::PrivateKey;
use hatrack_ops::protocol::{Call, Progress, Query};
use hatrack_ops::token::{Claims, Kind};
use hatrack_repair_harness::{Desk, NatsServer, Shell, Site};
use hatrack_transport::socket;
use serde_json::json;

use crate::process::program;
use crate::sample::{Sample, per_second};
use crate::table::Table;

const ROUNDS: usize = 20;
const ORDERS: usize = 100;

pub(crate) async fn measure(table: &mut Table) -> Result<()> {
    let site = Site::new("control-1", [&program("HATRACK_CLI")?, &program("HATRACK_KEEPER")?]).await;
    let (server, desk) = (NatsServer::start().await, Desk::of(&site).await);
    site.configure(&format!("nats.url = '{}'", server.url()));
    site.policy("auto-sign = [{ name = 'all', scopes = ['restart:*'], from = ['persona:*', 'asker:*'] }]");
    let _programs = (site.start("apply").await, site.start("keep").await);
    site.until("hatrack-keeper check contract").await;
    site.ok("sed s/control-1/elsewhere/ ops.toml >elsewhere.toml").await;
    desk.ok("ssh-add ../ada").await;
    let pod = site.with("HATRACK_OPS_CONFIG", "elsewhere.toml");
    let ways: [(&str, &Shell, &str); 4] = [
        ("systemctl", &site, "systemctl restart hatrack-op-restart@bare.service"),
        ("socket, through the keeper", &site, "otto op ask restart:a --why x"),
        ("ssh, with ssh-agent", &desk, "hatrack op ask restart:a --why x --on control-1"),
        ("NATS, through the keeper", &pod, "hatrack op ask restart:a --why x --on control-1 --key pod"),
    ];
    let mut times = ways.map(|_| Vec::new());
    for _ in 0..ROUNDS {
        for ((_, shell, command), times) in ways.iter().zip(&mut times) {
            let asked = UNIX_EPOCH.elapsed()?;
            shell.ok(command).await;
            let started = site.read("starts").split_whitespace().last().context("nothing has started")?.parse()?;
            times.push(Duration::from_secs_f64(started).saturating_sub(asked));
        }
    }
    let medians = times.map(|times| Sample::from_times(times).median());
    for ((way, ..), median) in ways.iter().zip(medians).skip(1) {
        let baseline = format!("{:.1} times systemctl ({:.0} ms)", median / medians[0], medians[0]);
        table.beside(&format!("op ask to the unit's start: {way}"), format!("{median:.0} ms"), baseline);
    }
    throughput(table, &site).await
}

async fn throughput(table: &mut Table, site: &Site) -> Result<()> {
    let (person, keeper): (PrivateKey, PrivateKey) = (site.read("ada").parse()?, site.read("keeper").parse()?);
    let call = async |call| socket::call(&site.path("order"), &call).await;
    let claims = |id: String, state: &str| {
        let now = jiff::Timestamp::now().as_second();
        serde_json::from_value::<Claims>(
            json!({"aud": "home", "sub": "control-1", "scope": "restart:a", "jti": id, "why": "x",
            "expected_state_version": state, "iat": now, "exp": now + 600}),
        )
    };

    let began = Instant::now();
    for number in 0..ORDERS {
        let order =
            claims(format!("ordered-{number}"), &call(Call::Query(Query::Status)).await?.status()?.state_version)?;
        let mut progress = call(Call::Deliver(order.sign(Kind::Order, &person))).await?.progress()?;
        while progress == Progress::Running {
            progress = call(Call::Query(Query::Outcome(order.jti.clone()))).await?.progress()?;
        }
    }
    let orders = per_second(ORDERS, began.elapsed());

    // Two lines each, as for an order, but no unit.
    let began = Instant::now();
    for number in 0..ORDERS {
        let request = claims(format!("request-{number}"), "")?;
        for (kind, key) in [(Kind::Hold, &keeper), (Kind::Dismissal, &person)] {
            call(Call::Deliver(request.sign(kind, key))).await?.progress()?;
        }
    }
    let decisions = per_second(ORDERS, began.elapsed());

    let (journal, mut file, began) = (site.read("journal.jsonl"), File::create(site.path("bare"))?, Instant::now());
    for line in journal.lines().rev().take(2 * ORDERS) {
        file.write_all(line.as_bytes())?;
        file.sync_data()?;
    }
    let bare = per_second(ORDERS, began.elapsed());
    for (what, rate) in
        [("orders through journal and unit", orders), ("requests held and refused: the journal alone", decisions)]
    {
        table.beside(
            what,
            format!("{rate:.0} /s"),
            format!("{:.1} times as long as two writes with fsync ({bare:.0} /s)", bare / rate),
        );
    }
    Ok(())
}
