//! Scans the hardware whenever it may have changed.
//!
//! Hotplug events, reports of NVML and the adb server, SIGHUP and a timer trigger a scan. The content of an event is
//! not used: all facts come from the scan. Events in quick succession share one scan. A scan runs on its own thread,
//! because a driver can block reads from sysfs.

mod cdi;
mod debounce;
mod sources;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::OptionFuture;
use hatrack_api::cluster_node::Device;
use hatrack_discover::doubt::Doubt;
use hatrack_discover::gauges::measurement::Measurements;
use hatrack_discover::intended::Intended;
use hatrack_discover::inventory::{self, Answers, Facts, Inventory};
use hatrack_discover::names::Names;
use hatrack_discover::phone::adb;
use hatrack_discover::root::Root;
use hatrack_discover::{gpu, nvidia};
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use self::cdi::Cdi;
use self::debounce::Debounce;
use self::sources::Sources;
use crate::cleanup::States;
use crate::config::{Config, Discovery, NvmlMode};
use crate::metrics::Scans;
use crate::node_store::{CachedNode, NodeStore};
use crate::ownership::Ownership;
use crate::state::State;

/// Without a state file, how long the first scan waits for the ClusterNode to restore device names from. Names that are
/// generated without it are not published before it was read ([`restore_names`]).
const NAMES_DEADLINE: Duration = Duration::from_secs(2);

/// The longest time between scans while a GPU has a problem whose repair causes no event.
const REPAIR_PASS: Duration = Duration::from_secs(5);

/// The trigger of the first scan.
const START: &str = "start";

/// A new id after each boot (random(4)).
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// The result of a scan.
#[derive(Debug, PartialEq)]
pub struct Observation {
    pub state: State,
    /// The inventory after the owner's declarations, the check of the CDI file and the clean-up of phones, if one of them applies. The state
    /// keeps what was found, so that a finding returns when its declaration is removed.
    pub as_intended: Option<Inventory>,
    /// The sources that have not answered since the agent started. Their facts are missing.
    pub awaited: Vec<&'static str>,
}

impl Observation {
    pub fn inventory(&self) -> &Inventory {
        self.as_intended.as_ref().unwrap_or(&self.state.inventory)
    }
}

/// What the observer is doing.
#[derive(Debug, Clone, Copy, Default)]
pub struct Activity {
    /// Since when a scan is running.
    pub scanning_since: Option<Instant>,
}

/// The observer's output.
#[derive(Debug)]
pub struct Outputs {
    pub observations: watch::Sender<Option<Arc<Observation>>>,
    pub activity: watch::Sender<Activity>,
    pub scans: Scans,
    pub nvml_measurements: watch::Sender<Measurements>,
    pub batteries: watch::Sender<adb::Batteries>,
}

/// Scans the hardware and publishes each new [`Observation`].
pub struct Observer {
    root: Arc<Root>,
    timing: Discovery,
    nvml_mode: NvmlMode,
    intended: Intended,
    /// The names in `intended` that no device had at the last scan.
    strangers: Vec<String>,
    cdi: Cdi,
    /// `None` without an adb server.
    cleanup: Option<watch::Receiver<States>>,
    /// The phones that had failed at the last scan.
    not_cleaned: States,
    /// Whether the next scan is due after [`REPAIR_PASS`].
    awaits_repair: bool,
    sources: Sources,
    names: Names,
    names_are_new: bool,
    previous: Option<Inventory>,
    nvml: Option<nvidia::Report>,
    node: NodeStore,
    outputs: Outputs,
}

