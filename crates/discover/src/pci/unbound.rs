//! Advice for a function without a driver, from what the machine shows.

use hatrack_api::cluster_node::Health;

use super::Function;
use super::sysfs::optional;
use crate::driver::{self, NO_DRIVER};
use crate::firmware::DEVICE_TREE;
use crate::root::Root;

/// Behind a switch, a Hailo gets no MSI from the Pi 5's own interrupt controller for PCIe (raspberrypi/linux#6206). A
/// Coral or an Axera may get none without a switch (raspberrypi/linux#6126, AXERA-TECH/axcl-samples#5).
const ON_A_PI_5: &str = "; if it shows that MSI or interrupts failed, add `dtoverlay=pciex1-compat-pi5,no-mip` to \
                         config.txt and reboot";

impl Function {
    /// As [`Function::access_trouble`], with advice that fits the machine. `modules` are the ones to load, if known.
    pub(crate) fn trouble(&self, root: &Root, drivers: &[impl AsRef<str>], modules: &[&str]) -> Option<Health> {
        let general = self.access_trouble(drivers, &driver::in_words(modules))?;
        let advice = if general.reason == NO_DRIVER { self.why_unbound(root, drivers, modules) } else { None };
        Some(advice.map_or(general, |advice| Health::unusable(NO_DRIVER, advice)))
    }

    fn why_unbound(&self, root: &Root, drivers: &[impl AsRef<str>], modules: &[&str]) -> Option<String> {
        let refused =
            || driver::refused(root, modules).map(|advice| advice + if is_pi_5(root) { ON_A_PI_5 } else { "" });
        self.without_address(root)
            .or_else(|| self.reserved(root, drivers))
            .or_else(|| driver::blocked(root, modules))
            .or_else(refused)
    }

    /// No driver takes a function whose registers have no address (NVIDIA/open-gpu-kernel-modules, `nv-pci.c`).
    fn without_address(&self, root: &Root) -> Option<String> {
        let number = self.bars(root).ok()?.iter().position(|bar| bar.is_some_and(|bar| !bar.is_assigned))?;
        Some(format!(
            "no driver is bound, and its BAR {number} has no address: enable Above 4G Decoding in the firmware, or add \
             `pci=realloc` to the kernel's command line"
        ))
    }

    /// Only the driver in `driver_override` can take the function.
    fn reserved(&self, root: &Root, drivers: &[impl AsRef<str>]) -> Option<String> {
        let path = self.path("driver_override");
        let only = optional(root.text(&path)).filter(|name| !name.is_empty() && name != "(null)")?;
        let is_supported =
            drivers.iter().any(|driver| driver.as_ref() == only) || (drivers.is_empty() && !only.contains("vfio"));
        (!is_supported).then(|| {
            format!(
                "no driver is bound, because it is reserved for `{only}`: run `echo > /{path}` and `echo {} > \
                 /sys/bus/pci/drivers_probe` as root",
                self.address
            )
        })
    }
}

fn is_pi_5(root: &Root) -> bool {
    let compatible = optional(root.text(format!("{DEVICE_TREE}/compatible"))).unwrap_or_default();
    compatible.split('\0').any(|id| id == "brcm,bcm2712")
}
