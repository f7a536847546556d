//! The tunnel beside `ssh -L` to the same adb server, through the same sshd. The end that `hatrack` runs is in this process.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hatrack_api::cluster_node::Tunnel;
use hatrack_fake_adb::adbd::Adbd;
use hatrack_fake_adb::phone::Phone;
use hatrack_fake_adb::real::{RealServer, answer};
use hatrack_testbed::{Android, Reservation, Sshd};
use hatrack_tunnel::key::Key;
use hatrack_tunnel::proxy;
use hatrack_tunnel::relay::accept;
use hatrack_tunnel::ssh::Ssh;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::process::program;
use crate::sample::Sample;
use crate::table::Table;

const MEGABYTES: u32 = 50;
const PHONES: u32 = 20;
/// For each of [`PHONES`].
const SHARE_MEGABYTES: u32 = 10;
const TRANSFERS: usize = 7;
const CONNECTIONS: usize = 50;

pub(crate) async fn measure(table: &mut Table) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let home = folder.path();
    let config = home.join("agent.toml");
    let sshd = Sshd::start(&program("HATRACK_AGENT")?, &config).await;
    let port = Reservation::new()?;
    let server = RealServer::start_at(&Android::programs().join("adb"), home, port.address()).await?;
    fs::write(
        &config,
        format!("[adb]\nserver = '{}'\n[wear]\nfolder = '{}'\n[tunnel]\n", server.address(), home.display()),
    )?;

    let real = Android::start("REAL").await;
    let mut stand_ins = Vec::new();
    for number in 0..PHONES {
        stand_ins.push(Adbd::start(Phone::on_tcp("", &format!("R58M{number}"))).await?);
    }
    let phones: Vec<SocketAddr> = stand_ins.iter().map(Adbd::address).collect();
    let all = [phones.as_slice(), &[real.address()]].concat();
    for phone in &all {
        answer(server.address(), &[&format!("host:connect:{phone}")], u64::MAX).await?;
    }

    let mut serving = JoinSet::new();
    let ours = open_tunnel(home, &sshd, &all, &mut serving).await?;
    let (theirs, _ssh) = forward(home, &sshd, server.address()).await?;

    for (figure, phones, megabytes) in
        [("adb push", &phones[..1], MEGABYTES), ("adb push to 20 phones", &phones[..], SHARE_MEGABYTES)]
    {
        fs::write(home.join("file"), vec![7; megabytes as usize * 1_000_000])?;
        let push = async |way| adb(home, way, phones, &["push", "file", "/data/file"]).await;
        compare(table, figure, megabytes * u32::try_from(phones.len())?, [ours, theirs], push).await?;
    }

    // Without the gate, the machine's end of a reverse needs a forward of its own to the wearer's computer.
    let source = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let (forwarded, _second_ssh) = forward_again(home, &sshd, source.local_addr()?).await?;
    for (way, on_phone, target) in [(ours, "tcp:8001", source.local_addr()?), (theirs, "tcp:8002", forwarded)] {
        adb(home, way, &[real.address()], &["reverse", on_phone, &format!("tcp:{}", target.port())]).await?;
    }
    serving
        .spawn(accept(source, async |mut phone| _ = phone.write_all(&vec![7; MEGABYTES as usize * 1_000_000]).await));
    let download = async |port| {
        let line =
            format!("nc 127.0.0.1 {port} -e sh -c 'wc -c >/data/size'; [ $(cat /data/size) = {MEGABYTES}000000 ]");
        adb(home, server.address(), &[real.address()], &["shell", &line]).await
    };
    compare(table, "a download through adb reverse", MEGABYTES, [8001, 8002], download).await?;

    connections(table, [ours, theirs], phones[0]).await
}

/// The first way is the tunnel. Both take turns.
async fn compare<W: Copy>(
    table: &mut Table,
    figure: &str,
    megabytes: u32,
    ways: [W; 2],
    transfer: impl AsyncFn(W) -> Result<()>,
) -> Result<()> {
    let mut times = [vec![], vec![]];
    for _ in 0..TRANSFERS {
        for (way, times) in ways.into_iter().zip(&mut times) {
            let start = Instant::now();
            transfer(way).await?;
            times.push(start.elapsed());
        }
    }

    let [ours, theirs] = times.map(|times| f64::from(megabytes) * 1000.0 / Sample::from_times(times).median());
    let baseline = format!("{ours:.0} MB/s; {theirs:.0} MB/s through ssh -L");
    table.at_least(&format!("{figure}, share of the rate of ssh -L"), 90.0, 100.0 * ours / theirs, "%", baseline);
    Ok(())
}

