//! Machines and a cluster in memory, under a paused clock. Each call checks the invariants.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use hatrack_api::cluster_node::HealthState;
use jiff::Timestamp;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use crate::cluster::{Hat, Member, Members};
use crate::flake::Host;
use crate::process::Failed;
use crate::update::machine::{Machine, Trial};
use crate::update::plan::{Change, How};
use crate::update::rollout::{Action, Outcome, Site, Timing};

pub const TIMING: Timing =
    Timing { timeout: Duration::from_mins(1), settle: Duration::from_secs(30), pause: Duration::from_secs(10) };
const BOOT: Duration = Duration::from_secs(8);

/// What is wrong with the new system of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    Panics,
    NoSsh,
    NoAgent,
    NeverRegisters,
    NotReady,
    SilentLease,
    NoKubelet,
    LosesDevice,
    DegradesDevice,
    LosesHat,
    FailsUnit,
    FailsUnitLater,
    CutsOthersOff,
    NoApi,
}

/// What happens at one call of the rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Refused,
    RequestLost,
    AnswerLost,
    PowerCut,
    ServerDies,
    LeaseTaken,
    Interrupt,
    UpdaterDies,
}

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Computer {
    pub machine: Machine,
    pub flaw: Option<Flaw>,
    pub is_cordoned: bool,
    serves: bool,
    is_drained: bool,
    has_snapshot: bool,
    up_at: Instant,
    expires: Instant,
}

impl Computer {
    fn shows(&self, flaw: Flaw) -> bool {
        self.machine.system == "new" && self.flaw == Some(flaw)
    }

    fn is_up(&self) -> bool {
        Instant::now() >= self.up_at
    }

    fn is_serving(&self) -> bool {
        self.serves && self.is_up() && !self.shows(Flaw::NoApi)
    }

    fn restart(&mut self) {
        self.machine.boot.push('+');
        self.machine.system = self.machine.default.clone();
        self.up_at = self.up_at.max(Instant::now() + BOOT);
    }

    fn go_back(&mut self) {
        match &self.machine.trial {
            Some(trial) if trial.boot != self.machine.boot && self.machine.system == "new" => self.restart(),
            _ => (self.machine.trial, self.machine.system) = (None, self.machine.default.clone()),
        }
    }
}

pub struct World {
    pub computers: RefCell<BTreeMap<String, Computer>>,
    pub fault: Cell<Option<(usize, Fault)>>,
    pub calls: Cell<usize>,
    pub most_on_trial: Cell<usize>,
    /// Whether the rollout knows of a reason to stop.
    pub must_stop: Cell<bool>,
    pub interrupt: watch::Sender<bool>,
    pub death: Notify,
    has_lease: Cell<bool>,
    /// The call at which the last server died. The rollout cannot know of a death after its last look.
    died_at: Cell<Option<usize>>,
}

impl World {
    pub fn new(hosts: &[Host]) -> Self {
        let computer = |host: &Host| Computer {
            machine: Machine {
                system: "old".into(),
                default: "old".into(),
                boot_hash: Some("old".into()),
                failed: ["always.service".into()].into(),
                k3s: host.serves.then_some(35),
                ..Machine::default()
            },
            flaw: None,
            is_cordoned: false,
            serves: host.serves,
            is_drained: false,
            has_snapshot: false,
            up_at: Instant::now(),
            expires: Instant::now(),
        };
        Self {
            computers: RefCell::new(hosts.iter().map(|host| (host.name.clone(), computer(host))).collect()),
            fault: Cell::default(),
            calls: Cell::default(),
            most_on_trial: Cell::default(),
            must_stop: Cell::default(),
            interrupt: watch::Sender::new(false),
            death: Notify::new(),
            has_lease: Cell::new(true),
            died_at: Cell::default(),
        }
    }

