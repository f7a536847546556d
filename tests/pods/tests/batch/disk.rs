//! The rules that keep a disk from filling up.

use hatrack_testbed::Program;
use serde_json::json;

use crate::lab::{Lab, SMALL_DISK};

pub async fn size_share_and_a_full_disk_stop_runs_and_keep_results(lab: &mut Lab) {
    let writes =
        |mebibytes: u32| format!("sh -c 'dd if=/dev/zero of=big bs=1M count={mebibytes}; echo up; exec sleep 4242'");
    lab.place_on(2);

    // The kubelets of the tests do not measure their disks, so they report none.
    let room = json!({"ephemeral-storage": "1Gi"});
    let status = json!({"status": {"capacity": room, "allocatable": room}});
    lab.admin(&format!("kubectl patch node node-2 --subresource status --type merge -p '{status}'"));

    lab.up("outgrown", &format!("narrow --no-files -- {}", writes(20))).await;
    lab.ends("outgrown", "Failed", &["have outgrown the disk of its size"]).await;

    let deep = format!("sh -c 'mkdir -p {}; echo up; exec sleep 4242'", "d/".repeat(101));
    lab.up("deep", &format!("narrow --no-files -- {deep}")).await;
    lab.ends("deep", "Failed", &["have outgrown the disk of its size"]).await;
    lab.expect("ada", "hatrack runs remove deep", 0, &[]);

    // A copy has no holes.
    let sparse =
        format!("hatrack submit plain --name sparse --no-files -- dd if=/dev/null of=big bs=1M seek={SMALL_DISK}");
    lab.expect("ada", &sparse, 0, &[]);
    lab.expect("ada", "hatrack submit plain --name copy --no-files --after sparse --from sparse -- true", 0, &[]);
    lab.ends("copy", "Failed", &["has no room for them"]).await;

    for (hat, cache) in [("rich", "Wearer"), ("loader", "Hat")] {
        lab.add_hat(hat, &json!({}), &json!({"cache": cache}));
        lab.expect("ada", &format!("hatrack run {hat} --no-files -- touch /cache/of-{cache}"), 0, &[]);
    }
    lab.expect("bob", "hatrack run loader --no-files -- ls /cache", 0, &["of-Hat"]);
    let cached = || lab.on(2, "find /var/lib/hatrack-store/volume -name 'of-*' -printf %f");

    // Half of the disk is the share of a wearer.
    lab.up("greedy", &format!("plain --no-files -- {}", writes(SMALL_DISK / 2))).await;
    lab.expect("ada", "hatrack release greedy", 0, &[]);
    lab.ends("greedy", "Cancelled", &[]).await;
    let refused = "hatrack run plain --no-files -- true; true";
    lab.until("ada", refused, |text| text.contains("used up its share")).await;
    assert_eq!(cached(), "of-Hat");
    lab.expect(
        "ada",
        "echo new >file; hatrack submit plain -- true",
        0,
        &["only one store has the files", "more than your share"],
    );
    lab.expect("bob", "hatrack run plain --no-files -- true", 0, &[]);

    lab.expect("ada", "hatrack runs remove greedy", 0, &[]);
    lab.until("ada", refused, |text| text.contains("ok: ended with 0")).await;

    let fills = "sh -c 'while dd if=/dev/zero bs=1M count=1 >>big 2>/dev/null; do sleep 0.05; done'";
    lab.expect(
        "bob",
        &format!("hatrack run plain --name flood --no-files --output none -- {fills}"),
        137,
        &["the disk of its machine is full"],
    );
    let free: u32 = lab.on(2, "df -m --output=avail /var/lib/hatrack-store | tail -1").trim().parse().unwrap();
    assert!(free > 0, "the disk is full to the last byte");

    lab.expect("ada", "hatrack run plain --no-files -- true", 128, &["the disk of its machine is full"]);
    lab.expect("ada", "hatrack fetch outgrown big && du --apparent-size -m big", 0, &["20\tbig"]);
    lab.until("admin", "true", |_| cached().is_empty()).await;
    lab.expect("bob", "hatrack runs remove flood", 0, &[]);
    lab.until("ada", refused, |text| text.contains("ok: ended with 0")).await;
}

/// The agent's folder leads to a full file system of another mount namespace.
pub async fn node_with_a_full_disk_gets_no_run(lab: &mut Lab) {
    let fills = format!(
        "mkdir full && mount -t tmpfs -o size=4k tmpfs full && echo >full/file && mkdir -p {0} && \
        ln -s /proc/$$/root$PWD/full {0}/hatrack-store && echo full >&2 && exec sleep 4242",
        lab.machine.path().join("var/lib").display()
    );
    let disk = Program::start(&mut lab.shell("admin", &format!("exec unshare --mount sh -c '{fills}'")));
    disk.says("full").await;
    lab.until("admin", "kubectl get clusternodes -o 'jsonpath={..lacksDisk}'", |text| text == "true").await;

    lab.expect("ada", "hatrack submit gpu --name roomy --no-files -- true", 0, &[]);
    lab.until("ada", "hatrack runs roomy", |text| text.contains("too little free disk for runs")).await;

    drop(disk);
    lab.ends("roomy", "Succeeded", &[]).await;
}
