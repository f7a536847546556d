//! The operations that need the API server, with the real one and kubectl.

use hatrack_fixtures::is_root;
use hatrack_testbed::{ControlPlane, Options, Server, kubectl};

use crate::host;

const OBJECTS: &str = r#"
{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "gpu-1"}}
{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "gpu-2"}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}}
{"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "work"}}
{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "work"},
 "spec": {"nodeName": "gpu-1", "serviceAccountName": "work", "containers": [{"name": "work", "image": "work"}]}}
{"apiVersion": "society.zeta.io/v1alpha1", "kind": "ClusterNode", "metadata": {"name": "pi-1"}, "spec": {"class": "pi-ai-hat", "revoked": true}}
"#;

#[tokio::test]
async fn held_requests_are_listed_with_the_proposals() {
    if !is_root("systemd") {
        return;
    }
    let plane = ControlPlane::with_hatrack().await.unwrap();
    let host = host("control-1").await;
    let admin = host.with("KUBECONFIG", plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap());
    admin.assert_output("hatrack proposals", 0, "the held requests of this machine are unknown").await;
    let _programs = (host.start("apply").await, host.start("keep").await);
    host.assert_output("otto op ask risky:a --why x", 1, "Held for a person").await;
    admin.ok("hatrack proposals | grep 'Held .*risky:a .*persona:otto'").await;
}

#[tokio::test]
async fn drain_uncordon_and_token_act_verify_and_undo() {
    if !is_root("systemd") {
        return;
    }
    let plane = ControlPlane::private(Options { audit: false, ..Options::default() }).await.unwrap();
    plane.install(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../k8s/crds").as_ref()).await.unwrap();
    let (host, kubeconfig) = (host("control-1").await, plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap());
    std::os::unix::fs::symlink(kubectl().unwrap(), host.path("bin/kubectl")).unwrap();
    let variables = format!("KUBECONFIG={} TOKENS={}", kubeconfig.display(), host.path("tokens").display());
    for name in ["drain", "uncordon", "token"] {
        host.operation(name, name, &format!("modules/repair/operations/{name}.sh"), &variables);
    }
    let (_apply, admin) = (host.start("apply").await, host.with("KUBECONFIG", kubeconfig));
    admin.ok(&format!("kubectl create --validate=false -f - <<<'{OBJECTS}'")).await;
    let ask = async |scope: &str, code, words: &str| {
        host.assert_output(&format!("hatrack op ask {scope} --why x"), code, words).await
    };
    let cordoned = async || admin.ok("kubectl get node gpu-1 -o 'jsonpath={.spec.unschedulable}'").await;

    ask("drain:gpu-3", 1, "has no node gpu-3").await;
    ask("drain:gpu-2", 1, "no other node is Ready").await;
    // Nothing would start this pod again.
    ask("drain:gpu-1", 1, "could not be evicted").await;
    assert_eq!(cordoned().await, "");
    admin.ok(r#"kubectl patch pod work --subresource status -p '{"status": {"phase": "Succeeded"}}'"#).await;
    ask("drain:gpu-1", 0, "Done").await;
    assert_eq!([cordoned().await, admin.ok("kubectl get pods -o name").await], ["true", ""]);
    ask("uncordon:gpu-1", 0, "Done").await;
    assert_eq!(cordoned().await, "");
    admin.ok("kubectl cordon gpu-1").await;
    ask("drain:gpu-1", 1, "cordoned already").await;
    ask("uncordon:gpu-1", 1, "was not cordoned by drain").await;

    ask("token:phones.1", 1, "no host of the flake").await;
    ask("token:pi-1", 1, "pi-1 is revoked").await;
    for _ in 0..2 {
        ask("token:phones-1", 0, "tokens/phones-1.toml").await;
    }
    let id = admin.ok("hatrack token list -o name").await;
    assert!(host.read("tokens/phones-1.toml").contains(&format!("\"{id}.")));
    assert_eq!(host.ok("stat -c %a tokens/*").await, "600");

    plane.kill(Server::ApiServer).unwrap();
    for scope in ["drain:gpu-1", "uncordon:gpu-1", "token:phones-1"] {
        ask(scope, 1, "the API server does not answer").await;
    }
}
