//! Events by NVML's own function, because the wrapper drops the MIG instance of an error.

use std::mem::MaybeUninit;
use std::time::Duration;

use nvml_wrapper::bitmasks::event::EventTypes;
use nvml_wrapper::error::NvmlError;
use nvml_wrapper::{Device, EventSet};

use crate::nvidia::Trouble;

/// What stands in an event for an XID error that the driver cannot name (nvml.h, `nvmlEventData_t`).
const UNKNOWN_XID: u64 = 999;

/// What stands in an event for an instance where the error is not one instance's (nvml.h, `nvmlEventData_t`).
const NO_INSTANCE: u32 = u32::MAX;

/// Something that happened to a GPU.
pub(super) struct Event {
    /// The GPU, as returned by [`number`].
    pub device: usize,
    /// The XID error, if it was one.
    pub trouble: Option<Trouble>,
}

/// Identifies a GPU in events, also after it fell off the bus and has no address.
#[expect(unsafe_code, reason = "the wrapper marks the bare handle unsafe; it only serves as a number here")]
pub(super) fn number(device: &Device<'_>) -> usize {
    // SAFETY: the handle is not used for a call.
    unsafe { device.handle() }.addr()
}

/// Waits for the next event.
#[expect(unsafe_code, reason = "the wrapper's call leaves out the MIG instance")]
pub(super) fn wait(set: &EventSet<'_>, patience: Duration) -> Result<Event, NvmlError> {
    let Ok(wait) = &set.nvml.lib().nvmlEventSetWait_v2 else { return Err(NvmlError::FunctionNotFound) };
    let milliseconds = u32::try_from(patience.as_millis()).unwrap_or(u32::MAX);
    let mut data = MaybeUninit::zeroed();
    // SAFETY: the set is of the same library and lives, and `data` has the type that the call fills.
    let code = unsafe { wait(set.handle(), data.as_mut_ptr(), milliseconds) };
    if code != 0 {
        return Err(NvmlError::from(code));
    }
    // SAFETY: zeroed, then filled by the call: all of its bit patterns are numbers and a pointer that nobody follows.
    let data = unsafe { data.assume_init() };
    let is_xid = EventTypes::from_bits_truncate(data.eventType).contains(EventTypes::CRITICAL_XID_ERROR);
    let trouble = (is_xid && data.eventData != UNKNOWN_XID)
        .then(|| xid(data.eventData, data.gpuInstanceId, data.computeInstanceId));
    Ok(Event { device: data.device.addr(), trouble })
}

fn xid(number: u64, gpu_instance: u32, compute_instance: u32) -> Trouble {
    if gpu_instance == NO_INSTANCE {
        return Trouble::Xid(number);
    }
    let compute_instance = Some(compute_instance).filter(|instance| *instance != NO_INSTANCE);
    Trouble::InstanceXid { number, gpu_instance, compute_instance }
}
