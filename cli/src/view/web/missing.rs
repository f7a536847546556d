//! The devices that a machine should have, and does not report.

use std::collections::BTreeSet;

use hatrack_api::ClusterNode;
use hatrack_api::cluster_node::{ClusterNodeStatus, Device, DeviceClass, condition};
use hatrack_web::model::{Problem, State, Tone};

use crate::view::inventory::{CLASSES, counts_in};
use crate::view::{device, devices, nodes};

/// The missing devices of one class on one machine.
pub struct Missing<'a> {
    class: DeviceClass,
    /// Those that a hat holds. The names of the others are not known.
    pub held: BTreeSet<&'a str>,
    pub count: usize,
}

impl<'a> Missing<'a> {
    pub fn all(node: &'a ClusterNode) -> impl Iterator<Item = Self> {
        CLASSES.into_iter().filter_map(|class| Self::of(node, class))
    }

    /// `None` also if the machine says that it could not tell.
    pub fn of(node: &'a ClusterNode, class: DeviceClass) -> Option<Self> {
        let reported = devices::reported(node).filter(|reported| is_complete(node, reported))?;

        // The agent begins each name with the class of the device.
        let prefix = format!("{class}-");
        let is_missing = |name: &&str| name.starts_with(&prefix) && reported.iter().all(|found| found.name != *name);
        let hats = node.status.iter().flat_map(|status| status.hats.iter().flatten());
        let held: BTreeSet<&str> = hats.flat_map(|hat| &hat.devices).map(String::as_str).filter(is_missing).collect();

        let present = reported.iter().filter(|found| counts_in(found, class)).count();
        let count = expected(node, class).unwrap_or_default().saturating_sub(present).max(held.len());

        (count > 0).then_some(Self { class, held, count })
    }

    /// What the machine is found by. The link at the top of the page looks for `missing` and the noun.
    pub fn words(self) -> impl Iterator<Item = String> {
        let of_class = format!("missing {}", device::noun(self.class, 0));

        self.held.into_iter().map(str::to_owned).chain([of_class])
    }

    pub fn problem(&self) -> Problem {
        let remedy = match self.class {
            DeviceClass::Phone => {
                "Check the cables and hubs, or the network for a phone that is not on USB. The machine does not report \
                 where a phone was: it may have been at a port marked \"No phone\", at the end of a hub, or on a hub \
                 that is unplugged."
            }
            DeviceClass::Gpu => "Check the slots and the power of the cards. With MIG, check how they are partitioned.",
            DeviceClass::Accelerator => "Check the connections and the power of the accelerators.",
        };

        // The condition of a machine with an unhealthy device leaves out what it could not read.
        let unread = "On the machine, `hatrack discover` also says if something cannot be read.";

        Problem {
            state: State::new(Tone::Bad, "Missing"),
            devices: format!("{} {}", self.count, device::noun(self.class, self.count)).into(),
            remedy: format!("{remedy} {unread}").into(),
        }
    }
}

/// The state of a device that is held and missing.
pub fn state(node: &ClusterNode, name: &str) -> State {
    let stopping = if devices::is_being_stopped(node, name) { "; being stopped" } else { "" };

    State::new(Tone::Bad, format!("{}{stopping}; missing", devices::user(node, name).unwrap_or_default()))
}

/// A list of the greatest length may have been cut.
fn is_complete(node: &ClusterNode, reported: &[Device]) -> bool {
    let is_unknown = |kind| nodes::find(node, kind).is_some_and(|found| found.status == "Unknown");

    reported.len() < ClusterNodeStatus::MAX_DEVICES
        && !is_unknown(condition::DEVICES_HEALTHY)
        && !is_unknown(condition::AS_EXPECTED)
}

fn expected(node: &ClusterNode, class: DeviceClass) -> Option<usize> {
    let expects = node.spec.expects.as_ref()?;
    let number = match class {
        DeviceClass::Gpu => expects.gpus,
        DeviceClass::Phone => expects.phones,
        DeviceClass::Accelerator => expects.accelerators,
    };

    usize::try_from(number?).ok()
}

#[cfg(test)]
mod tests {
    use hatrack_api::cluster_node::attribute::USB_PATH;
    use hatrack_web::Selection;
    use hatrack_web::model::Rack;
    use jiff::tz::TimeZone;
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::clock::now;
    use crate::cluster::watch::Change;
    use crate::view::cluster_view::ClusterView;
    use crate::view::web::{Pages, words_of};

