//! What people can do about a request that waits, or a hat that does not work.

use std::path::Path;

use hatrack_api::cluster_node::{Attribute, Device, DeviceClass, attribute, capacity, condition};
use hatrack_api::hat_policy::NAME;
use hatrack_api::health::Reason;
use hatrack_api::rank::STARTS_TOGETHER;
use hatrack_api::share::OVERUSED;
use hatrack_api::{Hat, HatBinding, HatPolicy, batch};
use hatrack_hats::explain::{Lack, Misfit};
use hatrack_hats::placement::{NodeFit, could_fit, needs, never};
use hatrack_hats::requirements::{HAS_TUNNEL, TAKES_RUNS};
use hatrack_hats::throttles::{Held, Rule};
use hatrack_hats::world::NodeView;
use hatrack_hats::{Moment, World, health, umwelts};
use jiff::tz::TimeZone;
use kube::ResourceExt;

use crate::cluster::folder::Folder;
use crate::forecast::is_taken;
use crate::forecast::start::{Start, clock};
use crate::hints::{cluster_option, create_first_hats};
use crate::view::{bindings, wearer};

/// Most bindings that a sentence names.
const MAX_NAMED: usize = 10;

pub struct Advisor<'a> {
    pub world: &'a World,
    pub folder: Option<&'a Path>,
    pub binding: &'a HatBinding,
    pub uid: &'a str,
    /// How each node meets the requirements.
    pub nodes: &'a [NodeFit],
    pub now: Moment,
}

