//! A machine joins and hatrack is removed, by the commands of the manual.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use hatrack_testbed::{Program, program, soon};
use serde_json::json;
use tokio::time::sleep;

use super::lab::{Lab, MANIFESTS};

/// Who gets permissions, and one permission of each.
const GRANTS: [&str; 6] = [
    "create hatbindings.society.zeta.io --as bob",
    "patch deployments --as system:serviceaccount:lab:worker",
    "patch clusternodes/gpu-1 --as society:node:gpu-1",
    "create certificatesigningrequests --as a --as-group society:nodes",
    "create clusterrolebindings --as society:operator",
    "create deployments --as system:serviceaccount:society-system:hatrack-workloads",
];

/// Runs the commands of a section in a shell.
fn follow(lab: &Lab, page: &str, heading: &str) {
    let page = fs::read_to_string(format!("{MANIFESTS}/../docs/{page}")).unwrap();
    let section = page.lines().skip_while(|line| !(line.starts_with('#') && line.contains(heading))).skip(1);
    let lines: Vec<_> =
        section.take_while(|line| !line.starts_with('#')).filter_map(|line| line.strip_prefix("    ")).collect();
    assert!(!lines.is_empty(), "{heading} has no commands");
    let output = lab.admin.command("sh -e -c").arg(lines.join("\n")).output().unwrap();
    assert!(output.status.success(), "{heading}: {output:?}");
}

/// The objects that a new cluster has too, or that belong to the test.
fn inventory(lab: &Lab) -> BTreeSet<String> {
    let kinds = "clusterroles,clusterrolebindings,roles,rolebindings,secrets,deployments,namespaces,crds,\
                 validatingadmissionpolicies,validatingadmissionpolicybindings";
    lab.admin.does(&format!("kubectl get {kinds} -A -o name")).lines().map(str::to_owned).collect()
}

/// An agent with a relative `token-file`, in another working directory.
async fn enroll(lab: &Lab) {
    let (folder, machine) = (tempfile::tempdir().unwrap(), hatrack_fixtures::machine("server-8gpu").unwrap());
    let (at, root) = (folder.path().display(), machine.path().display());
    lab.admin.does(&format!("hatrack token create gpu-1 --class worker --output-file {at}/token.toml"));
    let config = format!(
        "name = 'gpu-1'\nclass = 'worker'\nroot = '{root}'\nstate-dir = '{at}/state'\nlisten = '127.0.0.1:0'\nnvml.mode = 'off'\n\
         backoff.max = '1s'\nwear = {{ folder = '{at}/hats', bus = 'unix:path=/nowhere' }}\nenrollment.token-file = 'token.toml'"
    );
    fs::write(folder.path().join("agent.toml"), config).unwrap();
    let agent = program("hatrack-agent").unwrap();
    let line = format!("{} run --log-format json --config {at}/agent.toml", agent.display());
    let running = Program::start(&mut lab.admin.command(&line));
    // The log says "received a certificate" before it is stored.
    let is_stored = async {
        while !folder.path().join("state/kubeconfig").exists() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    soon("the stored certificate", is_stored).await;
    running.stop().await;

    let check = || lab.admin.command(&format!("{} check {at}/agent.toml", agent.display())).output().unwrap();
    fs::write(folder.path().join("token.toml"), "broken").unwrap();
    let broken = check();
    assert!(
        broken.status.success() && String::from_utf8_lossy(&broken.stderr).contains("needs no token"),
        "{broken:?}"
    );
    fs::remove_file(folder.path().join("token.toml")).unwrap();
    let missing = check();
    assert!(missing.status.success() && missing.stderr.is_empty(), "{missing:?}");
}

/// Installs everything, and grants something of each kind. Returns the operator.
async fn install(lab: &Lab) -> Program {
    for part in [".", "operator", "agents"] {
        lab.install(part).await;
    }
    let (admin, operator) = (&lab.admin, lab.operator());
    admin.merge("hat executor", json!({"spec": {"throttles": {"warmupSeconds": 0}}}));
    admin.bind("executor", "worker");
    admin.does("hatrack person add bob --wear executor --cosign executor -n lab");
    enroll(lab).await;
    for grant in GRANTS {
        admin.until(&format!("kubectl auth can-i {grant}"), "yes");
    }
    operator
}

fn nothing_is_left(lab: &Lab, before: &BTreeSet<String>) {
    let differences: Vec<_> = inventory(lab).symmetric_difference(before).cloned().collect();
    assert!(differences.is_empty(), "left or lost: {differences:?}");
    for grant in GRANTS {
        lab.admin.until(&format!("kubectl auth can-i {grant} --quiet=false"), "no\n");
    }
    assert!(!lab.admin.does("kubectl get nodes -o yaml").contains("node-restriction"));
    let is_aggregated =
        || lab.admin.does("kubectl get clusterroles view edit admin -o yaml").contains("society.zeta.io");
    assert!((0..100).any(|_| !is_aggregated()), "the default roles keep the rules of hatrack");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_permission_is_left_with_or_without_an_operator() {
    let lab = Lab::with(&[]).await;
    let admin = &lab.admin;
    admin.does("kubectl create namespace lab");
    let token = "hatrack token create other --class worker --replace";
    admin.gets(token, 0, "warning: other cannot enroll yet");
    follow(&lab, "enrollment.md", "Publish the CA");
    let is_warned =
        || String::from_utf8(admin.command(token).output().unwrap().stderr).unwrap().contains("cannot enroll");
    assert!((0..100).any(|_| !is_warned()), "the CA is still withheld");
    admin.does("hatrack token revoke other");
    let before = inventory(&lab);

    let operator = install(&lab).await;
    follow(&lab, "uninstall.md", "1.");
    // It is not stopped: it must not bring anything back.
    follow(&lab, "uninstall.md", "2.");
    follow(&lab, "uninstall.md", "3.");
    nothing_is_left(&lab, &before);
    operator.stop().await;

    install(&lab).await.stop().await;
    let labels = json!({"hat.node-restriction.kubernetes.io/executor": "Active"});
    let node = lab.plane.folder().join("node.json");
    let manifest = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "gpu-1", "labels": labels}});
    fs::write(&node, manifest.to_string()).unwrap();
    admin.does(&format!("kubectl create -f {}", node.display()));
    for step in ["2.", "3.", "2.", "3."] {
        follow(&lab, "uninstall.md", step);
    }
    nothing_is_left(&lab, &before);
}
