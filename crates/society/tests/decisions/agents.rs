//! Health, memories and Deployments.

use hatrack_api::agent::{Agent, ProbeState};
use hatrack_api::memory::{Memory, MemoryPhase};
use hatrack_society::health::{Health, History, Outcome};
use hatrack_society::memory::{Existing, claim, decide};
use hatrack_society::workload::deployment;
use serde_json::{Value, json};

use crate::{DAY, at, object};

fn agent(spec: Value) -> Agent {
    object(json!({"template": {"spec": {"containers": [{"name": "a"}]}}}), spec)
}

fn memory(spec: Value) -> Memory {
    object(json!({"owner": "scout", "size": "1Gi"}), spec)
}

#[test]
fn state_follows_from_the_outcomes_since_the_last_right_answer() {
    use Outcome::{Busy, Late, Miss, Right};
    use ProbeState::{Ok, Slow, Unresponsive};
    for (outcomes, state) in [
        (&[Miss][..], Unresponsive),
        (&[Miss, Right], Ok),
        (&[Miss, Late], Slow),
        (&[Right, Miss], Slow),
        (&[Right, Miss, Miss], Unresponsive),
        (&[Right, Miss, Busy, Miss], Unresponsive),
        (&[Miss, Busy], Unresponsive),
        (&[Busy; 3], Slow),
        (&[Busy; 4], Unresponsive),
    ] {
        let mut history = History::default();
        assert_eq!(outcomes.iter().fold(None, |_, outcome| Some(history.add(*outcome))), Some(state), "{outcomes:?}");
    }
}

#[test]
fn agent_is_silent_after_two_periods() {
    assert_eq!(Health::of(&agent(json!({})), at(DAY)), Health::Unknown);
    let mut probed = agent(json!({"probe": {"url": "http://a", "model": "m"}}));
    assert_eq!([1800, 1801].map(|age| Health::of(&probed, at(age))), [Health::Unknown, Health::Silent]);
    let report = json!({"state": "Ok", "checkedAt": at(0), "periodSeconds": 60, "latencyMillis": 1});
    probed.status = serde_json::from_value(json!({"health": report})).unwrap();
    assert_eq!(
        [-301, -300, 120, 121].map(|age| Health::of(&probed, at(age)).to_string()),
        ["Silent", "Ok", "Ok", "Silent"]
    );
}

#[test]
fn claim_is_deleted_only_after_its_owner_has_been_there_and_gone() {
    use MemoryPhase::{Composting, Forgotten, Owned, Pending, Retained};
    let steps = [
        (0, false),
        (0, true),
        (0, false),
        (DAY, true),
        (2 * DAY, false),
        (4 * DAY - 1, false),
        (4 * DAY, false),
        (4 * DAY, false),
    ];
    for (spec, phases) in [
        (json!({}), [Pending, Owned, Retained, Owned, Retained, Retained, Retained, Retained]),
        (
            json!({"retention": "Delete"}),
            [Pending, Owned, Forgotten, Owned, Forgotten, Forgotten, Forgotten, Forgotten],
        ),
        (
            json!({"retention": "Compost", "compostDays": 2}),
            [Pending, Owned, Composting, Owned, Composting, Composting, Forgotten, Forgotten],
        ),
    ] {
        let mut memory = memory(spec.clone());
        let found = steps.map(|(seconds, owner)| {
            let status = decide(&memory, Existing { owner, claim: true }, at(seconds));
            memory.status.insert(status).phase
        });
        assert_eq!(found, phases, "{spec}");
        assert_eq!(claim(&memory)["metadata"]["ownerReferences"].is_array(), spec["retention"] == "Delete");
    }
    assert_eq!(claim(&memory(json!({"storageClass": "fast"})))["spec"]["storageClassName"], "fast");
}

