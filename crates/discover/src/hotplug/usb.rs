//! libusb's hotplug events, which need a thread for callbacks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use rusb::{Context, Device, HotplugBuilder, Registration, UsbContext};
use tokio::sync::watch;

/// Reports that USB devices were connected or disconnected. Dropping it ends the thread.
#[derive(Debug)]
pub(super) struct Arrivals {
    changed: watch::Receiver<()>,
    context: Context,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Arrivals {
    pub(super) fn open() -> rusb::Result<Self> {
        let context = Context::new()?;
        let (sender, changed) = watch::channel(());
        let registration = HotplugBuilder::new().enumerate(false).register(&context, Box::new(Bell(sender)))?;
        let stop = Arc::new(AtomicBool::new(false));
        let thread = {
            let (context, stop) = (context.clone(), Arc::clone(&stop));
            thread::Builder::new()
                .name("usb-hotplug".to_owned())
                .spawn(move || handle_events(&context, &stop, registration))
                .map_err(|_| rusb::Error::NoMem)?
        };
        Ok(Self { changed, context, stop, thread: Some(thread) })
    }

    /// Waits for the next event; `None` if libusb has ended.
    pub(super) async fn next(&mut self) -> Option<()> {
        self.changed.changed().await.ok()
    }
}

impl Drop for Arrivals {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        self.context.interrupt_handle_events();
        if let Some(thread) = self.thread.take() {
            // A panic of the thread has already been printed.
            _ = thread.join();
        }
    }
}

/// The callback. A watch channel holds a single value, so events do not queue up.
struct Bell(watch::Sender<()>);

impl rusb::Hotplug<Context> for Bell {
    fn device_arrived(&mut self, _: Device<Context>) {
        self.0.send_replace(());
    }

    fn device_left(&mut self, _: Device<Context>) {
        self.0.send_replace(());
    }
}

/// Runs until `stop` is set. Dropping the registration closes the channel.
fn handle_events(context: &Context, stop: &AtomicBool, _registration: Registration<Context>) {
    while !stop.load(Ordering::Acquire) {
        match context.handle_events(None) {
            Ok(()) | Err(rusb::Error::Interrupted) => {}
            Err(error) => {
                tracing::warn!(%error, "libusb's hotplug events ended");
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// On a kernel without USB, libusb fails to open with an error.
    #[test]
    fn dropping_it_ends_its_thread() {
        match Arrivals::open() {
            Ok(arrivals) => drop(arrivals),
            Err(error) => assert!(!std::path::Path::new("/dev/bus/usb").exists(), "{error}"),
        }
    }
}
