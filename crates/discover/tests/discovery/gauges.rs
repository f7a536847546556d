//! Measurements of GPUs and accelerators from sysfs, and the readings of dead ones.

#![allow(clippy::unwrap_used, reason = "a helper of a test fails the test")]

use std::fs;
use std::time::{Duration, Instant};

use hatrack_api::cluster_node::{Attribute, Device, Health, HealthState, attribute};
use hatrack_discover::gauges::devices::DeviceGauges;
use hatrack_discover::gauges::measurement::Measurements;
use hatrack_discover::inventory::{self, Answers, Inventory};
use hatrack_discover::names::Names;
use hatrack_discover::root::Root;
use hatrack_fixtures::MachineCopy;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

/// It has a device of nearly every driver.
const EVERY: &str = "every-accelerator";

const AMD: &str = "0000:47:00.0";
const OTHER_AMD: &str = "0000:48:00.0";
const XE: &str = "0000:4d:00.0";
const CORAL: &str = "0000:05:00.0";
const GAUDI: &str = "0000:15:00.0";
const MEMRYX: &str = "0000:1c:00.0";
const TENSTORRENT: &str = "0000:26:00.0";

const HWMON_TEMPERATURE: &str = "hwmon/hwmon3/temp1_input";

/// The path of a file of the device with this PCI address or platform name.
fn path(device: &str, file: &str) -> String {
    let bus = if device.contains(':') { "pci" } else { "platform" };
    format!("sys/bus/{bus}/devices/{device}/{file}")
}

/// A machine whose devices are measured under a clock that the test sets.
struct Machine {
    tree: MachineCopy,
    root: Root,
    devices: Vec<Device>,
    gauges: DeviceGauges,
    now: Instant,
}

impl Machine {
    fn new(fixture: &str) -> Self {
        let tree = hatrack_fixtures::machine_copy(fixture).unwrap();
        let root = Root::at(tree.path());
        let mut machine =
            Self { tree, root, devices: Vec::new(), gauges: DeviceGauges::default(), now: Instant::now() };
        machine.scan();
        machine
    }

    fn scan(&mut self) {
        let facts = inventory::scan(&self.root);
        self.devices = Inventory::compose(&self.root, facts, &Answers::default(), &mut Names::default(), None).devices;
    }

    fn write(&self, device: &str, files: &[(&str, &str)]) {
        for (file, content) in files {
            self.tree.write(&path(device, file), format!("{content}\n")).unwrap();
        }
    }

    fn zone(&self, number: u8, kind: &str, temperature: &str) {
        self.tree.write(&format!("sys/class/thermal/thermal_zone{number}/type"), kind).unwrap();
        self.tree.write(&format!("sys/class/thermal/thermal_zone{number}/temp"), temperature).unwrap();
    }

    /// Makes each read of a file block.
    fn hang(&self, device: &str, file: &str) {
        self.tree.remove(&path(device, file)).unwrap();
        mkfifo(&self.root.resolve(path(device, file)), Mode::S_IRWXU).unwrap();
    }

    fn device(&self, place: &str) -> &Device {
        let is_there = |device: &&Device| {
            let has = |name: &&str| device.attributes.get(*name) == Some(&Attribute::string(place));
            [attribute::PCI_BUS_ID, "platformDevice"].iter().any(has)
        };
        self.devices.iter().find(is_there).unwrap()
    }

    /// The measurements of a device, some seconds after the last ones.
    fn after(&mut self, seconds: u64, device: &str) -> String {
        self.now += Duration::from_secs(seconds);
        let measured = self.gauges.sample(&self.root, &self.devices, &Measurements::new(), self.now);
        let values = measured.get(&self.device(device).name).into_iter().flatten();
        values.map(|one| format!("{:?}({}) {}", one.quantity, one.part, one.value)).collect::<Vec<_>>().join(", ")
    }

    /// The health of a device after a scan.
    fn health(&mut self, address: &str) -> Health {
        self.scan();
        self.device(address).health.clone()
    }
}

