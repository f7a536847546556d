//! The adb server's view of phones, by its wire protocol (AOSP `packages/modules/adb/SERVICES.TXT`).

mod check;
pub mod client;
mod connection;
pub mod list;
pub mod network;
mod properties;
mod questions;
pub mod wire;

use std::collections::BTreeMap;
use std::time::Duration;

pub use self::check::Check;
use super::battery::{Battery, Limits};

/// The newest result of the adb server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum View {
    /// No adb server is configured.
    #[default]
    NotAsked,
    /// The server has not answered yet.
    Pending,
    /// The newest list.
    Listed(Vec<Transport>),
    /// The server cannot be reached, with the error.
    Unreachable(String),
}

/// One line of `host:devices-l`, with the properties of the phone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Transport {
    /// adb's serial: the USB serial number, or `address:port` over TCP; empty without a serial number.
    pub serial: String,
    /// The state of the connection.
    pub state: State,
    /// Kernel name of the USB device, `3-1.2`; absent over TCP.
    pub devpath: Option<String>,
    /// `ro.product.name` as adb received it.
    pub product: Option<String>,
    /// `ro.product.model` as adb received it, with `_` for other characters than letters and digits.
    pub model: Option<String>,
    /// Number of the connection. It changes when the phone reconnects.
    pub id: Option<u64>,
    /// The properties that the phone reported; absent until it has answered.
    pub told: Option<Properties>,
    /// `devpath` as adb writes it, which `adb -s` takes: `usb:3-1.2`, or `3-1.2` with some versions of libusb's backend.
    pub bus_address: Option<String>,
    /// Whether the phone works; absent if it is not checked.
    pub check: Option<Check>,
}

impl Transport {
    /// The names by which `adb -s` finds this transport. Others may have the same serial.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        [self.serial.as_str()].into_iter().chain(self.bus_address.as_deref())
    }
}

/// The newest readings of the batteries, by each name that `adb -s` takes.
pub type Batteries = BTreeMap<String, Battery>;

/// The state of a transport, as in adb's `ConnectionStateName` (AOSP `adb.cpp`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum State {
    /// Connected, and the key is accepted.
    Device,
    /// The connection is broken.
    Offline,
    /// The key is not accepted.
    Unauthorized,
    /// The key is being checked.
    Authorizing,
    /// The connection is being established.
    Connecting,
    /// The adb server may not open the USB device, with adb's explanation.
    NoPermissions(String),
    /// The boot loader.
    Bootloader,
    /// The recovery system.
    Recovery,
    /// The recovery system waits for a package.
    Sideload,
    /// The rescue mode of the recovery system.
    Rescue,
    /// An emulator console, or a device in host mode.
    Host,
    /// adb was told to release it.
    Detached,
    /// adb says `unknown`.
    #[default]
    Unknown,
    /// A state that adb up to version 41 does not have.
    Other(String),
}

/// The properties that a phone reports by `getprop` and `/proc/meminfo`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Properties {
    /// `ro.serialno`, which is the same over USB and TCP.
    pub serial: Option<String>,
    /// `ro.product.model`.
    pub model: Option<String>,
    /// `ro.product.manufacturer`.
    pub manufacturer: Option<String>,
    /// `ro.build.version.release`: `14`.
    pub android_version: Option<String>,
    /// `ro.product.cpu.abi`: `arm64-v8a`.
    pub abi: Option<String>,
    /// `ro.build.characteristics`: `nosdcard,watch`.
    pub characteristics: Option<String>,
    /// `MemTotal` of `/proc/meminfo`, in bytes.
    pub memory: Option<u64>,
}

/// The timing of [`client::watch`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// How long the server may take to accept a connection and to answer.
    pub deadline: Duration,
    /// How long a phone may take to answer.
    pub phone_deadline: Duration,
    /// Time between extra requests for the list.
    pub check: Duration,
    /// Wait after the first failure. It doubles with each further one.
    pub retry: Duration,
    /// The longest wait.
    pub retry_at_most: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        let seconds = Duration::from_secs;
        Self {
            deadline: seconds(5),
            phone_deadline: seconds(10),
            check: seconds(10),
            retry: Duration::from_millis(250),
            retry_at_most: seconds(30),
        }
    }
}

/// How phones are checked while they stay connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checking {
    /// The longest time between two checks of a phone.
    pub interval: Duration,
    /// The limits for batteries.
    pub limits: Limits,
}

impl Default for Checking {
    fn default() -> Self {
        Self { interval: Duration::from_secs(30), limits: Limits::default() }
    }
}
