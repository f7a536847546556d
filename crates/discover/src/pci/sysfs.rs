//! PCI functions in sysfs.

use crate::root::Unreadable;

pub(super) const DEVICES: &str = "sys/bus/pci/devices";

/// Treats an unreadable attribute as missing: the function itself stays listed.
pub(super) fn optional<T>(read: Result<Option<T>, Unreadable>) -> Option<T> {
    read.inspect_err(|error| tracing::debug!(%error, "failed to read a PCI attribute")).ok().flatten()
}
