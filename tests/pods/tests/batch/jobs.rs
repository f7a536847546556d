//! Multi-node jobs on the two kubelets.

use hatrack_testbed::{Downloads, Image};
use serde_json::{Value, json};

use crate::lab::{Lab, WAITS};
use crate::training;

const SUBMIT: &str = "hatrack submit spread --nodes 2";

async fn both_are_up(lab: &Lab, name: &str, arguments: &str) {
    lab.up(name, &format!("spread --nodes 2 {arguments}")).await;
    lab.says(&format!("{name}-1"), "up\n").await;
}

fn refuses_what_can_never_fit(lab: &Lab) {
    lab.expect(
        "ada",
        "hatrack submit spread --nodes 3 -- true",
        1,
        &["never, because the job needs 3 machines, and only 2"],
    );
    lab.expect("ada", "hatrack submit gpu --nodes 2 -- true", 1, &["grants at most 1", "run.maxNodes"]);
    lab.expect("ada", "hatrack submit spread --devices gpu=2 -- true", 1, &["--nodes 2 --devices gpu=1"]);
}

async fn is_one_thing_for_all_commands(lab: &Lab) {
    let command = "sh -c 'echo $HATRACK_RANK $PET_NNODES $MASTER_ADDR ${HATRACK_ARRAY_INDEX-none}; hostname -i; \
        [ $HATRACK_RANK = 1 ] || { echo model >model; echo up; until [ -e /dev/shm/done ]; do sleep 0.2; done; }'";
    lab.up("pair", &format!("spread --nodes 2 -- {command}")).await;
    lab.expect("ada", "hatrack submit plain --name next --after pair --from pair:model -- cat model", 0, &[]);

    // Rank 1 is done long before rank 0.
    lab.until("admin", "kubectl get hatbindings -o name", |names| !names.contains("pair-1")).await;
    lab.expect("ada", "hatrack runs | grep '^pair '", 0, &["Running", "node-1", "node-2"]);
    lab.expect("ada", "hatrack why pair", 0, &["wears spread"]);
    let address = lab.expect("ada", "hatrack logs pair 2>/dev/null", 0, &["0 2 "]).lines().nth(1).unwrap().to_owned();
    lab.expect("ada", "hatrack logs pair-1", 0, &[&format!("1 2 {address} none")]);
    lab.expect("ada", "hatrack runs next", 0, &["Queued"]);

    lab.finish("pair-0");
    lab.ends("next", "Succeeded", &[]).await;
    lab.expect("ada", "hatrack fetch pair model --to ../fetched && cat ../fetched/pair-0/model", 0, &["model"]);
    lab.expect("ada", "hatrack fetch pair other", 1, &["no rank of pair has `other`"]);
}

/// No network plugin of the tests enforces the policies.
fn only_its_ranks_may_reach_each_other(lab: &Lab, name: &str) {
    let list = |kind: &str| {
        let list: Value =
            serde_json::from_str(&lab.admin(&format!("kubectl get {kind} -n society-runs -o json"))).unwrap();
        list["items"].as_array().unwrap().clone()
    };
    let pods = list("pods");
    let selected = |selector: &Value| -> Vec<String> {
        let labels = selector["podSelector"]["matchLabels"].as_object().unwrap();
        let found =
            pods.iter().filter(|pod| labels.iter().all(|(key, value)| pod["metadata"]["labels"][key] == *value));
        found.map(|pod| format!("-n society-runs pod/{}", pod["metadata"]["name"].as_str().unwrap())).collect()
    };

    let mut ranks = [0, 1].map(|rank| lab.pod(&format!("{name}-{rank}")));
    ranks.sort();
    let policies = list("networkpolicies");
    for rank in &ranks {
        let mut own = policies.iter().map(|it| &it["spec"]).filter(|it| it["ingress"].is_array());
        let policy = own.find(|policy| selected(policy) == [rank.clone()]).unwrap();

        assert_eq!(selected(&policy["ingress"][0]["from"][0]), ranks);
        assert_eq!(selected(&policy["egress"][0]["to"][0]), ranks);
    }
}

