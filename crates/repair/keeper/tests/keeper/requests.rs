//! The keeper on its socket.

use std::sync::{Arc, Mutex};

use hatrack_fixtures::is_root;
use hatrack_ops::protocol::{Call, Reply};
use hatrack_ops::token::{Claims, Kind};
use hatrack_service::endpoints::{self, Endpoints};
use hatrack_transport::socket;
use serde_json::json;

use crate::{SIGN_ALL, host};

#[tokio::test]
async fn the_keeper_signs_by_its_policy_and_holds_the_rest() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    host.policy(&format!("{SIGN_ALL}[[require-manual]]\nscopes = ['restart:sshd*']"));
    let _programs = (host.start("apply").await, host.start("keep").await);
    let state = host.ok("otto op status -o json | jq -r .stateVersion").await;
    host.assert_output("otto op ask restart:a --why x", 0, "by the rule all").await;
    host.assert_output(
        &format!("otto op ask restart:a --why x --state {state}"),
        1,
        "restart:a was started for persona:otto",
    )
    .await;
    host.assert_output("hatrack op ask restart:b --why x --key pod", 0, "by the rule all").await;
    let held = host
        .assert_output("otto op ask restart:sshd --why x", 1, "Held for a person (require-manual: restart:sshd*)")
        .await;
    host.assert_output("otto op ask restart:sshd --why again", 1, &held).await;
    host.assert_output("otto op ask risky:a --why x", 1, "no rule signs risky:a for persona:otto").await;
    host.assert_output("otto op ask format:sda --why x -o json", 1, "\"reason\": \"NotEnabled\"").await;
    host.assert_output("otto op ask restart:a --why x --on gpu-1", 2, "does not judge requests for gpu-1").await;

    let id = held.rsplit(' ').next().unwrap();
    for decision in [format!("sign --yes {id}"), format!("refuse {id}"), "ask risky:a --why x --as-root".to_owned()] {
        host.assert_output(&format!("otto op {decision}"), 1, "only root decides without a signature").await;
    }
    host.assert_output(&format!("hatrack op sign --yes {id} --key pod"), 1, "is not listed").await;
    assert_eq!(host.starts(), ["a", "b"]);

    for _ in 0..2 {
        host.assert_output("otto op ask restart:fail --why x", 1, "Failed").await;
    }
    host.assert_output(
        "otto op ask restart:c --why x",
        1,
        "Held for a person (the last two operations did not succeed)",
    )
    .await;
    host.ok(&format!("hatrack op sign --yes {id} --key ada; otto op ask restart:d --why x")).await;
}

#[tokio::test]
async fn the_keeper_refuses_strangers_floods_and_a_wrong_key() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    host.configure("personas.otto.user = 'another'\nkeeper.requests-per-minute = 1");
    let _programs = (host.start("apply").await, host.start("keep").await);
    host.assert_output("otto op ask restart:a --why x", 1, "the user nobody is no persona").await;
    host.assert_output(
        "ssh-keygen -q -t ed25519 -N '' -f eve; hatrack op ask restart:a --why x --key eve",
        1,
        "hatrack.ops.askers",
    )
    .await;
    host.assert_output(
        "hatrack op ask restart:a --why x --key pod || hatrack op ask restart:b --why x --key pod",
        1,
        "1 in a minute",
    )
    .await;
    host.assert_output("hatrack-keeper keep", 2, "another process listens").await;
    host.assert_output("cp ada keeper; hatrack-keeper keep", 2, "no keeper among the signers has it").await;
}

