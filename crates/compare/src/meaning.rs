//! All of a hat that decides who wears it, where, for how long, and with which permissions.

use std::collections::BTreeSet;

use hatrack_api::HatSpec;
use hatrack_api::hat::{DeviceRequest, HatThrottles, Requirements};
use hatrack_api::quantity::to_whole;
use hatrack_api::run::{Dataset, RunLimits, Size};
use hatrack_hats::requirements::Evaluator;
use hatrack_service::seconds;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::permissions::Permissions;
use crate::export::ExportedHat;

const NONE: &str = "none";

pub struct Meaning<'a> {
    permissions: Permissions,
    /// By their name for people, in a form that is equal only for equal values.
    settings: Vec<(&'static str, String)>,
    /// These are absent where they have no effect.
    details: Vec<(&'static str, String)>,
    requirements: Option<&'a Requirements>,
    pub supervises: BTreeSet<&'a str>,
    /// Only for finding its counterpart: they are a part of the meaning of those hats.
    pub supervisors: BTreeSet<&'a str>,
    pub conflicts: BTreeSet<&'a str>,
}

/// Phrases about the second of two hats.
pub struct Differences {
    pub more: Vec<String>,
    pub fewer: Vec<String>,
    /// Those that are not about permissions.
    pub others: Vec<String>,
}

impl<'a> Meaning<'a> {
    pub fn of(hat: &'a ExportedHat, evaluator: &Evaluator, budget: &mut usize) -> Result<Self, String> {
        let spec = hat.spec.as_ref()?;
        // Without `..`, so that a new field cannot be forgotten.
        let HatSpec {
            description: _,
            skills: _,
            authority,
            supervises,
            throttles,
            requirements,
            tunnel,
            clean_phones,
            device_loss,
            port,
            run,
            max_wearers,
            term_seconds,
            succession,
        } = spec;
        let HatThrottles {
            cooldown_seconds,
            sticky_attribution_seconds,
            warmup_seconds,
            max_devices_per_wearer,
            quorum_gated,
            quorum_size,
            conflicts_with: _,
        } = throttles.clone().unwrap_or_default();
        if let Some(flaw) = requirements.as_ref().and_then(|requirements| evaluator.flaw(requirements)) {
            return Err(flaw.to_string());
        }
        let term = term_seconds.filter(|term| *term > 0);
        let settings = vec![
            ("term", or(term.map(seconds), "unlimited")),
            ("wearers", or(*max_wearers, "unlimited")),
            ("co-signers", or(quorum_size, NONE)),
            ("cooldown", or(cooldown_seconds.map(seconds), NONE)),
            ("warmup", or(warmup_seconds.map(seconds), NONE)),
            ("attribution", or(sticky_attribution_seconds.map(seconds), NONE)),
            ("needs", or(requirements.as_ref().map(|needs| or(needs.device_counts(), "a node")), "no node")),
            ("tunnel", or((*tunnel == Some(true)).then_some("on"), "off")),
            ("port", or(*port, NONE)),
            ("runs", or(run.as_ref().map(|run| if run.build { "builds" } else { "commands" }), "nothing")),
        ];
        let succession = term.map(|_| ("succession", format!("{:?}", succession.clone().unwrap_or_default().policy)));
        let cap = ("devices per wearer", or(max_devices_per_wearer, "unlimited"));
        let loss = device_loss.unwrap_or_default();
        let of_devices = [
            cap,
            ("clean-up of phones", or((*clean_phones == Some(true)).then_some("on"), "off")),
            ("grace for devices", or(loss.grace_seconds.map(seconds), "the operator's")),
            ("ends without", or(loss.continue_with_rest.then_some("all devices"), "one device")),
        ];
        Ok(Self {
            permissions: Permissions::of(authority, quorum_gated == Some(true), budget)?,
            settings,
            details: succession.into_iter().chain(of_devices).chain(run.iter().flat_map(details_of_runs)).collect(),
            requirements: requirements.as_ref(),
            supervises: supervises.iter().map(String::as_str).collect(),
            supervisors: BTreeSet::new(),
            conflicts: hat.conflicts.iter().map(String::as_str).collect(),
        })
    }

    /// Without the links to other hats.
    pub fn differences(&self, other: &Self, evaluator: &Evaluator) -> Differences {
        let phrases = |words: &str, ends: Vec<String>| ends.iter().map(|end| format!("{words} {end}")).collect();
        let changed = self.settings.iter().chain(&self.details).filter_map(|(name, own)| {
            let (_, value) = other.settings.iter().chain(&other.details).find(|(known, _)| known == name)?;
            (value != own).then(|| format!("{name} {value} instead of {own}"))
        });
        Differences {
            more: phrases("can also", other.permissions.beyond(&self.permissions)),
            fewer: phrases("cannot", self.permissions.beyond(&other.permissions)),
            others: changed.chain(self.other_expressions(other, evaluator).map(str::to_owned)).collect(),
        }
    }

    /// In how many settings, or else permissions, the two differ, if they could be one hat under two names.
    pub fn distance(&self, other: &Self, evaluator: &Evaluator) -> Option<(usize, usize)> {
        let (own, others) = (&self.permissions, &other.permissions);
        let permissions = own.excess_over(others).or_else(|| others.excess_over(own))?;
        let changed = self.settings.iter().zip(&other.settings).filter(|(one, other)| one != other);
        let distance = (changed.count() + usize::from(self.details != other.details), permissions);
        // An empty hat is close to every other.
        let has_content = self.requirements.is_some() || !(own.is_empty() || others.is_empty());
        let is_close = distance == (0, 0) || (has_content && matches!(distance, (0, _) | (_, 0)));
        let needs_the_same = || {
            self.requirements.map(Requirements::device_counts) == other.requirements.map(Requirements::device_counts)
                && self.other_expressions(other, evaluator).next().is_none()
        };
        (is_close && needs_the_same()).then_some(distance)
    }

    fn other_expressions(&self, other: &Self, evaluator: &Evaluator) -> impl Iterator<Item = &'static str> {
        let are_same = |one: &[String], other: &[String]| {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| evaluator.is_same(one, other))
        };
        // Names and order of the requests do not matter, nor whether one is split in two.
        let count = |all: &Requirements, like: &DeviceRequest| -> i64 {
            let DeviceRequest { name: _, count: _, class, selectors, share: _ } = like;
            let alike = all.devices.iter().filter(|one| one.class == *class && are_same(&one.selectors, selectors));
            alike.map(|one| one.count.unwrap_or(1)).sum()
        };
        let found = self.requirements.zip(other.requirements).map(|(own, others)| {
            let Requirements { node, devices: requests } = own;
            let is_as_many = own.device_counts() == others.device_counts();
            let is_changed = |request: &DeviceRequest| match (count(own, request), count(others, request)) {
                (one, other) if is_as_many => one != other,
                // The numbers have a phrase of their own.
                (one, other) => (one == 0 || other == 0) && !request.selectors.is_empty(),
            };
            [
                (!are_same(node, &others.node)).then_some("other expressions for the node"),
                requests.iter().chain(&others.devices).any(is_changed).then_some("other selectors"),
                (own.share() != others.share()).then_some("another share of each card"),
            ]
        });
        found.into_iter().flatten().flatten()
    }
}

