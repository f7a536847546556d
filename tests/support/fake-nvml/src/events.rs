//! Sets of events. Each line of the events' file is one: `<index of the GPU> <number of the XID>`, and for an error of a MIG
//! instance its GPU instance and, where it has one, its compute instance behind them.

use std::ffi::{c_uint, c_ulonglong};
use std::fs;
use std::ptr;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use nvml_wrapper_sys::bindings::{
    nvmlDevice_t, nvmlEventData_t, nvmlEventSet_t, nvmlEventTypeXidCriticalError, nvmlReturn_t,
};

use crate::machine::{Handle, Machine};
use crate::{Answer, code, code_of, gpu, put};

/// The sets of this process; a handle is a place in here, counted from 1.
static SETS: Mutex<Vec<Set>> = Mutex::new(Vec::new());

#[derive(Debug, Clone, Default)]
struct Set {
    /// GPUs by index.
    gpus: Vec<usize>,
    /// The first line that it has not looked at. What happened before a registration is not recorded; all lines happen after that of
    /// the first set.
    next: usize,
}

impl Set {
    /// Changes a set, or looks at it.
    fn with<T>(set: nvmlEventSet_t, work: impl FnOnce(&mut Self) -> T) -> Answer<T> {
        let mut sets = SETS.lock().unwrap_or_else(PoisonError::into_inner);
        set.addr().checked_sub(1).and_then(|place| sets.get_mut(place)).map(work).ok_or(code::INVALID_ARGUMENT)
    }

    /// The next event of its GPUs.
    fn event(&mut self, lines: &[String]) -> Option<nvmlEventData_t> {
        while let Some(line) = lines.get(self.next) {
            self.next += 1;
            let mut numbers = line.split(' ').map(str::parse::<u64>).map_while(Result::ok);
            let (Some(gpu), Some(xid)) = (numbers.next(), numbers.next()) else { continue };
            let gpu = usize::try_from(gpu).unwrap_or(usize::MAX);
            let mut instance =
                || numbers.next().and_then(|number| c_uint::try_from(number).ok()).unwrap_or(c_uint::MAX);
            if self.gpus.contains(&gpu) {
                return Some(nvmlEventData_t {
                    device: Handle::Gpu(gpu).device(),
                    eventType: c_ulonglong::from(nvmlEventTypeXidCriticalError),
                    eventData: xid,
                    gpuInstanceId: instance(),
                    computeInstanceId: instance(),
                });
            }
        }
        None
    }
}

fn lines(machine: &Machine) -> Vec<String> {
    let text = machine.events.as_ref().and_then(|path| fs::read_to_string(path).ok()).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// `nvmlEventSetCreate`
#[unsafe(no_mangle)]
pub unsafe extern "C" fn nvmlEventSetCreate(set: *mut nvmlEventSet_t) -> nvmlReturn_t {
    let created = Machine::now("nvmlEventSetCreate").map(|machine| {
        let mut sets = SETS.lock().unwrap_or_else(PoisonError::into_inner);
        let next = if sets.is_empty() { 0 } else { lines(&machine).len() };
        sets.push(Set { gpus: Vec::new(), next });
        ptr::without_provenance_mut(sets.len())
    });
    code_of(created.and_then(|created| unsafe { put(set, created) }))
}

/// `nvmlEventSetFree`
#[unsafe(no_mangle)]
pub extern "C" fn nvmlEventSetFree(set: nvmlEventSet_t) -> nvmlReturn_t {
    code_of(Set::with(set, |set| set.gpus.clear()))
}

/// `nvmlDeviceRegisterEvents`
#[unsafe(no_mangle)]
pub extern "C" fn nvmlDeviceRegisterEvents(
    device: nvmlDevice_t,
    _events: c_ulonglong,
    set: nvmlEventSet_t,
) -> nvmlReturn_t {
    let Handle::Gpu(index) = Handle::of(device) else { return code::INVALID_ARGUMENT };
    code_of(gpu(device, "nvmlDeviceRegisterEvents").and_then(|_| Set::with(set, |set| set.gpus.push(index))))
}

/// `nvmlEventSetWait_v2`
#[unsafe(no_mangle)]
pub unsafe extern "C" fn nvmlEventSetWait_v2(
    set: nvmlEventSet_t,
    data: *mut nvmlEventData_t,
    timeout: c_uint,
) -> nvmlReturn_t {
    let until = Instant::now() + Duration::from_millis(u64::from(timeout));
    loop {
        let looked = Machine::now("nvmlEventSetWait_v2").and_then(|machine| {
            let lines = lines(&machine);
            Set::with(set, |set| match set.event(&lines) {
                None if set.gpus.iter().any(|gpu| machine.has_lost(*gpu)) => Err(code::GPU_IS_LOST),
                event => Ok(event),
            })?
        });
        match looked {
            Ok(Some(event)) => return code_of(unsafe { put(data, event) }),
            Ok(None) if Instant::now() >= until => return code::TIMEOUT,
            Ok(None) => thread::sleep(Duration::from_millis(2)),
            Err(code) => return code,
        }
    }
}
