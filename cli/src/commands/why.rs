//! `hatrack why`: explains why a request waits, and what would change that.

use std::path::Path;

use hatrack_api::hat_binding::{Cosignature, Phase, condition};
use hatrack_api::hat_policy::NAME;
use hatrack_api::{HatBinding, HatPolicy, HatSwap};
use hatrack_hats::throttles::{Held, Rule};
use hatrack_hats::{Moment, World, obstacles, placement, umwelts};
use hatrack_service::untrusted::clean;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use serde::Serialize;
use serde_json::Value;

use crate::args::{Format, Why};
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::folder::Folder;
use crate::cluster::kind::Kind;
use crate::cluster::snapshot::{self, Snapshot};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::forecast::{Horizon, forecast};
use crate::hints::{cluster_option, create_first_hats};
use crate::output::style::{self, paint};
use crate::output::{Printer, lines};
use crate::view::inventory::indented;
use crate::view::table::{Cell, Column, Table};
use crate::view::{age, bindings, order, wearer};

const SCHEMA: &str = "hatrack.why/v1";

/// How far the forecast looks ahead.
const FORECAST_HOURS: i64 = 24;

/// Maximum number of transitions in the forecast. Hats with terms of a few seconds would otherwise make it endless.
const MAX_TRANSITIONS: usize = 500;

pub async fn run(options: &Why, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let namespace = options.binding.namespace.as_deref().unwrap_or_else(|| cluster.namespace()).to_owned();
    let snapshot = cluster.snapshot_with_umwelts().await?;
    let name = &options.binding.name;
    let is_selected = |binding: &&HatBinding| {
        binding.name_any() == *name && (options.all_namespaces || binding.namespace().as_deref() == Some(&namespace))
    };
    let found: Vec<&HatBinding> = snapshot.bindings.iter().filter(is_selected).collect();
    let binding = match found.as_slice() {
        [binding] => binding,
        [] if options.all_namespaces => return Err(cluster.not_found::<HatBinding>(name).into()),
        [] => return Err(cluster.not_found::<HatBinding>(format!("{namespace}/{name}")).into()),
        several => return Err(ambiguous(several).into()),
    };
    let answer = Answer::of(&snapshot, cluster.folder(), binding, snapshot::now());
    let output = options.output.output;
    if !printer.structured(output, &answer)? {
        let text = match output {
            Format::Name => lines([binding.name_any()]),
            _ => answer.text(binding, printer.width.filter(|_| output != Format::Wide)),
        };
        printer.data(&text)?;
    }
    Ok(if answer.worn { Exit::Success } else { Exit::No })
}

/// The answer for a binding, as in the JSON output.
pub async fn answer(cluster: &Cluster, namespace: &str, name: &str) -> anyhow::Result<Value> {
    let snapshot = cluster.snapshot_with_umwelts().await?;
    let is_selected =
        |binding: &&HatBinding| binding.name_any() == name && binding.namespace().as_deref() == Some(namespace);
    let binding = snapshot.bindings.iter().find(is_selected);
    let binding = binding.ok_or_else(|| cluster.not_found::<HatBinding>(format!("{namespace}/{name}")))?;
    Ok(serde_json::to_value(Answer::of(&snapshot, cluster.folder(), binding, snapshot::now()))?)
}

fn ambiguous(bindings: &[&HatBinding]) -> CommandError {
    let keys: Vec<_> = bindings.iter().map(|binding| binding.key()).collect();
    let message = format!("{} bindings have this name: {}", keys.len(), keys.join(", "));
    CommandError::failed(message).with_hint("use `-n NAMESPACE` to select one")
}

/// The output for programs. The text is made from it as well.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    schema: &'static str,
    binding: String,
    namespace: String,
    hat: String,
    wearer: String,
    phase: Phase,
    worn: bool,
    /// The first obstacle.
    #[serde(skip_serializing_if = "Option::is_none")]
    held: Option<Obstacle>,
    /// All obstacles, starting with those that nobody can remove.
    obstacles: Vec<Obstacle>,
    /// Time of the request by the requester's clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    requested_at: Option<String>,
    cosigned_by: Vec<Cosignature>,
    conditions: Vec<Condition>,
    nodes: Vec<NodeAnswer>,
    changes: Vec<String>,
}

#[derive(Clone, Serialize)]
struct Obstacle {
    rule: &'static str,
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<String>,
}

impl Obstacle {
    fn of(held: Held) -> Self {
        Self { rule: held.rule.as_str(), message: held.message, until: held.until.map(|until| until.to_string()) }
    }
}

/// Whether a node meets the requirements.
#[derive(Serialize)]
struct NodeAnswer {
    node: String,
    fits: bool,
    says: String,
}

