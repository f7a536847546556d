//! Proposals from the agent to the target, with the roles of the example.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::time::{Duration, Instant};

use hatrack_testbed::{FaultProxy, Matcher, PATIENCE, Program, Response, soon};
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::lab::{Lab, User};
use crate::programs;

const APPLY: &str = "hatrack proposal apply";

struct Cast {
    scout: User,
    applier: User,
    ada: User,
    lab: Lab,
}

impl Cast {
    async fn new() -> (Self, Program) {
        let lab = Lab::new().await;
        let operator = lab.operator();
        lab.admin.does("kubectl apply -k agents/examples/scripted");
        let (scout, applier, ada) = (lab.account("scout"), lab.account("applier"), lab.ada());
        scout.until("kubectl auth can-i propose deployments", "yes");
        applier.until("kubectl auth can-i patch deployments", "yes");
        (Self { scout, applier, ada, lab }, operator)
    }

    fn propose(&self, change: &str) -> String {
        self.scout.does(&format!("hatrack proposal create {change}")).trim().to_owned()
    }

    fn scale(&self, replicas: u32) -> String {
        self.propose(&format!("deployments.apps/web --auto-merge --patch {}", json!({"spec": {"replicas": replicas}})))
    }

    fn approved(&self, change: &str) -> String {
        let name = self.propose(change);
        self.ada.does(&format!("hatrack proposal review {name} --approve"));
        self.says(&name, "approved by");
        name
    }

    #[track_caller]
    fn says(&self, name: &str, words: &str) {
        self.scout.until(&format!("hatrack proposals {name} -n lab -o yaml"), words);
    }

