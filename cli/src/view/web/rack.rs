//! The machines, and what is free.

use std::collections::BTreeSet;

use hatrack_api::cluster_node::{self, DeviceClass, HealthState};
use hatrack_api::{ClusterNode, Hat, HatBinding};
use hatrack_web::Selection;
use hatrack_web::model::{Command, Device, DeviceGroup, Machine, Problem, Rack, State, Supply, Text, Tone};
use kube::ResourceExt;

use super::{MACHINES, Pages, is_open, state_of, words_of};
use crate::forecast::start::Start;
use crate::view::inventory::{self, CLASSES, counts_in};
use crate::view::{bindings, device, devices, health, nodes, order, phones, wearer};

/// Most hats that are suggested for a class of devices.
const HATS: usize = 3;

const REMEDY_FOR_MISSING: &str = "The machine no longer reports this hardware. Check its cable and its power.";

impl Pages<'_> {
    pub fn rack(&self, selection: &Selection) -> Rack {
        let mut found = nodes::worst_first(&self.view.nodes.all);
        found.retain(|node| selection.matches(|| words_of(node, self.now)));
        found.sort_by_key(|node| !selection.is_exactly(&node.name_any()));

        Rack {
            notes: self.gaps(),
            supplies: CLASSES.into_iter().filter_map(|class| self.supply(class)).collect(),
            machines: selection.page_of(found, MACHINES).map(|node| self.machine(node)),
        }
    }

    fn supply(&self, class: DeviceClass) -> Option<Supply> {
        let mut supply = Supply { noun: "", free: 0, in_use: 0, total: 0, commands: Vec::new() };
        for node in &self.view.nodes.all {
            let is_open = is_open(node);
            for found in devices::reported(node).unwrap_or_default().iter().filter(|found| counts_in(found, class)) {
                let is_held = devices::holders(node, &found.name).next().is_some();
                supply.total += 1;
                supply.in_use += usize::from(is_held);
                supply.free += usize::from(!is_held && is_open && found.health.is_usable());
            }
        }

        supply.noun = device::noun(class, supply.total);
        supply.commands = self.view.hats.all.iter().filter_map(|hat| self.request_for(hat, class)).take(HATS).collect();
        Some(supply).filter(|supply| supply.total > 0)
    }

    /// How to ask for one device of a class, if the hat gives them.
    fn request_for(&self, hat: &Hat, class: DeviceClass) -> Option<Command> {
        let request = hat.spec.requirements.as_ref()?.devices.iter().find(|request| request.class == class)?;
        let name = hat.name_any();
        let one = format!("{}=1", request.name);

        Some(match class {
            DeviceClass::Phone if hat.spec.tunnel == Some(true) && !self.view.is_folder => {
                self.command("Ask for one", &["wear", &name, "--devices", &one, "--", "adb", "devices"])
            }
            _ if hat.spec.run.is_some() && !self.view.is_folder => self
                .command("Open a shell with one", &["run", &name, "--devices", &one, "--no-files", "-it", "--", "sh"]),
            _ => self.command("Ask for one", &["wear", &name, "--devices", &one]),
        })
    }

    fn machine(&self, node: &ClusterNode) -> Machine {
        let name = node.name_any();
        let trouble = nodes::trouble(node);
        let reservations = self.waiting().filter_map(|binding| self.reservation(binding, &name));

        let mut commands = Vec::new();
        // `doctor` does not look at hats, whose reports name their causes.
        if trouble != health::reported(node).join("; ") && !self.view.is_folder {
            commands.push(self.command("Find the cause", &["doctor", &name]));
        }
        if node.spec.unschedulable == Some(true) {
            commands.push(self.command("Give it hats again", &["node", "uncordon", &name]));
        }
        let own = self.view.bindings.all.iter().filter(|binding| self.is_worn_by_me(binding, &name));
        commands.extend(own.map(|binding| self.command_for("Take off your hat", "release", binding)));

        Machine {
            class: node.spec.class.as_str(),
            state: state_of(node),
            trouble: trouble.into(),
            groups: groups(node),
            problems: problems(node),
            hats: nodes::wearers(node, self.now).into_iter().chain(reservations).map(Text::from).collect(),
            commands,
            name: name.into(),
        }
    }

    fn is_worn_by_me(&self, binding: &HatBinding, node: &str) -> bool {
        self.is_me(&binding.spec.wearer.spiffe_id)
            && bindings::phase(binding).is_worn()
            && binding.status.as_ref().is_some_and(|status| status.node_name.as_deref() == Some(node))
    }

    /// It explains why a free device may stay idle.
    fn reservation(&self, binding: &HatBinding, node: &str) -> Option<String> {
        let start =
            Start::promised(binding, self.now).filter(|start| matches!(start, Start::By(_, on) if on == node))?;

        Some(format!(
            "{}: reserved for {}, who starts {}. Until then, its free devices go only to requests that do not delay that.",
            binding.spec.hat,
            wearer::short(&binding.spec.wearer.spiffe_id),
            start.short(self.now, &self.zone),
        ))
    }
}

