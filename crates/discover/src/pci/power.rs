//! Whether a PCI function has power. Suspended and switched-off functions are not broken.
//!
//! Reading a register wakes a suspended function (Linux 48991e493507, "PCI/sysfs: Ensure devices are powered for config
//! reads"), and so do its sensors, NVML and the GPU files of NVIDIA's driver. Check [`is_asleep`] before using any of
//! them.

use hatrack_api::cluster_node::Health;

use super::sysfs::{DEVICES, optional};
use crate::root::Root;

/// Drivers whose GPUs vga_switcheroo can switch off (Linux, `drivers/gpu/vga/vga_switcheroo.c`).
const OF_SWITCHEROO: [&str; 4] = ["amdgpu", "i915", "nouveau", "radeon"];

/// The health reason of a device that was switched off on purpose.
pub const SWITCHED_OFF: &str = "SwitchedOff";

/// The health reason of a device that the kernel has failed to suspend or resume.
pub(crate) const POWER_MANAGEMENT_FAILED: &str = "PowerManagementFailed";

/// Whether a PCI function has power.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Power {
    /// It has power, or its state is unknown.
    On,
    /// Suspended by the kernel while unused (runtime power management).
    Asleep,
    /// Switched off by bbswitch, which `hardware.nvidiaOptimus.disable` of NixOS configures.
    OffByBbswitch,
    /// Without power for an unknown reason: vga_switcheroo, acpi_call, or a defect.
    Off,
}

impl Power {
    /// The health that follows; `module` is the kernel module for the device, for messages.
    pub(super) fn trouble(self, module: &str) -> Option<Health> {
        match self {
            Self::On | Self::Asleep => None,
            Self::OffByBbswitch => Some(Health::unusable(
                SWITCHED_OFF,
                format!(
                    "bbswitch has switched it off: to use it, run `echo ON > /proc/acpi/bbswitch` as root and load the \
                     kernel module {module}; on NixOS, remove `hardware.nvidiaOptimus.disable`"
                ),
            )),
            Self::Off => Some(Health::unusable(
                "NoPower",
                "it is switched off: switch it on again (`echo ON > /sys/kernel/debug/vgaswitcheroo/switch`, acpi_call \
                 or the firmware), or reboot; if nobody switched it off, check the card's power and seat",
            )),
        }
    }
}

/// The health of a function whose runtime power management has failed. Drivers that resume a device when it is opened
/// then refuse programs, others do not, so it is no proof that the device is unusable.
pub(super) fn failed() -> Health {
    let message = "the kernel has failed to suspend or resume it, so programs may fail to open it: see the kernel log, then \
                   reboot";
    Health::degraded(POWER_MANAGEMENT_FAILED, message)
}

/// The state of a function's runtime power management.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RuntimeStatus {
    /// Active, not managed, or unknown.
    Awake,
    /// Suspended, or about to be.
    Asleep,
    /// Suspending or resuming has failed.
    Failed,
}

/// Whether the kernel has suspended a function, or is about to.
pub fn is_asleep(root: &Root, address: &str) -> bool {
    runtime_status(root, address) == RuntimeStatus::Asleep
}

pub(super) fn runtime_status(root: &Root, address: &str) -> RuntimeStatus {
    match optional(root.text(format!("{DEVICES}/{address}/power/runtime_status"))).as_deref() {
        Some("suspended" | "suspending") => RuntimeStatus::Asleep,
        Some("error") => RuntimeStatus::Failed,
        _ => RuntimeStatus::Awake,
    }
}

/// Why a function that is not suspended does not answer: it has no power, or it is broken ([`Power::On`]).
///
/// The kernel shows D3cold for a card that was switched off, but also for one that fell off the bus during a state
/// change (Linux, `pci_update_current_state`). It is trusted only without a driver, or with one whose cards can be
/// switched off.
pub(super) fn of_silent(root: &Root, address: &str, driver: Option<&str>, status: RuntimeStatus) -> Power {
    let bbswitch = optional(root.text("proc/acpi/bbswitch"));
    if bbswitch.is_some_and(|state| state.split_whitespace().eq([address, "OFF"])) {
        return Power::OffByBbswitch;
    }
    if driver.is_some_and(|driver| !OF_SWITCHEROO.contains(&driver)) {
        return Power::On;
    }
    let is_cold =
        optional(root.text(format!("{DEVICES}/{address}/power_state"))).is_some_and(|state| state == "D3cold");
    // The kernel does not notice when acpi_call switches a card off.
    let can_be_called = || driver.is_none() && root.exists("proc/acpi/call").unwrap_or(false);
    if (is_cold && status != RuntimeStatus::Failed) || can_be_called() { Power::Off } else { Power::On }
}
