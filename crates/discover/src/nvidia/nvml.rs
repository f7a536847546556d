//! Creates a [`Report`] with NVML. Any call can hang forever in the driver, so this runs only in the probe's process.

mod event;
mod measuring;
mod reading;

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::time::Duration;

use nvml_wrapper::bitmasks::event::EventTypes;
use nvml_wrapper::error::NvmlError;
use nvml_wrapper::{Device, EventSet, Nvml, cuda_driver_version_major, cuda_driver_version_minor};

use super::{Failure, Gpu, LIBRARY_VARIABLE, Report, Trouble};
use crate::gauges::measurement::Measurements;
use crate::pci::power;
use crate::root::Root;
use reading::Reading;

/// The places of the library: for the linker, and for NixOS, whose linker has no standard folders.
const LIBRARIES: [&str; 2] = ["libnvidia-ml.so.1", "/run/opengl-driver/lib/libnvidia-ml.so.1"];

/// What the probe remembers between reports.
#[derive(Debug)]
pub(super) struct Memory {
    /// Where the kernel shows which GPUs are suspended.
    root: Root,
    /// XID errors by PCI address.
    xids: BTreeMap<String, Vec<Trouble>>,
    /// The last facts of each GPU, by NVML's index.
    told: BTreeMap<u32, Gpu>,
}

impl Memory {
    pub(super) fn new(root: Root) -> Self {
        Self { root, xids: BTreeMap::new(), told: BTreeMap::new() }
    }

    fn note(&mut self, address: String, xid: Trouble) {
        let known = self.xids.entry(address).or_default();
        if !known.contains(&xid) {
            known.push(xid);
        }
    }

    /// The last facts of a suspended GPU. A query would wake it.
    fn of_sleeping(&self, index: u32) -> Option<Gpu> {
        let told = self.told.get(&index)?;
        power::is_asleep(&self.root, told.address.as_ref()?).then(|| told.clone())
    }
}

/// The loaded and initialised library.
pub(super) struct Session {
    nvml: Nvml,
}

impl Session {
    /// Loads and initialises the library.
    pub(super) fn open() -> Result<Self, Failure> {
        let given = env::var_os(LIBRARY_VARIABLE).filter(|path| !path.is_empty());
        let places = given.map_or_else(|| LIBRARIES.map(OsString::from).to_vec(), |path| vec![path]);
        let mut missing = Vec::new();
        for place in &places {
            match Nvml::builder().lib_path(place).init() {
                Ok(nvml) => return Ok(Self { nvml }),
                Err(NvmlError::LibloadingError(error)) => missing.push(error.to_string()),
                Err(error) => return Err(failure("initialise", &error)),
            }
        }
        let message = format!("install the user-space part of NVIDIA's driver: {}", missing.join("; "));
        Err(Failure { reason: "NvmlLibraryMissing".to_owned(), message })
    }

    /// Queries all GPUs.
    pub(super) fn report(&self, memory: &mut Memory) -> Result<Report, Failure> {
        let count = self.nvml.device_count().map_err(|error| failure("count the GPUs", &error))?;
        Ok(Report {
            driver_version: self.nvml.sys_driver_version().ok(),
            cuda_version: self.nvml.sys_cuda_driver_version().ok().map(cuda_version),
            gpus: (0..count).map(|index| self.gpu(index, memory)).collect(),
        })
    }

    /// Measures the GPUs of a report. `root` shows which of them are suspended.
    pub(super) fn measure(&self, root: &Root, report: &Report) -> Measurements {
        measuring::measure(&self.nvml, root, report)
    }

    fn gpu(&self, index: u32, memory: &mut Memory) -> Gpu {
        let mut gpu = memory.of_sleeping(index).unwrap_or_else(|| {
            let asked = self.ask(index);
            memory.told.insert(index, asked.clone());
            asked
        });
        let xids = gpu.address.as_ref().and_then(|address| memory.xids.get(address));
        gpu.troubles.extend(xids.into_iter().flatten().cloned());
        gpu
    }

    fn ask(&self, index: u32) -> Gpu {
        match self.nvml.device_by_index(index) {
            Ok(device) => Reading::new(&device).gpu(),
            Err(error) => Gpu { troubles: vec![reading::trouble("open", &error)], ..Gpu::default() },
        }
    }