/// The devices that hats hold, and that are not in the machine's report.
pub fn missing(node: &ClusterNode) -> Vec<&str> {
    let Some(reported) = devices::reported(node) else { return Vec::new() };

    let hats = node.status.iter().flat_map(|status| status.hats.iter().flatten());
    let held: BTreeSet<&str> = hats.flat_map(|hat| &hat.devices).map(String::as_str).collect();

    held.into_iter().filter(|name| reported.iter().all(|found| found.name != *name)).collect()
}

fn problems(node: &ClusterNode) -> Vec<Problem> {
    let problem = |tone, reason: &str, names: &[&str], remedy: &str| Problem {
        state: State::new(tone, reason),
        devices: inventory::named(names).into(),
        remedy: remedy.into(),
    };

    let missing = missing(node);
    let of_missing = (!missing.is_empty()).then(|| problem(Tone::Bad, "Missing", &missing, REMEDY_FOR_MISSING));

    let of_reported = inventory::problems(devices::reported(node).unwrap_or_default());
    let of_reported = of_reported.into_iter().map(|(health, names)| {
        problem(if health.is_usable() { Tone::Waiting } else { Tone::Bad }, &health.reason, &names, &health.message)
    });

    of_missing.into_iter().chain(of_reported).collect()
}

fn groups(node: &ClusterNode) -> Vec<DeviceGroup> {
    let missing = missing(node);
    let held = |name: &&str| Device {
        name: name.into(),
        port: Text::default(),
        model: Text::default(),
        state: state_of_missing(node, name),
    };
    let of_missing = DeviceGroup { title: "Held, but missing".into(), devices: missing.iter().map(held).collect() };

    let all = inventory::sorted(devices::reported(node).unwrap_or_default());
    let of_class = |class| {
        let found = all.iter().filter(|found| counts_in(found, class));
        let tiles: Vec<_> = found.map(|found| tile(node, found)).collect();
        DeviceGroup { title: format!("{} {}", tiles.len(), device::noun(class, tiles.len())).into(), devices: tiles }
    };
    let of_classes = [DeviceClass::Gpu, DeviceClass::Accelerator].map(of_class);

    let phones = phones::of(node);
    let lacks_some = !missing.is_empty() || phones::missing(node, &phones) > 0;
    let at_controllers =
        phones::by_controller(&phones).map(|(controller, found)| at_controller(node, &controller, &found, lacks_some));

    let groups = [of_missing].into_iter().chain(of_classes).chain(at_controllers);
    groups.filter(|group| !group.devices.is_empty()).collect()
}

/// A machine does not report where a phone was, so the ports between the others show where to look for it.
fn at_controller(
    node: &ClusterNode,
    controller: &str,
    found: &[&cluster_node::Device],
    lacks_some: bool,
) -> DeviceGroup {
    let free = if lacks_some { phones::free_ports(found) } else { BTreeSet::new() };
    let of_port = |port: &String| Device {
        name: Text::default(),
        port: port.into(),
        model: Text::default(),
        state: State::new(Tone::Off, "No phone"),
    };

    let mut tiles: Vec<_> = found.iter().map(|found| tile(node, found)).chain(free.iter().map(of_port)).collect();
    tiles.sort_by(|a, b| order::natural(&a.port.to_string(), &b.port.to_string()));

    DeviceGroup { title: phones::title(controller, found.len(), free.len()).into(), devices: tiles }
}

pub fn state_of_missing(node: &ClusterNode, name: &str) -> State {
    State::new(Tone::Bad, format!("{}; missing", devices::user(node, name).unwrap_or_default()))
}

fn tile(node: &ClusterNode, found: &cluster_node::Device) -> Device {
    let model = device::model(found).into_iter().chain(device::memory(found));

    Device {
        name: found.name.as_str().into(),
        port: if found.class == DeviceClass::Phone { phones::port(found).into() } else { Text::default() },
        model: model.collect::<Vec<_>>().join(", ").into(),
        state: state_of_device(node, found),
    }
}

pub fn state_of_device(node: &ClusterNode, found: &cluster_node::Device) -> State {
    let health = &found.health;
    let fault = (health.state != HealthState::Ready).then(|| format!("{}: {}", health.state, health.reason));
    let holders = devices::holders(node, &found.name);
    let is_stopping = devices::is_being_stopped(node, &found.name);

    let shared: Option<u128> = holders.map(|hat| Some(u128::from(hat.share?.bytes.unsigned_abs()))).sum();
    let room =
        shared.filter(|shared| *shared > 0).zip(found.memory()).map(|(shared, all)| all.saturating_sub(shared) >> 30);
    let room = room.filter(|room| *room > 0).map(|gibibytes| format!("{gibibytes}Gi left for shares"));

    let (tone, words) = match devices::user(node, &found.name) {
        holder if !health.is_usable() => (Tone::Bad, holder),
        Some(holder) if is_stopping => (Tone::Waiting, Some(format!("{holder}; being stopped"))),
        Some(holder) => (Tone::Busy, Some(holder)),
        None if is_open(node) => (Tone::Good, Some("Free".to_owned())),
        None => (Tone::Off, Some("Unavailable".to_owned())),
    };
    State::new(tone, words.into_iter().chain(room).chain(fault).collect::<Vec<_>>().join("; "))
}
