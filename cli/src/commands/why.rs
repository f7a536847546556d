//! `hatrack why`: explains why a request waits or a worn hat does not work, and what would change that.

mod advice;

use std::path::Path;

use hatrack_api::HatBinding;
use hatrack_api::hat_binding::{Cosignature, Phase, condition};
use hatrack_api::health::Reason;
use hatrack_api::rank::WAITS_FOR_RANK;
use hatrack_api::run::Run;
use hatrack_hats::throttles::Held;
use hatrack_hats::{Moment, obstacles, placement};
use hatrack_service::untrusted::clean;
use hatrack_store::record::{Record, State};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use k8s_openapi::jiff::tz::TimeZone;
use kube::ResourceExt;
use serde::Serialize;
use serde_json::Value;

use self::advice::Advisor;
use crate::args::{Format, Why};
use crate::clock;
use crate::cluster::kind::Kind;
use crate::cluster::snapshot::{self, Snapshot};
use crate::cluster::{Cluster, missing_binding};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::forecast::start::{self, Effort, Start};
use crate::output::style::{self, paint};
use crate::output::{Printer, lines};
use crate::view::inventory::indented;
use crate::view::table::{Cell, Column, Table};
use crate::view::{age, bindings, health, order, records, runs, wearer};

const SCHEMA: &str = "hatrack.why/v1";

/// Most runs of an array in an answer for a model.
const MAX_RUNS: usize = 10;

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
        [binding] => *binding,
        [] => {
            let records = crate::runs::named(&cluster, Some(&namespace), name).await?;
            match of_job(&snapshot, &records) {
                Some(rank) => rank,
                None if records.is_empty() => {
                    let namespace = (!options.all_namespaces).then_some(namespace.as_str());
                    return Err(missing_binding::error(name, namespace, &snapshot.bindings, cluster.folder()));
                }
                None => return explain_runs(&cluster, &records, options, printer).await,
            }
        }
        several => return Err(ambiguous(several).into()),
    };
    let answer = Answer::of(&snapshot, cluster.folder(), binding, snapshot::now());
    let answer = answer.with_record(&cluster, binding).await.with_operator(&cluster).await;
    let output = options.output.output;
    if !printer.structured(output, &answer)? {
        let text = match output {
            Format::Name => lines([binding.name_any()]),
            _ => answer.text(binding, printer.width.filter(|_| output != Format::Wide)),
        };
        printer.data(&text)?;
    }
    Ok(if answer.worn && !answer.is_faulty() { Exit::Success } else { Exit::No })
}

/// The binding that explains a multi-node job: that of a rank with a problem of its own, or else that of the first.
fn of_job<'a>(snapshot: &'a Snapshot, ranks: &[Record]) -> Option<&'a HatBinding> {
    let open = ranks.iter().filter(|record| record.rank.is_some() && !record.state.is_ended());
    let bindings = open.filter_map(|record| {
        let uid = &record.binding.as_ref()?.uid;
        let binding = snapshot.bindings.iter().find(|binding| binding.metadata.uid.as_ref() == Some(uid))?;
        let is_slow = record.state == State::Starting
            && record.cause.as_ref().is_some_and(|why| !why.starts_with(WAITS_FOR_RANK));
        Some((binding, is_slow || health::of_binding(binding).is_some()))
    });

    bindings.min_by_key(|(_, has_problem)| !has_problem).map(|(binding, _)| binding)
}

/// For a run whose binding is gone, or an array.
async fn explain_runs(cluster: &Cluster, found: &[Record], options: &Why, printer: &Printer) -> anyhow::Result<Exit> {
    match found {
        [record, others @ ..]
            if (others.is_empty() || record.rank.is_some())
                && record.state.is_ended()
                && matches!(options.output.output, Format::Table | Format::Wide) =>
        {
            let ago = record.ended_at.map(|time| age::ago(time, clock::now())).unwrap_or_default();
            let nodes: Vec<String> = found.iter().filter_map(|record| record.node.clone()).collect();
            let node = if nodes.is_empty() { String::new() } else { format!(" on {}", runs::some(&nodes)) };
            let name = if others.is_empty() { &record.name } else { &record.member.name };
            let heading =
                format!("the run of {} with {} has ended {ago}{node}", wearer::short(&record.wearer), record.hat);
            let outcome = indented(&records::outcome(record), 2, printer.width);
            printer.data(&format!("{}  {}\n{outcome}", paint(style::HEADING, &clean(name)), clean(&heading)))?;
        }
        _ => super::runs::print(cluster, found, false, &options.output, printer).await?,
    }
    Ok(Exit::No)
}

