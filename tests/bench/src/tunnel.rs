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
use hatrack_testbed::Sshd;
use hatrack_tunnel::key::Key;
use hatrack_tunnel::proxy;
use hatrack_tunnel::ssh::Ssh;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::process::program;
use crate::sample::Sample;
use crate::table::Table;

const MEGABYTES: u32 = 50;
const PUSHES: usize = 7;
const CONNECTIONS: usize = 50;

pub(crate) async fn measure(table: &mut Table) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let (home, config) = (folder.path(), folder.path().join("agent.toml"));
    let sshd = Sshd::start(&program("HATRACK_AGENT")?, &config).await;
    let (server, phone) = (RealServer::start(home).await?, Adbd::start(Phone::on_tcp("", "R58M1")).await?);
    answer(server.address(), &[&format!("host:connect:{}", phone.address())], u64::MAX).await?;
    fs::write(
        &config,
        format!("[adb]\nserver = '{}'\n[wear]\nfolder = '{}'\n[tunnel]\n", server.address(), home.display()),
    )?;
    let mut serving = JoinSet::new();
    let ours = open_tunnel(home, &sshd, phone.address(), &mut serving).await?;
    let (theirs, _ssh) = forward(home, &sshd, server.address()).await?;

    fs::write(home.join("file"), vec![7; MEGABYTES as usize * 1_000_000])?;
    let (mut pushes, mut connections) = ([vec![], vec![]], [vec![], vec![]]);
    for round in 0..CONNECTIONS {
        for (way, address) in [ours, theirs].into_iter().enumerate() {
            let start = Instant::now();
            let said = answer(address, &["host:transport-any", "shell:true; echo here"], u64::MAX).await?;
            connections[way].push(start.elapsed());
            ensure!(said == "OKAYOKAYhere\n", "the phone said {said:?}");
            if round < PUSHES {
                pushes[way].push(push(home, address).await?);
            }
        }
    }
    let [ours, theirs] = pushes.map(|times| f64::from(MEGABYTES) * 1000.0 / Sample::from_times(times).median());
    let baseline = format!("{ours:.0} MB/s; {theirs:.0} MB/s through ssh -L");
    table.at_least("adb push, share of the rate of ssh -L", 90.0, 100.0 * ours / theirs, "%", baseline);
    let [ours, theirs] = connections.map(|times| Sample::from_times(times).median());
    let baseline = format!("{ours:.1} ms; {theirs:.1} ms through ssh -L");
    table.at_most("a shell command on a new connection, above ssh -L", 20.0, ours - theirs, "ms", baseline);
    Ok(())
}

/// Writes the files of a wearer, as the agent would, and returns the address of its adb server.
async fn open_tunnel(hats: &Path, sshd: &Sshd, phone: SocketAddr, serving: &mut JoinSet<()>) -> Result<SocketAddr> {
    let key = Key::generate(tempfile::tempdir()?).await?;
    let device = json!({"name": "phone", "class": "phone", "health": {"state": "Ready", "reason": "AdbDevice"},
        "attributes": {"adbSerial": {"string": phone}}});
    fs::create_dir(hats.join("hat"))?;
    fs::write(hats.join("hat/uid.hold"), "")?;
    fs::write(
        hats.join("hat/uid.json"),
        json!({"phase": "Active", "tunnelKey": key.public(), "devices": [device]}).to_string(),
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

async fn push(home: &Path, server: SocketAddr) -> Result<Duration> {
    let mut adb = Command::new("adb");
    adb.args(["-L", &format!("tcp:{server}"), "push", "file", "/data/file"]).current_dir(home).stdin(Stdio::null());
    let start = Instant::now();
    let output = adb.output().await.context("failed to start adb")?;
    ensure!(output.status.success(), "adb push failed: {output:?}");
    Ok(start.elapsed())
}