#[test]
fn template_is_kept_and_completed() {
    let own = json!([{"name": "hatrack-memory", "mountPath": "/data"}]);
    let pod = json!({"future": 1, "volumes": null, "initContainers": [{"name": "i"}], "containers": [{"name": "a", "volumeMounts": own}]});
    let probe = json!({"url": "http://a", "model": "$(HOME)", "slowSeconds": 7, "timeoutSeconds": 8, "keySecret": "s"});
    let agent = agent(json!({"template": {"spec": pod}, "memory": "scout", "probe": probe}));
    let pod = &deployment(&agent, Some(&memory(json!({}))), "image").unwrap().unwrap()["spec"]["template"]["spec"];
    assert_eq!((&pod["future"], &pod["containers"][0]["volumeMounts"]), (&json!(1), &own));
    assert_eq!(pod["initContainers"][0]["volumeMounts"][0]["mountPath"], "/memory");
    let line = "probe --url=http://a --model=$$(HOME) --every=900s --slow=7s --timeout=8s --report=lab/scout --key-file=/run/hatrack-probe/key";
    assert_eq!(pod["containers"][1]["args"], json!(line.split(' ').collect::<Vec<_>>()));
}

#[test]
fn probe_gets_its_ca_its_proxy_and_its_limit() {
    let pod = |probe: Value| {
        deployment(&agent(json!({"probe": probe})), None, "image").unwrap().unwrap()["spec"]["template"]["spec"].clone()
    };
    let plain = pod(json!({"url": "https://a", "model": "m"}));
    assert!(plain["volumes"].is_null() && plain["containers"][1]["env"].is_null(), "{plain}");
    let pod = pod(
        json!({"url": "https://a", "model": "m", "keySecret": "s", "caConfigMap": "ca", "proxy": "http://$(A)", "maxTokens": 9}),
    );
    let (probe, volume) = (&pod["containers"][1], &pod["volumes"][1]);
    assert_eq!(volume["configMap"], json!({"name": "ca", "items": [{"key": "ca.crt", "path": "ca.crt"}]}));
    let mount = json!({"name": volume["name"], "mountPath": "/run/hatrack-probe-ca", "readOnly": true});
    assert_eq!((&probe["volumeMounts"][0]["name"], &probe["volumeMounts"][1]), (&pod["volumes"][0]["name"], &mount));
    let variables = json!([
        {"name": "SSL_CERT_FILE", "value": "/run/hatrack-probe-ca/ca.crt"},
        {"name": "HTTP_PROXY", "value": "http://$$(A)"},
        {"name": "HTTPS_PROXY", "value": "http://$$(A)"},
    ]);
    assert_eq!(probe["env"], variables);
    assert_eq!(probe["args"].as_array().unwrap().last().unwrap(), "--max-tokens=9");
}

#[test]
fn imported_image_of_the_probe_is_never_pulled() {
    let probe = json!({"url": "http://a", "model": "a"});
    let agent = agent(json!({"template": {"spec": {"containers": [{"name": "a"}]}}, "probe": probe}));
    for (image, policy) in [("localhost/hatrack:1", json!("Never")), ("localhost:5000/hatrack:1", json!(null))] {
        let deployment = deployment(&agent, None, image).unwrap().unwrap();
        assert_eq!(deployment["spec"]["template"]["spec"]["containers"][1]["imagePullPolicy"], policy, "{image}");
    }
}

#[test]
fn invalid_template_is_refused_with_the_field() {
    for (spec, words) in [
        (json!({"template": {}}), "no spec.containers"),
        (json!({"template": {"spec": []}}), "`spec` in the template must be a map"),
        (json!({"template": {"spec": {"containers": 1}}}), "`containers` in the template must be a list"),
        (json!({"template": {"spec": {"containers": [1], "serviceAccountName": "b"}}}), "remove serviceAccountName"),
        (json!({"memory": "m"}), "there is no Memory m"),
    ] {
        let error = deployment(&agent(spec), None, "image").unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}
