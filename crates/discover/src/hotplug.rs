//! Hotplug events: the kernel's uevents, and libusb's.
//!
//! An event only triggers a scan; all facts come from [`crate::inventory::scan`]. A change may therefore cause several
//! events, but never none: if events are lost, [`Event::Overflow`] is returned. Both sources need netlink
//! (`RestrictAddressFamilies=AF_NETLINK` in a sandbox). libusb opens no device here and needs no permission.

mod kernel;
pub mod uevent;
mod usb;

use std::io;

use tokio::task::{JoinError, JoinHandle, spawn_blocking};
pub use uevent::Action;

use kernel::Uevents;
use usb::Arrivals;

/// A hotplug event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A uevent of a relevant device.
    Device {
        /// What happened to the device.
        action: Action,
        /// The kernel subsystem: `pci`, `usb`, `block`.
        subsystem: String,
        /// Path of the device below `/sys`.
        path: String,
    },
    /// libusb reported that devices were connected or disconnected.
    Usb,
    /// Events were lost, so anything may have changed.
    Overflow,
}

/// No source of events can be opened.
#[derive(Debug, thiserror::Error)]
#[error("failed to open a source of hotplug events (libusb: {usb})")]
pub struct Unavailable {
    /// Why there are no uevents.
    #[source]
    uevents: io::Error,
    usb: rusb::Error,
}

/// All sources of events have ended.
#[derive(Debug, thiserror::Error)]
#[error("all sources of hotplug events have ended")]
pub struct Ended;

/// The sources of hotplug events.
#[derive(Debug)]
pub struct Hotplug {
    uevents: Option<Uevents>,
    usb: Usb,
}

/// Opening libusb takes milliseconds, because it reads the descriptors of all devices.
#[derive(Debug)]
enum Usb {
    Unopened,
    Opening(JoinHandle<rusb::Result<Arrivals>>),
    Open(Arrivals),
    Ended,
}

impl Hotplug {
    /// Opens the available sources and fails if there is none. It must be called in a Tokio runtime with I/O.
    ///
    /// If uevents are available, libusb is opened later by [`Hotplug::changed`] on another thread, so that the first
    /// scan does not wait for it.
    pub fn open() -> Result<Self, Unavailable> {
        match Uevents::open() {
            Ok(uevents) => Ok(Self { uevents: Some(uevents), usb: Usb::Unopened }),
            Err(uevents) => match Arrivals::open() {
                Ok(arrivals) => {
                    tracing::warn!(error = %uevents, "the kernel's uevents are unavailable: using libusb's events only");
                    Ok(Self { uevents: None, usb: Usb::Open(arrivals) })
                }
                Err(usb) => Err(Unavailable { uevents, usb }),
            },
        }
    }

    /// Waits for the next event. It is cancel-safe.
    pub async fn changed(&mut self) -> Result<Event, Ended> {
        loop {
            if let (None, Usb::Ended) = (&self.uevents, &self.usb) {
                return Err(Ended);
            }
            tokio::select! {
                event = next_uevent(self.uevents.as_ref()) => match event {
                    Ok(event) => return Ok(event),
                    Err(error) => {
                        tracing::warn!(%error, "the kernel's uevents ended");
                        self.uevents = None;
                    }
                },
                arrived = self.usb.next(), if !matches!(self.usb, Usb::Ended) => match arrived {
                    Some(()) => return Ok(Event::Usb),
                    None => self.usb = Usb::Ended,
                },
            }
        }
    }
}

impl Usb {
    /// Waits for the next event; `None` if there will be none.
    async fn next(&mut self) -> Option<()> {
        loop {
            match self {
                Self::Unopened => *self = Self::Opening(spawn_blocking(Arrivals::open)),
                Self::Opening(opening) => *self = opened(opening.await),
                Self::Open(arrivals) => return arrivals.next().await,
                Self::Ended => return None,
            }
        }
    }
}

fn opened(result: Result<rusb::Result<Arrivals>, JoinError>) -> Usb {
    match result {
        Ok(Ok(arrivals)) => Usb::Open(arrivals),
        Ok(Err(error)) => {
            tracing::info!(%error, "libusb's events are unavailable: using the kernel's uevents only");
            Usb::Ended
        }
        Err(error) => {
            tracing::warn!(%error, "failed to open libusb: using the kernel's uevents only");
            Usb::Ended
        }
    }
}

async fn next_uevent(uevents: Option<&Uevents>) -> io::Result<Event> {
    match uevents {
        Some(uevents) => uevents.next().await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hatrack_fixtures::uevent;

    use super::*;

    #[tokio::test]
    async fn hotplug_without_a_source_ends() {
        let mut hotplug = Hotplug { uevents: None, usb: Usb::Ended };
        assert!(matches!(hotplug.changed().await, Err(Ended)));
    }

    #[tokio::test]
    async fn uevent_of_a_device_is_returned() {
        let mut hotplug = Hotplug::open().unwrap();
        if !uevent::is_announced(uevent::Device::Bridge) {
            return;
        }
        let told = async {
            loop {
                if let Event::Device { action: Action::Change, subsystem, .. } = hotplug.changed().await.unwrap()
                    && subsystem == "pci"
                {
                    return;
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(20), told).await.expect("the change is returned");
    }
}