impl Answer {
    fn of(snapshot: &Snapshot, folder: Option<&Path>, binding: &HatBinding, now: Moment) -> Self {
        let world = snapshot.world(now);
        let uid = binding.uid().unwrap_or_else(|| binding.key());
        let phase = bindings::phase(binding);
        let held = obstacles(&world, &uid, now);
        let waits = phase == Phase::Pending;
        let per_node = if waits { placement::per_node(&world, &uid, now) } else { None };
        let answer = |(node, result): placement::NodeFit| match result {
            Ok(devices) if devices.is_empty() => NodeAnswer { node, fits: true, says: "fits".to_owned() },
            Ok(devices) => NodeAnswer { node, fits: true, says: format!("fits, with {}", devices.join(", ")) },
            Err(misfit) => NodeAnswer { node, fits: false, says: misfit.to_string() },
        };
        let mut nodes: Vec<NodeAnswer> = per_node.into_iter().flatten().map(answer).collect();
        nodes.sort_by(|a, b| b.fits.cmp(&a.fits).then_with(|| order::natural(&a.node, &b.node)));
        let advisor = Advisor { world: &world, folder, binding, uid: &uid };
        let mut changes: Vec<String> = held.iter().map(|held| advisor.advice(held)).collect();
        if waits && held.is_empty() && is_rejected(binding) {
            changes.push("see the operator's log: the API server may have rejected a write".to_owned());
        } else if waits {
            changes.push(effect_of_waiting(snapshot, &uid, now));
        }
        if waits && snapshot.lacks_umwelts {
            changes.push(snapshot::WITHOUT_UMWELTS.to_owned());
        }
        let obstacles: Vec<Obstacle> = held.into_iter().map(Obstacle::of).collect();
        Self {
            schema: SCHEMA,
            binding: binding.name_any(),
            namespace: binding.namespace().unwrap_or_default(),
            hat: binding.spec.hat.clone(),
            wearer: binding.spec.wearer.spiffe_id.clone(),
            phase,
            worn: phase.is_worn(),
            held: obstacles.first().cloned(),
            obstacles,
            requested_at: binding.spec.requested_at.as_ref().map(|at| at.0.to_string()),
            cosigned_by: binding.spec.cosigned_by.clone(),
            conditions: binding.status.as_ref().map(|status| status.conditions.clone()).unwrap_or_default(),
            nodes,
            changes,
        }
    }

    fn text(&self, binding: &HatBinding, width: Option<usize>) -> String {
        let mut sections = vec![self.heading(binding, width)];
        let section = |title: &str, texts: &[String]| {
            let lines: String = texts.iter().map(|text| indented(text, 2, width)).collect();
            format!("{}\n{lines}", paint(style::HEADING, title))
        };
        let cosigners = bindings::cosigners(binding, clock::now());
        if !cosigners.is_empty() {
            sections.push(section("Co-signed by", &cosigners));
        }
        let mut conditions = Table::new(["CONDITION", "STATUS", "SINCE", "REASON"].map(Column::text));
        for condition in &self.conditions {
            let style = if condition.status == "True" { style::SUCCESS } else { style::WARNING };
            let since = age::between(condition.last_transition_time.0, clock::now());
            conditions.row([
                Cell::plain(&condition.type_),
                Cell::new(&condition.status, style),
                Cell::plain(since),
                Cell::plain(&condition.reason),
            ]);
        }
        if !self.conditions.is_empty() {
            sections.push(conditions.render(width, true, 2));
        }
        if !self.nodes.is_empty() {
            let mut nodes = Table::new([Column::text("NODE"), Column::text("RESULT").cut_to(24)]);
            for answer in &self.nodes {
                let style = if answer.fits { style::SUCCESS } else { style::PLAIN };
                nodes.row([Cell::plain(&answer.node), Cell::new(&answer.says, style)]);
            }
            sections.push(nodes.render(width, true, 2));
        }
        if !self.changes.is_empty() {
            sections.push(section("What would change this", &self.changes));
        }
        sections.join("\n")
    }

    /// `repair-x7k2p  Pending: farm/ci requests repair`, and the reasons.
    fn heading(&self, binding: &HatBinding, width: Option<usize>) -> String {
        let name = paint(style::HEADING, &self.binding);
        let phase = paint(bindings::style_of(self.phase), self.phase.as_str());
        let now = clock::now();
        let state = clean(&self.state(binding, now));
        let obstacles: String = self.obstacles.iter().map(|held| indented(&held.message, 2, width)).collect();
        let why = match &self.held {
            Some(_) => return format!("{name}  {phase}: {state}\n{obstacles}"),
            None if self.phase == Phase::Pending && is_rejected(binding) => {
                format!(
                    "no rule holds the request now; the reason of the last decision was: {}",
                    bindings::why(binding, now)
                )
            }
            None if self.phase == Phase::Pending => {
                "no rule holds the request: it proceeds with the next decision".to_owned()
            }
            None => bindings::why(binding, now),
        };
        let why = if why.is_empty() { why } else { indented(&why, 2, width) };
        format!("{name}  {phase}: {state}\n{why}")
    }