async fn the_first_failure_ends_all(lab: &Lab) {
    let command =
        "sh -c 'trap \"echo saved; exit\" TERM; echo up; until [ -e /dev/shm/done ]; do sleep 0.2; done; exit 3'";
    both_are_up(lab, "broken", &format!("--requeue 1 -- {command}")).await;
    only_its_ranks_may_reach_each_other(lab, "broken");
    lab.expect("ada", "hatrack submit plain --name never --after broken -- true", 0, &[]);

    lab.finish("broken-1");
    lab.expect(
        "ada",
        "hatrack logs -f broken",
        3,
        &["saved", "rank 1: the command has ended", "`hatrack logs broken-1`"],
    );
    lab.ends("broken", "Failed", &["1 run: 1 Failed"]).await;
    lab.ends("never", "Cancelled", &[]).await;
}

async fn a_drain_queues_all_again(lab: &mut Lab) {
    let command = "sh -c 'trap \"echo $HATRACK_RANK >saved; exit\" TERM; cat saved && exit; echo up; while :; do sleep 0.2; done'";
    both_are_up(lab, "drained", &format!("--requeue 1 -- {command}")).await;

    // The controller learns of it late.
    lab.controller = None;
    lab.admin(&format!("kubectl delete {} --wait=false", lab.pod("drained-1")));
    lab.start_controller();

    lab.ends("drained", "Succeeded", &["attempt 2 of 2"]).await;
    for rank in ["0", "1"] {
        assert_eq!(lab.fetched(&format!("drained-{rank}"), "saved"), rank);
    }
}

async fn any_name_releases_all(lab: &Lab) {
    both_are_up(lab, "released", &format!("--requeue 1 -- {WAITS}")).await;
    lab.expect("ada", "hatrack release released", 0, &["with all ranks of its job"]);
    lab.ends("released", "Cancelled", &["the hat was taken off"]).await;

    lab.up("halved", "spread --nodes 2 -- sh -c '[ $HATRACK_RANK = 1 ] || { echo up; sleep 3600; }'").await;
    lab.until("admin", "kubectl get hatbindings -o name", |names| !names.contains("halved-1")).await;
    lab.expect("ada", "hatrack release halved-1", 0, &[]);
    lab.ends("halved", "Cancelled", &["rank 0: the hat was taken off"]).await;
}

async fn no_command_begins_unless_all_can(lab: &Lab) {
    let first = lab.cluster.nodes().next().unwrap();
    first.import(Image::busybox("localhost/half:1", &Downloads::find().unwrap()).unwrap()).await.unwrap();
    lab.admin(r#"kubectl patch hat spread --type merge -p '{"spec": {"run": {"startSeconds": 40}}}'"#);

    lab.expect("ada", &format!("{SUBMIT} --name half --image localhost/half:1 -- echo begun"), 0, &[]);
    lab.until("ada", "hatrack runs half -o wide", |text| text.contains("waiting for rank")).await;
    lab.ends("half", "Failed", &["has not started within 40 s"]).await;
    for rank in 0..2 {
        assert!(!lab.types("ada", &format!("hatrack logs half-{rank}")).1.contains("begun"));
    }
}

/// Makes the API server refuse the new objects that break a rule, as the one of `probe` does.
async fn refuse(lab: &Lab, (group, resource): (&str, &str), rule: &str, probe: &str) {
    let objects =
        json!({"apiGroups": [group], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": [resource]});
    let policy = json!({"matchConstraints": {"resourceRules": [objects]}, "validations": [{"expression": rule, "message": "no room"}]});
    let binding = json!({"policyName": "half", "validationActions": ["Deny"]});
    for (kind, spec) in [("ValidatingAdmissionPolicy", policy), ("ValidatingAdmissionPolicyBinding", binding)] {
        lab.apply(&json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "half"}, "spec": spec}));
    }

    lab.until("admin", &format!("{probe} | kubectl create --dry-run=server -f -; true"), |text| {
        text.contains("no room")
    })
    .await;
}

