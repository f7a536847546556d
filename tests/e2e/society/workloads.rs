//! The example in `k8s/agents`. Kubernetes creates its pods, and the test runs their containers as processes.

use std::path::Path;

use hatrack_testbed::Program;
use serde_json::{Value, json};

use super::lab::Lab;

const EXAMPLE: &str = "agents/examples/scripted";
const SCOUT: &str = "society.zeta.io/agent=scout";

/// The pod with a label, as soon as there is one.
fn pod(lab: &Lab, selector: &str) -> Value {
    lab.admin.sees(&format!("pods -l {selector}"), ".items[*].status.phase", "Pending");
    lab.admin.get(&format!("pods -l {selector}"))["items"][0].clone()
}

/// Runs a container as the service account of its pod, with paths and ports of this machine. The entry point of an image has its name.
fn run(lab: &Lab, pod: &Value, name: &str, replacements: &[(&str, &str)]) -> Program {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let container = pod["spec"]["containers"].as_array().unwrap().iter().find(|found| found["name"] == name).unwrap();
    let list = |field: &str| container[field].as_array().into_iter().flatten();
    let mut words: Vec<String> = list("command").chain(list("args")).map(text).collect();
    if container["command"].is_null() {
        words.insert(0, text(&container["image"]).rsplit(['/', ':']).nth(1).unwrap().to_owned());
    }
    let line = replacements.iter().fold(words.join(" "), |line, (from, to)| line.replace(from, to));
    let user = lab.account_in(
        &text(&pod["metadata"]["namespace"]),
        &text(&pod["spec"]["serviceAccountName"]),
        lab.plane.url(),
    );
    let mut command = user.command(&line);
    command.envs(list("env").map(|variable| (text(&variable["name"]), text(&variable["value"]))));
    Program::start(command.env("HATRACK_KUBECONFIG", &user.kubeconfig))
}

fn run_agent(lab: &Lab, memory: &Path) -> Program {
    let pod = pod(lab, SCOUT);
    assert_eq!(pod["spec"]["volumes"][1]["persistentVolumeClaim"]["claimName"], "scout");
    assert_eq!(
        pod["spec"]["containers"][0]["volumeMounts"][1],
        json!({"name": "hatrack-memory", "mountPath": "/memory"})
    );
    run(lab, &pod, "agent", &[("/scripts", EXAMPLE), ("/memory", memory.to_str().unwrap())])
}