impl Advisor<'_> {
    /// The remedy for a problem on the node.
    pub fn remedy(&self, reason: Reason, message: &str, node: &str) -> String {
        let (name, option) = (self.name(), cluster_option(self.folder));
        match reason {
            Reason::Failed => format!(
                "correct the cause on {node} and restart a unit that has failed, or run `hatrack release {name}{option}`: the hat keeps its place and its devices"
            ),
            Reason::Stopping => {
                format!(
                    "stop the units on {node}; one without `PartOf=hat@{}.target` does not stop with the hat",
                    self.binding.spec.hat
                )
            }
            Reason::Degraded if message.contains(OVERUSED) => format!(
                "run `hatrack devices {node}{option}` to see who is on the card; each program has to stay within HATRACK_SHARE_BYTES by itself"
            ),
            Reason::Degraded if self.continues_with_rest() => {
                format!(
                    "run `hatrack nodes {node} -o wide{option}` to see what is wrong; the hat goes on with its other devices"
                )
            }
            Reason::Degraded => format!(
                "run `hatrack nodes {node} -o wide{option}` to see what is wrong; the operator moves a hat whose device stays unusable"
            ),
            Reason::NodeSilent => format!("bring {node} and its agent back, or wait until the operator moves the hat"),
            _ => "only waiting helps".to_owned(),
        }
    }

    fn continues_with_rest(&self) -> bool {
        let rule = self.world.hat(&self.binding.spec.hat).and_then(|hat| hat.spec.device_loss);

        rule.is_some_and(|rule| rule.continue_with_rest)
    }

    /// The remedy for a rule that holds the request.
    pub fn advice(&self, held: &Held, start: Option<&Start>) -> String {
        let Self { binding, folder, .. } = self;
        let (hat, name, option) = (&binding.spec.hat, self.name(), cluster_option(*folder));
        let same_wearer = |other: &HatBinding| other.spec.wearer.spiffe_id == binding.spec.wearer.spiffe_id;
        match held.rule {
            _ if held.message.contains(" has a reservation, and ") => {
                "wait until the request with the reservation has started, or release it".to_owned()
            }
            _ if held.message.starts_with(STARTS_TOGETHER) => {
                "the job starts when no rule holds any of its ranks; `hatrack bindings` lists their requests".to_owned()
            }
            Rule::Unschedulable if held.message.contains("`sharing: Fair`") => {
                self.edit_policy("set spec.sharing to Fair")
            }
            Rule::MaxBindings if held.message.contains("maxDevicesPerWearer") => {
                format!(
                    "wait until another binding of the wearer for {hat} ends, or increase spec.throttles.maxDevicesPerWearer of the hat"
                )
            }
            Rule::Succession if batch::hold(binding).as_ref() == Some(&held.message) => {
                "only waiting helps, and `hatrack runs` shows the other runs; the controller of runs lets it go"
                    .to_owned()
            }
            Rule::Policy => create_first_hats(*folder),
            Rule::HatExists => format!("create the hat {hat}; run `hatrack hats{option}` to list the existing hats"),
            Rule::Identity if umwelts::held(self.world, binding).as_ref() == Some(held) => {
                format!("an administrator of the namespace adds {hat} to spec.affordances of that Umwelt")
            }
            Rule::Identity | Rule::Succession => {
                format!("run `hatrack release {name}{option}`, then request the hat again")
            }
            Rule::SupervisorCycle => {
                format!("correct spec.supervises; run `hatrack hats {hat}{option}` to see what is wrong")
            }
            Rule::Verdict => format!("a supervisor runs `hatrack verdict {name} restore{option}`"),
            Rule::Quorum => format!("other people who can co-sign run `hatrack cosign {name}{option}`"),
            Rule::Conflict => self.release(|other| same_wearer(other) && bindings::phase(other).is_worn()),
            Rule::MaxBindings => {
                let is_live = |other: &HatBinding| same_wearer(other) && !bindings::phase(other).is_ended();
                match self.others(is_live).as_slice() {
                    [] => self.raise("maxBindingsPerWearer"),
                    _ => self.release(is_live),
                }
            }
            Rule::MaxWearers => {
                let worn = self.others(|other| other.spec.hat == *hat && bindings::phase(other).is_worn());
                format!("a wearer takes the hat off: {}", worn.join(", "))
            }
            Rule::NewHats => self.raise("maxNewHatsPerDay"),
            Rule::Cooldown | Rule::Warmup | Rule::Term => "only waiting helps".to_owned(),
            Rule::Unschedulable | Rule::Exclusive => match start {
                Some(Start::Behind(_, node)) => self.stopping(node),
                _ => self.placement(),
            },
        }
    }

    /// The remedy for a node that has yet to stop an earlier hat.
    fn stopping(&self, node: &str) -> String {
        let option = cluster_option(self.folder);

        format!("if {node} takes long to stop a hat, `hatrack nodes {node} -o wide{option}` shows what it waits for")
    }

    /// The nodes with this misfit that might fit without it.
    fn kept_out_by(&self, misfit: Misfit) -> impl Iterator<Item = &str> {
        let can_start = never(self.world, self.uid, self.now).is_none();
        let kept_out = self.nodes.iter().filter(move |(_, fit)| can_start && fit.as_ref().err() == Some(&misfit));

        kept_out.map(|(node, _)| node.as_str()).filter(|node| could_fit(self.world, self.uid, node, self.now))
    }

    /// A node that is down, and has reported devices that fit. A request that names its node has other remedies too.
    fn absent_node(&self) -> Option<&str> {
        let has_reported = |name: &&str| {
            self.world
                .node(name)
                .and_then(|view| view.node.status.as_ref())
                .is_some_and(|status| status.devices.is_some())
        };

        self.kept_out_by(Misfit::NotReady).find(has_reported).filter(|_| self.binding.spec.node_name.is_none())
    }

    /// The binding as the arguments of a command.
    fn name(&self) -> String {
        let namespace = self.binding.namespace().map(|namespace| format!("-n {namespace} ")).unwrap_or_default();
        format!("{namespace}{}", self.binding.name_any())
    }

    /// The remedy if no node fits. Another node does not help if an expression is wrong.
    fn placement(&self) -> String {
        let (hat, option) = (&self.binding.spec.hat, cluster_option(self.folder));
        let edit = || match self.folder {
            Some(folder) => format!("in `{}`", Folder::at(folder).file_of::<Hat>(None, hat).display()),
            None => format!("with `kubectl edit hat {hat}`"),
        };
        let failing = self.nodes.iter().find_map(|(_, fit)| match fit {
            Err(Misfit::Fails { expression, .. }) => Some(expression),
            _ => None,
        });
        if let Some(flaw) = health::flaw(self.world, hat) {
            format!("correct the hat {}: {flaw}", edit())
        } else if let Some(node) = self.node_without_nvml() {
            format!(
                "the GPUs of {node} report their memory only through NVML: install `libnvidia-ml.so.1` of NVIDIA's driver there, and check that `nvml.mode` is not `off` in agent.toml"
            )
        } else if let Some(advice) = self.turn().filter(|_| failing.is_none()).or_else(|| self.lack()) {
            advice
        } else if self.lacks_tunnel() {
            "give a machine with phones a tunnel: `hatrack.tunnel.enable` on NixOS, else `[tunnel]` in agent.toml"
                .to_owned()
        } else if self.lacks_plugin() {
            "a run needs a member of Kubernetes with `hatrack-dra`: on NixOS `hatrack.k3s.enable` and `hatrack.society.runs.enable`, else `runs = true` in agent.toml"
                .to_owned()
        } else if self.asks_too_much() {
            format!(
                "run `hatrack release {}{option}`, and request no more than `hatrack hats {hat}{option}` shows",
                self.name()
            )
        } else if let Some(expression) = failing {
            format!("correct the expression `{expression}` {}; `has()` checks for a field that can be absent", edit())
        } else if let Some(advice) = self.maintenance().or_else(|| self.too_few()) {
            advice
        } else if let Some(node) = self.kept_out_by(Misfit::Stopping).next() {
            self.stopping(node)
        } else if let Some(node) = self.absent_node() {
            format!("bring {node} and its agent back; `hatrack nodes {node} -o wide{option}` shows its last report")
        } else if let Some(node) = &self.binding.spec.node_name {
            format!(
                "make {node} fit (see `hatrack nodes {node} -o wide{option}`), or run `hatrack release {}{option}` and request the hat for another node",
                self.name()
            )
        } else {
            format!(
                "add a node that fits; run `hatrack hats {hat}{option}` to see the requirements, and `hatrack nodes -o wide{option}` to see the nodes"
            )
        }
    }

    /// The nodes that have a lack.
    fn lacking(&self, lack: Lack) -> impl Iterator<Item = &str> {
        let has_it = move |(_, fit): &&NodeFit| fit.as_ref().err().and_then(Lack::of) == Some(lack);

        self.nodes.iter().filter(has_it).map(|(name, _)| name.as_str())
    }

    /// The advice for a request that only waits for others.
    fn turn(&self) -> Option<String> {
        if !self.nodes.iter().any(|fit| is_taken(self.world, fit)) || never(self.world, self.uid, self.now).is_some() {
            return None;
        }

        let order = if self.world.is_fair() {
            "wearers that hold fewer devices go first"
        } else {
            "the oldest request that fits goes first"
        };
        Some(self.gap().unwrap_or_else(|| format!("another wearer takes a hat off: {order}")))
    }

    /// How the request could use the time before a reservation.
    fn gap(&self) -> Option<String> {
        let reserved =
            self.world.bindings().filter_map(|(_, other)| Some((other, other.status.as_ref()?.reservation.as_ref()?)));
        let in_the_way = reserved.filter(|(_, it)| self.lacking(Lack::Reservation).any(|node| node == it.node_name));
        let (other, reservation) = in_the_way.max_by_key(|(_, reservation)| reservation.starts_by.0)?;

        // A minute is left for typing the command.
        let (node, at) = (&reservation.node_name, reservation.starts_by.0);
        let minutes = Some(at.duration_since(self.now.wall).as_mins() - 1).filter(|minutes| *minutes > 0)?;
        Some(format!(
            "{node} is reserved for {} from {}: a request with `--for {minutes}m` or less can start there now",
            wearer::short(&other.spec.wearer.spiffe_id),
            clock(at, self.now.wall, &TimeZone::system())
        ))
    }

    /// The remedy for what a node with the devices lacks for a run.
    fn lack(&self) -> Option<String> {
        let (hat, option) = (&self.binding.spec.hat, cluster_option(self.folder));
        let first = |lack: Lack| self.lacking(lack).next();

        if let Some(node) = first(Lack::Pods) {
            let conditions = self.world.node(node)?.node.status.as_ref()?.conditions.as_ref()?;
            let of_type = |kind: &str| conditions.iter().find(|found| found.type_ == kind);
            if let Some(found) = of_type(condition::HOST_HEALTHY).filter(|found| found.status == "False") {
                return Some(format!("{node} takes {}", found.message));
            }

            let found = of_type(condition::STARTS_PODS)?;
            Some(format!("{node} takes {}; `kubectl describe node {node}` shows more", found.message))
        } else if let Some(node) = first(Lack::Disk) {
            Some(format!(
                "free the disk of {node}: `hatrack runs --all` lists the runs that it keeps, and `hatrack runs remove` deletes them"
            ))
        } else if first(Lack::Claim).is_some() {
            Some(format!("an administrator creates the PersistentVolumeClaim of {hat} in the namespace society-runs"))
        } else if first(Lack::Dataset).is_some() {
            Some(format!(
                "a data set of {hat} belongs to other machines, or its claim is missing: see status.datasets in `hatrack hats {hat} -o yaml{option}`"
            ))
        } else if first(Lack::Cores).or(first(Lack::Memory)).is_some() {
            Some(format!("ask again with a smaller `--size`; `hatrack hats {hat}{option}` lists the sizes"))
        } else {
            first(Lack::Volume).map(|_| format!("the volume of {hat} belongs to other machines: make one of them fit, or give the hat a volume that all can mount"))
        }
    }

    /// The remedy if a node would do that is cordoned, or whose devices are out of order.
    fn maintenance(&self) -> Option<String> {
        let option = cluster_option(self.folder);
        let advice = |(node, fit): &NodeFit| match fit.as_ref().err()? {
            Misfit::Cordoned => Some(format!("{node} takes hats again after `hatrack node uncordon {node}{option}`")),
            Misfit::Unusable { reason, .. } if reason == "NoShares" => Some(format!(
                "upgrade the agent of {node}, and start its new `hatrack-dra` if it takes runs: older ones know no shares"
            )),
            Misfit::Unusable { reason, .. } if reason == "UnknownMemory" => None,
            Misfit::Unusable { .. } => {
                Some(format!("repair the devices of {node}; `hatrack devices {node}{option}` shows what is wrong"))
            }
            _ => None,
        };

        self.nodes.iter().find_map(advice).filter(|_| never(self.world, self.uid, self.now).is_none())
    }

    /// The remedy if even an idle node has too few devices that work.
    fn too_few(&self) -> Option<String> {
        let shortages = self.nodes.iter().filter_map(|(node, fit)| match fit {
            Err(Misfit::TooFew { class, has, in_use: false, .. }) => Some((*has, node, *class)),
            _ => None,
        });
        let (has, node, class) = shortages.max()?;

        // The message does not say which of several requests for a class is short.
        let requests = &self.world.hat(&self.binding.spec.hat)?.spec.requirements.as_ref()?.devices;
        let [request] = requests.iter().filter(|request| request.class == class).collect::<Vec<_>>()[..] else {
            return None;
        };

        let option = cluster_option(self.folder);
        let fewer = format!(
            "run `hatrack release {}{option}` and ask again with `--devices {}={has}`",
            self.name(),
            request.name
        );
        let is_broken = |device: &Device| device.class == class && !device.health.is_usable();
        Some(if self.world.node(node)?.devices().iter().any(is_broken) {
            format!("repair the unusable {class}s of {node}, which `hatrack devices {node}{option}` shows, or {fewer}")
        } else {
            format!("add {class}s to {node}, or {fewer}")
        })
    }

    /// Whether a node might fit if it had a tunnel.
    fn lacks_tunnel(&self) -> bool {
        let has_phone = |name: &str| {
            self.world
                .node(name)
                .is_some_and(|node| node.devices().iter().any(|device| device.class == DeviceClass::Phone))
        };
        self.nodes
            .iter()
            .any(|(name, fit)| matches!(fit, Err(Misfit::Expression(text)) if text == HAS_TUNNEL) && has_phone(name))
    }

    /// Whether a node with the right class of devices might fit if it took runs.
    fn lacks_plugin(&self) -> bool {
        let hat = self.world.hat(&self.binding.spec.hat);
        let requests =
            hat.and_then(|hat| hat.spec.requirements.as_ref()).map(|needs| &needs.devices[..]).unwrap_or_default();
        let has_devices = |name: &str| {
            let devices = self.world.node(name).map(NodeView::devices).unwrap_or_default();
            requests.iter().all(|request| devices.iter().any(|device| device.class == request.class))
        };
        self.nodes
            .iter()
            .any(|(name, fit)| matches!(fit, Err(Misfit::Expression(text)) if text == TAKES_RUNS) && has_devices(name))
    }

    fn asks_too_much(&self) -> bool {
        let spec = &self.binding.spec;
        let hat = self.world.hat(&spec.hat);
        hat.is_some_and(|hat| needs(&hat.spec, spec).is_err())
    }

    /// A node that fails a selector about the memory of GPUs because it is unknown.
    fn node_without_nvml(&self) -> Option<&str> {
        let needs_memory = |fit: &Result<Vec<String>, Misfit>| match fit {
            Err(
                Misfit::Selector { class: DeviceClass::Gpu, selector: text } | Misfit::Fails { expression: text, .. },
            ) => text.contains("capacity") && text.contains(capacity::MEMORY),
            _ => false,
        };
        let mut names = self.nodes.iter().filter(|(_, fit)| needs_memory(fit)).map(|(name, _)| name.as_str());
        names.find(|name| self.world.node(name).is_some_and(|node| node.devices().iter().any(lacks_nvml)))
    }

    /// Other bindings with their hats.
    fn others(&self, is_wanted: impl Fn(&HatBinding) -> bool) -> Vec<String> {
        let others = self.world.bindings().filter(|(other, binding)| *other != self.uid && is_wanted(binding));
        let mut names: Vec<_> = others.map(|(_, other)| format!("{} ({})", other.name_any(), other.spec.hat)).collect();
        let more = names.split_off(names.len().min(MAX_NAMED)).len();
        names.extend((more > 0).then(|| format!("and {more} more")));
        names
    }

    fn release(&self, is_wanted: impl Fn(&HatBinding) -> bool) -> String {
        let option = cluster_option(self.folder);
        format!("run `hatrack release NAME{option}` for one of: {}", self.others(is_wanted).join(", "))
    }

    fn raise(&self, limit: &str) -> String {
        self.edit_policy(&format!("increase spec.throttles.{limit}"))
    }

    fn edit_policy(&self, change: &str) -> String {
        let place = match self.folder {
            Some(folder) => format!("in `{}`", Folder::at(folder).file_of::<HatPolicy>(None, NAME).display()),
            None => format!("with `kubectl edit hatpolicy {NAME}`"),
        };
        format!("{change} {place}")
    }
}