/// The answer for a binding, as in the JSON output.
pub async fn answer(cluster: &Cluster, namespace: &str, name: &str) -> anyhow::Result<Value> {
    let snapshot = cluster.snapshot_with_umwelts().await?;
    let is_selected =
        |binding: &&HatBinding| binding.name_any() == name && binding.namespace().as_deref() == Some(namespace);
    let binding = snapshot.bindings.iter().find(is_selected);

    let Some(binding) = binding else {
        return match crate::runs::named(cluster, Some(namespace), name).await?.as_slice() {
            [] => Err(missing_binding::error(name, Some(namespace), &snapshot.bindings, cluster.folder())),
            found => Ok(serde_json::to_value(records::document(&found[..found.len().min(MAX_RUNS)]))?),
        };
    };
    let answer = Answer::of(&snapshot, cluster.folder(), binding, snapshot::now());
    Ok(serde_json::to_value(answer.with_record(cluster, binding).await.with_operator(cluster).await)?)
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
    /// Whether somebody gets permissions by the binding now.
    has_authority: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<NodeProblem>,
    /// The first obstacle.
    #[serde(skip_serializing_if = "Option::is_none")]
    held: Option<Obstacle>,
    /// All obstacles, starting with those that nobody can remove.
    obstacles: Vec<Obstacle>,
    /// When a request that waits will be worn.
    #[serde(skip_serializing_if = "Option::is_none")]
    start: Option<start::Document>,
    /// Time of the request by the requester's clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    requested_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    run: Option<Run>,
    /// Why the command of a worn hat has not started.
    #[serde(skip_serializing_if = "Option::is_none")]
    run_waits: Option<String>,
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

/// What is wrong with the hat on its node.
#[derive(Serialize)]
struct NodeProblem {
    #[serde(serialize_with = "by_name")]
    reason: Reason,
    node: String,
    message: String,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn by_name<S: serde::Serializer>(reason: &Reason, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(reason.as_str())
}

impl NodeProblem {
    /// By the report of the node, which is newer than the condition of the binding and needs no operator.
    fn of(snapshot: &Snapshot, binding: &HatBinding, uid: &str) -> Option<Self> {
        let place = binding.status.as_ref().and_then(|status| status.node_name.as_ref());
        let mut nodes = snapshot.nodes.iter().filter(|node| place.is_none_or(|place| node.name_any() == *place));
        let reported = nodes.find_map(|node| {
            let (_, problem) = health::of_node(node).into_iter().find(|(hat, _)| hat.binding == uid)?;
            let message = hatrack_hats::health::message(problem, &node.name_any());
            Some(Self { reason: problem.reason, node: node.name_any(), message })
        });
        // A node that was deleted has no report.
        reported.or_else(|| {
            let (reason, message) = health::of_binding(binding).filter(|(reason, _)| *reason == Reason::NodeSilent)?;
            Some(Self { reason, node: place?.clone(), message })
        })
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
        let per_node = waits.then(|| placement::per_node(&world, &uid, now)).flatten().unwrap_or_default();
        let answer = |(node, result): placement::NodeFit| match result {
            Ok(devices) if devices.is_empty() => NodeAnswer { node, fits: true, says: "fits".to_owned() },
            Ok(devices) => NodeAnswer { node, fits: true, says: format!("fits, with {}", devices.join(", ")) },
            Err(misfit) => NodeAnswer { node, fits: false, says: misfit.to_string() },
        };
        let mut nodes: Vec<NodeAnswer> = per_node.iter().cloned().map(answer).collect();
        nodes.sort_by(|a, b| b.fits.cmp(&a.fits).then_with(|| order::natural(&a.node, &b.node)));
        let advisor = Advisor { world: &world, folder, binding, uid: &uid, nodes: &per_node, now };
        let problem = NodeProblem::of(snapshot, binding, &uid);
        let remedy = problem.iter().map(|problem| advisor.remedy(problem.reason, &problem.message, &problem.node));
        let is_stuck = waits && held.is_empty() && is_rejected(binding);
        let start = (waits && !is_stuck).then(|| start::of(snapshot, &uid, now, Effort::Thorough)).flatten();

        let advice = held.iter().map(|held| advisor.advice(held, start.as_ref()));
        let mut changes: Vec<String> = remedy.chain(advice).collect();
        if is_stuck {
            changes.push("see the operator's log: the API server may have rejected a write".to_owned());
        }
        // The forecast does not know how other runs end.
        if hatrack_api::batch::hold(binding).is_none() {
            changes.extend(start.iter().map(|start| effect_of_waiting(start, now.wall)));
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
            has_authority: bindings::has_authority(binding),
            problem,
            held: obstacles.first().cloned(),
            obstacles,
            start: start.map(|start| start.document(now.wall, &TimeZone::system())),
            requested_at: binding.spec.requested_at.as_ref().map(|at| at.0.to_string()),
            run: binding.spec.run.clone(),
            run_waits: None,
            cosigned_by: binding.spec.cosigned_by.clone(),
            conditions: binding.status.as_ref().map(|status| status.conditions.clone()).unwrap_or_default(),
            nodes,
            changes,
        }
    }

    /// Adds what the record of a run says, if the user may read it.
    async fn with_record(self, cluster: &Cluster, binding: &HatBinding) -> Self {
        let Cluster::Kubernetes(kubernetes) = cluster else { return self };
        let record = crate::runs::of_binding(kubernetes, binding).await.ok().flatten();

        Self {
            run_waits: record
                .filter(|record| self.worn && record.state == State::Starting)
                .and_then(|record| record.cause),
            ..self
        }
    }

    /// Adds that no operator would admit a request that waits.
    async fn with_operator(mut self, cluster: &Cluster) -> Self {
        if self.phase == Phase::Pending {
            self.changes.splice(..0, cluster.missing_operator().await);
        }
        self
    }

    fn is_faulty(&self) -> bool {
        self.run_waits.is_some() || self.problem.as_ref().is_some_and(|problem| health::is_fault(problem.reason))
    }

    fn text(&self, binding: &HatBinding, width: Option<usize>) -> String {
        let mut sections = vec![self.heading(binding, width)];
        let section = |title: &str, texts: &[String]| {
            let lines: String = texts.iter().map(|text| indented(text, 2, width)).collect();
            format!("{}\n{lines}", paint(style::HEADING, title))
        };
        sections.extend(self.run.iter().map(|run| section("Runs", &runs::lines(run))));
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
        let style = if self.is_faulty() { style::ERROR } else { bindings::style_of(self.phase) };
        let phase = paint(style, self.phase.as_str());
        let now = clock::now();
        let state = clean(&self.state(binding, now));
        let problem = self.problem.iter().map(|problem| format!("{}: {}", problem.reason, problem.message));
        let problem = problem.chain(self.run_waits.iter().map(|why| format!("the command has not started: {why}")));
        let lack = bindings::lack_of_authority(binding).map(str::to_owned);
        let start =
            self.start.as_ref().filter(|start| start.is_telling()).map(|start| format!("start: {}", start.text));
        let reasons =
            problem.chain(self.reasons(binding, now)).chain(lack).chain(start).filter(|reason| !reason.is_empty());
        let reasons: String = reasons.map(|reason| indented(&reason, 2, width)).collect();
        format!("{name}  {phase}: {state}\n{reasons}")
    }

    /// Why the binding is in its phase.
    fn reasons(&self, binding: &HatBinding, now: Timestamp) -> Vec<String> {
        let last = bindings::phase_reason(binding, now);
        match self.phase {
            _ if self.held.is_some() => self.obstacles.iter().map(|held| held.message.clone()).collect(),
            Phase::Pending if is_rejected(binding) => {
                vec![format!("no rule holds the request now; the reason of the last decision was: {last}")]
            }
            Phase::Pending => vec!["no rule holds the request: it proceeds with the next decision".to_owned()],
            _ => vec![last],
        }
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

/// Whether the request proceeds if everybody just waits.
fn effect_of_waiting(start: &Start, now: Timestamp) -> String {
    match start {
        Start::Now => {
            "nothing: the request proceeds with the next decision. If none comes, start the operator, or in a \
                       folder run `hatrack schedule`"
                .to_owned()
        }
        Start::By(at, _) => format!("waiting: the request proceeds within {} (by {at})", age::between(now, *at)),
        Start::About(at) => {
            format!(
                "waiting: the request proceeds in {} (at {at}) if the cluster does not change",
                age::between(now, *at)
            )
        }
        Start::After(at) => format!("waiting does not help within {}", age::between(now, *at)),
        Start::Behind(_, node) => format!("waiting helps once {node} has stopped an earlier hat"),
        Start::Open | Start::Never(_) => "waiting does not help".to_owned(),
    }
}
