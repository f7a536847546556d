//! From the answers of phones to their health and their names in adb, and the findings that an owner can declare.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::process::Command;
use std::time::Duration;

use hatrack_api::cluster_node::{Device, DeviceClass, HealthState, attribute};
use hatrack_discover::condition::needs_attention;
use hatrack_discover::intended::Intended;
use hatrack_discover::inventory::{self, Answers, Inventory};
use hatrack_discover::names::Names;
use hatrack_discover::phone::adb::{Check, Transport, View, client, list};
use hatrack_discover::phone::adb_serial;
use hatrack_discover::root::Root;
use hatrack_fake_adb::adbd::Adbd;
use hatrack_fake_adb::phone::Phone;
use hatrack_fake_adb::real::{RealServer, answer};
use hatrack_fake_adb::server::{Manner, Server};
use hatrack_fixtures::MachineCopy;

const LONG: Duration = Duration::from_mins(3);

/// Two ports of the machine `phones-20`, and the serial numbers of the phones there.
const PORTS: [&str; 2] = ["1-1.1.1", "1-1.1.2"];
const SERIALS: [&str; 2] = ["R5CT30ABC1D", "R5CT30ABC2E"];

struct Farm {
    machine: MachineCopy,
    names: Names,
    answers: Answers,
    previous: Option<Inventory>,
}

impl Farm {
    fn of(name: &str) -> Self {
        Self {
            machine: hatrack_fixtures::machine_copy(name).unwrap(),
            names: Names::default(),
            answers: Answers::default(),
            previous: None,
        }
    }

    fn with_serials(serials: [&str; 2]) -> Self {
        let farm = Self::of("phones-20");
        for (port, serial) in PORTS.into_iter().zip(serials) {
            std::fs::write(farm.machine.path().join("sys/bus/usb/devices").join(port).join("serial"), serial).unwrap();
        }
        farm
    }

    async fn ask(&mut self, phones: impl IntoIterator<Item = Phone>, manner: Manner) -> Vec<Device> {
        let adb = Server::start().await.unwrap();
        adb.behave(manner);
        adb.set(phones);
        self.answers.adb = client::ask(adb.address(), LONG).await;
        self.devices()
    }

    /// `place name-in-adb state reason` of the phones at both ports and on the network.
    async fn shows(&mut self, phones: impl IntoIterator<Item = Phone>) -> Vec<String> {
        rows(&self.ask(phones, Manner::Well).await)
    }

    fn devices(&mut self) -> Vec<Device> {
        let root = Root::at(self.machine.path());
        let inventory =
            Inventory::compose(&root, inventory::scan(&root), &self.answers, &mut self.names, self.previous.as_ref());
        self.previous = Some(inventory.clone());
        inventory.devices.into_iter().filter(|device| device.class == DeviceClass::Phone).collect()
    }
}

fn rows(devices: &[Device]) -> Vec<String> {
    let row = |device: &Device| {
        let path = device.attributes.get(attribute::USB_PATH).map(ToString::to_string);
        let place = path.as_ref().map_or("tcp", |path| path.rsplit('/').next().unwrap());
        let name = adb_serial(device).unwrap_or_default();
        let (state, reason) = (device.health.state, &device.health.reason);
        ["1.1.1", "1.1.2", "tcp"].contains(&place).then(|| format!("{place} {name} {state} {reason}"))
    };
    let mut rows: Vec<_> = devices.iter().filter_map(row).collect();
    rows.sort();
    rows
}

fn both(serials: [&str; 2]) -> [Phone; 2] {
    [0, 1].map(|at| Phone { boot_id: format!("{at:036}"), ..Phone::on_usb(serials[at], PORTS[at]) })
}

fn run_down(phone: Phone) -> Phone {
    phone.with_battery("level", "3").with_battery("health", "3").with_battery("temperature", "520")
}

fn intended(text: &str) -> Intended {
    toml::from_str(text).unwrap()
}