fn refuse_nothing(lab: &Lab) {
    lab.admin("kubectl delete validatingadmissionpolicybinding/half validatingadmissionpolicy/half");
}

async fn a_rank_without_its_role_begins_with_the_others(lab: &Lab) {
    let probe = "kubectl create role run-a --verb get --resource pods --dry-run=client -o json";
    refuse(lab, ("rbac.authorization.k8s.io", "roles"), "!object.metadata.name.startsWith('run-')", probe).await;

    lab.expect("ada", &format!("{SUBMIT} --name unread -- true"), 0, &[]);
    lab.ends("unread", "Succeeded", &[]).await;
    refuse_nothing(lab);
}

/// The hat still has its short time for a start.
async fn a_rank_without_a_job_ends_all(lab: &Lab) {
    let rule = "object.spec.template.metadata.labels[?'society.zeta.io/rank'].orValue('') != '1'";
    let probe = r#"kubectl create job a --image a --dry-run=client -o json | jq '.spec.template.metadata.labels["society.zeta.io/rank"] = "1"'"#;
    refuse(lab, ("batch", "jobs"), rule, probe).await;

    lab.expect("ada", &format!("{SUBMIT} --name refused -- echo begun"), 0, &[]);
    lab.ends("refused", "Failed", &["not created in time"]).await;
    refuse_nothing(lab);
}

pub async fn ranks_start_and_end_together(lab: &mut Lab) {
    let worker = lab.add_machine().await;
    let gpu = json!({"requirements": {"devices": [{"name": "gpu", "class": "gpu"}]}});
    lab.add_hat("spread", &gpu, &json!({"maxNodes": 3, "stopSeconds": 30}));

    refuses_what_can_never_fit(lab);
    is_one_thing_for_all_commands(lab).await;
    the_first_failure_ends_all(lab).await;
    a_drain_queues_all_again(lab).await;

    any_name_releases_all(lab).await;
    a_rank_without_its_role_begins_with_the_others(lab).await;
    no_command_begins_unless_all_can(lab).await;
    a_rank_without_a_job_ends_all(lab).await;
    lab.remove_machine(worker).await;
}

pub async fn torchrun_reaches_the_weights_of_one_process(lab: &mut Lab) {
    let worker = lab.add_machine().await;
    let mut limits = training::limits(lab).await;
    limits["maxNodes"] = json!(2);
    limits["sizes"] = json!([{"name": "small", "cpu": "500m", "memory": "1Gi"}]);
    lab.add_hat("spread", &json!({"requirements": {}}), &limits);
    lab.admin(&format!("cp {}/../../k8s/runs/examples/distributed.py .", env!("CARGO_MANIFEST_DIR")));

    let train = "-e PYTHONPYCACHEPREFIX=/cache -- torchrun distributed.py --steps 200";
    lab.expect("ada", &format!("{SUBMIT} --name two {train}"), 0, &[]);
    lab.ends("two", "Succeeded", &["node-1", "node-2"]).await;
    lab.expect("ada", "hatrack logs two-1", 0, &["process 1 of 2 begins at step 0"]);

    lab.expect("ada", &format!("hatrack submit spread --nodes 1 --name one {train}"), 0, &[]);
    lab.ends("one", "Succeeded", &[]).await;
    lab.expect("ada", "hatrack logs one", 0, &["process 0 of 1 begins", "saved step 200"]);

    let [one, two]: [Vec<f64>; 2] =
        ["one-0", "two-0"].map(|name| serde_json::from_str(&lab.fetched(name, "weights.json")).unwrap());
    assert_eq!((one.len(), two.len()), (321, 321));
    assert!(one.iter().zip(&two).all(|(one, two)| (one - two).abs() < 1e-5), "{one:?}\n{two:?}");
    lab.remove_machine(worker).await;
}