#[test]
fn amd_gpu_has_all_four_and_only_its_memory_while_suspended() {
    let mut machine = Machine::new(EVERY);
    machine.write(
        AMD,
        &[
            ("gpu_busy_percent", "42"),
            ("mem_info_vram_total", "1000"),
            ("mem_info_vram_used", "300"),
            ("mem_info_gtt_total", "4000"),
            ("mem_info_gtt_used", "0"),
            ("hwmon/hwmon3/temp1_label", "edge"),
            ("hwmon/hwmon3/temp1_input", "51000"),
            ("hwmon/hwmon3/temp1_crit", "100000"),
            ("hwmon/hwmon3/temp2_label", "junction"),
            ("hwmon/hwmon3/temp2_input", "60500"),
            ("hwmon/hwmon3/power1_label", "PPT"),
            ("hwmon/hwmon3/power1_average", "212000000"),
            ("hwmon/hwmon3/power1_input", "230000000"),
            ("hwmon/hwmon3/power1_cap", "300000000"),
            ("power/runtime_status", "active"),
        ],
    );
    let memory = "Memory(device) 1000, MemoryUsed(device) 300, Memory(system) 4000, MemoryUsed(system) 0";
    let sensors = "Use() 0.42, Temperature(edge) 51, Temperature(junction) 60.5, Power(PPT) 212";
    assert_eq!(machine.after(0, AMD), format!("Suspended() 0, {memory}, {sensors}"));
    machine.tree.make_unreadable(&path(AMD, "hwmon/hwmon3/power1_average")).unwrap();
    assert!(machine.after(1, AMD).ends_with("Power(PPT) 230"));
    for status in ["suspending", "suspended"] {
        machine.write(AMD, &[("power/runtime_status", status)]);
        assert_eq!(machine.after(1, AMD), format!("Suspended() 1, {memory}"));
    }
}

#[test]
fn reads_leave_a_card_the_time_to_fall_asleep() {
    let mut machine = Machine::new(EVERY);
    machine.write(AMD, &[("power/control", "auto"), ("power/autosuspend_delay_ms", "5000"), ("gpu_busy_percent", "1")]);
    assert_eq!(machine.after(0, AMD), "Use() 0.01");
    machine.write(AMD, &[("gpu_busy_percent", "2")]);
    assert_eq!(machine.after(12, AMD), "Use() 0.01");
    assert_eq!(machine.after(1, AMD), "Use() 0.02");
    machine.write(AMD, &[("power/control", "on"), ("gpu_busy_percent", "3")]);
    assert_eq!(machine.after(1, AMD), "Use() 0.03", "a card that never sleeps");
}

#[test]
fn counters_of_xe_become_rates() {
    let mut machine = Machine::new(EVERY);
    machine.write(XE, &[("hwmon/hwmon3/energy1_label", "card"), ("hwmon/hwmon3/power1_max", "190000000")]);
    let mut after = |seconds, idle: &str, energy: &str| {
        machine.write(XE, &[("tile0/gt0/gtidle/idle_residency_ms", idle), ("hwmon/hwmon3/energy1_input", energy)]);
        machine.after(seconds, XE)
    };
    assert_eq!(after(0, "1000", "5000000"), "", "one reading gives no rate");
    assert_eq!(after(10, "3500", "1205000000"), "Use() 0.75, Power(card) 120");
    assert_eq!(after(10, "13510", "1255000000"), "Use() 0, Power(card) 5", "the clocks differ a little");
    assert_eq!(after(10, "10", "1000000"), "", "the driver was loaded again");
    assert_eq!(after(361, "20", "2000000"), "", "the counters may have overflowed");
}

#[test]
fn sleep_of_an_intel_gpu_is_no_use() {
    let mut machine = Machine::new(EVERY);
    let mut after = |idle: &str, suspended: &str| {
        machine.write(XE, &[("tile0/gt0/gtidle/idle_residency_ms", idle), ("power/runtime_suspended_time", suspended)]);
        machine.after(10, XE)
    };
    assert_eq!(after("0", "500"), "");
    assert_eq!(after("1000", "9500"), "", "the idle counter stood still");
    assert_eq!(after("6000", "9500"), "Use() 0.5");
}

