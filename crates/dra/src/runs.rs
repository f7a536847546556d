//! Admits a run while its hat is Active on this machine, and stops it afterwards.
//!
//! The plugin first takes the hold, and then reads the phase. The agent first writes the phase `Ending`, and then looks for the hold. One of the
//! two therefore sees the other. A hold is given up only after the runtime has shown that the command is dead.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Context;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hatrack_api::share::can_hold;
use hatrack_service::error::refusal;
use hatrack_service::log::FailureLog;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::arguments::Arguments;
use crate::cdi::Cdi;
use crate::cri::Runtime;
use crate::hat_file::HatFile;
use crate::holds::{Hold, Holds};

/// Time between two looks at the agent's files, while a run waits or has a hold.
const POLL: Duration = Duration::from_millis(100);

/// How long a call of the kubelet waits for the hat. The kubelet gives up after 45 s, and after an error tries again only a minute later.
const PATIENCE: Duration = Duration::from_secs(40);

const RETRY: Duration = Duration::from_secs(1);

pub struct Runs {
    hats: PathBuf,
    holds: Holds,
    cdi: Cdi,
    runtime: Runtime,
    /// The bindings whose containers are being stopped.
    stopping: Mutex<BTreeSet<String>>,
    new_hold: Notify,
}

impl Runs {
    pub fn open(arguments: &Arguments) -> anyhow::Result<Self> {
        let holds = Holds::open(arguments.holds.clone()).map_err(|error| {
            refusal(format!("failed to create {}: {error}", arguments.holds.display()), "run it as root")
        })?;
        Ok(Self {
            hats: arguments.hats.clone(),
            holds,
            cdi: Cdi { folder: arguments.cdi.clone(), root: arguments.root.clone() },
            runtime: Runtime { socket: arguments.runtime.clone() },
            stopping: Mutex::default(),
            new_hold: Notify::new(),
        })
    }

    pub fn note_registration(&self, is_registered: bool) {
        if let Err(error) = self.holds.note_registration(is_registered) {
            tracing::error!(%error, "failed to tell the agent whether the plugin is registered");
        }
    }

    /// Returns the names of a run's CDI devices. The kubelet often asks before the agent has started the hat.
    pub async fn admit_soon(&self, binding: &str) -> anyhow::Result<Vec<String>> {
        let end = Instant::now() + PATIENCE;
        loop {
            match self.admit(binding) {
                Err(_) if Instant::now() < end => sleep(POLL).await,
                admitted => return admitted,
            }
        }
    }

    /// It does not wait, so that no stop begins between its checks and the CDI file.
    fn admit(&self, binding: &str) -> anyhow::Result<Vec<String>> {
        const NOT_ACTIVE: &str = "the hat is not Active on this machine";
        let unreadable = || format!("failed to read the agent's files in {}", self.hats.display());
        let file = HatFile::find(&self.hats, binding).with_context(unreadable)?.context(NOT_ACTIVE)?;
        let read = || {
            let hat = HatFile::if_active(&file).with_context(unreadable)?.context(NOT_ACTIVE)?;
            let may_run =
                hat.may_run.context("the binding is no run, or the operator or the agent is too old for one")?;
            anyhow::ensure!(may_run, "the units of the hat have not started, or one of its devices is missing");
            Ok(hat)
        };
        anyhow::ensure!(!self.stopping().contains(binding), NOT_ACTIVE);
        let names = |hat: &HatFile| hat.devices.iter().map(|device| device.name.clone()).collect::<Vec<_>>();
        let wanted = read()?;
        self.check_holders(&wanted)?;

        let hold = Hold { file: file.clone(), devices: names(&wanted), share: wanted.share };
        self.holds.take(binding, &hold).context("failed to write the hold")?;
        self.new_hold.notify_one();
        let hat = read()?;
        anyhow::ensure!(names(&hat) == hold.devices && hat.share == hold.share, "the devices of the hat have changed");
        let ids = self.cdi.write(&hat)?;
        tracing::info!(hat = hat.hat, binding, devices = hold.devices.join(" "), "a run gets its devices");
        Ok(ids)
    }

