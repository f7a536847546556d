//! The pod of a run whose working folder and log stay on its node.
//!
//! It mounts its own parts of the store's volume, and `hatrack-entrypoint` starts its command.

use hatrack_api::run::{Cache, Run, RunLimits, STOP_SECONDS, WORK, container};
use hatrack_entrypoint::{Options, PROGRAM, folder};
use hatrack_store::names::{self, KEY, OWNER_LABEL, RECORD_LABEL, STORE, StorePod};
use hatrack_store::path::WorkPath;
use hatrack_store::preparation::{self, Preparation};
use hatrack_store::record::Record;
use serde_json::{Value, json};

use super::container::{literal, push};
use super::objects::{DATA, Origin, helper};

/// What the pod depends on, beside binding and hat.
pub struct Kept {
    pub record: Record,
    /// The run of `--from`.
    pub from: Option<preparation::Origin>,
    pub stores: Vec<StorePod>,
}

impl Kept {
    /// Changes the template of a pod that has only its command. `stop_seconds` is the time in which that can save its work.
    pub fn adapt(
        &self,
        template: &mut Value,
        run: &Run,
        limits: &RunLimits,
        stop_seconds: Option<u32>,
        origin: &Origin,
        helper_image: &str,
    ) {
        let owner = self.record.owner();
        template["metadata"]["labels"][OWNER_LABEL] = json!(owner);
        template["metadata"]["labels"][RECORD_LABEL] = json!(self.record.id);
        if run.batch.is_some() {
            let addresses = preparation::addresses(&self.stores);
            template["metadata"]["annotations"][preparation::STORES_ANNOTATION] = json!(addresses);
        }

        let pod = &mut template["spec"];
        push(&mut pod["volumes"], json!({"name": "store", "persistentVolumeClaim": {"claimName": STORE}}));
        push(&mut pod["volumes"], json!({"name": "home", "emptyDir": {}}));

        // The plugin ends a hat with a node after 20 s, whatever the pod has. So only a drain gets the longer time.
        if let Some(seconds) = stop_seconds.filter(|_| origin.node.is_some()) {
            pod["terminationGracePeriodSeconds"] = json!(i64::from(seconds).max(STOP_SECONDS));
        }

        let term = pod["activeDeadlineSeconds"].as_u64().unwrap_or(0);
        self.adapt_command(&mut pod["containers"][0], run, limits, &options(run, stop_seconds, origin, term));
        if run.files.is_some() || run.batch.is_some() || limits.volume.is_some() {
            self.add_preparation(pod, run, limits, helper_image);
        }
    }

    /// A mount of a part of the run's folder.
    fn mount(&self, part: &str, at: &str) -> Value {
        mount(&format!("{}/{part}", names::run_folder(&self.record.owner(), &self.record.id)), at)
    }

    fn adapt_command(&self, command: &mut Value, run: &Run, limits: &RunLimits, options: &Options) {
        let owner = self.record.owner();

        let start =
            [format!("{}/{PROGRAM}", folder::BIN)].into_iter().chain(options.arguments()).chain(["--".to_owned()]);
        command["command"] = start.chain(run.command.iter().map(|word| literal(word))).collect();

        let read_only = [
            mount(names::BIN, folder::BIN),
            mount(&names::notices(&owner), folder::NOTICES),
            self.mount(names::CONTROL, folder::CONTROL),
        ];
        for mut mount in read_only {
            mount["readOnly"] = json!(true);
            push(&mut command["volumeMounts"], mount);
        }
        push(&mut command["volumeMounts"], self.mount(names::OUT, folder::OUT));
        push(&mut command["volumeMounts"], json!({"name": "home", "mountPath": folder::HOME}));

        // Without files, a command starts in the folder of its image, which may be /work.
        if run.files.is_some() || run.output.is_some() || run.batch.is_some() {
            command["workingDir"] = json!(WORK);
            push(&mut command["volumeMounts"], self.mount(names::WORK, WORK));
        }

        if let Some(cache) = limits.cache {
            let path = if cache == Cache::Hat {
                names::cache_of_hat(&self.record.hat)
            } else {
                names::cache_of_wearer(&owner)
            };
            push(&mut command["volumeMounts"], mount(&path, folder::CACHE));
        }

        let index = self
            .record
            .member
            .index
            .filter(|_| self.record.rank.is_none())
            .map(|index| ("HATRACK_ARRAY_INDEX", index.to_string()));
        let attempt = run.batch.as_ref().map(|batch| ("HATRACK_ATTEMPT", batch.attempt.to_string()));
        let is_set = run.env.iter().any(|variable| variable.name == "XDG_CACHE_HOME");
        let cache = limits.cache.filter(|_| !is_set).map(|_| ("XDG_CACHE_HOME", folder::CACHE.to_owned()));
        for (name, value) in
            [Some(("HATRACK_RUN", self.record.name.clone())), index, attempt, cache].into_iter().flatten()
        {
            push(&mut command["env"], json!({"name": name, "value": value}));
        }
    }