#[test]
fn intel_laptop_shows_the_use_of_gpu_and_npu() {
    let (gpu, npu) = ("0000:00:02.0", "0000:00:0b.0");
    let mut machine = Machine::new("laptop-intel-npu");
    machine.write(gpu, &[("drm/card1/power/rc6_enable", "1"), ("drm/card1/power/rc6_residency_ms", "0")]);
    machine.write(npu, &[("power/runtime_status", "suspended"), ("npu_memory_utilization", "4096")]);
    assert_eq!(machine.after(0, npu), "Suspended() 1, MemoryUsed(system) 4096");
    machine.write(gpu, &[("drm/card1/power/rc6_residency_ms", "2000")]);
    machine.write(npu, &[("npu_busy_time_us", "1000000")]);
    assert_eq!(machine.after(4, gpu), "Use() 0.5");
    assert_eq!(machine.after(0, npu), "Suspended() 1, Use() 0.25, MemoryUsed(system) 4096");
    machine.write(gpu, &[("drm/card1/power/rc6_enable", "0")]);
    assert_eq!(machine.after(4, gpu), "", "without RC6 it would always seem busy");
}

#[test]
fn devices_inside_a_chip_have_their_thermal_zone() {
    let gpu = "17000000.gpu";
    let mut jetson = Machine::new("jetson-orin-nano");
    jetson.zone(0, "cpu-thermal", "50000");
    jetson.zone(1, "gpu-thermal", "47500");
    jetson.write(gpu, &[("load", "995")]);
    assert_eq!(jetson.after(0, gpu), "Temperature(gpu-thermal) 47.5, Use() 0.995");
    jetson.zone(1, "GPU-therm", "-256000");
    jetson.write(gpu, &[("power/runtime_status", "suspended")]);
    assert_eq!(jetson.after(1, gpu), "Suspended() 1");

    let mut board = Machine::new("orangepi5-rknpu");
    board.zone(5, "gpu-thermal", "40000");
    board.zone(6, "npu-thermal", "41000");
    assert_eq!(board.after(0, "fdab0000.npu"), "Temperature(npu-thermal) 41");
}

#[test]
fn accelerators_show_what_their_drivers_offer() {
    let mut machine = Machine::new(EVERY);
    machine.write(MEMRYX, &[(HWMON_TEMPERATURE, "44000")]);
    machine.tree.write("sys/memx0/utilization", "chip0(group0):40% chip2(group1):10% \n").unwrap();
    let sensors = [("hwmon/hwmon3/temp1_label", "asic_temp"), (HWMON_TEMPERATURE, "40800")];
    machine.write(TENSTORRENT, &[sensors.as_slice(), &[("hwmon/hwmon3/power1_input", "30000000")]].concat());
    assert_eq!(machine.after(0, CORAL), "Temperature(chip) 45.3");
    assert_eq!(machine.after(0, MEMRYX), "Use() 0.25, Temperature(temp1) 44");
    assert_eq!(machine.after(0, TENSTORRENT), "Temperature(asic_temp) 40.8, Power(power1) 30");
    assert_eq!(machine.after(0, GAUDI), "");
}

#[test]
fn sensors_with_the_same_label_stay_two() {
    let mut machine = Machine::new(EVERY);
    for (file, content) in [("1_label", "HBM"), ("1_input", "40000"), ("2_label", "HBM"), ("2_input", "70000")] {
        machine.write(GAUDI, &[(&format!("hwmon/hwmon3/temp{file}"), content)]);
    }
    machine.write(TENSTORRENT, &[(HWMON_TEMPERATURE, "30000"), ("hwmon/hwmon4/temp1_input", "31000")]);
    assert_eq!(machine.after(0, GAUDI), "Temperature(HBM temp1) 40, Temperature(HBM temp2) 70");
    assert_eq!(machine.after(0, TENSTORRENT), "Temperature(temp1 hwmon3 temp1) 30, Temperature(temp1 hwmon4 temp1) 31");
}

#[test]
fn impossible_values_are_absent() {
    let mut machine = Machine::new(EVERY);
    for (file, content) in [
        (HWMON_TEMPERATURE, "255000"),
        (HWMON_TEMPERATURE, "0"),
        (HWMON_TEMPERATURE, "N/A"),
        ("hwmon/hwmon3/power1_input", "4080000000"),
        ("gpu_busy_percent", "255"),
        ("mem_info_vram_total", "0"),
        ("mem_info_vram_used", "inf"),
    ] {
        machine.write(AMD, &[(file, content)]);
        assert_eq!(machine.after(1, AMD), "", "{file}: {content}");
        assert_eq!(machine.health(AMD).state, HealthState::Ready, "{file}: {content}");
    }
}

