//! `adb reverse` through the tunnel.

use hatrack_fixtures::is_root;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::lab::Lab;

/// A server on the wearer's computer, which answers a line with its name and that line. Returns its port.
async fn server(name: &'static str) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();

    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let mut client = BufReader::new(client);
            let mut line = String::new();

            _ = client.read_line(&mut line).await;
            _ = client.write_all(format!("{name} {line}").as_bytes()).await;
        }
    });
    port
}

/// Asks from the phone. adb ends a connection in both directions at once, so `nc` must not close its side.
fn ask(port: &str) -> String {
    format!(
        "adb shell 'nc 127.0.0.1 {port} -e sh -c \"echo hello; cat >/data/answer-\\$\\$\"; cat /data/answer-*; rm /data/answer-*'"
    )
}

#[tokio::test]
async fn a_reverse_leads_to_its_own_wearer_and_ends_with_the_hat() {
    if !is_root("adbd") {
        return;
    }
    let lab = Lab::start(2, json!({})).await;
    let ada = lab.connect("ada", "--devices phones=1").await;
    let bob = lab.connect("bob", "--devices phones=1").await;

    for (tunnel, name) in [(&ada, "ada"), (&bob, "bob")] {
        lab.does(tunnel.port, &format!("adb reverse tcp:8081 tcp:{}", server(name).await)).await;
    }
    assert_eq!(lab.does(ada.port, &ask("8081")).await, "ada hello");
    assert_eq!(lab.does(bob.port, &ask("8081")).await, "bob hello");

    // The wearer and the machine share this loopback, so only the phone's own list shows that no port of the machine is named.
    let phone = lab.does(ada.port, "adb get-serialno").await;
    let of_phone = format!("adb -s {phone} reverse --list");
    assert!(lab.does(lab.direct(), &of_phone).await.contains(" tcp:8081 localabstract:hatrack-reverse-"));

    lab.does(ada.port, &format!("adb reverse tcp:8081 tcp:{}", server("replaced").await)).await;
    let listens = lab.does(ada.port, "adb shell netstat -ltn | grep :8081").await;
    assert!(listens.contains(" 127.0.0.1:8081 ") && listens.lines().count() == 1, "other phones reach it: {listens}");
    assert_eq!(lab.does(ada.port, &ask("8081")).await, "replaced hello");
    let many = "adb shell 'for i in $(seq 20); do nc 127.0.0.1 8081 -e sh -c \"echo $i; cat >>/data/many\" & done; wait; sort -u /data/many | wc -l'";
    assert_eq!(lab.does(ada.port, many).await, "20");

    ada.close().await;
    lab.eventually(lab.direct(), &format!("[ -z \"$({of_phone})\" ]")).await;
    assert_eq!(lab.does(bob.port, &ask("8081")).await, "bob hello");
}

/// Sent as they are, these requests make adb 34 abort.
#[tokio::test]
async fn no_reverse_ends_the_server_of_the_others() {
    if !is_root("adbd") {
        return;
    }
    let lab = Lab::start(1, json!({})).await;
    let tunnel = lab.connect("ada", "").await;

    let first = lab.does(tunnel.port, &format!("adb reverse tcp:0 tcp:{}", server("first").await)).await;
    lab.does(tunnel.port, &format!("adb reverse tcp:0 tcp:{}", server("second").await)).await;
    assert_eq!(lab.does(tunnel.port, &ask(&first)).await, "first hello");

    lab.does(lab.direct(), "adb reverse tcp:8082 tcp:1").await;
    for (line, words) in [
        ("adb reverse tcp:8082 tcp:2", "the machine has a reverse of its own"),
        ("adb usb", "off the network"),
        ("adb reverse tcp:1 localfilesystem:/run/a", "must have the form tcp:PORT"),
        ("adb reverse pin:a tcp:1", "the socket on the phone must"),
        ("adb raw reverse:other", "not a reverse forwarding command"),
    ] {
        let (code, printed) = lab.shell(tunnel.port, line).await;
        assert!(code != 0 && printed.contains(words), "{line}: {printed}");
    }
    lab.does(lab.direct(), "adb shell true").await;
}

#[tokio::test]
async fn a_reverse_returns_with_its_phone() {
    if !is_root("adbd") {
        return;
    }
    let lab = Lab::start(1, json!({})).await;
    let tunnel = lab.connect("ada", "").await;
    lab.does(tunnel.port, &format!("adb reverse tcp:8081 tcp:{}", server("ada").await)).await;

    lab.shell(tunnel.port, "adb shell killall -9 adbd").await;
    lab.eventually(tunnel.port, &format!("{} | grep 'ada hello'", ask("8081"))).await;
}
