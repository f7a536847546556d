//! The token on a machine's disk gives its thief nothing.

use std::fs;

use hatrack_fixtures::{MachineCopy, machine_copy};
use hatrack_testbed::Program;
use serde_json::{Value, json};

use crate::office::{Office, read};
use crate::programs::start;

const GROUPS: &str = "kubectl auth whoami -o jsonpath={.status.userInfo.groups}";

/// Makes a token, and the kubeconfig `NAME` of somebody who has read it. Returns the messages.
async fn create(office: &Office, name: &str) -> String {
    let made = office.run("admin", &format!("hatrack token create {name} --class worker")).await;
    fs::write(office.file(&format!("{name}.token")), &made.stdout).unwrap();

    let token = made.stdout.lines().find_map(|line| line.strip_prefix("token = ")).unwrap();
    let mut kubeconfig = read(&office.file("admin"));
    kubeconfig["users"][0]["user"] = json!({"token": token.trim_matches('"')});
    fs::write(office.file(name), kubeconfig.to_string()).unwrap();

    office.until(name, GROUPS, 0).await;
    made.stderr
}

fn agent(office: &Office, machine: &MachineCopy, name: &str) -> Program {
    let folder = office.file(&format!("{name}.state"));
    fs::create_dir_all(folder.join("hats")).unwrap();

    let configuration = format!(
        "name = '{name}'\nclass = 'worker'\nhardware-id = '{name}'\nroot = '{}'\nstate-dir = '{state}'\nlisten = '127.0.0.1:0'\n\
         [enrollment]\ntoken-file = '{}'\n[nvml]\nmode = 'off'\n[wear]\nfolder = '{state}/hats'\nbus = 'unix:path={state}/none'\n",
        machine.path().display(),
        office.file(&format!("{name}.token")).display(),
        state = folder.display(),
    );
    start("hatrack-agent", &folder, &configuration)
}

#[tokio::test(flavor = "multi_thread")]
async fn token_is_no_join_token_and_ends_with_its_use() {
    let office = Office::open().await;
    office.plane.publish_cluster_info().await.unwrap();
    office.until_printed("admin", "kubectl get hatpolicy default -o yaml", |text| text.contains("status:")).await;

    // k3s lets the groups k3s:agent, system:nodes and system:bootstrappers join, and kubeadm a group below the last.
    assert!(!create(&office, "new").await.contains("warning"));
    let groups = json!(["system:serviceaccounts", "system:serviceaccounts:society-enrollment", "system:authenticated"]);
    assert_eq!(office.ok("new", GROUPS).await, groups.to_string());

    office.change_policy(&json!({"enrollmentToken": "Bootstrap"})).await;
    for name in ["old", "unused"] {
        assert!(create(&office, name).await.contains("can also join k3s"));
    }

    let ids = office.ok("admin", "hatrack token list -o name").await;
    let machine = machine_copy("vm-empty").unwrap();
    for (name, agent) in ["new", "old"].map(|name| (name, agent(&office, &machine, name))) {
        office.until(name, GROUPS, 1).await;
        agent.ready().await;
        office.assert_output("admin", &format!("hatrack token revoke {name}"), 0, &["has no token any more"]).await;
    }

    // This user could not see a further token of the safe kind.
    office.ok("admin", "hatrack person add dan --write-kubeconfig dan").await;
    office.ok("admin", "kubectl create rolebinding dan -n kube-system --clusterrole cluster-admin --user dan").await;
    office.until("dan", "hatrack token list", 0).await;
    office.assert_output("dan", "hatrack token revoke new", 2, &["society-enrollment"]).await;

    let unused = office.ok("admin", "hatrack token list -o name").await;
    assert_eq!(unused.lines().count(), 1);

    office.ok("admin", "kubectl create secret generic other -n kube-system").await;
    office.assert_output("operator", "kubectl delete secret other -n kube-system", 1, &["no Secrets but"]).await;
    let revealing = format!("kubectl delete secret bootstrap-token-{unused} -n kube-system --cascade=orphan");
    office.assert_output("operator", &revealing, 1, &["in the background"]).await;

    for id in ids.lines() {
        office.ok("admin", &format!("hatrack token revoke {id}")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn token_of_a_service_account_is_listed_replaced_and_revoked() {
    let office = Office::open().await;
    create(&office, "pi").await;
    fs::rename(office.file("pi"), office.file("first")).unwrap();
    let id = office.ok("admin", "hatrack token list -o name").await;

    let listed: Value = office.ok("admin", "hatrack token list -o json").await.parse().unwrap();
    for (field, value) in [("id", id.trim()), ("node", "pi"), ("class", "worker"), ("kind", "ServiceAccount")] {
        assert_eq!(listed["tokens"][0][field], value);
    }

    office.assert_output("admin", "hatrack token create pi --class worker", 1, &[id.trim(), "--replace"]).await;
    office.ok("first", GROUPS).await;
    office.ok("admin", "hatrack token create pi --class worker --replace").await;
    office.until("first", GROUPS, 1).await;

    office.assert_output("admin", "hatrack token revoke pi", 0, &["is revoked"]).await;
    office.assert_output("admin", "hatrack token revoke pi", 1, &["there is no token"]).await;

    // Kubernetes makes this one for ten minutes, but it stands in the way only until its own end.
    office.ok("admin", "hatrack token create pi --class worker --ttl 1s").await;
    office.until("admin", "hatrack token create pi --class worker", 0).await;
    assert_eq!(office.ok("admin", "hatrack token list -o name").await.lines().count(), 1);
}
