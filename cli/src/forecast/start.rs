//! When a waiting request starts: by a promise, about a time, or never.

mod simulated;

use std::collections::{BTreeMap, BTreeSet};

use hatrack_api::hat_binding::Phase;
use hatrack_api::rank::Rank;
use hatrack_api::share::Share;
use hatrack_api::{HatBinding, batch};
use hatrack_hats::throttles::Rule;
use hatrack_hats::{Moment, Periods, World, placement, umwelts, why};
use jiff::tz::TimeZone;
use jiff::{RoundMode, SignedDuration, Timestamp, TimestampRound, Unit};
use serde::Serialize;

use self::simulated::simulate;
use crate::cluster::snapshot::Snapshot;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    /// With the next decision.
    Now,
    /// It has a reservation on this node. The time includes the stop of the hats before it, and its warmup.
    By(Timestamp, String),
    /// If all hats are worn to the end of their terms, and nobody else asks.
    About(Timestamp),
    /// The forecast has ended at this time, while others were still starting.
    After(Timestamp),
    /// At this time it waits for this node, which has yet to stop an earlier hat. For a multi-node job, it can be that of another rank.
    Behind(Timestamp, String),
    /// Not before somebody acts: co-signs, takes off a hat without a term, or brings a machine back.
    Open,
    /// For this reason.
    Never(String),
}

/// The starts of requests, by UID.
pub type Starts = BTreeMap<String, Start>;

/// Where and when the forecast puts a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    pub node: String,
    pub devices: Vec<String>,
    pub share: Option<Share>,
    pub from: Timestamp,
    pub until: Option<Timestamp>,
}

/// The starts of all requests, and by UID the places of those that start within the forecast.
#[derive(Debug, Default)]
pub struct Outlook {
    pub starts: Starts,
    pub places: BTreeMap<String, Place>,
}

/// How long a forecast may take. It is counted in the steps of decisions, so that equal clusters get equal answers.
#[derive(Debug, Clone, Copy)]
pub enum Effort {
    /// For a screen that is drawn again and again, and for commands that scripts repeat.
    Quick = 30_000,
    /// About a second.
    Thorough = 300_000,
}

/// The form for programs.
#[derive(Serialize)]
pub struct Document {
    /// `now`, `by`, `about`, `after`, `open` or `never`.
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<Timestamp>,
    pub text: String,
}

impl Document {
    /// Whether it says more than the reason why the request waits.
    pub fn is_telling(&self) -> bool {
        self.at.is_some() || self.kind == "never"
    }
}

impl Start {
    /// The start by the reservation of a request, unless it has none or that is overdue.
    pub fn promised(binding: &HatBinding, now: Timestamp) -> Option<Self> {
        let reservation = binding.status.as_ref()?.reservation.as_ref()?;
        let worn = reservation.starts_by.0.checked_add(Periods::default().stop).ok().filter(|at| *at >= now)?;
        let at = worn.checked_add(SignedDuration::from_secs(reservation.warmup_seconds.unwrap_or(0))).ok()?;

        Some(Self::By(at, reservation.node_name.clone()))
    }

    const fn kind(&self) -> &'static str {
        match self {
            Self::Now => "now",
            Self::By(..) => "by",
            Self::About(_) => "about",
            Self::After(_) | Self::Behind(..) => "after",
            Self::Open => "open",
            Self::Never(_) => "never",
        }
    }

    pub const fn time(&self) -> Option<Timestamp> {
        match self {
            Self::By(at, _) | Self::About(at) | Self::After(at) | Self::Behind(at, _) => Some(*at),
            Self::Now | Self::Open | Self::Never(_) => None,
        }
    }

    /// For a cell of a table: `by 14:01`.
    pub fn short(&self, now: Timestamp, zone: &TimeZone) -> String {
        let mode = if let Self::After(_) = self { RoundMode::Floor } else { RoundMode::Ceil };
        let minute = |at: Timestamp| at.round(TimestampRound::new().smallest(Unit::Minute).mode(mode)).unwrap_or(at);

        match self.time() {
            _ if matches!(self, Self::Behind(..)) => "after a stop".to_owned(),
            Some(at) => format!("{} {}", self.kind(), clock(minute(at), now, zone)),
            None if *self == Self::Open => String::new(),
            None => self.kind().to_owned(),
        }
    }

    /// With the reason: `by 14:01, on gpu-2, which is reserved for it`.
    pub fn phrase(&self, now: Timestamp, zone: &TimeZone) -> String {
        let short = self.short(now, zone);

        match self {
            Self::Now => "with the next decision".to_owned(),
            Self::By(_, node) => format!("{short}, on {node}, which is reserved for it"),
            Self::About(_) => format!("{short}, if every hat is worn for its whole term and nobody else asks"),
            Self::After(_) => format!("{short}, where the forecast ends"),
            Self::Behind(_, node) => {
                format!("only after {node} has stopped an earlier hat, or another machine is free")
            }
            Self::Open => "only when somebody changes something".to_owned(),
            Self::Never(reason) => format!("{short}, because {reason}"),
        }
    }

    pub fn document(&self, now: Timestamp, zone: &TimeZone) -> Document {
        Document { kind: self.kind(), at: self.time(), text: self.phrase(now, zone) }
    }
}