    /// Fails if other containers have a device of the hat, unless all have shares that fit into it.
    fn check_holders(&self, hat: &HatFile) -> anyhow::Result<()> {
        let holds = self.holds.all().context("failed to list the holds")?;

        for device in &hat.devices {
            let others =
                holds.iter().filter(|(other, hold)| *other != hat.binding && hold.devices.contains(&device.name));
            let shares: Vec<_> = others.clone().map(|(_, hold)| hold.share).chain([hat.share]).collect();

            if let Some((other, _)) =
                others.min_by_key(|(_, hold)| hold.share.is_some()).filter(|_| !can_hold(device.memory(), &shares))
            {
                anyhow::bail!("the container of the binding {other} still has {}", device.name);
            }
        }
        Ok(())
    }

    /// Lets no further container of a run be created. Its hold stays until the hat ends: the kubelet can let go of a pod that still runs.
    pub fn close(&self, binding: &str) -> anyhow::Result<()> {
        self.cdi.remove(binding).context("failed to remove the CDI file")
    }

    /// Stops each run whose hat is no longer Active, also those that an earlier process has admitted.
    pub async fn stop_ended(&self) -> Infallible {
        let (mut stops, mut failures) = (FuturesUnordered::new(), FailureLog::default());
        loop {
            let holds = self.holds.all().inspect_err(|error| failures.log("failed to list the holds", error, None));
            let is_idle = holds.as_ref().is_ok_and(Vec::is_empty);
            for (binding, hold) in holds.unwrap_or_default() {
                match HatFile::if_active(&hold.file) {
                    Ok(None) if self.stopping().insert(binding.clone()) => stops.push(self.stop(binding)),
                    Ok(_) => {}
                    Err(error) => {
                        let hint = "the plugin needs the group of the agent's files; until then, only its pod's deadline ends a run";
                        failures.log("failed to read the file of a hat", &error, Some(hint));
                    }
                }
            }
            tokio::select! {
                Some(()) = stops.next() => {}
                () = sleep(POLL), if !is_idle => {}
                () = self.new_hold.notified() => {}
            }
        }
    }

    /// Tries until it succeeds. The agent meanwhile reports the hat as stopping.
    async fn stop(&self, binding: String) {
        let mut failures = FailureLog::default();
        while let Err(error) = self.stop_once(&binding).await {
            let hint = "start the container runtime, or set --runtime to its socket";
            failures.log(&format!("failed to stop the run of the binding {binding}"), &*error, Some(hint));
            sleep(RETRY).await;
        }
        self.stopping().remove(&binding);
        tracing::info!(binding, "a run has given up its devices");
    }

    async fn stop_once(&self, binding: &str) -> anyhow::Result<()> {
        self.close(binding)?;
        self.runtime.stop(binding).await?;
        self.holds.give_up(binding).context("failed to remove the hold")
    }