async fn connections(table: &mut Table, ways: [SocketAddr; 2], phone: SocketAddr) -> Result<()> {
    let mut times = [vec![], vec![]];
    for _ in 0..CONNECTIONS {
        for (way, times) in ways.into_iter().zip(&mut times) {
            let start = Instant::now();
            let said = answer(way, &[&format!("host:transport:{phone}"), "shell:true; echo here"], u64::MAX).await?;
            times.push(start.elapsed());
            ensure!(said == "OKAYOKAYhere\n", "the phone said {said:?}");
        }
    }

    let [ours, theirs] = times.map(|times| Sample::from_times(times).median());
    let baseline = format!("{ours:.1} ms; {theirs:.1} ms through ssh -L");
    table.at_most("a shell command on a new connection, above ssh -L", 20.0, ours - theirs, "ms", baseline);
    Ok(())
}

/// Writes the files of a wearer, as the agent would, and returns the address of its adb server.
async fn open_tunnel(hats: &Path, sshd: &Sshd, phones: &[SocketAddr], serving: &mut JoinSet<()>) -> Result<SocketAddr> {
    let key = Key::generate(tempfile::tempdir()?).await?;
    let device = |phone| {
        json!({"name": "phone", "class": "phone", "health": {"state": "Ready", "reason": "AdbDevice"},
        "attributes": {"adbSerial": {"string": phone}}})
    };
    fs::create_dir(hats.join("hat"))?;
    fs::write(hats.join("hat/uid.hold"), "")?;
    fs::write(
        hats.join("hat/uid.json"),
        json!({"phase": "Active", "tunnelKey": key.public(), "devices": phones.iter().map(device).collect::<Vec<_>>()})
            .to_string(),
    )?;
    let host_key = fs::read_to_string(sshd.host_key())?;
    let ssh =
        Ssh::new(key, Tunnel { address: "127.0.0.1".to_owned(), port: sshd.port().into(), host_key }, "hat", "uid")?;
    ssh.connect().await?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    serving.spawn(proxy::serve(listener, ssh));
    Ok(address)
}

pub(crate) async fn forward(home: &Path, sshd: &Sshd, server: SocketAddr) -> Result<(SocketAddr, Child)> {
    Command::new("ssh-keygen").args(["-qt", "ed25519", "-N", "", "-f", "key"]).current_dir(home).status().await?;
    fs::copy(home.join("key.pub"), sshd.keys_of_root())?;

    forward_again(home, sshd, server).await
}

/// With the key of [`forward`].
async fn forward_again(home: &Path, sshd: &Sshd, server: SocketAddr) -> Result<(SocketAddr, Child)> {
    let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?.local_addr()?;
    let options = "-F none -qN -i key -o UserKnownHostsFile=known -o StrictHostKeyChecking=accept-new -o BatchMode=yes";
    let line = format!("{options} -p {} -L {address}:{server} root@127.0.0.1", sshd.port());
    let mut ssh = Command::new("ssh").args(line.split(' ')).current_dir(home).kill_on_drop(true).spawn()?;
    while TcpStream::connect(address).await.is_err() {
        ensure!(ssh.try_wait()?.is_none(), "`ssh -L` has ended");
        sleep(Duration::from_millis(20)).await;
    }
    Ok((address, ssh))
}

/// Runs the same command for all phones at once.
async fn adb(home: &Path, server: SocketAddr, phones: &[SocketAddr], arguments: &[&str]) -> Result<()> {
    let mut running = JoinSet::new();
    for phone in phones {
        let mut adb = Command::new(Android::programs().join("adb"));
        adb.args(["-L", &format!("tcp:{server}"), "-s", &phone.to_string()]).args(arguments);
        running.spawn(adb.current_dir(home).env("HOME", home).stdin(Stdio::null()).output());
    }

    for output in running.join_all().await {
        let output = output.context("failed to start adb")?;
        ensure!(output.status.success(), "adb has failed: {output:?}");
    }
    Ok(())
}