#[tokio::test]
async fn phone_is_ready_only_if_android_runs_and_its_battery_is_well() {
    let [first, second] = both(SERIALS);
    for (phone, expected) in [
        (second.clone(), "Ready AdbDevice"),
        (second.clone().with("sys.boot_completed", ""), "Unusable AndroidNotBooted"),
        (run_down(second.clone()), "Unusable BatteryHot"),
        (second.clone().with_battery("level", "3"), "Unusable BatteryEmpty"),
        (second.clone().with_battery("level", "15"), "Degraded BatteryLow"),
        (run_down(second).with_battery("present", "false"), "Ready AdbDevice"),
    ] {
        let shown = Farm::of("phones-20").shows([first.clone(), phone]).await;
        assert_eq!(shown, ["1.1.1 R5CT30ABC1D Ready AdbDevice".to_owned(), format!("1.1.2 R5CT30ABC2E {expected}")]);
    }
}

#[tokio::test]
async fn phone_that_answers_only_over_tcp_is_used_there() {
    let mut farm = Farm::of("phones-20");
    let [wired, second] = both(SERIALS);
    let remote = Phone { boot_id: wired.boot_id.clone(), ..Phone::on_tcp("10.0.0.7:5555", SERIALS[0]) };
    let shown = farm.shows([wired, second, remote]).await;
    assert_eq!(shown, ["1.1.1 R5CT30ABC1D Ready AdbDevice", "1.1.2 R5CT30ABC2E Ready AdbDevice"]);
    for (check, reason) in [(Check::Pending, "AdbChecking"), (Check::Silent, "AdbNotAnswering")] {
        let View::Listed(list) = &mut farm.answers.adb else { unreachable!() };
        for wired in list.iter_mut().filter(|transport| transport.devpath.is_some()) {
            wired.check = Some(check.clone());
        }
        let expected =
            ["1.1.1 10.0.0.7:5555 Ready AdbDevice".to_owned(), format!("1.1.2 R5CT30ABC2E Unusable {reason}")];
        assert_eq!(rows(&farm.devices()), expected);
    }
}

#[tokio::test]
async fn phones_without_a_usable_serial_number_are_selected_by_their_ports() {
    for serials in [["1234567890ABCDEF"; 2], ["0123456789ABCDEF", ""], ["A B", "A:5555"], ["A,B", &"AB".repeat(33)]] {
        let shown = Farm::with_serials(serials).shows(both(serials)).await;
        assert_eq!(shown, ["1.1.1 usb:1-1.1.1 Ready AdbDevice", "1.1.2 usb:1-1.1.2 Ready AdbDevice"], "{serials:?}");
    }
}

#[tokio::test]
async fn port_is_written_as_adb_writes_it_also_for_a_twin_that_adb_does_not_list() {
    let [first, _] = both(["TWIN"; 2]);
    let mut farm = Farm::with_serials(["TWIN"; 2]);
    let shown = farm.shows([Phone { devpath: Some(PORTS[0].to_owned()), ..first }]).await;
    assert_eq!(shown, ["1.1.1 1-1.1.1 Ready AdbDevice", "1.1.2 1-1.1.2 Unusable AdbMissing"]);
    farm.answers.adb = View::Pending;
    assert_eq!(rows(&farm.devices()), ["1.1.1 1-1.1.1 Unusable AdbPending", "1.1.2 1-1.1.2 Unusable AdbPending"]);
}

#[tokio::test]
async fn twin_keeps_its_name_and_port_while_the_other_is_away() {
    let (mut farm, [first, second]) = (Farm::with_serials(["TWIN"; 2]), both(["TWIN"; 2]));
    farm.shows([first, second.clone()]).await;
    std::fs::remove_file(farm.machine.path().join("sys/bus/usb/devices").join(PORTS[0])).unwrap();
    let devices = farm.ask([second], Manner::Well).await;
    assert_eq!(rows(&devices), ["1.1.2 usb:1-1.1.2 Ready AdbDevice"]);
    assert!(devices.iter().all(|device| device.name != "phone-0000-00-14-0-1-1-1"));
}

