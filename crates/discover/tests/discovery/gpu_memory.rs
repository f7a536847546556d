//! The memory of a GPU is what programs can get, also where it is the machine's.

use hatrack_api::cluster_node::{Attribute, Device, capacity};
use hatrack_api::quantity;
use hatrack_discover::gpu::SHARED_MEMORY;
use hatrack_discover::inventory::Answers;
use hatrack_discover::nvidia::{Gpu, Report, View};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use crate::changed::Changed;

const GIB: u64 = 1 << 30;

/// The capacity, and whether it is shared.
type Memory = (Option<Quantity>, bool);

const UNKNOWN: Memory = (None, false);

fn memory(device: &Device) -> Memory {
    let shared = device.attributes.get(SHARED_MEMORY) == Some(&Attribute::Bool(true));
    (device.capacity.get(capacity::MEMORY).map(|memory| memory.value.clone()), shared)
}

fn own(bytes: u64) -> Memory {
    (Some(quantity::from_bytes(bytes)), false)
}

fn shared(bytes: u64) -> Memory {
    (Some(quantity::from_bytes(bytes)), true)
}

fn with_memory(machine: &str, place: &str, gibibytes: u64) -> Changed {
    let changed = Changed::of(machine, place);
    changed.set("proc/meminfo", &format!("MemTotal: {} kB", gibibytes << 20));
    changed
}

fn nvml(memory: Option<u64>) -> Answers {
    let gpu = Gpu { address: Some("000f:01:00.0".to_owned()), memory, ..Gpu::default() };
    Answers { nvml: View::Report(Report { gpus: vec![gpu], ..Report::default() }), ..Answers::default() }
}

#[test]
fn nvidia_processor_has_the_machines_memory_whatever_nvml_says() {
    let spark = Changed::of("gb10", "000f:01:00.0");
    for ids in ["10DE:2E12", "10DE:2B00", "10DE:2E03"] {
        for answers in [Answers::default(), nvml(None), nvml(Some(GIB))] {
            let device = spark.uevent("PCI_ID", ids).device_with(&answers);
            assert_eq!(memory(&device), shared(125_506_224 << 10), "{ids}");
        }
    }
    assert_eq!(memory(&spark.uevent("DRIVER", "vfio-pci").device()), UNKNOWN);
}

#[test]
fn grace_hopper_has_memory_of_its_own() {
    let gh200 = Changed::of("gb10", "000f:01:00.0");
    gh200.uevent("PCI_ID", "10DE:2342");
    assert_eq!(memory(&gh200.device_with(&nvml(Some(96 * GIB)))), own(96 * GIB));
    assert_eq!(memory(&gh200.device()), UNKNOWN);
}

#[test]
fn tegra_has_the_machines_memory() {
    assert_eq!(memory(&with_memory("jetson-orin-nano", "17000000.gpu", 8).device()), shared(8 * GIB));
}

#[test]
fn amd_processor_has_the_larger_of_its_pools() {
    let halo = with_memory("mi300x-cpx", "0000:05:00.0", 120);
    let pools = |ids: &str, vram: u64, gtt: u64| {
        halo.uevent("PCI_ID", ids).own("mem_info_vram_total", &vram.to_string());
        memory(&halo.own("mem_info_gtt_total", &gtt.to_string()).device())
    };
    assert_eq!(pools("1002:1586", GIB / 2, 110 * GIB), shared(110 * GIB));
    assert_eq!(pools("1002:1586", 96 * GIB, 16 * GIB), own(96 * GIB));
    assert_eq!(pools("1002:1586", 8 * GIB, 124 * GIB), shared(120 * GIB), "a limit above the machine's memory");
    assert_eq!(pools("1002:744C", 24 * GIB, 60 * GIB), own(24 * GIB), "a card");
}

#[test]
fn each_mi300a_has_its_part_of_the_machines_memory() {
    let apu = with_memory("mi300x-cpx", "0000:05:00.0", 512);
    apu.uevent("PCI_ID", "1002:74A0").own("mem_info_gtt_total", &(384 * GIB).to_string());
    apu.set("sys/devices/system/node/online", "0-3");
    for node in 0..4 {
        apu.set(&format!("sys/devices/system/node/node{node}/cpulist"), "");
    }
    assert_eq!(memory(&apu.device()), shared(96 * GIB));
}

#[test]
fn intel_processor_has_what_its_driver_allows() {
    let laptop = with_memory("laptop-intel-npu", "0000:00:02.0", 32);
    for (ids, driver, kernel, expected) in [
        ("8086:7D55", "i915", "6.12.27-amd64", shared(32 * GIB)),
        ("8086:64A0", "xe", "6.12.27-amd64", shared(16 * GIB)),
        ("8086:64A0", "xe", "6.15.0", shared(32 * GIB)),
        ("8086:64A0", "xe", "7.0-rc1", shared(32 * GIB)),
        ("8086:64A0", "vfio-pci", "6.15.0", UNKNOWN),
        ("8086:0412", "i915", "6.15.0", UNKNOWN),
        ("8086:22B1", "i915", "6.15.0", UNKNOWN),
    ] {
        laptop.uevent("PCI_ID", ids).uevent("DRIVER", driver).set("proc/sys/kernel/osrelease", kernel);
        assert_eq!(memory(&laptop.device()), expected, "{ids} with {driver} of {kernel}");
    }
}

#[test]
fn intel_card_has_the_size_of_its_model() {
    let arc = Changed::of("arc-b580-small-bar", "0000:45:00.0");
    for (ids, bar, expected, case) in [
        ("8086:E20B", GIB / 4, own(12 * GIB), "a B580 with a small BAR"),
        ("8086:E20B", 16 * GIB, own(12 * GIB), "a B580"),
        ("8086:56A0", 16 * GIB, own(16 * GIB), "the large A770"),
        ("8086:56A0", 8 * GIB, own(8 * GIB), "the small A770"),
        ("8086:56A0", GIB / 4, own(8 * GIB), "either A770"),
        ("8086:E211", 4 * GIB, own(4 * GIB), "a virtual function of a B60"),
        ("8086:E2FE", 16 * GIB, UNKNOWN, "an unknown card"),
    ] {
        assert_eq!(memory(&arc.uevent("PCI_ID", ids).bar(1 << 40, bar).device()), expected, "{case}");
    }
}

#[test]
fn size_that_an_intel_driver_reports_is_preferred_also_while_the_card_sleeps() {
    let arc = Changed::of("arc-b580-small-bar", "0000:45:00.0");
    let regions = "drm/0000:03:00.0/vram0 1\ndrm/0000:45:00.0/vram0 4000\ndrm/0000:45:00.0/vram1 96";
    arc.set("sys/fs/cgroup/dmem.capacity", regions).own("drm/card1/lmem_total_bytes", "8192");
    for status in ["active", "suspended"] {
        arc.own("power/runtime_status", status);
        assert_eq!(memory(&arc.uevent("DRIVER", "xe").device()), own(4096));
        assert_eq!(memory(&arc.uevent("DRIVER", "i915").device()), own(8192));
    }
}

#[test]
fn free_memory_of_the_machine_changes_nothing() {
    let spark = Changed::of("gb10", "000f:01:00.0");
    let with_free =
        |free: u32| spark.set("proc/meminfo", &format!("MemTotal: 1024 kB\nMemAvailable: {free} kB")).device();
    assert_eq!(with_free(1000), with_free(1));
}
