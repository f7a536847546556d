//! `hatrack token` without a suitable cluster.

use crate::assert_golden;
use crate::golden::transcript::Session;

#[test]
fn tokens_need_a_kubernetes_cluster_with_a_ca_certificate() {
    let mut session = Session::new();
    session
        .run("token create phones-1 --class phone-orchestrator --cluster lab")
        .run("token list --cluster lab")
        .run("token revoke phones-1 --cluster lab");
    session.set("HATRACK_CLUSTER", "lab").run("token list");
    assert_golden!("tokens-of-a-folder", session);

    let mut session = Session::with_real_clock();
    session.run("token list");
    let _server = session.silent_api_server();
    session.run("token create phones-1 --class phone-orchestrator --output-file token");
    assert!(!session.folder().join("token").exists());
    assert_golden!("tokens-without-authority", session);
}
