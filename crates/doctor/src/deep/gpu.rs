//! An ordinary run on the free GPUs of each machine.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use futures::{StreamExt, stream};
use hatrack_api::{GROUP, VERSION};
use hatrack_checks::facts::{Cluster, Node};
use hatrack_checks::layers::allocation::uuid_for_runs;
use hatrack_checks::layers::gpus::{self, COMPUTE, RELEASE, RELOAD};
use hatrack_checks::object::Object;
use hatrack_checks::{Check, Gap, Known, Verdict, broken, not_applicable, unknown};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::own_command::{Ended, OwnCommand, WORK_TIME};
use super::sandbox::{LABEL, PAUSE, suffix};
use super::{IMAGE, Work, reload};
use crate::api::SOCIETY;
use crate::options::Deep;

pub const CHECKS: [&Check; 3] = [&COMPUTE, &RELOAD, &RELEASE];

/// It stays, because each new hat counts towards `maxNewHatsPerDay`, also after its deletion.
const HAT: &str = "doctor";

/// The most devices of one request.
const MAX_GPUS: usize = 64;

/// Within the default of `maxBindingsPerWearer`.
const AT_ONCE: usize = 2;

const CUDA: &str = include_str!("cuda.py");

/// Characters that fit into one word of `spec.run.command`.
const PIECE: usize = 4000;

/// What the line of `cuda.py` begins with.
const MARK: &str = "hatrack-doctor: ";

/// The seconds between the two computations, in which systemd is reloaded.
const RELOAD_SECONDS: u32 = 15;

/// A hat that gives GPUs to runs.
struct Hat {
    name: String,
    /// The name of its request for them, and the most that it grants.
    request: String,
    count: usize,
}

pub async fn run<'a>(work: &Work<'a>, deep: &Deep) -> Vec<(&'a str, &'static Check, Verdict)> {
    if !CHECKS.iter().any(|check| work.wants(check)) {
        return Vec::new();
    }

    let free: Vec<_> = work.machines.iter().map(|name| (*name, free_gpus(&Node::new(name, work.cluster)))).collect();
    let hat = if free.iter().any(|(_, gpus)| gpus.is_ok()) { hat(work, deep).await } else { not_applicable("") };

    let examine = async |(name, gpus): (&'a str, Known<Gpus>)| {
        // Minutes may have passed, and a request that has to wait could make a service give way.
        let gpus = if gpus.is_ok() { free_now(work, name).await } else { gpus };
        let verdicts = match gpus.and_then(|gpus| Ok((gpus, hat.as_ref().map_err(Clone::clone)?))) {
            Ok((gpus, hat)) => compute(work, deep, name, &gpus, hat).await,
            Err(gap) => CHECKS.map(|_| Err(gap.clone().into())),
        };
        CHECKS.into_iter().zip(verdicts).map(move |(check, verdict)| (name, check, verdict))
    };
    stream::iter(free).map(examine).buffer_unordered(AT_ONCE).flat_map(stream::iter).collect().await
}

/// The GPUs of a machine.
#[derive(Debug, PartialEq)]
struct Gpus {
    /// The UUID of each by its name.
    uuids: BTreeMap<String, String>,
    free: usize,
    /// Whether no hat has a device there. A GPU that takes no new runs is not among the UUIDs, but may still have one.
    is_idle: bool,
}

impl Gpus {
    /// Whether a run with so many GPUs is the only user of any on its machine.
    fn are_all_taken_by(&self, count: usize) -> bool {
        self.is_idle && count == self.uuids.len()
    }
}

fn free_gpus(node: &Node<'_>) -> Known<Gpus> {
    let machine = node.reported()?;
    let mut devices = node.devices()?;
    devices.retain(|device| device.why_no_runs().is_none());
    let uuids: BTreeMap<String, String> =
        devices.iter().filter_map(|device| Some((device.name.clone(), uuid_for_runs(device)?.to_owned()))).collect();

    if !node.takes_runs() || machine["status"]["gpuAllocator"] == "device-plugin" {
        return not_applicable("it gives no GPUs to runs");
    }
    if uuids.is_empty() {
        return not_applicable("it has no usable GPU of NVIDIA");
    }

    let is_closed = |kind| machine.condition(kind).is_some_and(|found| found["status"] == "False");
    if is_closed("StartsPods") || is_closed("HostHealthy") || machine["spec"]["unschedulable"] == true {
        return unknown("it takes no runs now");
    }

    let taken: Vec<&Value> = machine.items("/status/hats").iter().flat_map(|hat| hat.items("/devices")).collect();
    match uuids.keys().filter(|name| !taken.iter().any(|it| it == name)).count() {
        0 => unknown(format!("all its GPUs are in use, as `hatrack devices {}` shows", node.name)),
        free => Ok(Gpus { uuids, free, is_idle: taken.is_empty() }),
    }
}