    fn state(&self, binding: &HatBinding, now: Timestamp) -> String {
        let (who, hat) = (wearer::short(&self.wearer), &self.hat);
        let status = binding.status.clone().unwrap_or_default();
        match self.phase {
            Phase::Pending => match binding.spec.requested_at.as_ref().map(|at| at.0.min(now)) {
                Some(at) => format!("{who} requested {hat} {} ago", age::between(at, now)),
                None => format!("{who} requests {hat}"),
            },
            phase if phase.is_worn() => {
                let node = status.node_name.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
                let left = status.expires_at.as_ref().map(|end| age::between(now, end.0.max(now)));
                let left = left.map_or_else(|| "without a time limit".to_owned(), |left| format!("for another {left}"));
                format!("{who} wears {hat}{node}, {left}")
            }
            _ => format!("{who} wore {hat}"),
        }
    }
}

/// Whether the last decision was not to admit the request. The operator knows reasons that are not visible here.
fn is_rejected(binding: &HatBinding) -> bool {
    bindings::find(binding, condition::ADMITTED).is_some_and(|admitted| admitted.status == "False")
}

/// Says what people can do about a rule that holds the request.
struct Advisor<'a> {
    world: &'a World,
    folder: Option<&'a Path>,
    binding: &'a HatBinding,
    uid: &'a str,
}

impl Advisor<'_> {
    fn advice(&self, held: &Held) -> String {
        let Self { binding, folder, .. } = self;
        let (hat, option) = (&binding.spec.hat, cluster_option(*folder));
        let namespace = binding.namespace().map(|namespace| format!("-n {namespace} ")).unwrap_or_default();
        let name = format!("{namespace}{}", binding.name_any());
        let same_wearer = |other: &HatBinding| other.spec.wearer.spiffe_id == binding.spec.wearer.spiffe_id;
        match held.rule {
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
            Rule::Unschedulable | Rule::Exclusive => format!(
                "add a node that fits; run `hatrack hats {hat}{option}` to see the requirements, and `hatrack nodes -o wide{option}` to see the nodes"
            ),
        }
    }

    /// Other bindings with their hats.
    fn others(&self, is_wanted: impl Fn(&HatBinding) -> bool) -> Vec<String> {
        let others = self.world.bindings().filter(|(other, binding)| *other != self.uid && is_wanted(binding));
        others.map(|(_, other)| format!("{} ({})", other.name_any(), other.spec.hat)).collect()
    }

    fn release(&self, is_wanted: impl Fn(&HatBinding) -> bool) -> String {
        let option = cluster_option(self.folder);
        format!("run `hatrack release NAME{option}` for one of: {}", self.others(is_wanted).join(", "))
    }

    fn raise(&self, limit: &str) -> String {
        let place = match self.folder {
            Some(folder) => format!("in `{}`", Folder::at(folder).file_of::<HatPolicy>(None, NAME).display()),
            None => format!("with `kubectl edit hatpolicy {NAME}`"),
        };
        format!("increase spec.throttles.{limit} {place}")
    }
}

/// Whether the request proceeds if everybody just waits.
fn effect_of_waiting(snapshot: &Snapshot, uid: &str, now: Moment) -> String {
    let until = now.wall.checked_add(SignedDuration::from_hours(FORECAST_HOURS)).unwrap_or(Timestamp::MAX);
    let is_worn = |record: &HatSwap| {
        record.spec.binding_ref.as_ref().is_some_and(|binding| binding.uid == uid)
            && record.spec.outcome.as_ref().is_some_and(|outcome| outcome.phase.is_worn())
    };
    let ahead = forecast(snapshot, now, Horizon { until, transitions: MAX_TRANSITIONS }, is_worn);
    if ahead.now.iter().any(is_worn) {
        return "nothing: the request proceeds with the next decision".to_owned();
    }
    match ahead.later.iter().find(|record| is_worn(record)) {
        Some(record) => {
            let at = record.spec.occurred_at.0;
            let left = age::between(now.wall, at);
            format!("waiting: the request proceeds in {left} (at {at}) if the cluster does not change")
        }
        None if ahead.is_truncated => format!("waiting does not help within the next {MAX_TRANSITIONS} transitions"),
        None => format!("waiting does not help within {FORECAST_HOURS} hours"),
    }
}
