//! The objects of a run. The wearer chooses nothing in them but what `spec.run` has.

use hatrack_api::environment::{self, Worn};
use hatrack_api::hat_binding::ServiceAccountRef;
use hatrack_api::run::{self, CLAIMED, DRIVER, Run, RunLimits, STOP_SECONDS, Size, WORK, container};
use hatrack_api::{HAT_LABEL, HatBinding, HatPolicy};
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::container::{literal, pull_policy, push};
use super::runner;

/// Keeps a Job while its binding exists, which would otherwise get a second.
pub const FINALIZER: &str = "society.zeta.io/run-once";

/// Annotation of a Job with its [`Origin`].
const ORIGIN: &str = "society.zeta.io/origin";

/// The group that may write to the volume, whichever user the image has.
const VOLUME_GROUP: u32 = 65_532;

/// The binding when its run began. The Job outlasts it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    pub wearer: String,
    pub account: Option<ServiceAccountRef>,
    pub transitions: i64,
    pub node: Option<String>,
    /// A renewal of the term does not move it.
    pub expires_at: Timestamp,
    pub start_seconds: i64,
    pub attaches: bool,
    pub forwards: bool,
    /// For a build, the key of its image among the peaks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peaks: Option<String>,
}

impl Origin {
    pub fn of(job: &Job) -> Option<Self> {
        serde_json::from_str(job.annotations().get(ORIGIN)?).ok()
    }
}

