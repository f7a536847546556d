//! From `hatrack op ask` to the start of the unit, and orders through the journal.

use std::fs::File;
use std::io::Write;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, Result};
use hatrack_ops::key::PrivateKey;
use hatrack_ops::protocol::{Call, Progress, Query};
use hatrack_ops::token::{Claims, Kind};
use hatrack_repair_harness::{NatsServer, Shell, TestHost, Workstation};
use hatrack_transport::socket;
use serde_json::json;

use crate::process::program;
use crate::sample::{Sample, per_second};
use crate::table::Table;

const ROUNDS: usize = 20;
const ORDERS: usize = 100;

pub(crate) async fn measure(table: &mut Table) -> Result<()> {
    let host = TestHost::new("control-1", [&program("HATRACK_CLI")?, &program("HATRACK_KEEPER")?]).await;
    let (server, workstation) = (NatsServer::start().await, Workstation::of(&host).await);
    host.configure(&format!("nats.url = '{}'", server.url()));
    host.policy("auto-sign = [{ name = 'all', scopes = ['restart:*'], from = ['persona:*', 'asker:*'] }]");
    let _programs = (host.start("apply").await, host.start("keep").await);
    host.until("hatrack-keeper check contract").await;
    host.ok("sed s/control-1/elsewhere/ ops.toml >elsewhere.toml").await;
    workstation.ok("ssh-add ../ada").await;
    let pod = host.with("HATRACK_OPS_CONFIG", "elsewhere.toml");
    let ways: [(&str, &Shell, &str); 4] = [
        ("systemctl", &host, "systemctl restart hatrack-op-restart@bare.service"),
        ("socket, through the keeper", &host, "otto op ask restart:a --why x"),
        ("ssh, with ssh-agent", &workstation, "hatrack op ask restart:a --why x --on control-1"),
        ("NATS, through the keeper", &pod, "hatrack op ask restart:a --why x --on control-1 --key pod"),
    ];
    let mut times = ways.map(|_| Vec::new());
    for _ in 0..ROUNDS {
        for ((_, shell, command), times) in ways.iter().zip(&mut times) {
            let asked = UNIX_EPOCH.elapsed()?;
            shell.ok(command).await;
            let started = host.read("starts").split_whitespace().last().context("nothing has started")?.parse()?;
            times.push(Duration::from_secs_f64(started).saturating_sub(asked));
        }
    }
    let medians = times.map(|times| Sample::from_times(times).median());
    for ((way, ..), median) in ways.iter().zip(medians).skip(1) {
        let baseline = format!("{:.1} times systemctl ({:.0} ms)", median / medians[0], medians[0]);
        table.beside(&format!("op ask to the unit's start: {way}"), format!("{median:.0} ms"), baseline);
    }
    throughput(table, &host).await
}

async fn throughput(table: &mut Table, host: &TestHost) -> Result<()> {
    let (person, keeper): (PrivateKey, PrivateKey) = (host.read("ada").parse()?, host.read("keeper").parse()?);
    let call = async |call| socket::call(&host.path("order"), &call).await;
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

    let (journal, mut file, began) = (host.read("journal.jsonl"), File::create(host.path("bare"))?, Instant::now());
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