impl Observer {
    /// `saved` is the content of the state file; `rescan` triggers a scan.
    pub fn new(
        config: &Config,
        saved: Option<State>,
        node: NodeStore,
        rescan: Arc<Notify>,
        cleanup: watch::Receiver<States>,
        outputs: Outputs,
    ) -> Self {
        let root = Arc::new(root(config));
        let nvml = saved.as_ref().and_then(|state| nvml_report_of_this_boot(state, &root));
        let sources = Sources::open(config, nvml.clone(), rescan, outputs.batteries.clone());
        let names_are_new = saved.as_ref().is_none_or(|state| state.names_are_new);
        let (names, previous) = saved.map(|state| (state.names, state.inventory)).unzip();
        Self {
            root,
            timing: config.discovery,
            nvml_mode: config.nvml.mode,
            intended: config.intended.clone(),
            strangers: Vec::new(),
            cdi: Cdi::new(config),
            cleanup: config.adb.server.map(|_| cleanup),
            not_cleaned: States::default(),
            awaits_repair: false,
            sources,
            names: names.unwrap_or_default(),
            names_are_new,
            previous,
            nvml,
            node,
            outputs,
        }
    }

    /// Runs until the task is dropped.
    pub async fn run(mut self) {
        let mut debounce = Debounce::new(self.timing.coalesce.get());
        self.first_scan().await;
        loop {
            debounce.scanned(Instant::now());
            let cause = self.trigger().await;
            let wait = debounce.wait(Instant::now());
            // Even a sleep of zero lasts until the timer's next tick.
            if !wait.is_zero() {
                sleep(wait).await;
            }
            self.scan(cause, None).await;
        }
    }

    /// Waits for a trigger. While names are new, the first read of the ClusterNode is one.
    async fn trigger(&mut self) -> &'static str {
        let mut node = self.node.subscribe();
        let ours = self.previous.as_ref().and_then(|inventory| inventory.hardware_id.as_deref());
        let named = node.wait_for(|node| self.names_are_new && published_devices(node, ours).is_some());
        let full_pass = self.timing.full_pass.get();
        let idle = if self.awaits_repair { full_pass.min(REPAIR_PASS) } else { full_pass };
        let cleanup =
            self.cleanup.as_mut().map(|states| states.wait_for(|states| states.failures() != self.not_cleaned));

