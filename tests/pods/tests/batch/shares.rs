//! Several containers on one card.

use serde_json::json;

use crate::lab::Lab;

/// Opens the card, tells its share, and waits for [`Lab::finish`].
const HOLDS: &str = "sh -c 'exec 3</dev/kfd; echo $HATRACK_DEVICES ${HATRACK_SHARE_BYTES-whole}; echo up; \
    until [ -e /dev/shm/done ]; do sleep 0.2; done'";

pub async fn two_containers_have_one_card_while_a_third_waits_for_all_of_it(lab: &mut Lab) {
    let worker = lab.add_machine().await;
    // The machine has one core, on which three shares must fit.
    let run = json!({"sizes": [{"name": "small", "cpu": "100m", "memory": "400Mi"}]});
    let mut card = json!({"name": "gpu", "class": "gpu", "selectors": ["device.attributes.vendor == 'amd'"]});
    lab.add_hat("whole", &json!({"requirements": {"devices": [card]}}), &run);
    card["share"] = json!("50Gi");
    lab.add_hat("notebook", &json!({"requirements": {"devices": [card]}}), &run);

    for name in ["first", "second"] {
        lab.up(name, &format!("notebook -- {HOLDS}")).await;
    }
    let said = ["first", "second"]
        .map(|name| lab.expect("ada", &format!("hatrack logs {name} 2>/dev/null"), 0, &[" 53687091200\n"]));
    assert_eq!(said[0], said[1]);
    lab.expect("bob", "hatrack devices node-2 -o wide", 0, &["notebook: people/ada 50Gi, people/ada 50Gi"]);

    // A third share would fit, but it is bob's turn.
    lab.expect("bob", &format!("hatrack submit whole --name all -- {HOLDS}"), 0, &[]);
    lab.expect("ada", "hatrack submit notebook --name late -- true", 0, &[]);
    lab.until("ada", "hatrack why all || true", |text| text.contains("on node-2, which is reserved for it")).await;

    let address = lab.admin("kubectl get clusternode node-2 -o json | jq -r '.status.devices[0].attributes[\"resource.kubernetes.io/pciBusID\"].string'");
    let used = format!("sys/bus/pci/devices/{address}/mem_info_vram_used");
    worker.machine.write(&used, (101_u64 << 30).to_string()).unwrap();
    lab.until("ada", "hatrack why first -o wide || true", |text| {
        text.contains("uses more memory than its shares add up to")
    })
    .await;
    let (_, metrics) = worker.agent.get("/metrics").await;
    let excess = metrics.lines().find(|line| line.starts_with("hatrack_agent_device_memory_beyond_shares_bytes"));
    assert!(excess.is_some_and(|line| line.contains(" 1073741824")), "{metrics}");

    worker.machine.write(&used, "0").unwrap();
    lab.until("ada", "hatrack why first", |_| true).await;

    lab.finish("first");
    lab.ends("first", "Succeeded", &[]).await;
    lab.expect("bob", "hatrack runs all", 0, &["Queued"]);
    lab.finish("second");
    lab.until("bob", "hatrack logs all", |text| text.contains(" whole\nup")).await;

    lab.expect("ada", "hatrack runs late", 0, &["Queued"]);
    lab.finish("all");
    lab.ends("late", "Succeeded", &[]).await;
    lab.remove_machine(worker).await;
}