#[test]
fn card_that_fell_off_the_bus_is_not_read() {
    let mut machine = Machine::new(EVERY);
    machine.write(AMD, &[("gpu_busy_percent", "100"), ("current_link_width", "63")]);
    assert_eq!(machine.health(AMD).reason, "FellOffBus");
    assert_eq!(machine.after(0, AMD), "");
}

#[test]
fn reading_of_a_dead_device_makes_it_unusable_and_is_no_measurement() {
    let mut machine = Machine::new(EVERY);
    for (device, file, reading, degrees) in [
        (CORAL, "apex/apex_0/temp", "-89700", "-89.7"),
        (AMD, HWMON_TEMPERATURE, "511000", "511.0"),
        (TENSTORRENT, HWMON_TEMPERATURE, "65535999", "65536.0"),
        (TENSTORRENT, HWMON_TEMPERATURE, "4095937", "4095.9"),
        (TENSTORRENT, HWMON_TEMPERATURE, "4194240", "4194.2"),
        (MEMRYX, HWMON_TEMPERATURE, "65262000", "65262.0"),
    ] {
        machine.write(device, &[(file, reading), ("hwmon/hwmon3/power1_input", "255000000")]);
        let health = machine.health(device);
        assert_eq!((health.state, health.reason.as_str()), (HealthState::Unusable, "DeadReading"), "{device}");
        let remedy = format!("it reports {degrees} °C, which means that it no longer answers: power the machine off");
        assert!(health.message.starts_with(&remedy) && !health.message.ends_with('…'), "{}", health.message);
        assert_eq!(machine.after(1, device), "", "its other sensors are dead too");
        machine.write(device, &[(file, "-10000")]);
        assert_eq!(machine.health(device).state, HealthState::Ready, "{device} in the cold");
        assert!(machine.after(1, device).contains(") -10"), "{device}");
    }
}

#[test]
fn dead_device_stays_unusable_while_its_sensor_fails_or_hangs() {
    let mut machine = Machine::new(EVERY);
    machine.write(AMD, &[(HWMON_TEMPERATURE, "511000"), ("power/runtime_status", "suspended")]);
    assert_eq!(machine.health(AMD).state, HealthState::Ready, "a suspended card is not read");
    machine.write(AMD, &[("power/runtime_status", "active")]);
    let dead = machine.health(AMD);
    assert_eq!(dead.state, HealthState::Unusable);
    for device in [AMD, OTHER_AMD] {
        machine.tree.make_unreadable(&path(device, HWMON_TEMPERATURE)).unwrap();
    }
    assert_eq!((machine.health(AMD), machine.health(OTHER_AMD).state), (dead.clone(), HealthState::Ready));
    machine.hang(AMD, HWMON_TEMPERATURE);
    assert_eq!(machine.health(AMD), dead);
}

#[test]
fn hanging_device_hides_no_other_and_is_read_by_one_thread() {
    let mut machine = Machine::new(EVERY);
    machine.write(AMD, &[("gpu_busy_percent", "10")]);
    assert_eq!(machine.after(0, AMD), "Use() 0.1");
    machine.hang(AMD, "gpu_busy_percent");
    machine.write(OTHER_AMD, &[("gpu_busy_percent", "20")]);
    assert_eq!(machine.after(1, OTHER_AMD), "Use() 0.2");
    let fifo = machine.root.resolve("fifo");
    fs::rename(machine.root.resolve(path(AMD, "gpu_busy_percent")), &fifo).unwrap();
    machine.write(AMD, &[("gpu_busy_percent", "30")]);
    assert_eq!(machine.after(1, AMD), "", "no old value, and no second read");
    fs::write(fifo, "99").unwrap();
    let again = (0..100_000).map(|_| machine.after(1, AMD)).find(|measured| !measured.is_empty());
    assert_eq!(again.as_deref(), Some("Use() 0.3"), "the late value is dropped");
}