    fn replicas(&self) -> Value {
        self.ada.get("deployment web")["spec"]["replicas"].clone()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_scales_twice_by_itself_and_then_needs_a_review() {
    let (cast, _operator) = Cast::new().await;
    let Cast { scout, applier, ada, lab } = &cast;
    scout.gets("kubectl scale deployment web --replicas 9", 1, "forbidden");
    let [_, _, third] = [2, 3, 4].map(|replicas| cast.scale(replicas));
    cast.says(&third, "risk: 40");
    ada.gets("hatrack proposals", 0, "3 proposals, 1 to review");
    applier.gets(APPLY, 0, "2 applied");
    ada.gets(&format!("hatrack proposals {third}"), 0, "-  replicas: 3\n+  replicas: 4\n");
    let review = format!("hatrack proposal review {third}");
    ada.gets(&format!("{review} --approve --uid other"), 1, "was replaced");
    lab.admin.gets(&format!("{review} --approve"), 1, "has no SPIFFE id");
    ada.does(&format!("{review} --approve"));
    ada.gets(&format!("{review} --approve"), 0, "already approved");
    ada.gets(&format!("{review} --reject"), 1, "cannot be taken back");
    cast.says(&third, "approved by");

    lab.admin.does("kubectl delete hatbinding executor-applier");
    applier.until("kubectl auth can-i patch deployments", "no");
    applier.gets(APPLY, 1, "0 applied, 0 failed, 1 left");
    assert_eq!(cast.replicas(), 3);
    lab.admin.bind("executor", "applier");
    applier.until("kubectl auth can-i patch deployments", "yes");

    killed_applier_does_not_patch_twice(&cast, &third).await;
    each_end_has_its_reason(&cast);
    agent_signals_and_proposes_by_mcp(&cast);
    let requests = lab.plane.requests_of("society:operator").unwrap();
    assert!(requests.iter().all(|request| request.resource != "deployments"));
    let mut of_signals = requests.iter().filter(|request| request.resource.starts_with("pheromones"));
    assert!(of_signals.all(|request| ["list", "watch", "delete"].contains(&request.verb.as_str())));
}

async fn killed_applier_does_not_patch_twice(cast: &Cast, proposal: &str) {
    let proxy = FaultProxy::for_tokens(&cast.lab.plane).unwrap();
    proxy.answer_late(Matcher::new(Method::PATCH, "/deployments/"), Duration::from_hours(1));
    let doomed = cast.lab.account_in("lab", "applier", proxy.url()).starts(APPLY);
    cast.ada.sees("deployment web", ".spec.replicas", "4");
    doomed.signal(nix::sys::signal::Signal::SIGKILL);
    doomed.end().await;
    assert!(cast.ada.get(&format!("proposal {proposal}"))["status"]["result"].is_null());
    cast.ada.does("kubectl scale deployment web --replicas 1");
    cast.applier.gets(APPLY, 0, "the target was already patched");
    cast.says(proposal, "phase: Applied");
    assert_eq!(cast.replicas(), 1, "the later change stands");
}

fn each_end_has_its_reason(cast: &Cast) {
    let Cast { scout, applier, ada, lab } = cast;
    let expiring = cast.propose(r#"configmaps/scout --patch {"data":{"a":"b"}} --ttl 1s"#);
    ada.does("kubectl annotate configmap scout argocd.argoproj.io/tracking-id=lab");
    let file = lab.plane.folder().join("patch.yaml");
    std::fs::write(&file, "\u{feff}data:\r\n  a: b\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        .unwrap();
    for (change, reason) in [
        (&*format!("configmap/scout --patch-file {}", file.display()), "change it in Git"),
        (r#"configmaps/none --patch {"data":{"a":"b"}}"#, "the target does not exist"),
        (r#"deployments.apps/web --patch {"spec":{"replicas":-1}}"#, "must be greater than or equal to 0"),
    ] {
        let name = cast.approved(change);
        applier.gets(APPLY, 1, reason);
        cast.says(&name, "phase: Failed");
    }
    let web = json!({"apiVersion": "apps/v1", "resource": "deployments", "namespace": "lab", "name": "web"});
    let patch = r#"{"spec":{"replica":2}}"#;
    scout.create("Proposal", "typo", json!({"proposer": "scout", "action": "Patch", "target": web, "patch": patch}));
    ada.does("hatrack proposal review typo --approve");
    cast.says("typo", "approved by");
    applier.gets(APPLY, 1, "the patch is invalid: strict decoding error: unknown field");
    cast.approved("deployments.apps/applier --delete");
    applier.gets(APPLY, 1, "cannot delete");
    ada.gets(APPLY, 1, "write the result");
    lab.admin.gets(APPLY, 0, "the target was deleted");
    let target =
        json!({"apiVersion": "apps/v9", "resource": "deployments", "namespace": "lab", "name": "web", "uid": "1"});
    scout.create("Proposal", "unserved", json!({"proposer": "scout", "action": "Delete", "target": target}));
    ada.does("hatrack proposal review unserved --approve");
    lab.admin.create("ClusterNode", "gpu-1", json!({"class": "worker"}));
    lab.admin.does("kubectl create clusterrolebinding nodes --clusterrole hatrack:admin --user ada");
    ada.until("kubectl auth can-i patch clusternodes", "yes");
    cast.approved(r#"clusternodes.society.zeta.io/gpu-1 --patch {"spec":{"unschedulable":true}}"#);
    lab.admin.gets(APPLY, 1, "1 applied, 1 failed");
    assert_eq!(ada.get("clusternode gpu-1")["spec"]["unschedulable"], true);
    let rejected = cast.scale(5);
    cast.says(&rejected, "of a person");
    ada.does(&format!("hatrack proposal review {rejected} --reject --reason full"));
    cast.says(&rejected, "phase: Rejected");
    cast.says(&expiring, "phase: Expired");
    ada.gets(&format!("hatrack proposal review {expiring} --approve"), 1, "has ended");
    scout.gets("hatrack proposal create deployments/web --delete", 1, "there is no resource");
    scout.gets("hatrack proposal create configmaps/../a --delete", 2, "is not a target");
    scout.gets(r#"hatrack proposal create secrets/a --patch {"data":{}}"#, 1, "cannot be a target");
}

fn agent_signals_and_proposes_by_mcp(cast: &Cast) {
    let mut server =
        cast.scout.command("hatrack mcp --write").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut input, mut output) = (server.stdin.take().unwrap(), BufReader::new(server.stdout.take().unwrap()).lines());
    let hello =
        json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}});
    writeln!(input, "{}", json!({"jsonrpc": "2.0", "id": 0, "method": "initialize", "params": hello})).unwrap();
    output.next().unwrap().unwrap();
    writeln!(input, "{}", json!({"jsonrpc": "2.0", "method": "notifications/initialized"})).unwrap();
    let (began, mut ids) = (Instant::now(), 1..);
    let mut until = |tool: &str, arguments: Value, words: &str| loop {
        let params = json!({"name": tool, "arguments": arguments});
        writeln!(input, "{}", json!({"jsonrpc": "2.0", "id": ids.next(), "method": "tools/call", "params": params}))
            .unwrap();
        let answer: Value = serde_json::from_str(&output.next().unwrap().unwrap()).unwrap();
        let text = answer["result"]["content"][0]["text"].as_str().unwrap().to_owned();
        if text.contains(words) {
            eprintln!("{tool} {arguments}\n{text}");
            return text;
        }
        assert!(tool == "look" && began.elapsed() < PATIENCE, "{text}");
        std::thread::sleep(Duration::from_millis(50));
    };
    until("signal", json!({"type": "WARNING", "message": "say\n\"yes\""}), "emitted WARNING");
    let sensed = until("look", json!({"what": "signals"}), r#""say \"yes\"""#);
    assert!(sensed.starts_with("live\nonly the namespace lab\n") && !sensed.contains("HELLO"), "{sensed}");
    until("propose", json!({"target": "deployments.apps/web", "rationale": "more"}), "either `patch` or `delete`");
    let made = until(
        "propose",
        json!({"target": "deployments.apps/web", "patch": {"spec": {"replicas": 6}}, "rationale": "more"}),
        "is proposed",
    );
    until("look", json!({"what": "proposals", "name": made.split(' ').next()}), "approval of a person");
    cast.lab.admin.does("kubectl create clusterrole wears --verb * --resource hats,hatpolicies,hatbindings");
    cast.lab.admin.does("kubectl create clusterrolebinding wears --clusterrole wears --serviceaccount lab:scout");
    cast.scout.until("kubectl auth can-i list hats", "yes");
    until("whoami", json!({}), "may ask for: observer, scaler\n");
    drop(input);
    assert!(server.wait().unwrap().success());
    cast.scout.create(
        "Pheromone",
        "old",
        json!({"type": "STATE", "source": "scout", "emittedAt": "2020-01-01T00:00:00Z"}),
    );
    cast.scout.until("kubectl get pheromone old", "NotFound");
    cast.ada.gets("hatrack signals", 0, "2 signals");
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_approved_or_applied_without_operator_list_or_policy() {
    let (cast, operator) = Cast::new().await;
    let Cast { applier, ada, lab, .. } = &cast;
    let first = cast.scale(2);
    cast.says(&first, "phase: Approved");
    operator.stop().await;
    lab.admin.does("kubectl delete lease hatrack.operator -n society-system");
    let second = cast.scale(3);
    ada.does(&format!("hatrack proposal review {first} --reject"));
    applier.gets(APPLY, 1, "has not seen its last review");

    // The first page of the list has the waiting proposal, and the second page fails.
    let identity = lab.plane.client_certificate("society:operator", &[], Duration::from_hours(1)).unwrap();
    let proxy = FaultProxy::start(&lab.plane, &identity).unwrap();
    let waiting = ada.get(&format!("proposal {second}"));
    let page = json!({"metadata": {"continue": "rest", "resourceVersion": "1"}, "items": [waiting]});
    let rest = Matcher::path("continue=rest");
    proxy.delay(rest.clone(), Duration::from_secs(1));
    proxy.answer(Matcher::new(Method::GET, "v1alpha1/proposals"), Response::new(StatusCode::OK, page.to_string()), 1);
    let operator =
        programs::patient_operator(lab.plane.folder(), &lab.plane.kubeconfig_via(proxy.url(), &identity).unwrap());
    soon("the second page", proxy.received(&rest, 1)).await;
    cast.says(&second, "phase: Approved");
    assert_eq!(ada.get(&format!("proposal {second}"))["status"]["risk"], 25, "the first page alone gives 10");
    cast.says(&first, "phase: Rejected");

    lab.remove_policy("hatrack-proposals").await;
    applier.gets(APPLY, 1, "the admission policy of proposals is missing");
    let mut forged = waiting["spec"].clone();
    forged["reviews"] = json!([{"by": "spiffe://cluster.local/people/ada", "decision": "Approve"}]);
    cast.scout.create("Proposal", "forged", forged);
    cast.says("forged", "phase: Rejected");
    operator.says("the admission policy of proposals is missing").await;
    lab.install("agents/policies/proposals.yaml").await;
    applier.gets(APPLY, 0, "0 applied");
    assert_eq!(cast.replicas(), 1);
}