    fn add_preparation(&self, pod: &mut Value, run: &Run, limits: &RunLimits, helper_image: &str) {
        let Self { record, from, .. } = self;
        let resume = preparation::Origin::of(record, WorkPath::default());
        let preparation = Preparation {
            owner: record.owner(),
            run: record.id.clone(),
            attempt: record.attempt,
            resume: record.is_kept.then_some(resume),
            from: from.clone(),
            archive: run.files.clone(),
            by_stdin: run.batch.is_none(),
            writable: limits.volume.iter().map(|_| DATA.to_owned()).collect(),
            patience: limits.start_limit().unsigned_abs(),
        };

        let arguments = json!(["run-files", "prepare", literal(&json!(preparation).to_string())]);
        let resources = pod["containers"][0]["resources"].clone();
        let mut files = helper(container::FILES, helper_image, &arguments, &resources);
        let parts = [(names::WORK, WORK), (names::OUT, folder::OUT), (names::CONTROL, folder::CONTROL)];
        files["volumeMounts"] = parts.into_iter().map(|(part, at)| self.mount(part, at)).collect();
        push(&mut files["securityContext"]["capabilities"]["add"], json!("FOWNER"));

        let mounts = pod["containers"][0]["volumeMounts"].as_array().into_iter().flatten();
        for data in mounts.filter(|mount| mount["mountPath"] == DATA) {
            push(&mut files["volumeMounts"], data.clone());
        }

        if run.batch.is_some() {
            let key = json!({"secretKeyRef": {"name": names::of_wearer(&record.owner()), "key": KEY}});
            let node = json!({"fieldRef": {"fieldPath": "spec.nodeName"}});
            files["env"] = json!([{"name": preparation::KEY_VARIABLE, "valueFrom": key}, {"name": preparation::NODE_VARIABLE, "valueFrom": node}]);

            let annotation = format!("metadata.annotations['{}']", preparation::STORES_ANNOTATION);
            let item = json!({"path": preparation::STORES_FILE, "fieldRef": {"fieldPath": annotation}});
            push(&mut pod["volumes"], json!({"name": "pod", "downwardAPI": {"items": [item]}}));
            push(&mut files["volumeMounts"], json!({"name": "pod", "mountPath": preparation::POD_FOLDER}));
        } else if run.files.is_some() {
            files["stdin"] = json!(true);
            files["stdinOnce"] = json!(true);
        }
        push(&mut pod["initContainers"], files);
    }
}

fn mount(path: &str, at: &str) -> Value {
    json!({"name": "store", "subPath": path, "mountPath": at})
}

/// The time to save lies within the term, because a node has only 30 s to stop a hat. It takes at most half of a short term.
fn options(run: &Run, stop_seconds: Option<u32>, origin: &Origin, term: u64) -> Options {
    let stop_seconds = stop_seconds.map(u64::from);
    let stop_at =
        stop_seconds.map(|seconds| origin.expires_at.as_second().unsigned_abs().saturating_sub(seconds.min(term / 2)));

    Options { stop_at, stop_seconds, terminal: run.terminal, is_rank: origin.membership.is_some() }
}
