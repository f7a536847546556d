//! USB phones of a machine, used from the host: through the machine's sshd, with PAM and with the texts of the NixOS module.

use std::process::Stdio;

use hatrack_machine::{AgentFiles, Machine, Phones, program, text, twenty};
use hatrack_testbed::{Program, unique};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::can_run;
use crate::cluster::soon;
use crate::phones::{START_ADB, payload};
use crate::society::Society;

/// As `docs/phones.md` has it for Debian.
const ADD_USER: &str = "useradd --system --gid hatrack --home-dir / --shell /bin/sh hatrack-gate";

#[tokio::test]
async fn usb_phone_is_used_through_the_tunnel_and_returns_in_it() {
    if !can_run() {
        return;
    }
    let society = Society::shared().await;
    let (cluster, hat) = (&society.cluster, unique("tester"));
    let name = cluster.allow_new("tunnel").await;
    // Two with one serial number, so that the wearer's is known only by its port.
    let phones = Phones::new(twenty().into_iter().filter(|gadget| gadget.serial.as_deref() == Some("TWIN")).collect());
    let settings = toml::toml! { lease = {period = "2s", duration = "20s"} };
    let agent = AgentFiles { settings, enabled: false, ..AgentFiles::new("phones-1", &name) };
    let mut payload = payload(cluster, &agent, &phones);
    payload.file("/etc/ssh/sshd_config.d/tunnel.conf", text("tunnel", "sshd.conf").unwrap()).unwrap();
    payload.script("/etc/ssh/hatrack-tunnel-keys", text("tunnel", "hatrack-tunnel-keys").unwrap()).unwrap();
    payload.link("/nix/store/bash/bin", "/usr/bin").unwrap();
    let machine = Machine::warm(payload).await.unwrap();
    let table = format!("[tunnel]\\naddress = \"127.0.0.1\"\\nport = {}\\n", machine.forward(22).await.unwrap());
    phones.make(&machine).await.unwrap();
    phones.plug(&machine, [0, 1]).await.unwrap();
    let start = format!(
        "{ADD_USER} && printf '{table}' >>/etc/hatrack/agent.toml && {START_ADB} && systemctl start ssh hatrack-agent"
    );
    machine.run(&start).await.unwrap();
    cluster.node_until(&name, "two phones", |node| json!(node)["status"]["summary"]["phones"] == "2/2").await;
    society
        .hat(&hat, &name, json!({"tunnel": true, "requirements": {"devices": [{"name": "phone", "class": "phone"}]}}))
        .await;

    let kubeconfig = cluster.plane.kubeconfig_for(&cluster.plane.admin_identity().unwrap()).unwrap();
    let mut command = std::process::Command::new(program("hatrack").unwrap());
    command.args(["adb", &hat, "--port", "0", "--as-service-account", "default/worker"]).env("KUBECONFIG", kubeconfig);
    let ide = Program::start(&mut command);
    let said = ide.says("adb finds the phones").await.to_string();
    let port = said.split("at port ").nth(1).and_then(|rest| rest.split(':').next()).unwrap();
    let home = tempfile::tempdir().unwrap();
    let adb = async |line: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-ec", line]).current_dir(&home).env("ADB_SERVER_SOCKET", format!("tcp:127.0.0.1:{port}"));
        let output = soon(line, shell.stdin(Stdio::null()).kill_on_drop(true).output()).await.unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    };
    let own = adb("adb get-devpath").await;
    assert_eq!(adb("adb devices").await, format!("List of devices attached\n{own}\tdevice"));
    let pushed =
        adb("head -c 100000 /dev/zero | tr '\\0' '\\2' >file; adb push file /data/file >&2; adb shell sum /data/file");
    assert_eq!(pushed.await, "100000 200000");
    let local = adb("adb forward tcp:0 tcp:7").await;

    // Within the grace of a device, which the test cannot hold up.
    phones.unplug(&machine, [0, 1]).await.unwrap();
    phones.plug(&machine, [0, 1]).await.unwrap();
    assert_eq!(adb("until adb shell 'true; echo back'; do sleep 1; done").await, "back");
    let mut echo = TcpStream::connect(format!("127.0.0.1:{local}")).await.unwrap();
    echo.write_u64(42).await.unwrap();
    assert_eq!(soon("the echo", echo.read_u64()).await.unwrap(), 42);

    assert_eq!(ide.stop().await.code(), Some(0));
    cluster.node_until(&name, "no hat", |node| json!(node)["status"]["worn"].is_null()).await;
}
