//! How runs are shown, and that a folder-based cluster has none. `tests/pods` runs them.

use serde_json::json;

use crate::assert_golden;
use crate::golden::mcp::{self, Agent};
use crate::golden::society::{self, hat, policy};
use crate::golden::transcript::Session;

/// A request for a run waits, because its node has no plugin.
pub fn lab() -> Session {
    let mut session = Session::new();
    let limits = json!({"images": ["example.org/ml/*"], "sizes": [{"name": "small", "cpu": 8, "memory": "32Gi"}], "volume": "training"});
    let trainer =
        json!({"termSeconds": 3600, "run": limits, "requirements": {"devices": [{"name": "gpu", "class": "gpu"}]}});
    society::write(&session.folder().join("lab"), &[policy(), hat("trainer", trainer)]);
    let run = json!({"image": "example.org/ml/torch:2", "size": "small", "command": ["python", "train.py", "two words\u{1b}[2J"],
        "env": [{"name": "EPOCHS", "value": "3"}], "files": {"sha256": "0".repeat(64), "bytes": 3072}, "output": "results"});
    let binding = json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "HatBinding", "metadata": {"name": "night", "namespace": "default"},
        "spec": {"hat": "trainer", "wearer": {"spiffeID": "spiffe://cluster.local/people/ada"}, "run": run}});
    society::write(&session.folder().join("lab"), &[binding]);
    session.set("USER", "ada").machine("server-8gpu");
    assert!(session.command("register --cluster lab --name a --root machine").output().unwrap().status.success());
    session
}

#[test]
fn a_run_is_shown_and_a_folder_says_what_one_needs() {
    let mut session = lab();
    session.run("hats trainer --cluster lab").run("bindings --cluster lab").run("why night --cluster lab");
    session.run("run trainer --cluster lab -- true").run("logs night --cluster lab");
    for wrong in ["--output ../results", "--port http", "--detach --output results", "--env EPOCHS"] {
        session.run(&format!("run trainer {wrong} -- true"));
    }
    assert_golden!("runs", session);
}

#[tokio::test]
async fn mcp_shows_the_command() {
    let session = lab();
    let agent = Agent::connect(&session, "", mcp::new()).await;
    let (_, listed) = agent.call("look", json!({"what": "bindings"})).await;
    assert!(listed.contains("python train.py") && !listed.contains('\u{1b}'), "{listed}");
    let (_, why) = agent.call("why", json!({"binding": "night"})).await;
    assert!(why.contains("example.org/ml/torch:2"), "{why}");
}
