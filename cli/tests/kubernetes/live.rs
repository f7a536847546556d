//! `hatrack top` and `hatrack mcp` while the API server goes away and comes back.

use hatrack_testbed::{ControlPlane, Matcher, Options, Response};
use http::StatusCode;
use serde_json::json;

use super::last_known::Reader;
use super::mcp::Agent;
use super::{Cluster, MANIFESTS, Watching, set_ready};

fn top(reader: &Reader) -> Watching {
    Watching::start(reader.command("top --plain"))
}

#[tokio::test]
async fn top_shows_what_it_knows_and_goes_on_when_the_api_server_is_back() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    let mut top = top(&reader);
    assert!(top.line("LIVE").await.contains("nodes ready"));
    for (fault, state) in [("cut", "True"), ("stalled", "False")] {
        match fault {
            "cut" => reader.proxy.cut().await,
            _ => reader.proxy.stall(),
        }
        assert!(top.line("LAST KNOWN, ").await.contains("failed to "), "{fault}");
        reader.proxy.restore().unwrap();
        top.line("LIVE").await;
        set_ready(&cluster, &reader.node, state).await;
        assert!(top.line(&reader.node).await.contains(" -> "), "{fault}");
    }
}

#[tokio::test]
async fn top_and_the_copy_follow_a_cluster_back_to_its_backup() {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    plane.install(MANIFESTS.as_ref()).await.unwrap();
    let backup = plane.back_up().await.unwrap();
    let reader = Reader::of(&plane).await;
    assert!(reader.run("nodes").await.stdout.contains(&reader.node));
    let mut top = top(&reader);
    assert!(top.line("LIVE").await.contains("0/1 nodes"));

    plane.restore(&backup).await.unwrap();
    assert!(top.line(&reader.node).await.ends_with("deleted"));
    // Its version may be lower than one that `top` has seen.
    let later = Reader::of(&plane).await.node;
    top.line(&later).await;
    drop(top);
    assert_eq!(reader.run("nodes").await.code, 0);
    reader.proxy.refuse_connections().await;
    let old = reader.run("nodes").await.stdout;
    assert!(old.contains(&later) && !old.contains(&reader.node), "{old}");
}

#[tokio::test]
async fn top_starts_with_the_last_known_state() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    assert_eq!(reader.run("hats").await.code, 0, "it keeps all lists");
    reader.proxy.refuse_connections().await;
    let mut top = top(&reader);
    assert!(!top.line("LAST KNOWN, ").await.contains("0/0 nodes"));
    reader.proxy.restore().unwrap();
    top.line("LIVE").await;
}

#[tokio::test]
async fn top_shows_nothing_that_the_user_may_no_longer_read() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    assert_eq!(reader.run("hats").await.code, 0, "it keeps all lists");
    let refusal = Response::failure(StatusCode::FORBIDDEN, "Forbidden", "a test says so");
    reader.proxy.answer(Matcher::path("clusternodes"), refusal, usize::MAX);
    let mut top = top(&reader);
    assert!(top.line("LIVE").await.contains("0/0 nodes ready"));
}

#[tokio::test]
async fn an_agent_sees_the_last_known_state_and_can_change_nothing_meanwhile() {
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    assert_eq!(reader.run("hats").await.code, 0, "it keeps all lists");
    reader.proxy.refuse_connections().await;
    let agent = Agent::connect(reader.command("mcp --write")).await;
    let (failed, nodes) = agent.call("look", json!({"what": "nodes", "contains": reader.node})).await;
    assert!(!failed && nodes.starts_with("last known, ") && nodes.contains(&reader.node), "{nodes}");
    for (tool, arguments) in [
        ("wear", json!({"hat": "observer"})),
        ("release", json!({"binding": "a"})),
        ("why", json!({"binding": "a"})),
        ("whoami", json!({})),
    ] {
        let (failed, text) = agent.call(tool, arguments).await;
        assert!(failed && text.contains("hint: make sure that the API server"), "{tool}: {text}");
    }
}