async fn free_now(work: &Work<'_>, name: &str) -> Known<Gpus> {
    let found = work.api.get(&format!("{SOCIETY}/clusternodes/{name}")).await?;

    free_gpus(&Node::new(name, &Cluster::of_machines(Ok(found.into_iter().collect()), &Gap::Unknown(String::new()))))
}

async fn hat(work: &Work<'_>, deep: &Deep) -> Known<Hat> {
    if !work.cluster.access.as_ref().map_err(Clone::clone)?.has_identity()? {
        return unknown("a run needs a SPIFFE id of yours: see `hatrack person add --help`");
    }

    let name = deep.hat.as_deref().unwrap_or(HAT);
    let path = format!("{SOCIETY}/hats/{name}");
    let image = deep.image.as_deref().unwrap_or(IMAGE);

    let found = match work.api.get(&path).await? {
        None if deep.hat.is_some() => unknown(format!("there is no hat `{name}`")),
        None => work.api.create(&format!("{SOCIETY}/hats"), &own_hat(image)).await.inspect(|_| {
            work.note(&format!("created the hat {HAT}, which stays for the next time"));
        }),
        Some(hat)
            if hat["metadata"]["labels"][LABEL].is_string()
                && !hat.items("/spec/run/images").contains(&image.into()) =>
        {
            work.api.patch(&path, &json!({"spec": {"run": {"images": [image]}}})).await
        }
        Some(hat) => Ok(hat),
    };
    let found = found.map_err(|gap| match gap {
        Gap::LeftOut(_) => Gap::LeftOut("it needs an administrator, or `--hat` with a hat of yours".to_owned()),
        gap => gap,
    })?;

    let request = found.items("/spec/requirements/devices").iter().find(|request| request["class"] == "gpu");
    let Some(request) = request else { return unknown(format!("the hat `{name}` gives no GPUs")) };
    let count = request["count"].as_u64().and_then(|count| count.try_into().ok()).unwrap_or(1);
    Ok(Hat { name: name.to_owned(), request: request.text("/name").to_owned(), count })
}

fn own_hat(image: &str) -> Value {
    let selector = "has(device.attributes.vendor) && device.attributes.vendor == 'nvidia'";

    json!({
        "apiVersion": format!("{GROUP}/{VERSION}"),
        "kind": "Hat",
        "metadata": {"name": HAT, "labels": {LABEL: ""}},
        "spec": {
            "description": "Computes on free GPUs for `hatrack doctor --deep`.",
            "requirements": {"devices": [{"name": "gpu", "class": "gpu", "count": MAX_GPUS, "selectors": [selector]}]},
            "termSeconds": WORK_TIME.as_secs(),
            "throttles": {"warmupSeconds": 0, "cooldownSeconds": 0},
            "run": {"images": [image], "sizes": [{"name": "small", "cpu": "200m", "memory": "2Gi"}], "startSeconds": 120},
        },
    })
}

