//! What borrowers, and those who have stolen from the lender, cannot do.

use hatrack_api::peer::{HATS, KEY, NAMESPACE};
use hatrack_api::{ClusterNode, HatBinding};
use hatrack_fixtures::is_root;
use k8s_openapi::api::core::v1::{Pod, ServiceAccount};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use super::site::{Site, is_closed};
use crate::cluster::create;

#[track_caller]
fn is_refused<T: std::fmt::Debug>(answer: kube::Result<T>, words: &str) {
    let message = answer.unwrap_err().to_string();
    assert!(message.contains(words), "{message}");
}

#[tokio::test]
async fn a_borrower_gets_its_port_and_nothing_else() {
    if !is_root("sshd") {
        return;
    }
    let site = Box::pin(Site::start()).await;
    site.add("garage", "").await;
    site.add("shed", "").await;
    let borrower = site.borrow("garage");
    let mut streams = vec![borrower.connect().await];
    let (uid, service) = (site.uid("garage").await, site.service.address());
    for (key, options, command, words) in [
        ("garage", "", "", "this login has no shell"),
        ("garage", "", "offers; id", "this login has no shell"),
        ("garage", "", "hatrack nodes", "this login has no shell"),
        ("garage", "-tt", "offers", "PTY allocation request failed"),
        ("garage", "-s", "sftp", "subsystem request failed"),
        ("garage", &format!("-W {service}"), "", "administratively prohibited"),
        ("garage", &format!("-N -o ExitOnForwardFailure=yes -R 0:{service}"), "", "remote port forwarding failed"),
        ("garage", "", "wear private", "it is not lent to you"),
        ("garage", "", "wear absent", "it is not lent to you"),
        ("shed", "", &format!("connect {uid}"), "it was released"),
        ("shed", "", &format!("follow {uid}"), "it was released"),
        ("shed", "", &format!("release {uid}"), "it was released"),
        ("stranger", "", "offers", "Permission denied"),
    ] {
        let answer = site.answer(key, options, command).await;
        assert!(answer.contains(words), "{key} {options} {command}: {answer}");
    }
    let waiting = site.borrow("shed");
    waiting.says("somebody else wears it").await;
    let early = site.answer("shed", "", &format!("connect {}", site.uid("shed").await)).await;
    assert_eq!(early, "somebody else wears it\n");
    let told = format!("{:?}{:?}", waiting.running.program.lines(), borrower.running.program.lines());
    assert!(!told.contains(&site.cluster.name) && !told.contains("garage"), "{told}");

    while streams.len() < 64 {
        streams.push(borrower.connect().await);
    }
    is_closed(borrower.dial().await).await;
    borrower.says("at most 64 connections").await;
    assert!(site.answer("garage", "", &format!("connect {uid}")).await.contains("at most 64 connections"));
    // The old service still listens.
    site.change_hat(json!({"port": service.port() ^ 1})).await.unwrap();
    for stream in streams {
        is_closed(stream).await;
    }

    let other_key = site
        .line("garage", "")
        .replace(site.lender.host_key().to_str().unwrap(), &format!("{}.pub", site.key("shed").display()));
    assert!(site.outsider().types(&other_key).await.stderr.contains("another machine answers"));
}

