//! The operator's metrics. Tasks increment the counters; gauges are set at each scrape.

mod troubles;
mod upkeep;

use std::collections::BTreeMap;
use std::time::Duration;

use hatrack_api::health;
use hatrack_client::Flaw;
use prometheus_client::encoding::{EncodeLabelSet, text};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};
use std::sync::atomic::AtomicU64;

use self::troubles::TroubleGauges;
pub use self::troubles::Troubles;
use self::upkeep::UpkeepGauges;
use crate::api_error::Reason;

/// Labels end up in messages, and the name of a role or a reason from a machine can have any character.
fn label(text: &str) -> String {
    text.replace(|c: char| !c.is_ascii_alphanumeric() && !"-.:".contains(c), "_")
}

/// Requests to the API server by outcome.
#[derive(Debug, Clone, Default)]
pub struct Requests(Family<RequestLabels, Counter>);

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    verb: &'static str,
    outcome: &'static str,
}

impl Requests {
    pub fn count(&self, verb: &'static str, failure: Option<Reason>) {
        self.0.get_or_create(&RequestLabels { verb, outcome: failure.map_or("ok", Reason::as_str) }).inc();
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ActionLabels {
    action: &'static str,
    outcome: &'static str,
}

/// Decisions about hats, and their actions.
#[derive(Debug, Clone)]
pub struct Decisions {
    length: Histogram,
    questions: Counter,
    actions: Family<ActionLabels, Counter>,
}

impl Default for Decisions {
    fn default() -> Self {
        // From 0.1 ms to 3 s.
        let length = Histogram::new(exponential_buckets(0.0001, 2.0, 15));
        Self { length, questions: Counter::default(), actions: Family::default() }
    }
}

impl Decisions {
    pub fn decided(&self, length: Duration, questions: usize) {
        self.length.observe(length.as_secs_f64());
        self.questions.inc_by(u64::try_from(questions).unwrap_or(u64::MAX));
    }

    pub fn acted(&self, action: &'static str, outcome: &'static str) {
        self.actions.get_or_create(&ActionLabels { action, outcome }).inc();
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct AnnouncementLabels {
    way: &'static str,
    outcome: &'static str,
}

/// Announcements of records by outcome.
#[derive(Debug, Clone, Default)]
pub struct Announcements(Family<AnnouncementLabels, Counter>);

impl Announcements {
    pub fn count(&self, way: &'static str, outcome: &'static str) {
        self.0.get_or_create(&AnnouncementLabels { way, outcome }).inc();
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct EnrollmentLabels {
    verdict: &'static str,
    reason: &'static str,
}

/// Certificate requests by decision.
#[derive(Debug, Clone, Default)]
pub struct Enrollments(Family<EnrollmentLabels, Counter>);

impl Enrollments {
    pub fn count(&self, verdict: &'static str, reason: &'static str) {
        self.0.get_or_create(&EnrollmentLabels { verdict, reason }).inc();
    }
}

/// Machines whose access was removed because they are revoked.
#[derive(Debug, Clone, Default)]
pub struct Revocations(Counter);

impl Revocations {
    pub fn count(&self) {
        self.0.inc();
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabel {
    reason: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PhaseLabel {
    phase: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReadyLabel {
    ready: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BuildLabel {
    version: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ObjectLabels {
    kind: String,
    namespace: String,
    name: String,
}

impl ObjectLabels {
    fn of(flaw: &Flaw) -> Self {
        let label = |text: &Option<String>| label(text.as_deref().unwrap_or_default());
        let object = flaw.object();
        Self { kind: label(&object.kind), namespace: label(&object.namespace), name: label(&object.name) }
    }
}

/// All metrics.
#[derive(Debug, Default)]
pub struct Metrics {
    registry: Registry,
    pub requests: Requests,
    pub decisions: Decisions,
    pub announcements: Announcements,
    pub enrollments: Enrollments,
    pub revocations: Revocations,
    pub upkeep: UpkeepGauges,
    bindings: Family<PhaseLabel, Gauge>,
    held: Family<ReasonLabel, Gauge>,
    unhealthy: Family<ReasonLabel, Gauge>,
    queue_age: Gauge<f64, AtomicU64>,
    nodes: Family<ReadyLabel, Gauge>,
    grants: Gauge,
    leads: Gauge,
    fence_holds: Gauge,
    unreadable: Family<ObjectLabels, Gauge>,
    unreadable_objects: Gauge,
    troubles: TroubleGauges,
}

/// Values of the gauges.
#[derive(Debug, Default)]
pub struct Gauges {
    /// Bindings by phase.
    pub bindings: BTreeMap<&'static str, i64>,
    /// Waiting requests by reason.
    pub held: BTreeMap<String, i64>,
    /// Assigned hats that have a problem, by reason.
    pub unhealthy: BTreeMap<health::Reason, i64>,
    /// Age of the oldest waiting request, in seconds.
    pub queue_age: f64,
    /// Number of nodes that are Ready, and of those that are not.
    pub nodes: (i64, i64),
    pub grants: i64,
    pub leads: bool,
    pub fence_holds: bool,
    /// Some of the objects that cannot be read, and the number of all.
    pub unreadable: (Vec<Flaw>, usize),
    pub troubles: Troubles,
}

impl Metrics {
    pub fn new() -> Self {
        let mut metrics = Self::default();
        let mut registry = Registry::with_prefix("hatrack_operator");
        let requests = metrics.requests.0.clone();
        registry.register("api_requests", "Requests to the API server by verb and outcome", requests);
        let length = metrics.decisions.length.clone();
        registry.register_with_unit("decision", "Duration of decisions about hats", Unit::Seconds, length);
        let help = "Objects that decisions about hats have considered";
        registry.register("questions", help, metrics.decisions.questions.clone());
        let help =
            "Writes that decisions have planned, by action and outcome: done, withheld, overtaken, refused or failed";
        registry.register("actions", help, metrics.decisions.actions.clone());
        let help =
            "Announcements of records by way (events, log or nats) and outcome: done, known, pointless or failed";
        registry.register("announcements", help, metrics.announcements.0.clone());
        let help = "Certificate requests of machines by verdict (approved, denied or held) and reason";
        registry.register("enrollments", help, metrics.enrollments.0.clone());
        let help = "Machines whose access was removed because they are revoked";
        registry.register("revocations", help, metrics.revocations.0.clone());
        registry.register("bindings", "HatBindings by phase", metrics.bindings.clone());
        registry.register("held", "Waiting requests by the rule that holds them", metrics.held.clone());
        let help = "Hats that do not run as they should on their nodes, by reason";
        registry.register("unhealthy_hats", help, metrics.unhealthy.clone());
        let age = metrics.queue_age.clone();
        registry.register_with_unit(
            "queue_age",
            "Longest time for which a request has been waiting",
            Unit::Seconds,
            age,
        );
        registry.register("nodes", "ClusterNodes by whether they are Ready", metrics.nodes.clone());
        registry.register("grants", "Roles granted to wearers", metrics.grants.clone());
        registry.register("leads", "Whether this operator leads", metrics.leads.clone());
        let help = "Whether the operator's fence refuses forbidden requests";
        registry.register("fence_holds", help, metrics.fence_holds.clone());
        registry.register("unreadable_objects", "Objects that cannot be read", metrics.unreadable_objects.clone());
        registry.register(
            "unreadable",
            "1 for each of the first 100 objects that cannot be read",
            metrics.unreadable.clone(),
        );
        metrics.troubles.register(&mut registry);
        metrics.upkeep.register(&mut registry);
        let build = Family::<BuildLabel, Gauge>::default();
        build.get_or_create(&BuildLabel { version: env!("CARGO_PKG_VERSION") }).set(1);
        registry.register("build_info", "1, with the version of the operator as its label", build);
        metrics.registry = registry;
        metrics
    }

    /// All metrics as text (OpenMetrics 1.0).
    pub fn text(&self, values: &Gauges) -> Result<String, std::fmt::Error> {
        self.bindings.clear();
        for (phase, count) in &values.bindings {
            self.bindings.get_or_create(&PhaseLabel { phase }).set(*count);
        }
        self.held.clear();
        for (reason, count) in &values.held {
            self.held.get_or_create(&ReasonLabel { reason: reason.clone() }).set(*count);
        }
        for reason in health::Reason::ALL {
            let count = values.unhealthy.get(&reason).copied().unwrap_or(0);
            self.unhealthy.get_or_create(&ReasonLabel { reason: reason.to_string() }).set(count);
        }
        self.queue_age.set(values.queue_age);
        self.nodes.get_or_create(&ReadyLabel { ready: "true" }).set(values.nodes.0);
        self.nodes.get_or_create(&ReadyLabel { ready: "false" }).set(values.nodes.1);
        self.grants.set(values.grants);
        self.leads.set(i64::from(values.leads));
        self.fence_holds.set(i64::from(values.fence_holds));
        let (named, count) = &values.unreadable;
        self.unreadable.clear();
        for flaw in named {
            self.unreadable.get_or_create(&ObjectLabels::of(flaw)).set(1);
        }
        self.unreadable_objects.set(i64::try_from(*count).unwrap_or(i64::MAX));
        self.troubles.show(&values.troubles);
        let mut text = String::new();
        text::encode(&mut text, &self.registry)?;
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use hatrack_api::Hat;
    use hatrack_client::Decoded;
    use hatrack_fixtures::released::{self, must_have};

    use super::*;

    #[test]
    fn text_has_all_counters_and_gauges() {
        let metrics = Metrics::new();
        metrics.requests.count("patch", None);
        metrics.requests.count("patch", Some(Reason::Conflict));
        metrics.decisions.decided(Duration::from_millis(5), 7);
        metrics.decisions.acted("record", "done");
        metrics.enrollments.count("denied", "Revoked");
        let held = |reason: &str| [(reason.to_owned(), 2)].into();
        metrics.text(&Gauges { held: held("Cooldown"), ..Gauges::default() }).unwrap();
        let values = Gauges { held: held("Quorum"), nodes: (3, 1), leads: true, queue_age: 1.5, ..Gauges::default() };
        let text = metrics.text(&values).unwrap();
        for line in [
            "hatrack_operator_api_requests_total{verb=\"patch\",outcome=\"ok\"} 1",
            "hatrack_operator_api_requests_total{verb=\"patch\",outcome=\"outdated\"} 1",
            "hatrack_operator_decision_seconds_count 1",
            "hatrack_operator_questions_total 7",
            "hatrack_operator_actions_total{action=\"record\",outcome=\"done\"} 1",
            "hatrack_operator_enrollments_total{verdict=\"denied\",reason=\"Revoked\"} 1",
            "hatrack_operator_revocations_total 0",
            "hatrack_operator_held{reason=\"Quorum\"} 2",
            "hatrack_operator_unhealthy_hats{reason=\"Failed\"} 0",
            "hatrack_operator_nodes{ready=\"true\"} 3",
            "hatrack_operator_nodes{ready=\"false\"} 1",
            "hatrack_operator_queue_age_seconds 1.5",
            "hatrack_operator_leads 1",
            "hatrack_operator_fence_holds 0",
        ] {
            assert!(text.lines().any(|found| found == line), "no `{line}` in:\n{text}");
        }
        assert!(!text.contains("Cooldown"), "a reason without waiting requests is dropped");
    }

    /// The metrics and their text, with a sample of each.
    fn with_samples() -> (Metrics, String) {
        let metrics = Metrics::new();
        metrics.requests.count("patch", None);
        metrics.decisions.decided(Duration::from_millis(5), 7);
        metrics.decisions.acted("record", "done");
        metrics.announcements.count("event", "done");
        metrics.enrollments.count("denied", "Revoked");
        metrics.upkeep.set_datastore(Some(1.0));
        metrics.upkeep.set_certificate("k3s", Some(jiff::Timestamp::MAX));
        metrics.upkeep.set_people(&[("ada".to_owned(), jiff::Timestamp::MAX)].into());
        let hat: Decoded<Hat> =
            serde_json::from_str(r#"{"metadata": {"name": "a"}, "spec": {"termSeconds": "x"}}"#).unwrap();
        let values = Gauges {
            bindings: [("Active", 1)].into(),
            held: [("Quorum".to_owned(), 2)].into(),
            unreadable: (vec![hat.flaw().unwrap().clone()], 1),
            troubles: Troubles::everything(),
            ..Gauges::default()
        };
        let text = metrics.text(&values).unwrap();
        (metrics, text)
    }

    #[test]
    fn metrics_of_the_release_still_exist() {
        must_have("metrics-of-the-operator.txt", &released::metrics(&with_samples().1));
    }

    #[test]
    fn metrics_page_is_current() {
        let (metrics, text) = with_samples();
        hatrack_reference::metrics::check("hatrack-operator", &metrics.registry, &text);
    }
}