async fn compute(work: &Work<'_>, deep: &Deep, machine: &str, gpus: &Gpus, hat: &Hat) -> [Verdict; 3] {
    let count = gpus.free.min(hat.count);
    let name = format!("doctor-{}", suffix());
    let devices = format!("--devices={}={count}", hat.request);
    let term = format!("--for={}s", WORK_TIME.as_secs());
    let image = deep.image.as_ref().map(|image| format!("--image={image}"));
    let node = Node::new(machine, work.cluster);
    let may_reload = may_reload(work, &node, gpus.are_all_taken_by(count));
    let computation = computation(&json!(gpus.uuids), if may_reload.is_ok() { RELOAD_SECONDS } else { 0 });
    let after: Vec<&str> = ["--"].into_iter().chain(computation.iter().map(String::as_str)).collect();

    let mut words = vec!["run", &hat.name, "--no-files", "--node", machine, "--name", &name, &devices];
    words.extend(image.as_deref().into_iter().chain(deep.hat.as_ref().map(|_| term.as_str())));
    work.note(&format!("computing on {count} of the {} GPUs of {machine}", gpus.uuids.len()));
    let command = OwnCommand::new(work, deep);
    let reloaded = OnceCell::new();
    let on_line = async |line: &str| {
        if may_reload.is_ok() && reloaded.get().is_none() && report(line).is_some_and(|seen| seen["gpus"].is_string()) {
            _ = reloaded.set(reload::make(&node, work.examination.options).await);
        }
    };
    let ended = command.wear(&words, &after, |binding| binding.name() == name, on_line).await;

    let released = match &ended {
        Ok(Ended { binding: Some(binding), .. }) => {
            work.examination.stop.unless_stopped(released(work, deep, machine, binding)).await
        }
        _ => unknown("no run was seen to hold them"),
    };
    remove(work, &command, &name).await;

    let after_reload = || {
        may_reload.clone()?;
        let second = ended.as_ref()?.output.stdout.lines().filter_map(report).nth(1);
        match (reloaded.get(), second) {
            (Some(reloaded), Some(seen)) => gpus::reload(&seen, *reloaded.as_ref()?),
            _ => unknown("the run has not computed twice"),
        }
    };
    [ended.as_ref().map_err(Into::into).and_then(|ended| judge(ended, machine)), after_reload(), released]
}

/// On a machine that has the fault, the reload would take the GPUs from other runs.
fn may_reload(work: &Work<'_>, node: &Node<'_>, has_all_gpus: bool) -> Known<()> {
    if !work.wants(&RELOAD) {
        return not_applicable("you have not selected it");
    }
    reload::is_possible(node, work.examination.options)?;

    if has_all_gpus { Ok(()) } else { Err(Gap::LeftOut("it needs all GPUs of an idle machine".to_owned())) }
}

/// The command of the run. The program is in pieces, because it is too long for one word.
fn computation(uuids: &Value, pause: u32) -> Vec<String> {
    let program = format!("sys.argv[1:] = [{}, {pause}]\n{CUDA}", json!(uuids.to_string()));
    let characters: Vec<char> = program.chars().collect();
    let pieces = characters.chunks(PIECE).map(String::from_iter);

    ["python3", "-c", "import sys; exec(''.join(sys.argv[1:]))"].map(str::to_owned).into_iter().chain(pieces).collect()
}

fn report(line: &str) -> Option<Value> {
    serde_json::from_str(line.strip_prefix(MARK)?).ok()
}

fn judge(ended: &Ended, machine: &str) -> Verdict {
    match ended.output.stdout.lines().find_map(report) {
        Some(seen) => gpus::compute(&seen),
        None if ended.binding.is_none() => unknown(format!("the run has not started: {}", ended.complaint)),
        None => {
            let logs = format!(
                "read `journalctl --boot --unit hatrack-dra --unit k3s` on {machine}; the image needs `python3`"
            );
            let (problem, remedy) = ended.complaint.split_once("; hint: ").unwrap_or((&ended.complaint, &logs));
            broken(format!("a run does not work there: {}", problem.trim_start_matches("error: ")), remedy)
        }
    }
}

/// The operator takes a hat out of `status.hats` when the agent has reported that nothing holds it.
async fn released(work: &Work<'_>, deep: &Deep, machine: &str, binding: &str) -> Verdict {
    let deadline = Instant::now() + deep.wait;
    loop {
        let found = work.api.get(&format!("{SOCIETY}/clusternodes/{machine}")).await?.unwrap_or_default();
        if found.items("/status/hats").iter().all(|hat| hat["binding"] != binding) {
            return Ok("the GPUs are free again".to_owned());
        }
        if Instant::now() >= deadline {
            return broken(
                "the GPUs are still held after their run",
                "read `journalctl --boot --unit hatrack-dra` there",
            );
        }
        sleep(PAUSE).await;
    }
}

