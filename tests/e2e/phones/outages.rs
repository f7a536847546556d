//! Phones on the network that are away, and come back.

use hatrack_fake_adb::real::RealServer;
use hatrack_fixtures::is_root;
use hatrack_testbed::Android;
use serde_json::json;

use super::lab::Lab;

#[tokio::test]
async fn a_listed_phone_is_unusable_while_it_is_silent_and_returns_after_any_outage() {
    if !is_root("adbd") {
        return;
    }
    let mut lab = Lab::start(2, json!({})).await;
    let names = async |lab: &Lab| {
        let devices = lab.cluster.node_until("a node", |_| true).await.status.unwrap().devices.unwrap();
        devices.into_iter().map(|device| device.name).collect::<Vec<_>>()
    };
    let before = names(&lab).await;

    // As when adb has given up.
    lab.phones[0].unplug().await;
    lab.shell(lab.direct(), &format!("adb disconnect {}", lab.phones[0].address())).await;
    assert!(lab.has_reason("AdbOffline").await.contains("does not answer on the network"));
    lab.has_usable(1).await;
    lab.phones[0].plug_in();
    lab.has_usable(2).await;

    let address = lab.server.address();
    lab.server.die().await.unwrap();
    lab.has_reason("AdbUnreachable").await;
    lab.server = RealServer::start_at(&Android::programs().join("adb"), lab.home.path(), address).await.unwrap();
    lab.has_reason("AdbDevice").await;
    lab.has_usable(2).await;
    assert_eq!(names(&lab).await, before);
}

#[tokio::test]
async fn the_work_goes_on_without_one_phone_if_the_hat_says_so() {
    if !is_root("adbd") {
        return;
    }
    let mut lab = Lab::start(2, json!({"deviceLoss": {"continueWithRest": true, "graceSeconds": 1}})).await;
    let tunnel = lab.connect("ada", "").await;
    let [first, second] = [0, 1].map(|index| lab.phones[index].address());

    lab.phones[0].unplug().await;
    tunnel.running.program.says(&format!("({first}) missing or unusable")).await;
    let why = format!("why ada -n {}", lab.cluster.namespace);
    lab.wearer("bob").await.until_told(&why, &["goes on"]).await;
    lab.does(tunnel.port, &format!("adb -s {first} wait-for-disconnect; adb -s {second} shell true")).await;

    lab.phones[0].plug_in();
    tunnel.running.program.says("it works again").await;
    lab.does(tunnel.port, &format!("adb -s {first} wait-for-device shell true")).await;

    for phone in &mut lab.phones {
        phone.unplug().await;
    }
    assert_eq!(tunnel.running.program.end().await.code(), Some(1));
}