    /// Subscribes to relevant events of all GPUs that support them. If one GPU refuses, the state of the whole set is
    /// undefined (nvml.h), so the others are registered again without it. Suspended GPUs are left out, because this would
    /// wake them.
    pub(super) fn subscribe(&self, memory: &Memory) -> Option<Subscription<'_>> {
        let gpus = 0..self.nvml.device_count().unwrap_or(0);
        let (asleep, awake): (Vec<_>, Vec<_>) = gpus.partition(|index| memory.of_sleeping(*index).is_some());
        let mut sources = self.sources(awake);
        let all = sources.len();
        while !sources.is_empty() {
            match self.register(&sources) {
                Ok(set) => {
                    let is_whole = sources.len() == all;
                    let addresses = sources.into_iter().map(|source| (event::number(&source.device), source.address));
                    return Some(Subscription { set: set?, addresses: addresses.collect(), is_whole, asleep });
                }
                Err(refusing) => drop(sources.remove(refusing)),
            }
        }
        None
    }

    /// Replaces a subscription, for example because a GPU was lost or has woken. The new one is created before the old
    /// one is drained, because NVML does not report events from before a registration.
    pub(super) fn renew<'a>(&'a self, old: Subscription<'a>, memory: &mut Memory) -> Option<Subscription<'a>> {
        let beside = self.subscribe(memory);
        while old.next(Duration::ZERO, memory).is_ok() {}
        drop(old);
        // Some drivers accept a GPU in only one set at a time and have refused it.
        beside.filter(|subscription| subscription.is_whole).or_else(|| self.subscribe(memory))
    }

    fn sources(&self, gpus: Vec<u32>) -> Vec<Source<'_>> {
        let wanted = EventTypes::CRITICAL_XID_ERROR | EventTypes::DOUBLE_BIT_ECC_ERROR | EventTypes::MIG_CONFIG_CHANGE;
        let source = |index| {
            let device = self.nvml.device_by_index(index).ok()?;
            let events = device.supported_event_types().ok()? & wanted;
            let address = reading::address(&device).ok()?;
            (!events.is_empty()).then_some(Source { device, events, address })
        };
        gpus.into_iter().filter_map(source).collect()
    }

    /// Creates an event set. `None` if that fails; an error is the index of the source that refused.
    fn register<'a>(&'a self, sources: &[Source<'a>]) -> Result<Option<EventSet<'a>>, usize> {
        let Ok(mut set) = self.nvml.create_event_set() else { return Ok(None) };
        for (index, source) in sources.iter().enumerate() {
            set = source.device.register_events(source.events, set).map_err(|_| index)?;
        }
        Ok(Some(set))
    }
}

/// A GPU that supports events.
struct Source<'a> {
    device: Device<'a>,
    events: EventTypes,
    address: String,
}

/// A subscription to the events of all GPUs.
pub(super) struct Subscription<'a> {
    set: EventSet<'a>,
    addresses: Vec<(usize, String)>,
    /// Whether no GPU refused.
    is_whole: bool,
    /// The indices of the GPUs that were left out because they were suspended.
    asleep: Vec<u32>,
}

/// Why a wait ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Woken {
    /// An event or a timeout: create a report.
    Look,
    /// The wait failed, for example because a GPU was lost.
    Broken,
}

impl Subscription<'_> {
    /// The number of GPUs that it covers.
    pub(super) fn gpus(&self) -> usize {
        self.addresses.len()
    }

    /// Whether a GPU that was left out has woken.
    pub(super) fn misses_a_gpu(&self, memory: &Memory) -> bool {
        self.asleep.iter().any(|index| memory.of_sleeping(*index).is_none())
    }

    /// Waits for an event and records an XID error.
    pub(super) fn wait(&self, patience: Duration, memory: &mut Memory) -> Woken {
        match self.next(patience, memory) {
            Ok(()) | Err(NvmlError::Timeout) => Woken::Look,
            Err(_) => Woken::Broken,
        }
    }

    fn next(&self, patience: Duration, memory: &mut Memory) -> Result<(), NvmlError> {
        let event = event::wait(&self.set, patience)?;
        let address = self.addresses.iter().find(|(device, _)| *device == event.device).map(|(_, address)| address);
        if let (Some(address), Some(xid)) = (address, event.trouble) {
            memory.note(address.clone(), xid);
        }
        Ok(())
    }
}

/// NVML returns 13000 for 13.0 and 12080 for 12.8.
fn cuda_version(version: i32) -> String {
    format!("{}.{}", cuda_driver_version_major(version), cuda_driver_version_minor(version))
}

/// A failure that concerns all GPUs.
fn failure(what: &str, error: &NvmlError) -> Failure {
    let (reason, cure) = match error {
        NvmlError::LibRmVersionMismatch => (
            "NvmlVersionMismatch",
            "the versions of the library and the loaded kernel module differ: reboot after a driver \
                                     update",
        ),
        NvmlError::DriverNotLoaded => ("NvmlDriverNotLoaded", "load the kernel module `nvidia`"),
        NvmlError::NoPermission => ("NvmlNoPermission", "allow the agent to open /dev/nvidiactl and /dev/nvidia*"),
        _ => ("NvmlError", "see the kernel log for lines with `NVRM`"),
    };
    Failure { reason: reason.to_owned(), message: format!("NVML could not {what}: {error}: {cure}") }
}