#[tokio::test]
async fn requests_that_others_send_again_do_not_lock_their_asker_out() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    host.configure("keeper.requests-per-minute = 1");
    let (_apply, keeper) = (host.start("apply").await, host.start("keep").await);
    let send = async |token| socket::call(&host.path("ask"), &Call::Request(token)).await.unwrap();
    host.assert_output("hatrack op ask restart:a --why x --key pod", 1, "Held for a person").await;
    drop(keeper);
    let _keeper = host.start("keep").await;

    let claims =
        "select(.proof).proof.token | split(\".\")[1] | gsub(\"-\"; \"+\") | gsub(\"_\"; \"/\") | @base64d | fromjson";
    let recorded = host.ok(&format!("jq -r '{claims} | .req' journal.jsonl")).await;
    assert!(matches!(send(recorded).await, Reply::Progress(_)));
    let known = host.ok(&format!("jq -c '{claims} | del(.req, .asker, .note) | .why = \"other\"' journal.jsonl")).await;
    let reused =
        serde_json::from_str::<Claims>(&known).unwrap().sign(Kind::Request, &host.read("pod").parse().unwrap());
    let reply = format!("{:?}", send(reused).await);
    assert!(reply.contains("limit of requests with a known id"), "{reply}");
    for (id, words) in [("request-1", "is not valid at"), ("request-2", "limit of expired requests")] {
        let claims = json!({"aud": "home", "sub": "control-1", "scope": "restart:old", "jti": id, "why": "x",
            "expected_state_version": "", "iat": 0, "exp": 600});
        let expired =
            serde_json::from_value::<Claims>(claims).unwrap().sign(Kind::Request, &host.read("pod").parse().unwrap());
        let reply = format!("{:?}", send(expired).await);
        assert!(reply.contains(words), "{reply}");
    }
    host.assert_output("hatrack op ask restart:b --why x --key pod", 1, "Held for a person").await;
}

/// The pages of an agent, with metrics that the test chooses. `tests/machine` has a real one.
struct Agent(Mutex<&'static str>);

impl Endpoints for Agent {
    async fn metrics(&self) -> Result<String, std::fmt::Error> {
        Ok(self.0.lock().unwrap().to_string())
    }

    fn problems(&self) -> Vec<String> {
        Vec::new()
    }
}

#[tokio::test]
async fn a_condition_that_is_unmet_or_unknown_signs_nothing() {
    if !is_root("systemd") {
        return;
    }
    let host = host("control-1").await;
    let agent = Arc::new(Agent(Mutex::default()));
    let listener = endpoints::listen(([127, 0, 0, 1], 0).into()).await.unwrap();
    let (address, hats) = (listener.local_addr().unwrap(), host.path("hats"));
    let server = tokio::spawn(endpoints::serve(listener, Arc::clone(&agent)));
    host.configure(&format!(
        "personas.otto.spiffe-id = 'otto'\nagent = {{ address = '{address}', hats = '{}' }}",
        hats.display()
    ));
    host.policy(
        "auto-sign = [{ name = 'api', scopes = ['restart:k3s'], from = ['persona:*'], while = 'api-away' },
                      { name = 'phones', scopes = ['restart:adb'], from = ['persona:*'], while = 'hat:repair' }]",
    );
    let _programs = (host.start("apply").await, host.start("keep").await);
    let is_held = async |unit: &str, words: &str| {
        host.assert_output(&format!("otto op ask restart:{unit} --why x"), 1, words).await;
        host.ok("hatrack op refuse $(hatrack op held -o name)").await;
    };
    is_held("k3s", "the agent does not say").await;
    host.assert_output("hatrack-keeper check machine", 1, "unknown: the agent does not say").await;
    *agent.0.lock().unwrap() = "hatrack_agent_api_away_seconds 299.5\n";
    is_held("k3s", "has not been away for 5m").await;
    *agent.0.lock().unwrap() =
        "hatrack_agent_api_away_seconds 300.0\nhatrack_agent_devices{class=\"phone\",state=\"Unusable\"} 2\n";
    host.assert_output("hatrack-keeper check machine", 1, "api-away: no answer for 5m\ndevice: 2 of class phone").await;
    host.assert_output("otto op ask restart:k3s --why x", 0, "by the rule api").await;

    is_held("adb", "otto does not wear it here").await;
    let wear = async |file: &str| host.ok(&format!("mkdir -p hats/repair; echo '{file}' >hats/repair/1.json")).await;
    for (file, words) in [
        (r#"{"wearer": "vera", "phase": "Active"}"#, "does not wear"),
        (r#"{"wearer": "otto", "phase": "Warmup"}"#, "does not wear"),
        (r#"{"wearer": "otto", "phase": "Active", "expiresAt": "2020-01-01T00:00:00Z"}"#, "does not wear"),
        ("{", "cannot be read"),
    ] {
        wear(file).await;
        is_held("adb", words).await;
    }
    wear(r#"{"wearer": "otto", "phase": "Active", "expiresAt": null}"#).await;
    host.assert_output("otto op ask restart:adb --why x", 0, "by the rule phones").await;
    server.abort();
    for unit in ["k3s", "adb"] {
        is_held(unit, "the agent does not answer").await;
    }
    assert_eq!(host.starts(), ["k3s", "adb"]);
}
