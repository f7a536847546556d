//! The GPU of an NVIDIA Tegra, which is a platform device without PCI.

use hatrack_api::cluster_node::{DeviceClass, Health, attribute};

use crate::detected_device::{DetectedDevice, Key};
use crate::gpu::memory::{self, Memory};
use crate::platform;
use crate::root::{Root, Unreadable};

/// Kinds of the platform device. Some chips have names of their own.
const KINDS: [&str; 4] = ["gpu", "gv11b", "gp10b", "ga10b"];

/// `compatible` strings and their chips (NVIDIA Jetson Linux, device trees of t210 to t264).
const CHIPS: [(&str, &str); 5] = [
    ("nvidia,gm20b", "Tegra X1"),
    ("nvidia,gp10b", "Tegra X2"),
    ("nvidia,gv11b", "Tegra Xavier"),
    ("nvidia,ga10b", "Tegra Orin"),
    ("nvidia,gb10b", "Tegra Thor"),
];

/// The device nodes that CUDA opens on a Tegra.
const NODES: [&str; 4] = ["/dev/nvhost-gpu", "/dev/nvgpu/igpu0/channel", "/dev/nvhost-ctrl-gpu", "/dev/nvmap"];

/// Detects the GPU of a Tegra.
pub fn detect(root: &Root) -> Result<Vec<DetectedDevice>, Unreadable> {
    let mut seen = Vec::new();
    for device in platform::scan(root, &KINDS)? {
        let is_its = |(compatible, _): &&(&str, &str)| device.compatible.iter().any(|known| known == compatible);
        if let Some((compatible, model)) = CHIPS.iter().find(is_its) {
            seen.push(detected_gpu(root, &device, compatible, model)?);
        }
    }
    Ok(seen)
}

fn detected_gpu(root: &Root, device: &platform::Device, ids: &str, model: &str) -> Result<DetectedDevice, Unreadable> {
    let mut nodes = Vec::new();
    for node in NODES {
        if root.exists(node)? {
            nodes.push(node.to_owned());
        }
    }
    let health = match device.driver.as_deref() {
        None => platform::unbound(root, &["nvgpu"]),
        Some("nouveau") => Health::unusable(
            "NouveauDriver",
            "it is bound to nouveau, which does not support CUDA: load \
                                                              `nvgpu`",
        ),
        Some(_) if nodes.is_empty() => {
            Health::unusable("NoDeviceNode", "its driver created no device node: see the kernel log")
        }
        Some(_) => Health::ready("DriverBound"),
    };
    let memory = if health.is_usable() { memory::of_machine(root)?.map(Memory::Shared) } else { None };
    let key = Key { class: DeviceClass::Gpu, slot: device.slot(), ids: ids.to_owned(), serial: None };
    let mut detected = DetectedDevice::new(key, health)
        .text(attribute::VENDOR, Some("nvidia"))
        .text(attribute::MODEL, Some(model))
        .text(platform::PLATFORM_DEVICE, Some(&device.name))
        .text(attribute::DRIVER, device.driver.as_ref())
        .truth("integrated", Some(true));
    detected.nodes = nodes;
    Ok(memory::described(detected, memory))
}