#[tokio::test]
async fn twin_that_stops_answering_does_not_get_the_address_of_the_other() {
    let (mut farm, [wired, _]) = (Farm::of("phones-20"), both(SERIALS));
    let remote = Phone::on_tcp("10.0.0.7:5555", SERIALS[0]);
    farm.shows([wired.clone(), remote.clone()]).await;
    let shown = farm.shows([wired.in_state("offline"), remote]).await;
    assert_eq!([&shown[0], &shown[2]], ["1.1.1 R5CT30ABC1D Unusable AdbOffline", "tcp 10.0.0.7:5555 Ready AdbDevice"]);
}

#[tokio::test]
async fn phone_on_the_network_is_named_after_its_first_answer_and_stays_while_it_is_checked_again() {
    let mut farm = Farm::of("vm-empty");
    let phone = Phone::on_tcp("10.0.0.7:5555", "A1");
    let listed = list::parse(&phone.line(true)).into_iter();
    let pending = View::Listed(listed.map(|one| Transport { check: Some(Check::Pending), ..one }).collect());
    farm.answers.adb = pending.clone();
    assert_eq!(farm.devices(), []);
    assert_eq!(farm.ask([phone], Manner::Well).await[0].name, "phone-a1");
    farm.answers.adb = pending;
    assert_eq!(farm.devices()[0].name, "phone-a1");
}

#[tokio::test]
async fn containers_with_one_kernel_and_a_placeholder_are_separate() {
    let containers = ["10.0.0.7:5555", "10.0.0.8:5555"].map(|address| Phone::on_tcp(address, "unknown"));
    assert_eq!(Farm::of("vm-empty").shows(containers).await.len(), 2);
}

#[tokio::test]
async fn zombies_of_a_phone_are_no_twins() {
    let mut farm = Farm::of("phones-20");
    let (link, away) =
        (farm.machine.path().join("sys/bus/usb/devices").join(PORTS[0]), farm.machine.path().join("away"));
    std::fs::rename(&link, &away).unwrap();
    farm.shows(["1-8", "1-9"].map(|port| Phone::on_usb(SERIALS[0], port))).await;
    std::fs::rename(&away, &link).unwrap();
    assert_eq!(farm.shows(both(SERIALS)).await[0], "1.1.1 R5CT30ABC1D Ready AdbDevice");
}

#[tokio::test]
async fn phone_that_adb_also_lists_at_its_old_port_is_one_and_selected_by_its_new_port() {
    let (mut farm, [first, second]) = (Farm::of("phones-20"), both(SERIALS));
    let stale = Phone::on_usb(SERIALS[0], "1-9").in_state("offline");
    let devices = farm.ask([first.clone(), stale, second.clone()], Manner::Well).await;
    assert_eq!((devices.len(), rows(&devices)[0].as_str()), (20, "1.1.1 usb:1-1.1.1 Ready AdbDevice"));
    assert_eq!(farm.shows([first, second]).await[0], "1.1.1 R5CT30ABC1D Ready AdbDevice");
}

#[tokio::test]
async fn name_with_a_space_is_the_last_resort_and_a_phone_without_one_is_unusable() {
    let spaced = Phone::on_tcp("adb-A1-x (2)._adb-tls-connect._tcp", "A1");
    let shown = Farm::of("vm-empty").shows([spaced.clone()]).await;
    assert_eq!(shown, ["tcp adb-A1-x (2)._adb-tls-connect._tcp Ready AdbDevice"]);
    let shown = Farm::of("vm-empty").shows([spaced, Phone::on_tcp("b.example:5555", "A1")]).await;
    assert_eq!(shown, ["tcp b.example:5555 Ready AdbDevice"]);
    let long = Phone::on_tcp(&format!("{}.example:5555", "a".repeat(60)), "A1");
    assert_eq!(Farm::of("vm-empty").shows([long]).await, ["tcp A1 Unusable AdbAmbiguous"]);
    let without_ports = Farm::with_serials(["TWIN"; 2]).ask(both(["TWIN"; 2]), Manner::Old).await;
    assert!(without_ports.iter().all(|phone| !phone.health.is_usable()), "{without_ports:?}");
}

