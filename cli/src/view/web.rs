//! Fills the model of `hatrack web` from the view of `top`.

pub mod log;
mod missing;
mod past;
mod rack;
mod runs;
mod timeline;
mod usage;

use hatrack_api::hat_binding::Phase;
use hatrack_api::{ClusterNode, HatBinding};
use hatrack_web::model::{Command, Freshness, State, Status, Text, Tone};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use kube::ResourceExt;

use self::missing::Missing;
pub use self::past::Past;
use super::cluster_view::{ClusterView, Source};
use super::nodes::{self, Readiness};
use super::runs::quoted;
use super::{age, bindings, device, devices, health};

/// Machines on a page.
const MACHINES: usize = 25;

/// A cluster as one user sees it at one time.
pub struct Pages<'a> {
    pub view: &'a ClusterView,
    /// The SPIFFE id of the user, if it has one.
    pub me: Option<String>,
    pub now: Timestamp,
    pub zone: TimeZone,
}

impl Pages<'_> {
    pub fn status(&self, lacks_operator: bool) -> Status {
        let view = self.view;
        let freshness = match view.source() {
            Source::Awaited if view.nodes.source == Source::Awaited => Freshness::Connecting,
            // One list that is slow does not hide the others. The pages name it.
            Source::Live | Source::Awaited => Freshness::Live,
            Source::Old(at) => Freshness::LastKnown(age::ago(at, self.now)),
            Source::Refused | Source::NotServed => Freshness::NoAccess,
        };

        Status {
            cluster: view.name.as_str().into(),
            is_simulated: view.is_folder && view.nodes.all.iter().any(hatrack_demo::machines::is_simulated),
            freshness,
            lacks_operator,
            problem: view.problem().into(),
        }
    }

    fn is_me(&self, wearer: &str) -> bool {
        self.me.as_deref() == Some(wearer)
    }

    /// The option that selects the cluster goes before `--`.
    fn command(&self, purpose: &'static str, words: &[&str]) -> Command {
        let (options, rest) = words.split_at(words.iter().position(|word| *word == "--").unwrap_or(words.len()));
        let typed = |words: &[&str]| words.iter().map(|word| [" ", &for_shell(word)].concat()).collect::<String>();

        Command { purpose, line: format!("hatrack{}{}{}", typed(options), self.view.option, typed(rest)).into() }
    }

    fn command_for(&self, purpose: &'static str, verb: &str, binding: &HatBinding) -> Command {
        self.command(purpose, &[verb, &binding.name_any(), "-n", &binding.namespace().unwrap_or_default()])
    }

    /// Says which lists are missing from a page.
    fn gaps(&self) -> Vec<Text> {
        let view = self.view;
        let only = view.bindings.only.as_ref();
        let only = only.map(|namespace| format!("You may list only the requests in the namespace {namespace}."));
        let is_empty = view.nodes.source.has_list() && view.nodes.all.is_empty();
        let empty = is_empty.then(|| "The cluster has no machines yet.".to_owned());

        let rules = gap("hats", &view.hats.source).or_else(|| gap("policies", &view.policies.source));
        let rules = rules.map(|gap| format!("{gap} So no start is estimated, and your own hats may not be marked."));

        let notes = [gap("machines", &view.nodes.source), empty, gap("requests", &view.bindings.source), only, rules];
        notes.into_iter().flatten().map(Text::from).collect()
    }

    /// Without the spare requests of runs.
    fn waiting(&self) -> impl Iterator<Item = &HatBinding> {
        self.view.bindings.all.iter().filter(move |it| bindings::phase(it) == Phase::Pending && !bindings::is_spare(it))
    }
}

/// shlex would also quote `gpu=1`.
fn for_shell(word: &str) -> String {
    let is_plain = |part: &str| quoted(part) == part;

    if word.split('=').all(is_plain) { word.to_owned() } else { quoted(word) }
}

/// Why a list is not shown.
fn gap(noun: &str, source: &Source) -> Option<String> {
    match source {
        Source::Live | Source::Old(_) => None,
        Source::Awaited => Some(format!("The {noun} have not been read yet.")),
        Source::Refused => Some(format!("You may not list the {noun}.")),
        Source::NotServed => Some(format!("The cluster has no {noun}.")),
    }
}

/// Whether a machine gets new hats.
fn is_open(node: &ClusterNode) -> bool {
    nodes::status(node) == Readiness::Ready.as_str() && !wears_unassigned(node)
}

fn wears_unassigned(node: &ClusterNode) -> bool {
    health::blocking_stop(node).is_some()
}

fn state_of(node: &ClusterNode) -> State {
    let tone = match Readiness::of(node) {
        _ if is_open(node) => Tone::Good,
        Readiness::Ready | Readiness::Mesh => Tone::Off,
        Readiness::Unknown | Readiness::NotReady => Tone::Bad,
    };

    let stopping = if wears_unassigned(node) { ", still stopping a hat" } else { "" };

    State::new(tone, nodes::status(node).replace(',', ", ") + stopping)
}