    const FIRST: &str = "1.1|phone-1|Unavailable";
    const GAP: &str = "1.2||No phone";
    const THIRD: &str = "1.3|phone-3|Unavailable";

    fn phone(port: usize) -> Value {
        let attributes = json!({USB_PATH: {"string": format!("c/1.{port}")}});
        let health = json!({"state": "Ready", "reason": "A"});

        json!({"name": format!("phone-{port}"), "class": "phone", "attributes": attributes, "health": health})
    }

    /// A machine with phones at the first and the third port of a hub.
    fn machine(expected: u32, held: &[&str]) -> Value {
        let spec = json!({"class": "phone-orchestrator", "expects": {"phones": expected}});
        let hat = json!({"binding": "b", "name": "tester", "wearer": "ada", "phase": "Active", "devices": held});

        json!({"metadata": {"name": "a"}, "spec": spec, "status": {"devices": [phone(1), phone(3)], "hats": [hat]}})
    }

    fn rack(node: &Value) -> Rack {
        rack_of(json!([node]))
    }

    fn rack_of(nodes: Value) -> Rack {
        let mut view = ClusterView::default();
        view.apply(Change::All(from_value::<Vec<ClusterNode>>(nodes).unwrap()), now());

        Pages { view: &view, me: None, now: now(), zone: TimeZone::UTC }.rack(&Selection::default())
    }

    fn tiles(node: &Value) -> Vec<String> {
        let groups = rack(node).machines.items.remove(0).groups;
        let tiles = groups.iter().flat_map(|group| &group.devices);

        tiles.map(|it| format!("{}|{}|{}", it.port, it.name, it.state.words)).collect()
    }

    fn is_found_as_missing(node: &Value) -> bool {
        words_of(&from_value(node.clone()).unwrap(), now()).any(|word| word == "missing phones")
    }

    #[test]
    fn a_missing_device_is_shown_with_its_holder_and_only_a_phone_marks_the_empty_ports() {
        assert_eq!(tiles(&machine(2, &[])), [FIRST, THIRD]);
        assert_eq!(tiles(&machine(3, &[])), [FIRST, GAP, THIRD]);
        assert_eq!(tiles(&machine(0, &["phone-2"])), ["|phone-2|tester: ada; missing", FIRST, GAP, THIRD]);
        assert_eq!(tiles(&machine(2, &["gpu-0"])), ["|gpu-0|tester: ada; missing", FIRST, THIRD]);

        let mut ended = machine(0, &["phone-2"]);
        ended["status"]["hats"][0]["phase"] = json!("Revoked");
        assert_eq!(tiles(&ended)[0], "|phone-2|tester: ada; being stopped; missing");
    }

    #[test]
    fn missing_phones_are_counted_once_and_found_also_if_none_is_left() {
        let mut node = machine(5, &["phone-1", "phone-2"]);
        assert_eq!(rack(&node).supplies[0].missing, 3);

        node["status"]["devices"] = json!([]);
        let Rack { supplies, machines, .. } = rack(&node);
        assert_eq!((supplies[0].total, supplies[0].missing), (0, 5));
        assert_eq!(machines.items[0].problems[0].devices.to_string(), "5 phones");

        assert!(is_found_as_missing(&machine(3, &[])));
        assert!(!is_found_as_missing(&machine(2, &["phone-1"])));
        assert!(!is_found_as_missing(&machine(2, &["gpu-0"])));
    }

    #[test]
    fn a_machine_with_a_missing_device_comes_before_a_healthy_one() {
        let mut lacking = machine(0, &["phone-2"]);
        lacking["metadata"]["name"] = json!("z");

        let machines = rack_of(json!([machine(0, &[]), lacking])).machines.items;
        assert_eq!(machines[0].name.to_string(), "z");
    }

    #[test]
    fn nothing_is_missing_if_the_machine_could_not_tell() {
        let unknown = |kind: &str| json!([{"type": kind, "status": "Unknown", "reason": "NotObserved", "message": "", "lastTransitionTime": now()}]);
        let node = machine(1000, &["phone-999"]);
        assert!(is_found_as_missing(&node));

        for (field, value) in [
            ("devices", Value::Null),
            ("devices", (0..ClusterNodeStatus::MAX_DEVICES).map(phone).collect()),
            ("conditions", unknown(condition::DEVICES_HEALTHY)),
            ("conditions", unknown(condition::AS_EXPECTED)),
        ] {
            let mut node = node.clone();
            node["status"][field] = value;
            assert!(!is_found_as_missing(&node), "{field}");
        }
    }
}
