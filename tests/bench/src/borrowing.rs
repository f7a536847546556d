//! `hatrack borrow` beside `ssh -L` to the same service. The lender has a real operator, agent and systemd; the service is in this process.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hatrack_api::{Hat, HatBinding, peer};
use hatrack_testbed::{ControlPlane, Lender, Manager, Program, Reservation, Sshd};
use hatrack_tunnel::{key, relay};
use kube::Api;
use kube::api::DeleteParams;
use nix::sys::signal::Signal;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader, copy_buf, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::agent::Cluster;
use crate::machine::Machine;
use crate::operator::Operator;
use crate::process::program;
use crate::sample::Sample;
use crate::society::create;
use crate::table::Table;
use crate::tunnel::forward;

const MEGABYTES: u32 = 500;
const DOWNLOADS: usize = 7;
const CONNECTIONS: usize = 50;
/// By each side. Together they stay below the requests that a peer has in an hour.
const RELEASES: usize = 25;

pub(crate) async fn measure(table: &mut Table, plane: &ControlPlane, cluster: &Cluster) -> Result<()> {
    let (hatrack, folder, mut serving) = (program("HATRACK_CLI")?, tempfile::tempdir()?, JoinSet::new());
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let service = listener.local_addr()?;
    serving.spawn(relay::accept(listener, async |client| _ = serve(client).await));

    plane.install(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../k8s/peers")).await?;
    let spec = json!({"port": service.port(), "maxWearers": 1, "termSeconds": 3600, "requirements": {},
        "throttles": {"cooldownSeconds": 0, "warmupSeconds": 0}});
    create::<Hat>(Api::all(cluster.admin.clone()), json!({"metadata": {"name": "llm"}, "spec": spec})).await?;
    let (systemd, machine, mut node) = (Manager::start().await, Machine::expand()?, cluster.admit(plane).await?);
    node.tables = format!("[wear]\nfolder = '{}'\nbus = '{}'\n", folder.path().display(), systemd.bus());
    let _agent = cluster.start(&node, &plane.kubeconfig_for(&node.identity)?, machine.path(), None)?;
    let _operator = Operator::start(plane, "")?;

    let home = tempfile::tempdir()?;
    let key = home.path().join("peer");
    let mut add = Command::new(&hatrack);
    add.args(["peer", "add", "garage", "--hat", "llm", "--key", &key::create(&key).await?]);
    let added = add.env("KUBECONFIG", plane.kubeconfig_for(&plane.admin_identity()?)?).output()?;
    ensure!(added.status.success(), "`hatrack peer add` has failed: {added:?}");
    let kubeconfig =
        plane.kubeconfig_for(&plane.client_certificate("society:lender", &[], Duration::from_hours(1))?)?;
    let lender = Lender::start(&hatrack, &kubeconfig, &format!("--node-address {}=127.0.0.1", node.name)).await;
    let port = Reservation::new()?;
    let ours = port.address();
    let mut borrow = Command::new(&hatrack);
    borrow.args(["borrow", "llm", "--from", &lender.destination(), "--port", &ours.port().to_string()]);
    borrow.arg("--host-key").arg(lender.host_key()).arg("--key").arg(key);

    let sshd = Sshd::start(&program("HATRACK_AGENT")?, &home.path().join("agent.toml")).await;
    let (theirs, _ssh) = forward(home.path(), &sshd, service).await?;
    let (borrower, _) = borrowed(&mut borrow, ours).await?;
    compare(table, [ours, theirs]).await?;
    borrower.stop().await;
    release(table, &mut borrow, ours, &Api::namespaced(cluster.admin.clone(), peer::NAMESPACE)).await
}

/// Greets, and sends as many megabytes as the client asks for.
async fn serve(mut client: TcpStream) -> Result<()> {
    client.write_u8(1).await?;
    let megabyte = vec![7; 1_000_000];
    for _ in 0..client.read_u32().await? {
        client.write_all(&megabyte).await?;
    }
    Ok(())
}

async fn greeted(address: SocketAddr) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address).await?;
    stream.read_u8().await.context("the service did not greet")?;
    Ok(stream)
}

async fn borrowed(borrow: &mut Command, address: SocketAddr) -> Result<(Program, TcpStream)> {
    let borrower = Program::start(borrow);
    borrower.says("is Active").await;
    Ok((borrower, greeted(address).await?))
}

async fn compare(table: &mut Table, ways: [SocketAddr; 2]) -> Result<()> {
    let (mut downloads, mut greetings) = ([vec![], vec![]], [vec![], vec![]]);
    for round in 0..CONNECTIONS {
        for (way, address) in ways.into_iter().enumerate() {
            let start = Instant::now();
            let mut stream = greeted(address).await?;
            greetings[way].push(start.elapsed());
            if round < DOWNLOADS {
                let start = Instant::now();
                stream.write_u32(MEGABYTES).await?;
                let bytes = copy_buf(&mut BufReader::with_capacity(1 << 20, stream), &mut sink()).await?;
                ensure!(bytes == u64::from(MEGABYTES) * 1_000_000, "only {bytes} bytes have arrived");
                downloads[way].push(start.elapsed());
            }
        }
    }
    let [ours, theirs] = downloads.map(|times| f64::from(MEGABYTES) * 1000.0 / Sample::from_times(times).median());
    let baseline = format!("{ours:.0} MB/s; {theirs:.0} MB/s through ssh -L");
    table.at_least("download, share of the rate of ssh -L", 80.0, 100.0 * ours / theirs, "%", baseline);
    let [ours, theirs] = greetings.map(|times| Sample::from_times(times).median());
    table.at_most(
        "first byte of a new connection, median",
        100.0,
        ours,
        "ms",
        format!("{theirs:.1} ms through ssh -L"),
    );
    Ok(())
}

async fn release(
    table: &mut Table,
    borrow: &mut Command,
    address: SocketAddr,
    bindings: &Api<HatBinding>,
) -> Result<()> {
    let (mut by_borrower, mut by_lender, mut deletions) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..RELEASES {
        let (borrower, _stream) = borrowed(borrow, address).await?;
        let start = Instant::now();
        borrower.signal(Signal::SIGINT);
        borrower.says("is given back").await;
        by_borrower.push(start.elapsed());
        borrower.end().await;

        let (borrower, mut stream) = borrowed(borrow, address).await?;
        let start = Instant::now();
        bindings.delete("garage.llm", &DeleteParams::default()).await?;
        deletions.push(start.elapsed());
        ensure!(stream.read_u8().await.is_err(), "the service has sent more than its greeting");
        by_lender.push(start.elapsed());
        borrower.end().await;
    }
    let baseline = format!("{:.0} ms for the deletion alone", Sample::from_times(deletions).quantile(1.0));
    for (what, times) in [("Ctrl-C -> hat given back", by_borrower), ("release -> connection closed", by_lender)] {
        table.at_most(
            &format!("{what}, slowest"),
            1000.0,
            Sample::from_times(times).quantile(1.0),
            "ms",
            baseline.clone(),
        );
    }
    Ok(())
}