fn or(value: Option<impl ToString>, absent: &str) -> String {
    value.map_or_else(|| absent.to_owned(), |value| value.to_string())
}

/// The order counts: a short name of an image is completed by the first pattern that fits, and builds choose their size by its position.
fn details_of_runs(run: &RunLimits) -> [(&'static str, String); 16] {
    let RunLimits {
        images,
        sizes,
        volume,
        start_seconds: _,
        build: _,
        keep_days: _,
        stop_seconds,
        exec,
        secrets,
        image_pull_secrets,
        wearer_secrets,
        datasets,
        cache,
        max_files: _,
        max_nodes,
    } = run;
    let set = |names: &[String]| {
        or(
            (!names.is_empty()).then(|| {
                names.iter().map(String::as_str).collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(", ")
            }),
            NONE,
        )
    };
    let dataset = |it: &Dataset| format!("{} ({}{})", it.name, it.claim, if it.writable { ", writable" } else { "" });

    [
        ("images", images.join(", ")),
        ("default image", or(run.default_image().map(|image| format!("`{image}`")), NONE)),
        ("sizes", sizes.iter().map(size).collect::<Vec<_>>().join(", ")),
        ("default size", or(sizes.first().map(|size| &size.name), NONE)),
        ("volume", or(volume.as_ref().map(|volume| format!("`{volume}`")), NONE)),
        ("start within", seconds(run.start_limit())),
        ("results kept for", format!("{} days", run.days_kept())),
        ("time to stop", or(stop_seconds.map(|time| seconds(time.into())), NONE)),
        ("exec", or(exec.then_some("on"), "off")),
        ("secrets", set(secrets)),
        ("pull secrets", set(image_pull_secrets)),
        ("secrets of wearers", or(wearer_secrets.as_deref().map(set), "by default")),
        ("data sets", set(&datasets.iter().map(dataset).collect::<Vec<_>>())),
        ("cache", or(cache.map(|cache| format!("{cache:?}")), NONE)),
        ("files of at most", hatrack_api::quantity::from_bytes(run.files_limit()).0),
        ("machines for a job", max_nodes.unwrap_or(1).to_string()),
    ]
}

/// `1024Mi` is `1Gi`, and `2000m` is `2`.
fn size(Size { name, cpu, memory, disk }: &Size) -> String {
    let bytes = |text: &String| {
        let bytes = to_whole(&Quantity(text.clone())).and_then(|bytes| u64::try_from(bytes).ok());
        bytes.map_or_else(|| text.clone(), |bytes| hatrack_api::quantity::from_bytes(bytes).0)
    };
    let cores = cpu.0.strip_suffix("000m").unwrap_or(&cpu.0);
    format!("{name} ({cores} cpu, {}, disk {})", bytes(memory), or(disk.as_ref().map(bytes), "unlimited"))
}
