//! An applier with a disk in memory and clocks that the test sets.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::LazyLock;

use hatrack_ops::applier::{Applier, Delivery, Step, Store};
use hatrack_ops::config::Config;
use hatrack_ops::journal::{Journal, MachineState};
use hatrack_ops::key::PrivateKey;
use hatrack_ops::line::Outcome;
use hatrack_ops::protocol::Progress;
use hatrack_ops::refusal::Refusal;
use hatrack_ops::token::{Claims, Kind};
use serde_json::json;

pub static ADA: LazyLock<PrivateKey> = LazyLock::new(|| PrivateKey::from_seed(&[1; 32]).unwrap());
pub static KEEPER: LazyLock<PrivateKey> = LazyLock::new(|| PrivateKey::from_seed(&[2; 32]).unwrap());

pub static CONFIG: LazyLock<Config> = LazyLock::new(|| {
    let text = format!(
        "workspace = 'home'
         machine = 'control-1'
         signers.ada = {{ key = '{}', scopes = ['restart:k3s*', 'reboot:*'] }}
         signers.keeper = {{ key = '{}', scopes = ['restart:*'], keeper = true }}
         operations.restart = {{ arguments = ['k3s*', 'adb'], limit = {{ count = 3, per = '1h' }} }}
         operations.reboot = {{ arguments = ['now'], limit = {{ count = 1, per = '6h' }}, reboots = true, disruptive = true }}",
        ADA.public(),
        KEEPER.public()
    );
    toml::from_str(&text).unwrap()
});

#[derive(Default)]
pub struct Disk {
    pub bytes: Vec<u8>,
    /// Only the reserved room is left.
    pub is_full: bool,
    /// Each write fails after this many bytes.
    pub fails_after: Option<usize>,
}

pub struct File {
    disk: Rc<RefCell<Disk>>,
    length: usize,
}

impl Store for File {
    fn reserve(&mut self) -> io::Result<()> {
        if self.disk.borrow().is_full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    fn append(&mut self, line: &str) -> io::Result<()> {
        let Disk { bytes, fails_after, .. } = &mut *self.disk.borrow_mut();
        bytes.truncate(self.length);
        bytes.extend(line.bytes().chain(*b"\n").take(fails_after.unwrap_or(usize::MAX)));
        if fails_after.is_some() {
            return Err(io::Error::other("the disk fails"));
        }
        self.length = bytes.len();
        Ok(())
    }
}

pub struct Machine {
    pub applier: Applier<File>,
    pub disk: Rc<RefCell<Disk>>,
    pub state: MachineState,
}

fn unique() -> String {
    format!("{:016x}", fastrand::u64(..))
}

fn open(disk: &Rc<RefCell<Disk>>) -> Applier<File> {
    let (journal, length) = Journal::read(&disk.borrow().bytes).unwrap();
    Applier::new(CONFIG.clone(), journal, File { disk: Rc::clone(disk), length })
}

impl Machine {
    /// A machine that boots with this journal.
    pub fn with(bytes: Vec<u8>) -> Self {
        let disk = Rc::new(RefCell::new(Disk { bytes, ..Disk::default() }));
        let time = "2030-01-01T00:00:00Z".parse().unwrap();
        let state =
            MachineState { time, clock_is_adrift: false, boot: unique(), uptime: 0, nonce: unique(), stopped: false };
        Self { applier: open(&disk), disk, state }
    }

    pub fn new() -> Self {
        Self::with(Vec::new())
    }

    /// The program dies and starts again.
    pub fn crash(&mut self) {
        (self.applier, self.state.nonce) = (open(&self.disk), unique());
    }

    pub fn boot(&mut self) {
        (self.state.boot, self.state.uptime) = (unique(), 0);
        self.crash();
    }

    /// Claims for the present state.
    pub fn claims(&mut self, scope: &str) -> Claims {
        _ = self.applier.catch_up(&self.state);
        let (now, version) = (self.state.time.as_second(), self.applier.journal().state_version());
        let claims = json!({"aud": "home", "sub": "control-1", "scope": scope, "expected_state_version": version, "jti": unique(),
            "iat": now, "exp": now + 600, "why": "it hangs"});
        serde_json::from_value(claims).unwrap()
    }

    /// `None` if the unit starts.
    pub fn deliver(&mut self, delivery: &Delivery) -> Result<Option<Progress>, Refusal> {
        match self.applier.deliver(delivery, &self.state)? {
            Step::Answer(progress) => Ok(Some(progress)),
            Step::Start(admitted) => self.applier.start(admitted, &self.state).map(|()| None),
        }
    }

    pub fn send(&mut self, kind: Kind, key: &PrivateKey, claims: &Claims) -> Result<Option<Progress>, Refusal> {
        self.deliver(&Delivery::signed(&CONFIG, &claims.sign(kind, key))?)
    }

    pub fn end(&mut self, outcome: Outcome) -> Result<bool, Refusal> {
        self.applier.unit_ended(outcome.because(""), &self.state)
    }

    /// Orders an operation that ends so.
    pub fn run(&mut self, key: &PrivateKey, scope: &str, outcome: Outcome) -> Result<bool, Refusal> {
        let claims = self.claims(scope);
        assert_eq!(self.send(Kind::Order, key, &claims)?, None);
        self.end(outcome)
    }
}