/// The time of day, with the day if it is another one.
pub fn clock(at: Timestamp, now: Timestamp, zone: &TimeZone) -> String {
    let time = at.to_zoned(zone.clone());
    let format = match time.date().duration_since(now.to_zoned(zone.clone()).date()).as_hours() / 24 {
        0 => "%H:%M",
        -1 | 1..7 => "%a %H:%M",
        _ => "%-d %b %H:%M",
    };

    time.strftime(format).to_string()
}

/// The start of one request; `None` if it does not wait.
pub fn of(snapshot: &Snapshot, uid: &str, now: Moment, effort: Effort) -> Option<Start> {
    predict(snapshot, now, effort, false, |other| other == uid).starts.remove(uid)
}

/// The start of each request that waits.
pub fn of_all(snapshot: &Snapshot, now: Moment, effort: Effort) -> Starts {
    predict(snapshot, now, effort, false, |_| true).starts
}

/// The same with the places.
pub fn outlook(snapshot: &Snapshot, now: Moment, effort: Effort) -> Outlook {
    predict(snapshot, now, effort, true, |_| true)
}

/// A reservation names no devices, so only with `places_all` does the simulation go on until such a request starts.
fn predict(
    snapshot: &Snapshot,
    now: Moment,
    effort: Effort,
    places_all: bool,
    is_sought: impl Fn(&str) -> bool,
) -> Outlook {
    let world = snapshot.world(now);
    let mut starts = Starts::new();
    let mut open = BTreeSet::new();
    let mut reasons = BTreeMap::new();

    let waits = |binding: &HatBinding| binding.status.as_ref().is_none_or(|status| status.phase == Phase::Pending);
    for (uid, binding) in world.bindings().filter(|(uid, binding)| waits(binding) && is_sought(uid)) {
        // The runs of a sweep ask for the same.
        let spec = &binding.spec;
        let size = spec.run.as_ref().map(|run| (&run.size, &run.image, Rank::of_run(run).map(|rank| rank.count)));
        let asked = format!(
            "{:?}",
            (&spec.hat, &spec.devices, &spec.node_name, spec.term_seconds, spec.tunnel_key.is_some(), size)
        );
        let unfit = reasons.entry(asked).or_insert_with(|| placement::never(&world, uid, now)).clone();

        let never = || unfit.or_else(|| final_refusal(&world, uid, binding, now)).map(Start::Never);
        let known = Start::promised(binding, now.wall).or_else(never);
        if known.as_ref().is_none_or(|start| places_all && matches!(start, Start::By(..))) {
            open.insert(uid.to_owned());
        }
        starts.extend(known.map(|start| (uid.to_owned(), start)));
    }

    let mut outlook = if open.is_empty() { Outlook::default() } else { simulate(snapshot, &world, now, open, effort) };

    outlook.starts.extend(starts);
    outlook
}

/// Why a rule holds a request for good, so that only a new one can be admitted.
fn final_refusal(world: &World, uid: &str, binding: &HatBinding, now: Moment) -> Option<String> {
    let held = why(world, uid, now)?.err()?;
    let is_final = (held.rule == Rule::Succession && batch::hold(binding).as_ref() != Some(&held.message))
        || (held.rule == Rule::Identity && umwelts::held(world, binding).is_none());

    is_final.then_some(held.message)
}