    /// The timers of the machines.
    pub fn expire(&self) {
        for computer in self.computers.borrow_mut().values_mut() {
            if computer.machine.open_trial().is_some() && Instant::now() >= computer.expires {
                computer.go_back();
            }
        }
    }

    pub fn has_api(&self) -> bool {
        let count = |is: fn(&&Computer) -> bool| self.computers.borrow().values().filter(is).count();
        2 * count(|it| it.is_serving()) > count(|it| it.serves)
    }

    async fn call<T>(&self, name: Option<&str>, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let number = self.calls.replace(self.calls.get() + 1);
        let fault = self.fault.get().filter(|(at, _)| *at == number).map(|(_, fault)| fault);
        self.expire();
        let result = match fault {
            Some(Fault::Refused) => Err(Failed { status: Some(2), message: "refused".into() }.into()),
            Some(Fault::RequestLost) => Err(anyhow!("lost")),
            Some(Fault::AnswerLost) => work().and(Err(anyhow!("lost"))),
            _ => work(),
        };
        if let Some(fault) = fault {
            self.suffer(fault, name);
        }
        sleep(Duration::from_millis(100)).await;
        result
    }

    fn suffer(&self, fault: Fault, name: Option<&str>) {
        let mut computers = self.computers.borrow_mut();
        match fault {
            Fault::PowerCut => {
                name.and_then(|name| computers.get_mut(name)).into_iter().for_each(Computer::restart);
                self.died_at.set(Some(self.calls.get()));
            }
            Fault::ServerDies => {
                computers.values_mut().rfind(|it| it.serves).unwrap().up_at += Duration::from_hours(999);
                self.died_at.set(Some(self.calls.get()));
            }
            Fault::LeaseTaken => self.has_lease.set(false),
            Fault::Interrupt => {
                self.must_stop.set(true);
                self.interrupt.send_replace(true);
            }
            Fault::UpdaterDies => self.death.notify_one(),
            Fault::Refused | Fault::RequestLost | Fault::AnswerLost => {}
        }
    }

    fn check_begin(&self, change: &Change) {
        assert!(!self.must_stop.get(), "begun after a failure");
        let computers = self.computers.borrow();
        let on_trial = computers.values().filter(|it| it.machine.open_trial().is_some()).count();
        self.most_on_trial.set(self.most_on_trial.get().max(on_trial + 1));
        let servers = computers.values().filter(|it| it.serves);
        if change.host.serves && self.died_at.get().is_none_or(|at| at + servers.clone().count() < self.calls.get()) {
            let mut others = computers.iter().filter(|(name, it)| it.serves && **name != change.host.name);
            assert!(on_trial == 0 && others.all(|(_, it)| it.is_serving()), "two servers are down");
        }
        assert!(
            change.host.serves || servers.clone().all(|it| it.machine.default == "new"),
            "begun before the servers"
        );
        let computer = &computers[&change.host.name];
        assert!(matches!(change.how, How::Switch) || computer.is_drained, "rebooted without a drain");
        assert!(!change.migrates || computer.has_snapshot, "migrated without a snapshot");
    }

    fn apply(&self, change: &Change, action: Action<'_>) -> Result<()> {
        if let Action::Begin(_) = action {
            self.check_begin(change);
        }
        let has_api = self.has_api();
        let mut computers = self.computers.borrow_mut();
        let computer = computers.get_mut(&change.host.name).unwrap();
        let by_api = matches!(action, Action::Cordon | Action::Drain | Action::Uncordon);
        ensure!(if by_api { has_api } else { computer.is_up() && !computer.shows(Flaw::NoSsh) }, "no answer");
        match action {
            Action::Cordon => computer.is_cordoned = true,
            Action::Drain => computer.is_drained = computer.is_cordoned,
            Action::Uncordon => (computer.is_cordoned, computer.is_drained) = (false, false),
            Action::Snapshot => computer.has_snapshot = true,
            Action::Begin(baseline) => {
                let boot = computer.machine.boot.clone();
                computer.machine.trial =
                    Some(Trial { has_begun: true, system: "new".into(), boot, note: baseline.to_note()? });
                computer.expires = Instant::now() + TIMING.trial();
                if !matches!(change.how, How::Switch) {
                    computer.restart();
                }
                computer.machine.system = "new".into();
                if computer.shows(Flaw::Panics) {
                    computer.restart();
                }
            }
            Action::Keep => {
                ensure!(computer.machine.system == "new", "not on trial");
                assert!(computer.flaw.is_none() || change.migrates && computer.is_serving(), "a bad system was kept");
                (computer.machine.default, computer.machine.trial) = ("new".into(), None);
            }
            Action::Back => {
                assert!(
                    !(change.migrates && computer.machine.system == "new" && computer.is_serving()),
                    "k3s was downgraded"
                );
                computer.go_back();
            }
        }
        Ok(())
    }