/// Deletes the record and the log of the run, which can be done once the controller has completed them.
async fn remove(work: &Work<'_>, command: &OwnCommand<'_>, name: &str) {
    const ATTEMPTS: usize = 20;

    for _ in 0..ATTEMPTS {
        match command.tidy(&["runs", "remove", name]).await {
            Ok(said) if said.has_succeeded() || said.stderr.contains("there is no run") => return,
            Ok(said) if said.code == Some(1) => sleep(PAUSE).await,
            _ => break,
        }
    }
    work.note(&format!("the run {name} may be left: run `hatrack runs remove {name}`"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_computation_needs_the_granted_gpus_and_whole_copies() {
        let folder = tempfile::tempdir().unwrap();
        let mut compile = std::process::Command::new("cc");
        compile.args([
            "-shared",
            "-fPIC",
            concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/support/fake-cuda/libcuda.c"),
            "-o",
        ]);
        assert!(compile.arg(folder.path().join("libcuda.so.1")).status().unwrap().success());

        let uuid = |last: &str| format!("GPU-5a1d3c7e-8b42-9f60-1e2d-c3b4a59687{last}");
        let uuids = json!({"a": uuid("78"), "b": uuid("79"), "c": uuid("7a")});
        let seen = |granted: &str, fault: &str| {
            let mut python = std::process::Command::new("python3");
            python.args(&computation(&uuids, 0)[1..]).env("LD_LIBRARY_PATH", folder.path());
            let output = python.envs([("GPUS", "3"), ("HATRACK_DEVICES", granted), ("FAULT", fault)]).output().unwrap();
            report(&String::from_utf8(output.stdout).unwrap()).unwrap()
        };

        assert_eq!(seen("a b c", "")["gpus"], "a, b, c");
        assert_eq!(seen("a b c", "lost")["problem"], "a copy from a to b has given wrong numbers");
        assert_eq!(seen("a b", "")["step"], "devices");
    }

    #[test]
    fn the_hint_of_a_failed_run_is_its_remedy() {
        let output = hatrack_checks::facts::Output::default();
        let ended = Ended { output, complaint: "error: no Job; hint: look".to_owned(), binding: Some(String::new()) };

        assert_eq!(judge(&ended, "m"), broken("a run does not work there: no Job", "look"));
    }

    #[test]
    fn only_gpus_that_nobody_has_are_free() {
        let gpu = |name: &str| {
            let attributes = json!({"vendor": {"string": "nvidia"}, "uuid": {"string": name}});
            json!({"name": name, "class": "gpu", "attributes": attributes, "health": {"state": "Ready", "reason": "A"}})
        };
        let free = |taken: &[&str]| {
            let status = json!({"runs": true, "devices": [gpu("a"), gpu("b")], "hats": [{"devices": taken}]});
            let machines = vec![json!({"metadata": {"name": "m"}, "status": status})];
            free_gpus(&Node::new("m", &Cluster::of_machines(Ok(machines), &Gap::Unknown(String::new()))))
                .map(|gpus| (gpus.free, gpus.is_idle))
        };

        assert_eq!(free(&[]), Ok((2, true)));
        assert_eq!(free(&["b"]), Ok((1, false)));
        assert_eq!(free(&["draining"]), Ok((2, false)));
        assert_eq!(free(&["a", "b"]), unknown("all its GPUs are in use, as `hatrack devices m` shows"));
    }

    #[test]
    fn a_gpu_that_no_run_gets_is_left_out_and_systemd_is_reloaded_only_if_nobody_else_has_one() {
        let gpu = |name: &str| {
            let attributes = json!({"vendor": {"string": "nvidia"}, "uuid": {"string": name}});
            json!({"name": name, "class": "gpu", "attributes": attributes, "health": {"state": "Ready", "reason": "A"}})
        };
        let mut without_runs = gpu("c");
        without_runs["attributes"]["noRuns"] = json!({"string": "NoCdiDevice"});
        let gpus = |taken: &[&str]| {
            let status =
                json!({"runs": true, "devices": [gpu("a"), gpu("b"), without_runs], "hats": [{"devices": taken}]});
            let machines = vec![json!({"metadata": {"name": "m"}, "status": status})];
            free_gpus(&Node::new("m", &Cluster::of_machines(Ok(machines), &Gap::Unknown(String::new())))).unwrap()
        };

        assert_eq!(gpus(&[]).free, 2);
        assert!(gpus(&[]).are_all_taken_by(2));
        assert!(!gpus(&[]).are_all_taken_by(1) && !gpus(&["c"]).are_all_taken_by(2));
    }
}
