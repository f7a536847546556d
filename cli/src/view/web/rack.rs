//! The machines, and what is free.

use hatrack_api::cluster_node::{self, DeviceClass, HealthState};
use hatrack_api::{ClusterNode, Hat, HatBinding};
use hatrack_web::Selection;
use hatrack_web::model::{Command, Device, DeviceGroup, Machine, Problem, Rack, State, Supply, Text, Tone};
use kube::ResourceExt;

use super::missing::{self, Missing};
use super::{MACHINES, Pages, is_open, state_of, words_of};
use crate::forecast::start::Start;
use crate::view::inventory::{self, CLASSES, counts_in};
use crate::view::{bindings, device, devices, health, nodes, order, phones, wearer};

/// Most hats that are suggested for a class of devices.
const HATS: usize = 3;

impl Pages<'_> {
    pub fn rack(&self, selection: &Selection) -> Rack {
        let mut found = nodes::worst_first(&self.view.nodes.all);
        found.retain(|node| selection.matches(|| words_of(node, self.now)));
        found.sort_by_cached_key(|node| {
            let is_healthy = nodes::trouble(node).is_empty() && Missing::all(node).next().is_none();
            (!selection.is_exactly(&node.name_any()), is_healthy)
        });

        Rack {
            notes: self.gaps(),
            supplies: CLASSES.into_iter().filter_map(|class| self.supply(class)).collect(),
            machines: selection.page_of(found, MACHINES).map(|node| self.machine(node)),
        }
    }

    fn supply(&self, class: DeviceClass) -> Option<Supply> {
        let mut supply = Supply { noun: "", free: 0, in_use: 0, total: 0, missing: 0, commands: Vec::new() };
        for node in &self.view.nodes.all {
            supply.missing += Missing::of(node, class).map_or(0, |missing| missing.count);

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
        Some(supply).filter(|supply| supply.total + supply.missing > 0)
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
        let problems = inventory::problems(devices::reported(node).unwrap_or_default());
        let problems = problems.into_iter().map(|(health, names)| Problem {
            state: State::new(if health.is_usable() { Tone::Waiting } else { Tone::Bad }, &health.reason),
            devices: inventory::named(&names).into(),
            remedy: health.message.as_str().into(),
        });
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
            problems: Missing::all(node).map(|missing| missing.problem()).chain(problems).collect(),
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

fn groups(node: &ClusterNode) -> Vec<DeviceGroup> {
    let held = Missing::all(node).flat_map(|missing| missing.held);
    let held = held.map(|name| Device {
        name: name.into(),
        port: Text::default(),
        model: Text::default(),
        state: missing::state(node, name),
    });
    let of_missing = DeviceGroup { title: "Held, but missing".into(), devices: held.collect() };

    let all = inventory::sorted(devices::reported(node).unwrap_or_default());
    let of_class = |class| {
        let tiles: Vec<_> = all.iter().filter(|found| counts_in(found, class)).map(|found| tile(node, found)).collect();
        DeviceGroup { title: format!("{} {}", tiles.len(), device::noun(class, tiles.len())).into(), devices: tiles }
    };
    let of_classes = [DeviceClass::Gpu, DeviceClass::Accelerator].map(of_class);

    let phones = phones::of(node);
    let at_controllers =
        phones::by_controller(&phones).map(|(controller, found)| at_controller(node, &controller, &found));

    let groups = [of_missing].into_iter().chain(of_classes).chain(at_controllers);
    groups.filter(|group| !group.devices.is_empty()).collect()
}

/// The phones, and while one is missing also the ports that `hatrack phones` lists as free.
fn at_controller(node: &ClusterNode, controller: &str, found: &[&cluster_node::Device]) -> DeviceGroup {
    let empty = Missing::of(node, DeviceClass::Phone).into_iter().flat_map(|_| phones::free_ports(found));
    let empty = empty.map(|port| Device {
        name: Text::default(),
        port: port.into(),
        model: Text::default(),
        state: State::new(Tone::Off, "No phone"),
    });

    let mut tiles: Vec<_> = found.iter().map(|found| tile(node, found)).chain(empty).collect();
    tiles.sort_by(|a, b| order::natural(&a.port.to_string(), &b.port.to_string()));

    DeviceGroup { title: phones::title(controller, found.len(), 0).into(), devices: tiles }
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