    /// Ready stays true for a machine that is down: the rollout must not rely on it.
    fn member(&self, computer: &Computer) -> Member {
        let is_cut_off =
            self.computers.borrow().values().any(|it| it.shows(Flaw::CutsOthersOff) && !std::ptr::eq(it, computer));
        let renews = computer.is_up() && !computer.shows(Flaw::SilentLease) && !is_cut_off;
        let second = if computer.shows(Flaw::DegradesDevice) { HealthState::Degraded } else { HealthState::Ready };
        let gpus = [("gpu-0".into(), HealthState::Degraded), ("gpu-1".into(), second)];
        Member {
            is_ready: !computer.shows(Flaw::NotReady),
            is_control_plane: computer.serves,
            boot: Some(computer.machine.boot.clone()).filter(|_| !computer.shows(Flaw::NeverRegisters)),
            renewed: Timestamp::from_second(self.calls.get().try_into().unwrap()).ok().filter(|_| renews),
            devices: gpus.into_iter().skip(computer.shows(Flaw::LosesDevice).into()).collect(),
            hats: vec![Hat { binding: "1".into(), name: "trainer".into(), runs: !computer.shows(Flaw::LosesHat) }],
            kubelet: Some(!computer.shows(Flaw::NoKubelet)),
            ..Member::default()
        }
    }
}

impl Site for World {
    async fn look(&self, name: &str) -> Result<Machine> {
        self.call(Some(name), || {
            let computer = &self.computers.borrow()[name];
            ensure!(computer.is_up() && !computer.shows(Flaw::NoSsh), "no route");
            let mut machine = Machine { is_serving: computer.is_serving(), ..computer.machine.clone() };
            let is_later = Instant::now() + TIMING.trial() > computer.expires + 2 * BOOT;
            if computer.shows(Flaw::FailsUnit) || computer.shows(Flaw::FailsUnitLater) && is_later {
                machine.failed.insert("driver.service".into());
            }
            machine.agent_problem = computer.shows(Flaw::NoAgent).then(|| "no answer".into());
            Ok(machine)
        })
        .await
    }

    async fn members(&self) -> Result<Members> {
        self.call(None, || {
            ensure!(self.has_api(), "the API is away");
            Ok(self.computers.borrow().iter().map(|(name, computer)| (name.clone(), self.member(computer))).collect())
        })
        .await
    }

    async fn hold_lease(&self) -> Result<()> {
        self.call(None, || {
            ensure!(self.has_api() && self.has_lease.get(), "no Lease");
            Ok(())
        })
        .await
    }

    async fn act(&self, change: &Change, action: Action<'_>) -> Result<()> {
        self.call(Some(&change.host.name), || self.apply(change, action)).await
    }

    fn show(&self, _: &str, doing: &str) {
        self.must_stop.set(self.must_stop.get() || doing.starts_with("going back"));
    }

    fn finish(&self, _: &str, outcome: &Outcome) {
        self.must_stop.set(self.must_stop.get() || outcome.problem.is_some());
    }
}
