//! What triggers a scan.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hatrack_discover::gauges::measurement::Measurements;
use hatrack_discover::hotplug::Hotplug;
use hatrack_discover::inventory::Answers;
use hatrack_discover::nvidia::{self, probe};
use hatrack_discover::phone::adb;
use hatrack_service::backoff::jittered;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::config::{Config, NvmlMode};
use crate::log::chain;

/// The triggers of a scan, and the reports of NVML and the adb server.
pub struct Sources {
    hotplug: Option<Hotplug>,
    rescan: Arc<Notify>,
    nvml_sender: watch::Sender<nvidia::View>,
    nvml: watch::Receiver<nvidia::View>,
    nvml_timing: probe::Timing,
    asks_nvml: bool,
    adb: watch::Receiver<adb::View>,
    asks_adb: bool,
    on_network: Vec<adb::network::Address>,
    tasks: JoinSet<()>,
}

impl Sources {
    /// Opens the hotplug events, even if `root` is a copy of another machine, and follows the adb server if one is
    /// configured. `last_report` is the NVML report from before a restart of the agent. It is used until NVML answers.
    pub fn open(
        config: &Config,
        last_report: Option<nvidia::Report>,
        rescan: Arc<Notify>,
        batteries: watch::Sender<adb::Batteries>,
    ) -> Self {
        let (nvml_sender, nvml) = watch::channel(match config.nvml.mode {
            NvmlMode::Auto => last_report.map_or(nvidia::View::Pending, nvidia::View::Report),
            NvmlMode::Off => nvidia::View::NotAsked,
        });
        let mut tasks = JoinSet::new();
        let adb = match config.adb.server {
            Some(server) => {
                let (views, adb) = watch::channel(adb::View::Pending);
                let timing = adb::Timing {
                    deadline: config.adb.deadline.get(),
                    phone_deadline: config.adb.phone_deadline.get(),
                    check: config.adb.check.get(),
                    retry: config.backoff.min.get(),
                    retry_at_most: config.backoff.max.get(),
                };
                let checking = adb::Checking { interval: config.adb.phone_check.get(), limits: config.battery };
                let outputs = adb::client::Outputs { views, batteries };
                tasks.spawn(adb::client::watch_with(server, timing, checking, outputs));
                if !config.adb.phones.is_empty() {
                    tasks.spawn(adb::network::keep_connected(
                        server,
                        config.adb.phones.clone(),
                        config.adb.reconnect.get(),
                    ));
                }
                adb
            }
            None => watch::channel(adb::View::NotAsked).1,
        };
        Self {
            hotplug: open_hotplug(),
            rescan,
            nvml_sender,
            nvml,
            nvml_timing: probe::Timing { deadline: config.nvml.deadline.get(), interval: config.nvml.interval.get() },
            asks_nvml: false,
            adb,
            asks_adb: config.adb.server.is_some(),
            on_network: config.adb.phones.clone(),
            tasks,
        }
    }

    /// Starts the NVML probe if it is not running. Its measurements trigger no scan.
    pub fn ask_nvml(&mut self, measurements: &watch::Sender<Measurements>) {
        if self.asks_nvml {
            return;
        }
        self.asks_nvml = true;
        let (timing, views, measurements) = (self.nvml_timing, self.nvml_sender.clone(), measurements.clone());
        self.tasks.spawn(async move {
            let program = std::env::current_exe().unwrap_or_else(|_| PathBuf::from("/proc/self/exe"));
            probe::watch_and_measure(&program, timing, views, measurements).await;
        });
    }

    /// The newest reports of NVML and the adb server.
    pub fn answers(&mut self) -> Answers {
        let mut adb = self.adb.borrow_and_update().clone();
        adb::network::add_silent(&mut adb, &self.on_network);

        Answers { nvml: self.nvml.borrow_and_update().clone(), adb }
    }

    /// Waits for a trigger, at most `idle` with jitter. Returns the value of the metric label `cause`.
    pub async fn next(&mut self, idle: Duration) -> &'static str {
        loop {
            tokio::select! {
                event = next_event(&mut self.hotplug) => match event {
                    Ok(event) => {
                        tracing::debug!(?event, "hotplug event");
                        return "hotplug";
                    }
                    Err(error) => {
                        tracing::error!(error = chain(&error), "hotplug events are unavailable: changes are found by the \
                                                                periodic scan only");
                        self.hotplug = None;
                    }
                },
                Ok(()) = self.nvml.changed() => return "nvml",
                answered = self.adb.changed(), if self.asks_adb => match answered {
                    Ok(()) => return "adb",
                    Err(_) => self.asks_adb = false,
                },
                () = self.rescan.notified() => return "asked",
                () = sleep(jittered(idle)) => return "pass",
            }
        }
    }
}

fn open_hotplug() -> Option<Hotplug> {
    Hotplug::open()
        .inspect_err(|error| {
            tracing::error!(
                error = chain(error),
                "hotplug events are unavailable: changes are found by the periodic scan only"
            );
        })
        .ok()
}

async fn next_event(
    hotplug: &mut Option<Hotplug>,
) -> Result<hatrack_discover::hotplug::Event, hatrack_discover::hotplug::Ended> {
    match hotplug {
        Some(hotplug) => hotplug.changed().await,
        None => std::future::pending().await,
    }
}