/// Whether a device is an NVIDIA GPU about which NVML has told nothing, not even its memory.
fn lacks_nvml(device: &Device) -> bool {
    device.class == DeviceClass::Gpu
        && device.attributes.get(attribute::DRIVER) == Some(&Attribute::string("nvidia"))
        && !device.capacity.contains_key(capacity::MEMORY)
}

#[cfg(test)]
mod tests {
    use hatrack_hats::placement::per_node;
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::cluster::snapshot::{self, Snapshot};

    /// The remedy for a request for a GPU, if the machine `a` is stopping a hat and the machine `b` is down. The first arguments are their
    /// devices, and the last is the machine that the request names.
    fn remedy(of_a: &[&Value], of_b: &[&Value], named: Option<&str>) -> String {
        let now = snapshot::now();
        let node = |name: &str, ready: &str, devices: &[&Value], worn: Value| {
            let ready =
                json!({"type": "Ready", "status": ready, "reason": "A", "message": "", "lastTransitionTime": now.wall});
            let status = json!({"conditions": [ready], "devices": devices, "worn": worn});

            from_value(json!({"metadata": {"name": name}, "spec": {"class": "worker"}, "status": status})).unwrap()
        };
        let stopping = json!([{"binding": "gone", "state": "Stopping", "since": now.wall}]);
        let hat = json!({"requirements": {"devices": [{"name": "gpu", "class": "gpu"}]}});
        let metadata = json!({"name": "next", "namespace": "default", "uid": "next"});
        let spec = json!({"hat": "a", "nodeName": named, "wearer": {"spiffeID": "spiffe://x/ada"}});

        let snapshot = Snapshot {
            hats: vec![from_value(json!({"metadata": {"name": "a", "uid": "hat"}, "spec": hat})).unwrap()],
            bindings: vec![from_value(json!({"metadata": metadata, "spec": spec})).unwrap()],
            nodes: vec![node("a", "True", of_a, stopping), node("b", "False", of_b, json!([]))],
            ..Snapshot::default()
        };
        let world = snapshot.world(now);
        let nodes = per_node(&world, "next", now).unwrap();

        Advisor { world: &world, folder: None, binding: &snapshot.bindings[0], uid: "next", nodes: &nodes, now }
            .placement()
    }

    #[test]
    fn a_machine_that_is_stopping_a_hat_or_down_is_named_only_if_it_has_the_device() {
        let gpu = json!({"name": "gpu-0", "class": "gpu", "health": {"state": "Ready", "reason": "A"}});

        assert!(remedy(&[&gpu], &[&gpu], None).starts_with("if a takes long to stop a hat"));
        assert!(remedy(&[], &[&gpu], None).starts_with("bring b and its agent back"));
        assert!(remedy(&[], &[], None).starts_with("add a node that fits"));
    }

    #[test]
    fn a_request_that_names_a_machine_that_is_down_can_also_go_elsewhere() {
        let gpu = json!({"name": "gpu-0", "class": "gpu", "health": {"state": "Ready", "reason": "A"}});
        let remedy = remedy(&[], &[&gpu], Some("b"));

        assert!(remedy.starts_with("make b fit") && remedy.ends_with("request the hat for another node"), "{remedy}");
    }
}