/// What a machine is found by.
fn words_of(node: &ClusterNode, now: Timestamp) -> impl Iterator<Item = String> {
    let found = devices::reported(node).unwrap_or_default().iter();
    let of_devices = found.flat_map(|it| {
        [it.name.clone(), rack::state_of_device(node, it).words.to_string(), device::model(it).unwrap_or_default()]
    });

    let of_missing = Missing::all(node).flat_map(Missing::words);

    let of_machine = [node.name_any(), nodes::status(node)].into_iter().chain(nodes::wearers(node, now));
    of_machine.chain(of_devices).chain(of_missing)
}

#[cfg(test)]
mod tests {
    use hatrack_api::HatPolicy;
    use hatrack_web::Selection;
    use jiff::SignedDuration;
    use serde_json::{from_value, json};

    use super::*;
    use crate::clock::now;
    use crate::cluster::watch::Change;

    fn pages(view: &ClusterView) -> Pages<'_> {
        Pages { view, me: None, now: now(), zone: TimeZone::UTC }
    }

    #[test]
    fn a_list_that_is_slow_or_forbidden_is_named_and_hides_no_other() {
        let mut view = ClusterView::default();
        assert_eq!(pages(&view).status(false).freshness, Freshness::Connecting);

        view.apply::<ClusterNode>(Change::All(Vec::new()), now());
        view.apply::<hatrack_api::Hat>(Change::All(Vec::new()), now());
        view.fail::<HatPolicy>(&anyhow::anyhow!("forbidden"), true, now());
        let notes = format!("{:?}", pages(&view).gaps());

        assert_eq!(pages(&view).status(false).freshness, Freshness::Live);
        assert!(
            notes.contains("requests have not been read") && notes.contains("may not list the policies"),
            "{notes}"
        );
    }

    #[test]
    fn an_array_waits_as_one_and_without_its_further_attempts() {
        let attempt = |(index, number): (u32, u32)| {
            let batch = json!({"member": {"name": "a", "id": "0", "index": index}, "attempt": number, "requeue": 2});
            let run = json!({"image": "a", "size": "a", "batch": batch});
            let spec = json!({"hat": "a", "wearer": {"spiffeID": "a"}, "run": run});
            from_value::<HatBinding>(json!({"metadata": {"name": format!("a-{index}.{number}")}, "spec": spec}))
                .unwrap()
        };
        let mut view = ClusterView::default();
        view.apply(Change::All([(10, 0), (2, 0), (2, 1), (2, 2)].map(attempt).into()), now());

        let timeline = pages(&view).timeline(&Past::default(), &Selection::default(), SignedDuration::ZERO);
        let [card] = timeline.queue.items.try_into().unwrap();
        assert_eq!([card.name, card.details], ["a-2.0".into(), Text::from("and 1 more of its runs")]);
    }

    #[test]
    fn a_device_is_free_only_if_its_machine_would_give_it_out() {
        let node = |name: &str, hats: serde_json::Value, worn: serde_json::Value| {
            let ready =
                json!({"type": "Ready", "status": "True", "reason": "A", "message": "", "lastTransitionTime": now()});
            let gpu = json!({"name": "gpu-0", "class": "gpu", "capacity": {"memory": {"value": "24Gi"}},
                "health": {"state": "Ready", "reason": "A"}});
            let status = json!({"conditions": [ready], "devices": [gpu], "hats": hats, "worn": worn});
            from_value(json!({"metadata": {"name": name}, "spec": {"class": "gpu-worker"}, "status": status})).unwrap()
        };
        let hat = |phase: &str, share: serde_json::Value| json!([{"binding": "b", "name": "a", "wearer": "ada", "phase": phase, "devices": ["gpu-0"], "share": share}]);
        let nodes: Vec<ClusterNode> = vec![
            node("a", json!([]), json!([])),
            node("b", json!([]), json!([{"binding": "gone", "state": "Running", "since": now()}])),
            node("c", hat("Released", json!(null)), json!([])),
            node("d", hat("Active", json!({"bytes": 8_i64 << 30, "thousandths": 333})), json!([])),
        ];
        let mut view = ClusterView::default();
        view.apply(Change::All(nodes), now());

        let rack = pages(&view).rack(&Selection::default());
        let states = rack.machines.items.iter().map(|it| it.groups[0].devices[0].state.words.to_string());
        let expected = ["Unavailable", "Free", "a: ada; being stopped", "a: ada 8Gi; 16Gi left for shares"];
        assert_eq!(states.collect::<Vec<_>>(), expected);
        assert_eq!((rack.supplies[0].free, rack.supplies[0].in_use), (1, 2));
    }
}