/// The suspended Job of an Active binding, or why it gets none.
pub fn job(binding: &HatBinding, limits: Option<&RunLimits>, helper_image: &str) -> Result<Value, String> {
    let (spec, status) = (&binding.spec, binding.status.clone().unwrap_or_default());
    let (run, limits) = spec.run.as_ref().zip(limits).ok_or_else(|| format!("the hat {} grants no runs", spec.hat))?;
    let size = limits.size_of(&spec.hat, run)?;
    let (bound_at, expires_at) = status.bound_at.zip(status.expires_at).ok_or("the binding has no term")?;
    let origin = Origin {
        namespace: binding.namespace().unwrap_or_default(),
        name: binding.name_any(),
        uid: binding.uid().unwrap_or_default(),
        wearer: spec.wearer.spiffe_id.clone(),
        account: binding.service_account(),
        transitions: status.transitions,
        node: status.node_name,
        expires_at: expires_at.0,
        start_seconds: limits.start_limit(),
        attaches: run.terminal || run.files.is_some(),
        forwards: run.output.is_some() || !run.ports.is_empty(),
        peaks: run.build.as_ref().map(|build| build.key(&spec.hat)),
    };
    let end = origin.expires_at.to_string();
    let worn = Worn {
        hat: &spec.hat,
        binding: &origin.uid,
        wearer: &origin.wearer,
        node: origin.node.as_deref(),
        expires_at: Some(&end),
        devices: &status.devices,
    };
    let mut pod = pod(run, size, &environment::of(worn, []), helper_image);
    let term = (expires_at.0.as_second() - bound_at.0.as_second()).max(1);
    pod["activeDeadlineSeconds"] = json!(term);
    if let Some(build) = &run.build {
        runner::adapt(&mut pod, &spec.hat, build, term);
    }
    if let Some(volume) = &limits.volume {
        add_volume(&mut pod, volume, &origin.wearer);
    }
    let name = run::name_of(&origin.uid);
    if let Some(node) = &origin.node {
        // kube-scheduler takes the allocation from a claim that is all that keeps a pod from another node.
        pod["affinity"] = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": selector(node)}});
        pod["resourceClaims"] = json!([{"name": CLAIMED, "resourceClaimName": name}]);
        pod["containers"][0]["resources"]["claims"] = json!([{"name": CLAIMED}]);
    }
    let labels = json!({run::LABEL: origin.uid, HAT_LABEL: spec.hat});
    Ok(json!({
        "metadata": {"name": name, "labels": labels, "annotations": {ORIGIN: json!(origin).to_string()}, "finalizers": [FINALIZER]},
        "spec": {
            "suspend": true,
            "backoffLimit": 0,
            "podReplacementPolicy": "Failed",
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }))
}

/// The command is the first container.
fn pod(run: &Run, size: &Size, of_hat: &[(&str, String)], helper_image: &str) -> Value {
    let mut amounts = json!({"cpu": size.cpu, "memory": size.memory});
    if let Some(disk) = &size.disk {
        amounts["ephemeral-storage"] = json!(disk);
    }
    let resources = json!({"requests": amounts, "limits": amounts});
    // Without a terminal, Python would show its output only at the end. Images for CUDA ask NVIDIA's runtime for all GPUs.
    let is_set = run.env.iter().any(|variable| variable.name == "PYTHONUNBUFFERED");
    let variables = (!is_set).then_some(("PYTHONUNBUFFERED", "1")).into_iter();
    let variables = variables
        .chain(run.env.iter().map(|variable| (&*variable.name, &*variable.value)))
        .chain(of_hat.iter().map(|(name, value)| (*name, &**value)))
        .chain([("NVIDIA_VISIBLE_DEVICES", "void")]);
    let work = json!({"name": "work", "mountPath": WORK});
    let mut command = json!({
        "name": container::COMMAND,
        "image": run.image,
        "imagePullPolicy": pull_policy(&run.image),
        "command": run.command.iter().map(|word| literal(word)).collect::<Value>(),
        "env": variables.map(|(name, value)| json!({"name": name, "value": literal(value)})).collect::<Value>(),
        "stdin": run.terminal,
        "tty": run.terminal,
        "resources": resources,
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["MKNOD", "NET_RAW"]}},
        "volumeMounts": [{"name": "shm", "mountPath": "/dev/shm"}],
    });
    if run.files.is_some() || run.output.is_some() {
        command["workingDir"] = json!(WORK);
        push(&mut command["volumeMounts"], work.clone());
    }
    // As root, because the command's files can have any owner and mode.
    let helper = |name: &str, arguments: Value, resources: &Value| {
        let capabilities = json!({"drop": ["ALL"], "add": ["DAC_OVERRIDE"]});
        json!({
            "name": name, "image": helper_image, "imagePullPolicy": pull_policy(helper_image),
            "args": arguments, "resources": resources,
            "workingDir": WORK, "volumeMounts": [work], "terminationMessagePolicy": "FallbackToLogsOnError",
            "securityContext": {"runAsUser": 0, "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": capabilities},
        })
    };
    let receiver = run.files.iter().map(|files| {
        let mut arguments = json!(["run-files", "receive", files.sha256, files.bytes.to_string()]);
        if run.build.is_some() {
            push(&mut arguments, json!("--keep-modes"));
        }
        let mut receiver = helper(container::FILES, arguments, &resources);
        (receiver["stdin"], receiver["stdinOnce"]) = (json!(true), json!(true));
        receiver
    });
    let small = json!({"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "128Mi"}});
    let server = run
        .output
        .iter()
        .map(|output| helper(container::RESULTS, json!(["run-files", "serve", "--", literal(output)]), &small));
    json!({
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": STOP_SECONDS,
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        // The first process of a namespace ignores SIGTERM unless it has a handler. This way, that is the sandbox's.
        "shareProcessNamespace": true,
        "securityContext": {"seccompProfile": {"type": "RuntimeDefault"}},
        "initContainers": receiver.collect::<Value>(),
        "containers": std::iter::once(command).chain(server).collect::<Value>(),
        "volumes": [{"name": "work", "emptyDir": {}}, {"name": "shm", "emptyDir": {"medium": "Memory"}}],
    })
}

/// No SPIFFE id has a `+`, so each wearer has another folder, and none lies within another's.
fn add_volume(pod: &mut Value, claim: &str, wearer: &str) {
    let folder = wearer.trim_start_matches("spiffe://").replace('/', "+");
    push(&mut pod["volumes"], json!({"name": "data", "persistentVolumeClaim": {"claimName": claim}}));
    push(&mut pod["containers"][0]["volumeMounts"], json!({"name": "data", "mountPath": "/data", "subPath": folder}));
    pod["securityContext"]["fsGroup"] = json!(VOLUME_GROUP);
    pod["securityContext"]["fsGroupChangePolicy"] = json!("OnRootMismatch");
}

/// The metadata of an object that goes with its Job.
fn owned_by(job: &Job) -> Value {
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": job.name_any(), "uid": job.uid()});
    json!({"name": job.name_any(), "labels": job.labels(), "ownerReferences": [owner]})
}

/// The claim names no real device, and its class does not exist. The plugin learns the devices from the agent.
pub fn claim(job: &Job) -> Value {
    let request = json!({"name": CLAIMED, "exactly": {"deviceClassName": DRIVER}});
    json!({"metadata": owned_by(job), "spec": {"devices": {"requests": [request]}}})
}

/// The status of the claim, which leaves kube-scheduler only the hat's node.
pub fn allocation(node: &str) -> Value {
    let result = json!({"request": CLAIMED, "driver": DRIVER, "pool": CLAIMED, "device": CLAIMED});
    json!({"allocation": {"devices": {"results": [result]}, "nodeSelector": selector(node)}})
}

fn selector(node: &str) -> Value {
    json!({"nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}]})
}

/// What the wearer may do. It never has exec, which would run a command that nobody has signed.
pub fn role(job: &Job, origin: &Origin, pod: Option<&str>) -> Value {
    let mut rules = vec![
        json!({"apiGroups": ["batch"], "resources": ["jobs"], "resourceNames": [job.name_any()], "verbs": ["get"]}),
    ];
    if let Some(pod) = pod {
        let rule = |resource: &str, verbs: &[&str]| json!({"apiGroups": [""], "resources": [resource], "resourceNames": [pod], "verbs": verbs});
        rules.extend([rule("pods", &["get"]), rule("pods/log", &["get"])]);
        rules.extend(origin.attaches.then(|| rule("pods/attach", &["get", "create"])));
        rules.extend(origin.forwards.then(|| rule("pods/portforward", &["get", "create"])));
    }
    json!({"metadata": owned_by(job), "rules": rules})
}

/// Binds the role to the wearer's service account, or else to the users with its SPIFFE id.
pub fn role_binding(job: &Job, origin: &Origin, policy: Option<&HatPolicy>) -> Value {
    const RBAC: &str = "rbac.authorization.k8s.io";
    let subjects: Vec<Value> = if let Some(account) = &origin.account {
        vec![json!({"kind": "ServiceAccount", "namespace": account.namespace, "name": account.name})]
    } else {
        let people = policy.into_iter().flat_map(|policy| &policy.spec.identities);
        let own = people.filter(|person| person.spiffe_id == origin.wearer);
        own.map(|person| json!({"apiGroup": RBAC, "kind": "User", "name": person.user})).collect()
    };
    json!({"metadata": owned_by(job), "roleRef": {"apiGroup": RBAC, "kind": "Role", "name": job.name_any()}, "subjects": subjects})
}

#[cfg(test)]
mod tests {
    use hatrack_api::Hat;
    use hatrack_fixtures::released::{self, is_whole};
    use serde::de::DeserializeOwned;

    use super::*;

    fn read<K: DeserializeOwned>(objects: &[Value], kind: &str) -> K {
        serde_json::from_value(objects.iter().find(|object| object["kind"] == kind).unwrap().clone()).unwrap()
    }

    /// A run that began before an upgrade is tended, and gets no second Job.
    #[test]
    fn job_of_a_release_still_belongs_to_its_binding() {
        for file in ["runs/objects.json", "builds/objects.json"] {
            for release in released::with(file) {
                let objects = release.objects(file);
                let (hat, binding): (Hat, HatBinding) = (read(&objects, "Hat"), read(&objects, "HatBinding"));
                let stored: Job = read(&objects, "Job");
                is_whole(&read(&objects, "HatBinding"), &json!(binding));

                let origin = Origin::of(&stored).unwrap();
                is_whole(&stored.annotations()[ORIGIN].parse().unwrap(), &json!(origin));

                let today = job(&binding, hat.spec.run.as_ref(), "helper").unwrap();
                let today: Job = serde_json::from_value(today).unwrap();
                assert_eq!((today.name_any(), today.finalizers()), (stored.name_any(), stored.finalizers()));
                assert_eq!(stored.labels()[run::LABEL], origin.uid);
            }
        }
    }
}