        tokio::select! {
            cause = self.sources.next(idle) => cause,
            Some(Ok(_)) = OptionFuture::from(cleanup) => "adb",
            Ok(_) = named => "names",
        }
    }

    /// Without a state file, device names are restored from the ClusterNode, which is read during the first scan.
    async fn first_scan(&mut self) {
        if !self.names_are_new {
            return self.scan(START, None).await;
        }
        let facts = spawn_blocking({
            let root = Arc::clone(&self.root);
            move || inventory::scan(&root)
        });
        let mut node = self.node.subscribe();
        _ = timeout(NAMES_DEADLINE, node.wait_for(|node| !matches!(node, CachedNode::Unread))).await;
        self.scan(START, facts.await.ok()).await;
    }

    /// Scans the hardware, unless `facts` are given, and merges the reports of NVML and the adb server.
    async fn scan(&mut self, cause: &'static str, facts: Option<Facts>) {
        let began = Instant::now();
        self.outputs.activity.send_replace(Activity { scanning_since: Some(began) });
        let (root, answers) = (Arc::clone(&self.root), self.sources.answers());
        let (mut names, mut previous) = (self.names.clone(), self.previous.clone());
        let (mut names_are_new, node) = (self.names_are_new, self.node.get());
        let composed = spawn_blocking(move || {
            let facts = facts.unwrap_or_else(|| inventory::scan(&root));
            if names_are_new && let Some(published) = published_devices(&node, facts.hardware_id()) {
                restore_names(published, &mut names, previous.as_mut());
                names_are_new = false;
            }
            let concern_nvml = facts.concern_nvml();
            let inventory = Inventory::compose(&root, facts, &answers, &mut names, previous.as_ref());
            (inventory, names, names_are_new, answers, concern_nvml)
        });
        match composed.await {
            Ok((inventory, names, names_are_new, answers, concern_nvml)) => {
                self.names_are_new = names_are_new;
                let asks_nvml = concern_nvml && self.nvml_mode == NvmlMode::Auto;
                self.publish(inventory, names, &answers, asks_nvml);
            }
            Err(error) => tracing::error!(%error, "the hardware scan failed: keeping the last result"),
        }
        self.outputs.activity.send_replace(Activity::default());
        self.outputs.scans.ended(cause, began.elapsed());
    }

    fn publish(&mut self, mut inventory: Inventory, names: Names, answers: &Answers, asks_nvml: bool) {
        keep_hardware_id(&mut inventory, self.previous.as_ref());
        if asks_nvml {
            self.sources.ask_nvml(&self.outputs.nvml_measurements);
        }
        for doubt in new_doubts(&inventory, self.previous.as_ref()) {
            tracing::warn!(about = ?doubt.about, "the inventory may be incomplete or outdated: {doubt}");
        }
        let awaited = awaited(answers, asks_nvml);
        self.names.clone_from(&names);
        self.previous = Some(inventory.clone());
        let nvml =
            if let nvidia::View::Report(report) = &answers.nvml { Some(report.clone()) } else { self.nvml.take() };
        self.nvml.clone_from(&nvml);
        self.cdi.list_usable(&inventory.devices, &answers.nvml);

        let is_amended = !self.intended.is_empty() || self.cdi.is_checked() || self.cleanup.is_some();
        let as_intended = is_amended.then(|| self.amended(inventory.clone(), answers));
        let state = State { names, names_are_new: self.names_are_new, inventory, nvml };
        let fresh = Observation { state, as_intended, awaited };
        self.awaits_repair = fresh.inventory().devices.iter().any(gpu::awaits_silent_repair);
        self.outputs.observations.send_if_modified(|last| {
            let same = last.as_deref() == Some(&fresh);
            if !same {
                *last = Some(Arc::new(fresh));
            }
            !same
        });
    }

    fn amended(&mut self, mut inventory: Inventory, answers: &Answers) -> Inventory {
        // An intended finding must not hide that of the CDI file, which can be intended too.
        self.intended.apply(&mut inventory.devices, &answers.adb);
        self.cdi.check(&mut inventory.devices);
        self.intended.apply(&mut inventory.devices, &answers.adb);

        if let Some(states) = self.cleanup.as_ref().map(watch::Receiver::borrow) {
            states.mark(&mut inventory.devices);
            self.not_cleaned = states.failures();
        }

        let strangers: Vec<_> = self.intended.strangers(&inventory.devices).map(str::to_owned).collect();
        for device in strangers.iter().filter(|name| !self.strangers.contains(name)) {
            tracing::warn!(device, "[intended] names a device that this machine does not have now");
        }
        self.strangers = strangers;
        inventory
    }
}

/// The devices in this machine's ClusterNode; none if it does not exist. `None` while it has not been read or belongs
/// to another machine.
fn published_devices<'a>(node: &'a CachedNode, ours: Option<&str>) -> Option<&'a [Device]> {
    match (Ownership::of(node, ours), node) {
        (Ownership::Absent, _) => Some(&[]),
        (Ownership::Unpinned | Ownership::Ours, CachedNode::Present(node)) => {
            Some(node.status.as_ref().and_then(|status| status.devices.as_deref()).unwrap_or_default())
        }
        _ => None,
    }
}

/// Replaces names that were generated without the ClusterNode by the published ones.
fn restore_names(published: &[Device], names: &mut Names, previous: Option<&mut Inventory>) {
    *names = Names::of_devices(published);
    if let Some(previous) = previous {
        previous.devices = published.to_vec();
    }
}

/// The saved NVML report, unless the machine has rebooted since.
fn nvml_report_of_this_boot(state: &State, root: &Root) -> Option<nvidia::Report> {
    let boot = root.text(BOOT_ID).ok().flatten();
    state.nvml.clone().filter(|_| boot.is_some() && boot == state.inventory.identity.boot_id)
}