#[tokio::test]
async fn real_adb_server_selects_each_of_two_phones_with_one_serial_number() {
    let home = tempfile::tempdir().unwrap();
    let adb = RealServer::start(home.path()).await.unwrap();
    let mut phones = Vec::new();
    for model in ["one", "two"] {
        let phone = Phone { boot_id: format!("{model:->36}"), ..Phone::on_tcp("", "TWIN") };
        let adbd = Adbd::start(phone.with("ro.product.model", model)).await.unwrap();
        answer(adb.address(), &[&format!("host:connect:{}", adbd.address())], u64::MAX).await.unwrap();
        phones.push(adbd);
    }
    let mut farm = Farm::of("vm-empty");
    farm.answers.adb = client::ask(adb.address(), LONG).await;
    let devices = farm.devices();
    assert_eq!(devices.len(), 2, "{devices:?}");
    for device in devices {
        let mut command = Command::new("adb");
        command.args(["-P", &adb.address().port().to_string(), "shell", "for p in ro.product.model;"]);
        command.env("HOME", home.path()).env("ANDROID_SERIAL", adb_serial(&device).unwrap());
        let output = tokio::process::Command::from(command).output().await.unwrap();
        let expected = format!("ro.product.model={}\n", device.attributes[attribute::MODEL]);
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
    }
}

#[tokio::test]
async fn intended_finding_of_a_battery_hides_no_other() {
    let mut farm = Farm::of("phones-20");
    let found = farm.ask(both(SERIALS).map(run_down), Manner::Well).await;
    let mut devices = found.clone();
    intended("phone-r5ct30abc1d = ['BatteryHot', 'BatteryWarm']").apply(&mut devices, &farm.answers.adb);
    assert_eq!(rows(&devices), ["1.1.1 R5CT30ABC1D Unusable BatteryEmpty", "1.1.2 R5CT30ABC2E Unusable BatteryHot"]);
    let mut devices = found;
    intended("'*' = ['BatteryHot', 'BatteryWarm', 'BatteryEmpty', 'BatteryLow']")
        .apply(&mut devices, &farm.answers.adb);
    assert_eq!(rows(&devices), ["1.1.1 R5CT30ABC1D Ready AdbDevice", "1.1.2 R5CT30ABC2E Ready AdbDevice"]);
}

#[test]
fn intended_finding_makes_no_other_device_usable_and_is_no_problem() {
    let mut devices = Farm::of("phones-20").devices();
    let declared = intended("'*' = ['FastbootMode']\nphone-typo = ['AdbOff']");
    declared.apply(&mut devices, &View::NotAsked);
    assert!(devices.iter().all(|device| !device.health.is_usable()));
    assert_eq!(devices.iter().filter(|device| needs_attention(device)).count(), 19);
    assert_eq!(declared.strangers(&devices).collect::<Vec<_>>(), ["phone-typo"]);
}

#[test]
fn intended_narrow_link_and_small_bar_leave_a_card_ready() {
    for machine in ["risers", "arc-b580-small-bar"] {
        let machine = hatrack_fixtures::machine(machine).unwrap();
        let root = Root::at(machine.path());
        let mut devices =
            Inventory::compose(&root, inventory::scan(&root), &Answers::default(), &mut Names::default(), None).devices;
        intended("gpu-other = ['PcieLinkNarrow', 'SmallBar']").apply(&mut devices, &View::NotAsked);
        assert!(devices.iter().any(needs_attention));
        intended("'*' = ['PcieLinkNarrow', 'SmallBar']").apply(&mut devices, &View::NotAsked);
        assert!(devices.iter().all(|device| device.health.state == HealthState::Ready), "{devices:?}");
    }
}
