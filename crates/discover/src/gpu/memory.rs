//! The memory that programs can get on a GPU. It is the size of their pool, not its free part, so it is constant.

use crate::detected_device::DetectedDevice;
use crate::host;
use crate::root::{Root, Unreadable};

/// Attribute of a GPU whose memory is the machine's, so that other programs use it too. Absent for other GPUs.
pub const SHARED_MEMORY: &str = "sharedMemory";

/// The memory of a GPU in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Memory {
    /// On the card, or set aside by the firmware.
    Own(u64),
    /// The machine's memory, or a part of it.
    Shared(u64),
}

/// The memory of the machine in bytes.
pub(super) fn of_machine(root: &Root) -> Result<Option<u64>, Unreadable> {
    Ok(root.text("proc/meminfo")?.as_deref().and_then(host::total_memory))
}

/// Adds the capacity, and marks shared memory.
pub(super) fn described(detected: DetectedDevice, memory: Option<Memory>) -> DetectedDevice {
    match memory {
        None => detected,
        Some(Memory::Own(bytes)) => detected.memory(Some(bytes)),
        Some(Memory::Shared(bytes)) => detected.memory(Some(bytes)).truth(SHARED_MEMORY, Some(true)),
    }
}
