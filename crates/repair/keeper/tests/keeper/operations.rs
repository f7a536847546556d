//! `reboot` and `restart`, in the service manager of a user.

use std::os::unix::fs::symlink;
use std::path::PathBuf;

use hatrack_fixtures::is_root;
use hatrack_testbed::{ControlPlane, Options, kubectl};

use crate::{SIGN_ALL, host};

#[tokio::test]
async fn reboot_leaves_etcd_its_majority() {
    if !is_root("systemd") {
        return;
    }
    let plane = ControlPlane::private(Options { audit: false, ..Options::default() }).await.unwrap();
    let host = host("control-1").await;
    symlink(kubectl().unwrap(), host.path("bin/kubectl")).unwrap();
    host.script("systemd-notify", "").await;
    host.manager.unit("reboot.target", "[Unit]\n");
    let scripts = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../modules/repair");
    let root = host.with("KUBECONFIG", plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap());
    // `others` has a letter for each other server with an address: up or down.
    let reboot = async |node: &str, servers: u8, others: &str, refusal: &str| {
        let urls: Vec<_> =
            others.chars().map(|state| if state == 'u' { plane.url() } else { "https://127.0.0.1:1" }).collect();
        let variables = format!("ARGUMENTS=now NODE={node} SERVERS={servers} OTHER_SERVERS='{}'", urls.join(" "));
        let line = format!("{variables} {scripts}/operation.sh {scripts}/operations/reboot.sh now");
        root.assert_output(&line, if refusal.is_empty() { 0 } else { 75 }, refusal).await;
        host.manager.until("reboot.target", if refusal.is_empty() { "active" } else { "inactive" }).await;
        host.manager.run(&["stop", "reboot.target"]);
    };
    let boot = async |id: &str| {
        let node = format!(
            r#"{{"apiVersion": "v1", "kind": "Node", "metadata": {{"name": "a"}}, "status": {{"nodeInfo": {{"bootID": "{id}"}}}}}}"#
        );
        root.ok(&format!("kubectl delete --ignore-not-found node a; kubectl create --validate=false -f - <<<'{node}'"))
            .await;
    };
    boot("first").await;
    for (servers, others, refusal) in [
        (1, "", ""),
        (2, "u", ""),
        (2, "d", "no other server is ready"),
        (3, "ud", "etcd needs 2 of 3 servers, and 1 would be left"),
        (3, "u", "etcd needs 2 of 3 servers"),
        (4, "udu", "etcd needs 3 of 4 servers"),
        (5, "duuu", ""),
        (3, "uu", ""),
    ] {
        reboot("a", servers, others, refusal).await;
    }

    // The API server of `a` still answers.
    reboot("b", 3, "uu", "a reboots since").await;
    boot("second").await;
    reboot("b", 3, "uu", "").await;
    reboot("a", 3, "uu", "b reboots since").await;
    root.ok(r#"kubectl -n kube-system patch lease hatrack-reboot -p '{"spec": {"acquireTime": "2020-01-01T00:00:00.000000Z"}}'"#).await;
    reboot("a", 3, "uu", "").await;
}

#[tokio::test]
async fn reboot_keeps_its_turn_unless_systemctl_fails() {
    if !is_root("systemd") {
        return;
    }
    let plane = ControlPlane::private(Options { audit: false, ..Options::default() }).await.unwrap();
    let host = host("control-1").await;
    symlink(kubectl().unwrap(), host.path("bin/kubectl")).unwrap();
    let (kubeconfig, url) = (plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap(), plane.url());
    let (unit, root) = ("hatrack-op-reboot@now.service", host.with("KUBECONFIG", &kubeconfig));
    // This systemctl returns only when the unit is being stopped.
    let late = format!(
        r#"mkdir late; real=$(command -v systemctl); printf '%s\n' '#!/bin/sh' "$real \"\$@\" || exit" \
           "until [ \$($real show --value -p ActiveState {unit}) = deactivating ]; do sleep 0.05; done" >late/systemctl
           chmod +x late/systemctl; echo "$PWD/late:$PATH""#
    );
    let (path, kubeconfig) = (host.ok(&late).await, kubeconfig.display());
    let variables =
        format!(r#""PATH={}" KUBECONFIG={kubeconfig} ARGUMENTS=now NODE=a "OTHER_SERVERS={url} {url}""#, path.trim());
    host.operation("reboot", "usb-cycle", "modules/repair/operations/reboot.sh", &variables);
    for (target, state, holder) in [
        ("RefuseManualStart=yes".to_owned(), "failed", ""),
        (format!("Conflicts={unit}\nAfter={unit}"), "inactive", "a"),
    ] {
        host.manager.unit("reboot.target", &format!("[Unit]\n{target}\n"));
        host.ok(&format!("systemctl daemon-reload; systemctl start {unit} || true")).await;
        host.manager.until("reboot.target", if holder.is_empty() { "inactive" } else { "active" }).await;
        let lease =
            "kubectl -n kube-system get lease hatrack-reboot --ignore-not-found -o jsonpath={.spec.holderIdentity}";
        assert_eq!(root.ok(lease).await.trim(), holder);
        assert_eq!(host.manager.property(unit, "ActiveState"), state);
    }
}

#[tokio::test]
async fn another_name_of_a_unit_does_not_get_past_require_manual() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    host.manager.unit("k3s.service", "[Service]\nExecStart=/bin/sleep infinity\n");
    let file = PathBuf::from(host.manager.property("k3s.service", "FragmentPath"));
    symlink("k3s.service", file.with_file_name("kube.service")).unwrap();
    host.ok("systemctl daemon-reload; systemctl start k3s.service").await;
    host.operation("restart", "usb-cycle", "modules/repair/operations/restart.sh", "STEADY=0");
    host.policy(&format!("{SIGN_ALL}[[require-manual]]\nscopes = ['restart:k3s.service']"));
    let _programs = (host.start("apply").await, host.start("keep").await);
    let run = || host.manager.property("k3s.service", "InvocationID");
    let before = run();
    for name in ["k3s.service", "k3s"] {
        host.assert_output(&format!("otto op ask restart:{name} --why x"), 1, "Held for a person").await;
    }
    for name in ["kube", "kube.service"] {
        host.assert_output(&format!("otto op ask restart:{name} --why x"), 1, "is another name of k3s.service").await;
    }
    assert_eq!(run(), before);

    // The short name of the Id is no alias. An alias works if the configuration does not allow the Id.
    for (arguments, name) in [("k3s*", "k3s"), ("k3s", "k3s"), ("kube.*", "kube.service"), ("kube*", "kube")] {
        let (before, variables) = (run(), format!("STEADY=0 ARGUMENTS={arguments}"));
        host.operation("restart", "usb-cycle", "modules/repair/operations/restart.sh", &variables);
        host.assert_output(&format!("hatrack op ask restart:{name} --why x"), 0, "Done").await;
        assert_ne!(run(), before);
    }
}