#[tokio::test]
async fn example_agent_thinks_proposes_and_remembers() {
    let lab = Lab::new().await;
    let (admin, _operator, memory) = (&lab.admin, lab.operator(), tempfile::tempdir().unwrap());
    admin.does(&format!("kubectl apply -k {EXAMPLE}"));
    admin.gets("hatrack agents", 0, "waits for the workload controller");
    admin.does("kubectl apply -k agents");
    let controller =
        run(&lab, &pod(&lab, "app.kubernetes.io/name=hatrack-workloads -n society-system"), "controller", &[]);

    missing_storage_class_is_named(&lab);

    let scout = pod(&lab, SCOUT);
    let model = run(&lab, &scout, "model", &[("/scripts", EXAMPLE), ("8000", "0")]);
    let listening = model.says("listening on port").await;
    let probe = run(
        &lab,
        &scout,
        "hatrack-probe",
        &[("8000", listening.as_str().unwrap().rsplit(' ').next().unwrap()), ("--slow=5s", "--slow=1m")],
    );
    let agent = run_agent(&lab, memory.path());
    let applier = run(&lab, &pod(&lab, "app.kubernetes.io/name=applier"), "applier", &[]);
    let ready = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
    admin.merge(&format!("pod {} --subresource status", scout["metadata"]["name"].as_str().unwrap()), ready);
    admin.until("hatrack agents", "Running   scaler");
    admin.until("hatrack agents", "1 agent, 1 Ok");
    admin.until("hatrack proposals", "Applied");
    assert_eq!(admin.get("deployment web")["spec"]["replicas"], 2);
    for (list, words) in [("agents", "lab/scout"), ("signals", "this is start 1"), ("proposals", "10%")] {
        lab.account("scout").gets(&format!("hatrack {list}"), 0, words);
    }
    admin.sees("umwelt helpers", ".status", r#"{"agents":1,"observedGeneration":1,"unmatched":[]}"#);
    for program in [probe, applier] {
        assert!(program.stop().await.success());
    }
    agent.stop().await;

    let claim = admin.get("pvc scout")["metadata"]["uid"].clone();
    admin.does("kubectl delete agent scout");
    admin.until(&format!("kubectl get pods -l {SCOUT}"), "No resources found");
    admin.sees("memory scout", ".status.phase", "Composting");
    admin.does("kubectl apply -k agents/examples/openai");
    admin.sees("memory scout", ".status", r#"{"observedGeneration":1,"phase":"Owned"}"#);
    assert_eq!(admin.get("pvc scout")["metadata"]["uid"], claim);
    assert_eq!(pod(&lab, SCOUT)["spec"]["volumes"][2]["secret"]["secretName"], "model");
    let _agent = run_agent(&lab, memory.path());
    admin.until("hatrack signals", "this is start 2");

    mistakes_are_named_in_the_status(&lab);
    retention_decides_about_the_claim(&lab);
    nothing_is_created_without_the_policies(&lab).await;
    assert!(controller.stop().await.success());
    admin.does("kubectl delete namespace lab --timeout 2m");
}

/// Leaves the cluster with a default class.
fn missing_storage_class_is_named(lab: &Lab) {
    let admin = &lab.admin;
    admin.until(
        "hatrack agents",
        "Memory scout: the claim is Pending, because the cluster has no default storage class",
    );
    // Kubernetes' volume controller, which does not run here, would give the claim a new default class.
    admin.merge("pvc scout", json!({"spec": {"storageClassName": "local"}}));
    admin.sees("memory scout", ".status.problem", "there is no storage class `local`");
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "example.org/none",
        "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}});
    let file = lab.plane.folder().join("class.json");
    std::fs::write(&file, class.to_string()).unwrap();
    admin.does(&format!("kubectl create -f {}", file.display()));
    admin.does("kubectl annotate pvc scout volume.kubernetes.io/storage-provisioner=example.org/none");
    admin.until("hatrack agents", "  no pod is available yet");
}

fn template() -> Value {
    json!({"template": {"spec": {"containers": [{"name": "a", "image": "a"}]}}})
}

fn mistakes_are_named_in_the_status(lab: &Lab) {
    let admin = &lab.admin;
    let says = |agent: &str, words: &str| admin.until(&format!("hatrack agents {agent}"), words);
    admin.create("Agent", "web", template());
    says("web", "a Deployment of this name exists that hatrack has not created");
    admin.create("Agent", "faulty", template());
    says("faulty", "serviceaccount \"faulty\" not found");
    // The error has the name of the field, and is longer than a status may be.
    admin.merge("agent faulty", json!({"spec": {"template": {"spec": {"nodeSelecter".repeat(84): {}}}}}));
    says("faulty", "nodeSelecter");
    admin.merge("agent faulty", json!({"spec": {"memory": "scout"}}));
    says("faulty", "the Memory scout belongs to the agent scout");
    admin.merge("agent faulty", json!({"spec": {"template": null, "memory": null}}));
    admin.until("kubectl get deployment faulty", "NotFound");
    admin.does("kubectl scale deployment scout --replicas 0");
    says("scout", "Stopped");
}

fn retention_decides_about_the_claim(lab: &Lab) {
    let admin = &lab.admin;
    for (name, retention) in [("kept", "Retain"), ("lost", "Delete"), ("foreign", "Delete")] {
        admin.create("Memory", name, json!({"owner": "faulty", "size": "1Gi", "retention": retention}));
        admin.sees(&format!("memory {name}"), ".status.phase", "Owned");
    }
    for name in ["spared", "dropped"] {
        admin.create("Memory", name, json!({"owner": "faulty", "size": "1Gi", "retention": "Delete"}));
        admin.sees(&format!("memory {name}"), ".status.phase", "Owned");
    }
    admin.merge("memory spared", json!({"spec": {"retention": "Compost", "compostDays": 1}}));
    admin.sees("memory spared", ".status", r#"{"observedGeneration":2,"phase":"Owned"}"#);
    let spared = admin.get("pvc spared");
    assert!(spared["metadata"]["ownerReferences"].is_null());
    admin.does("kubectl delete memory spared dropped");
    admin.until("kubectl get pvc dropped", "NotFound");
    admin.create("Memory", "spared", json!({"owner": "faulty", "size": "1Gi", "retention": "Compost"}));
    admin.sees("memory spared", ".status", r#"{"observedGeneration":1,"phase":"Owned"}"#);
    assert_eq!(admin.get("pvc spared")["metadata"]["uid"], spared["metadata"]["uid"]);

    admin.does("kubectl label pvc foreign app.kubernetes.io/managed-by-");
    admin.sees("memory foreign", ".status.problem", "hatrack has not created");
    admin.does("kubectl delete agent faulty");
    admin.sees("memory kept lost foreign", ".items[*].status.phase", "Retained Forgotten Forgotten");
    admin.does("kubectl delete memory kept");
    admin.until("kubectl get pvc lost", "NotFound");
    admin.sees("memory spared", ".status.phase", "Composting");
    for claim in ["pvc kept", "pvc foreign", "pvc spared"] {
        assert!(admin.get(claim)["metadata"]["deletionTimestamp"].is_null());
    }
    // Only the controller may write the status, and kubectl reads it first.
    admin.does("kubectl create rolebinding reader --role reader --serviceaccount society-system:hatrack-workloads");
    admin.does("kubectl create role reader --verb get --resource memories.society.zeta.io/status");
    let controller = "--as system:serviceaccount:society-system:hatrack-workloads";
    admin.until(&format!("kubectl get memory spared --subresource status {controller}"), "Composting");
    let long_ago = json!({"status": {"compostingSince": "2020-01-01T00:00:00Z"}});
    admin.merge(&format!("memory spared --subresource status {controller}"), long_ago);
    admin.until("kubectl get pvc spared", "NotFound");
    admin.sees("memory spared", ".status.phase", "Forgotten");
}

async fn nothing_is_created_without_the_policies(lab: &Lab) {
    let admin = &lab.admin;
    for (policy, file) in [("hatrack-agents", "agents"), ("hatrack-workloads", "workloads-fence")] {
        lab.remove_policy(policy).await;
        admin.create("Agent", file, template());
        admin.until(&format!("hatrack agents {file}"), "hatrack manifests agents/policies");
        admin.gets(&format!("kubectl get deployment {file}"), 1, "NotFound");
        lab.install(&format!("agents/policies/{file}.yaml")).await;
    }
}