#[tokio::test]
async fn the_credentials_of_the_lender_give_no_authority() {
    if !is_root("sshd") {
        return;
    }
    let site = Box::pin(Site::start()).await;
    site.add("garage", "").await;
    let config = site.cluster.plane.config_for(&site.identity).await.unwrap();
    let client = |user: Option<&str>| {
        let mut config = config.clone();
        config.auth_info.impersonate = user.map(str::to_owned);
        Client::try_from(config).unwrap()
    };
    let (all, peer) = (ListParams::default(), client(Some("system:serviceaccount:society-peers:garage")));
    for user in ["owner", "society:operator", "system:serviceaccount:society-system:hatrack-operator"] {
        is_refused(Api::<Pod>::all(client(Some(user))).list(&all).await, "cannot impersonate");
    }
    let accounts = Api::<ServiceAccount>::namespaced(client(None), NAMESPACE);
    is_refused(accounts.patch("garage", &PatchParams::default(), &Patch::Merge(json!({}))).await, "cannot patch");

    let id = |name: &str| format!("spiffe://cluster.local/ns/{NAMESPACE}/sa/{name}");
    let request = async |client: &Client, namespace: &str, name: &str, (field, value): (&str, Value)| {
        let mut spec = json!({"hat": "echo", "wearer": {"spiffeID": id("garage")}});
        spec[field] = value;
        let binding = HatBinding::new(name, serde_json::from_value(spec).unwrap());
        Api::namespaced(client.clone(), namespace).create(&PostParams::default(), &binding).await
    };
    let with_account = json!({"spiffeID": id("garage"), "serviceAccountRef": {"name": "garage"}});
    for (name, change, words) in [
        ("garage.echo", ("wearer", with_account), "a peer gets no authority"),
        ("garage.echo", ("tunnelKey", json!(format!("ssh-ed25519 {}", "A".repeat(68)))), "only the port"),
        ("garage.echo", ("run", json!({"image": "a", "size": "a", "command": ["a"]})), "only the port"),
        ("garage.second", ("hat", json!("echo")), "each named PEER.HAT"),
        ("shed.echo", ("hat", json!("echo")), "each named PEER.HAT"),
        ("shed.echo", ("wearer", json!({"spiffeID": id("shed")})), "takes the verb assign"),
        ("garage.private", ("hat", json!("private")), "takes the verb wear"),
    ] {
        is_refused(request(&peer, NAMESPACE, name, change).await, words);
    }
    is_refused(request(&site.cluster.admin, "default", "garage.echo", ("hat", json!("echo"))).await, "PEER.HAT");

    // The hat lets other wearers read pods.
    site.change_hat(json!({"authority": {"namespaces": ["default"]}})).await.unwrap();
    let borrower = site.borrow("garage");
    borrower.connect().await;
    assert_eq!(site.bindings().get("garage.echo").await.unwrap().status.unwrap().effective_authority, None);
    is_refused(Api::<Pod>::namespaced(peer.clone(), "default").get("any").await, "cannot get");
    is_refused(Api::<ClusterNode>::all(peer).list(&all).await, "cannot list");
}

#[tokio::test]
async fn mistakes_of_the_owner_are_refused_and_stop_no_other_peer() {
    if !is_root("sshd") {
        return;
    }
    let site = Box::pin(Site::start()).await;
    let key = std::fs::read_to_string(site.key("shed").with_extension("pub")).unwrap();
    for (name, annotation) in [("lines", format!("{key}{key}")), ("options", format!("pty {key}"))] {
        let account = json!({"metadata": {"name": name, "annotations": {KEY: annotation, HATS: "echo"}}});
        create::<ServiceAccount>(Api::namespaced(site.cluster.admin.clone(), NAMESPACE), account).await;
        site.lender.program.says(&format!("{name} is skipped")).await;
    }
    site.add("garage", "").await;
    assert!(site.answer("shed", "", "offers").await.contains("Permission denied"));
    assert_eq!(site.owner().does("peers").await.matches("invalid").count(), 2);

    let folder = site.folder.path().display();
    for (line, words) in [
        ("add shed --hat echo", "shed has no key"),
        (&format!("add shed --key {folder}/shed.pub"), "could borrow nothing"),
        (&format!("add shed --hat echo --key {folder}/garage.pub"), "garage has this key already"),
        (&format!("add default --hat echo --key {folder}/shed.pub"), "keeps the account `default`"),
        ("add garage --hat observer", "has no port"),
        ("add garage --hat absent", "there is no hat `absent`"),
        ("remove garage --hat private", "was not lent to garage"),
        (&format!("serve --address a --listen 127.0.0.1:0 --state {folder}/state"), "must not log in as root"),
    ] {
        let refused = site.owner().types(&format!("peer {line}")).await;
        assert!(refused.code == 1 && refused.stderr.contains(words), "{line}");
    }
    for (spec, words) in [
        (json!({"maxWearers": 2}), "needs maxWearers: 1"),
        (json!({"termSeconds": 0}), "needs termSeconds"),
        (json!({"succession": {"policy": "Renew"}}), "another succession than Renew"),
        (json!({"requirements": null}), "needs requirements"),
        (json!({"port": 22}), "greater than or equal to 1024"),
    ] {
        is_refused(site.change_hat(spec).await, words);
    }
}