    fn stopping(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.stopping.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use clap::Parser;
    use serde_json::{Value, json};
    use tempfile::TempDir;

    use super::*;

    fn machine() -> (TempDir, Runs) {
        let folder = TempDir::new().unwrap();
        let flags =
            ["hats", "holds", "cdi", "runtime"].map(|name| format!("--{name}={}/{name}", folder.path().display()));
        let runs = Runs::open(&Arguments::parse_from(["hatrack-dra".to_owned()].into_iter().chain(flags))).unwrap();
        (folder, runs)
    }

    fn gpu(name: &str, attributes: &Value) -> Value {
        let nodes = [format!("/dev/{name}"), "/dev/nvidiactl".to_owned()];
        json!({"name": name, "class": "gpu", "nodes": nodes, "attributes": attributes, "health": {"state": "Ready", "reason": "Ok"}})
    }

    fn wear(folder: &TempDir, binding: &str, changes: &Value) {
        let nvidia = |uuid: &str| json!({"vendor": {"string": "nvidia"}, "uuid": {"string": uuid}});
        let mut hat = json!({"hat": "h", "binding": binding, "wearer": "spiffe://a/b", "phase": "Active", "mayRun": true,
            "devices": [gpu("gpu-0", &nvidia("GPU-a")), gpu("gpu-1", &nvidia("GPU-b"))]});
        hat.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        fs::create_dir_all(folder.path().join("hats/h")).unwrap();
        fs::write(folder.path().join(format!("hats/h/{binding}.json")), hat.to_string()).unwrap();
    }

    fn count(folder: &TempDir, name: &str) -> usize {
        let files = fs::read_dir(folder.path().join(name)).into_iter().flatten();

        files.filter(|file| file.as_ref().unwrap().file_name() != hatrack_api::share::KNOWN_TO_PLUGIN).count()
    }

    #[test]
    fn a_run_gets_the_devices_in_the_file_of_its_hat() {
        let (folder, runs) = machine();
        wear(&folder, "u", &json!({}));
        let ids = ["society.zeta.io/run=run-u", "nvidia.com/gpu=GPU-a", "nvidia.com/gpu=GPU-b"];
        // The kubelet asks again after its restart.
        assert_eq!([runs.admit("u").unwrap(), runs.admit("u").unwrap()], [ids, ids]);
        let spec = fs::read(folder.path().join("cdi/society.zeta.io-run-u.json")).unwrap();
        let edits = &serde_json::from_slice::<Value>(&spec).unwrap()["devices"][0]["containerEdits"];
        let paths: Vec<&Value> =
            edits["deviceNodes"].as_array().unwrap().iter().map(|node| &node["hostPath"]).collect();
        assert_eq!(paths, ["/dev/gpu-0", "/dev/gpu-1", "/dev/nvidiactl"]);
        let variables = edits["env"].to_string();
        assert!(variables.contains("HATRACK_DEVICES=") && !variables.contains("_VISIBLE_DEVICES"), "{variables}");
        runs.close("u").unwrap();
        assert_eq!((count(&folder, "cdi"), count(&folder, "holds")), (0, 1), "the container may still run");
    }

    #[test]
    fn nothing_else_gets_a_device() {
        for (changes, words) in [
            (json!({"phase": "Warmup"}), "not Active"),
            (json!({"phase": "Ending"}), "not Active"),
            (json!({"mayRun": null}), "is no run"),
            (json!({"mayRun": false}), "have not started"),
            (json!({"devices": 7}), "failed to read"),
            (json!({"devices": [gpu("gpu-0", &json!({}))]}), "gpu-0 has no UUID"),
        ] {
            let (folder, runs) = machine();
            assert!(runs.admit("u").unwrap_err().to_string().contains("not Active"));
            wear(&folder, "u", &changes);
            let error = runs.admit("u").unwrap_err().to_string();
            assert!(error.contains(words) && count(&folder, "cdi") == 0, "{changes}: {error}");
        }
    }

    #[test]
    fn a_device_has_one_run_and_a_stopping_run_does_not_return() {
        let (folder, runs) = machine();
        wear(&folder, "u", &json!({}));
        wear(&folder, "v", &json!({}));
        runs.admit("u").unwrap();
        assert_eq!(runs.admit("v").unwrap_err().to_string(), "the container of the binding u still has gpu-0");
        runs.stopping().insert("u".to_owned());
        assert!(runs.admit("u").is_err());
    }

    #[test]
    fn runs_share_a_card_while_their_shares_fit() {
        let (folder, runs) = machine();
        let mut card = gpu("gpu-0", &json!({"uuid": {"string": "GPU-a"}}));
        card["capacity"] = json!({"memory": {"value": "24"}});
        let admit = |binding, bytes: Option<u8>| {
            let share = bytes.map(|bytes| json!({"bytes": bytes, "thousandths": 1}));
            wear(&folder, binding, &json!({"devices": [card], "share": share}));
            runs.admit(binding).is_ok()
        };

        assert!(admit("u", Some(8)) && admit("v", Some(12)));
        assert!(!admit("w", Some(5)) && !admit("w", None));
        assert!(admit("w", Some(4)));

        let spec = fs::read_to_string(folder.path().join("cdi/society.zeta.io-run-v.json")).unwrap();
        assert!(spec.contains("HATRACK_SHARE_BYTES=12"), "{spec}");
    }

    #[tokio::test]
    async fn a_hold_stays_while_the_runtime_cannot_be_asked() {
        let (folder, runs) = machine();
        wear(&folder, "u", &json!({}));
        runs.admit("u").unwrap();
        assert!(runs.stop_once("u").await.is_err());
        assert_eq!((count(&folder, "cdi"), count(&folder, "holds")), (0, 1));
    }
}
