//! The example of docs/agents.md, by the page's own commands.

use crate::lab::{CRASHES, Lab};
use crate::{can_run, images, manual};

const PAGE: &str = "docs/agents.md";
const APPLY: &str = "kubectl apply -k k8s/agents/examples/scripted";

#[tokio::test]
async fn example_agent_gets_its_proposal_applied_and_starts_again() {
    if !can_run() {
        return;
    }
    let lab = Lab::start().await;
    images::import_hatrack(&lab.cluster).await;
    images::import_stand_ins(&lab.cluster).await;
    lab.add_storage();
    lab.install();
    lab.sees("deployment hatrack-operator -n society-system", ".status.readyReplicas", "2");

    lab.follow(PAGE, "hatrack manifests agents | kubectl apply -f -");
    quotas_count_the_new_kinds(&lab);
    lab.follow(PAGE, APPLY);
    let page = manual::read(PAGE);
    for command in ["hatrack signals", "hatrack agents", "hatrack proposals"] {
        let table = manual::output_of(&page, command);
        lab.until(command, |output| manual::shows(output, &table));
    }
    lab.sees("deployment web -n lab", ".status.readyReplicas", "2");
    assert_eq!(lab.run(CRASHES), "");
    image_has_only_what_the_flake_puts_in(&lab);

    lab.follow(PAGE, "kubectl delete agent scout -n lab");
    // An Agent that came back before the garbage collector would keep the old pod.
    lab.until("kubectl get deployment scout -n lab --ignore-not-found", str::is_empty);
    lab.follow(PAGE, APPLY);
    lab.until("hatrack signals", |signals| signals.contains("this is start 2"));
    let agents = manual::output_of(&page, "hatrack agents");
    lab.until("hatrack agents", |output| manual::shows(output, &agents));
    // The memory says that it has proposed already.
    assert_eq!(lab.run("kubectl get proposals -n lab -o name").lines().count(), 1);
    assert_eq!(lab.run(CRASHES), "");
}

/// Kubernetes looks for new kinds every 30 s. As the page warns, a quota that is created earlier refuses them for 5 minutes, unless
/// its limits change.
fn quotas_count_the_new_kinds(lab: &Lab) {
    let kinds = ["count/pheromones.society.zeta.io", "count/proposals.society.zeta.io"];
    lab.run(&format!("kubectl create quota kinds --hard {}=1,{}=1", kinds[0], kinds[1]));
    let change = r#"kubectl patch quota kinds --patch "{\"spec\": {\"hard\": {\"pods\": $RANDOM}}}""#;
    let line = format!("{change} && kubectl get quota kinds -o 'jsonpath={{.status.used}}'");
    lab.until(&line, |used| kinds.iter().all(|kind| used.contains(kind)));
}

/// The applier's pod adds no volume but its token. The kubelet and the runtime add /dev, /proc, /sys, /var and three files of /etc.
fn image_has_only_what_the_flake_puts_in(lab: &Lab) {
    let inside = |line: &str| lab.run(&format!("kubectl exec -n lab deployment/applier -- sh -c '{line}'"));
    assert_eq!(inside("echo $(id -u):$(id -g) $PATH"), "65532:65532 /bin");
    assert_eq!(inside("echo $(ls / | grep -v ^lib)"), "bin dev etc nix proc sys var");
    assert_eq!(inside("echo $(ls /etc)"), "hostname hosts pki resolv.conf ssl");
    inside("grep -q BEGIN.CERTIFICATE /etc/ssl/certs/ca-certificates.crt");
}
