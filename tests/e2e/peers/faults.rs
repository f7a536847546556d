//! The borrower, the lender, the operator or the API server is away.

use std::io::ErrorKind;

use hatrack_api::HatBinding;
use hatrack_api::peer::NAMESPACE;
use hatrack_fixtures::is_root;
use hatrack_testbed::{FaultProxy, Matcher, Response, program, soon};
use http::{Method, StatusCode};
use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::Api;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use nix::sys::signal::Signal;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Interest};
use tokio::net::TcpListener;
use tokio::process::{Child, ChildStdout, Command};

use super::site::{Site, is_closed};
use crate::cluster::until;

/// A connection without `hatrack borrow`, so that only the lender can close it.
async fn connection(site: &Site, peer: &str, options: &str) -> (BufReader<ChildStdout>, Child) {
    let mut ssh = site.ssh(peer, options, &format!("connect {}", site.uid(peer).await)).spawn().unwrap();
    let mut output = BufReader::new(ssh.stdout.take().unwrap());
    assert!(soon("the greeting", output.read_line(&mut String::new())).await.unwrap() > 0);
    (output, ssh)
}

#[tokio::test]
async fn a_term_outlasts_a_broken_connection_and_a_waiting_request_not_its_borrower() {
    if !is_root("sshd") {
        return;
    }
    let mut site = Box::pin(Site::start()).await;
    site.add("garage", "").await;
    site.add("shed", "").await;
    let borrower = site.borrow("garage");
    let (stream, uid) = (borrower.connect().await, site.uid("garage").await);
    until(&site.bindings(), "garage.echo", "no heartbeat", |found: &HatBinding| found.spec.heartbeat.is_none()).await;
    site.restart_lender("10s").await;
    is_closed(stream).await;
    borrower.says("reconnecting").await;
    borrower.connect().await;
    site.borrow("garage").ends_with("another `hatrack borrow` with your key").await;

    let waiting = site.borrow("shed");
    waiting.says("waiting:").await;
    drop((borrower, waiting));
    site.has_no_binding("shed").await;
    let borrower = site.borrow("garage");
    let mut stream = borrower.connect().await;
    assert_eq!(site.uid("garage").await, uid);

    // Without its API server, the lender could not see a release.
    site.proxy.refuse_connections().await;
    site.proxy.cut().await;
    let refused = site.answer("shed", "", "wear echo").await;
    assert!(refused.contains("the lender's cluster has a problem") && !refused.contains("tcp"), "{refused}");
    assert_eq!(soon("the reset", stream.read_u8()).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    site.proxy.restore().unwrap();

    // Nor does it rely on its watches.
    let (stream, _ssh) = connection(&site, "garage", "").await;
    site.proxy.stale_watches();
    site.cluster.agent.signal(Signal::SIGSTOP);
    site.owner().does("release garage.echo -n society-peers").await;
    is_closed(stream).await;
}

#[tokio::test]
async fn the_lender_ends_everything_alone_and_nothing_is_left() {
    if !is_root("sshd") {
        return;
    }
    let site = Box::pin(Site::start()).await;
    let (owner, admin) = (site.owner(), || site.cluster.admin.clone());
    site.add("garage", "--hat private").await;
    let borrower = site.borrow("garage");
    borrower.connect().await;
    owner.does("peer remove garage --hat private").await;
    borrower.connect().await;
    owner.does("peer remove garage --hat echo").await;
    borrower.ends_with("echo has ended").await;
    let role = Api::<ClusterRole>::all(admin()).get("hatrack:peer:garage").await.unwrap();
    assert_eq!(role.rules.unwrap_or_default(), []);

    // A new key ends the term of the old one.
    site.add("garage", "").await;
    let borrower = site.borrow("garage");
    borrower.connect().await;
    owner.does(&format!("peer add garage --key {}.pub", site.key("new").display())).await;
    borrower.ends_with("your key is not that of a peer").await;
    site.has_no_binding("garage").await;

    site.add("garage", "").await;
    let borrower = site.borrow("garage");
    borrower.connect().await;
    let uid = site.uid("garage").await;
    let _login = site.ssh("garage", "-MN -S old", "").spawn().unwrap();
    let logged_in = async { while !site.answer("garage", "-S old -O check", "").await.contains("Master running") {} };
    soon("the login", logged_in).await;
    let (stream, _ssh) = connection(&site, "garage", "-S old").await;
    for away in [&borrower.running.program, &site.cluster.operator] {
        away.signal(Signal::SIGSTOP);
    }
    // As far as an interrupted `peer remove` gets.
    let accounts = Api::<ServiceAccount>::namespaced(admin(), NAMESPACE);
    accounts.delete("garage", &DeleteParams::default()).await.unwrap();
    is_closed(stream).await;
    for call in ["offers", "wear echo", &format!("connect {uid}")] {
        assert!(site.answer("garage", "-S old", call).await.contains("your key is not that of a peer"), "{call}");
    }
    let removed = owner.types("peer remove garage").await;
    assert!(removed.code == 0 && removed.stderr.contains("the operator removes its bindings"));
    assert!(site.answer("garage", "", "offers").await.contains("Permission denied"));
    site.cluster.operator.signal(Signal::SIGCONT);
    site.has_no_binding("garage").await;
    site.cluster.wears(&[]).await;

    site.add("shed", "").await;
    owner.does("peer remove shed").await;
    for name in ["garage", "shed"] {
        let role = format!("hatrack:peer:{name}");
        assert!(accounts.get_opt(name).await.unwrap().is_none());
        assert!(Api::<ClusterRole>::all(admin()).get_opt(&role).await.unwrap().is_none());
        assert!(Api::<ClusterRoleBinding>::all(admin()).get_opt(&role).await.unwrap().is_none());
    }
    assert_eq!(owner.types("peer remove garage").await.code, 1);
}

#[tokio::test]
async fn resets_pass_both_ways_and_a_term_ends_without_operator_and_agent() {
    if !is_root("sshd") {
        return;
    }
    let (site, service) = (Box::pin(Site::start()).await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    site.change_hat(json!({"port": service.local_addr().unwrap().port()})).await.unwrap();
    site.add("garage", "").await;
    let borrower = site.borrow("garage");
    let accept = async || soon("a connection", service.accept()).await.unwrap().0;

    let (mut client, mut served) = (borrower.dial().await, accept().await);
    served.write_u8(1).await.unwrap();
    soon("half an answer", client.read_u8()).await.unwrap();
    served.set_zero_linger().unwrap();
    drop(served);
    assert_eq!(soon("the reset", client.read_u8()).await.unwrap_err().kind(), ErrorKind::ConnectionReset);

    // This service neither writes nor closes.
    let (client, served) = (borrower.dial().await, accept().await);
    client.into_inner().set_zero_linger().unwrap();
    soon("the end of the gate", served.ready(Interest::ERROR)).await.unwrap();

    let _ssh = site.ssh("garage", "", &format!("connect {}", site.uid("garage").await)).spawn().unwrap();
    let served = accept().await;
    for away in [&borrower.running.program, &site.cluster.operator, &site.cluster.agent] {
        away.signal(Signal::SIGSTOP);
    }
    let bindings = Api::<HatBinding>::namespaced(site.cluster.plane.operator().await.unwrap(), NAMESPACE);
    let over = Patch::Merge(json!({"status": {"expiresAt": "2020-01-01T00:00:00Z"}}));
    bindings.patch_status("garage.echo", &PatchParams::default(), &over).await.unwrap();
    is_closed(served).await;
}

#[tokio::test]
async fn a_warmup_needs_no_heartbeat_and_a_late_change_undoes_no_removal() {
    if !is_root("sshd") {
        return;
    }
    let site = Box::pin(Site::start()).await;
    site.change_hat(json!({"throttles": {"warmupSeconds": 3600}})).await.unwrap();
    site.add("garage", "--hat private").await;
    let borrower = site.borrow("garage");
    borrower.says("in its warmup").await;
    until(&site.bindings(), "garage.echo", "no heartbeat", |found: &HatBinding| found.spec.heartbeat.is_none()).await;

    // This `peer add` reads the peer as it was before each removal.
    let (plane, accounts) =
        (&site.cluster.plane, Api::<ServiceAccount>::namespaced(site.cluster.admin.clone(), NAMESPACE));
    let admin = plane.admin_identity().unwrap();
    let proxy = FaultProxy::start(plane, &admin).unwrap();
    let before = json!(accounts.list(&ListParams::default()).await.unwrap()).to_string();
    proxy.answer(Matcher::new(Method::GET, "/serviceaccounts"), Response::new(StatusCode::OK, before), 2);
    let mut late = Command::new(program("hatrack").unwrap());
    late.args(["peer", "add", "garage"]).env("KUBECONFIG", plane.kubeconfig_via(proxy.url(), &admin).unwrap());
    for (removal, words) in [("--hat private", "has been modified"), ("", "not found")] {
        site.owner().does(&format!("peer remove garage {removal}")).await;
        let said = String::from_utf8(soon("peer add", late.output()).await.unwrap().stderr).unwrap();
        assert!(said.contains(words), "{said}");
        assert!(!site.owner().does("peers").await.contains("private"));
    }
}