fn new_doubts<'a>(inventory: &'a Inventory, previous: Option<&'a Inventory>) -> impl Iterator<Item = &'a Doubt> {
    let known = previous.map(|previous| previous.doubts.as_slice()).unwrap_or_default();
    inventory.doubts.iter().filter(|doubt| !known.contains(doubt))
}

/// Keeps the hardware id from an earlier scan of the same boot if it cannot be read now. After a reboot it is not kept,
/// because the disk may have been moved to another machine.
fn keep_hardware_id(inventory: &mut Inventory, previous: Option<&Inventory>) {
    let boot = &inventory.identity.boot_id;
    if inventory.hardware_id.is_none()
        && let Some(previous) = previous
        && boot.is_some()
        && *boot == previous.identity.boot_id
    {
        inventory.hardware_id.clone_from(&previous.hardware_id);
    }
}

/// The sources that have not answered yet. The adb server counts as one of them until the first check of every
/// phone has ended.
fn awaited(answers: &Answers, asks_nvml: bool) -> Vec<&'static str> {
    let adb = match &answers.adb {
        adb::View::Pending => true,
        adb::View::Listed(phones) => phones.iter().any(|phone| phone.check == Some(adb::Check::Pending)),
        adb::View::NotAsked | adb::View::Unreachable(_) => false,
    };
    let nvml = asks_nvml && answers.nvml == nvidia::View::Pending;
    [("NVML", nvml), ("the adb server", adb)].into_iter().filter_map(|(who, waits)| waits.then_some(who)).collect()
}

/// The root to scan. systemd's credentials describe the machine that the agent runs on, so they are not used for a copy
/// of another one.
fn root(config: &Config) -> Root {
    let root = config.tree();
    match std::env::var_os("CREDENTIALS_DIRECTORY") {
        Some(folder) if root.is_machine() => root.with_credentials(folder),
        _ => root,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inventory(hardware_id: Option<&str>, boot_id: Option<&str>) -> Inventory {
        let mut inventory = Inventory { hardware_id: hardware_id.map(str::to_owned), ..Inventory::default() };
        inventory.identity.boot_id = boot_id.map(str::to_owned);
        inventory
    }

    #[test]
    fn hardware_id_is_kept_after_a_failed_read_but_not_after_a_reboot() {
        for (now, before, kept) in [
            (inventory(None, Some("boot")), inventory(Some("a"), Some("boot")), Some("a")),
            (inventory(Some("b"), Some("boot")), inventory(Some("a"), Some("boot")), Some("b")),
            (inventory(None, Some("boot")), inventory(Some("a"), Some("earlier boot")), None),
            (inventory(None, None), inventory(Some("a"), None), None),
        ] {
            let mut now = now;
            keep_hardware_id(&mut now, Some(&before));
            assert_eq!(now.hardware_id.as_deref(), kept, "{before:?}");
        }
    }

    #[test]
    fn silent_sources_are_awaited() {
        let mut answers = Answers::default();
        assert!(awaited(&answers, true).is_empty(), "no source is used");
        answers.nvml = nvidia::View::Pending;
        assert!(awaited(&answers, false).is_empty(), "no GPU uses NVIDIA's driver");
        assert_eq!(awaited(&answers, true), ["NVML"]);
        answers.nvml = nvidia::View::Report(nvidia::Report::default());
        assert!(awaited(&answers, true).is_empty());
        answers.adb = adb::View::Pending;
        assert_eq!(awaited(&answers, true), ["the adb server"]);
        let phone = adb::Transport { check: Some(adb::Check::Pending), ..adb::Transport::default() };
        answers.adb = adb::View::Listed(vec![phone.clone()]);
        assert_eq!(awaited(&answers, true), ["the adb server"]);
        answers.adb = adb::View::Listed(vec![adb::Transport { check: Some(adb::Check::Silent), ..phone }]);
        assert!(awaited(&answers, true).is_empty());
    }
}
