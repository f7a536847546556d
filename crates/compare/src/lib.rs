//! Compares the hats of two exports by their meaning. All words describe the second export, as the `+` lines of diff do.
//!
//! This crate is a part of the command line. Its items are not a stable interface.

mod export;
mod meaning;
mod permissions;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use hatrack_hats::requirements::Evaluator;
use serde::Serialize;

pub use self::export::{Export, ExportedHat};
use self::meaning::{Differences, Meaning};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, strum::IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Relation {
    Same,
    /// It has all permissions of the first and more, and nothing else differs.
    Wider,
    Narrower,
    Different,
    Added,
    Missing,
    /// One of the two cannot be read.
    Unknown,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Comparison {
    pub hat: String,
    /// The name in the second export, if it is another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_name: Option<String>,
    pub relation: Relation,
    pub differences: Vec<String>,
}

/// An export, and the words for where it is from: `here`.
pub type Side<'a> = (&'a Export, &'a str);

type Meanings<'a> = BTreeMap<&'a str, Result<Meaning<'a>, String>>;

/// One entry for each pair of hats, and for each hat without a counterpart, by name. `given` has pairs that the user has named.
pub fn compare<'a>(first: Side<'a>, second: Side<'a>, given: &[(&'a str, &'a str)]) -> Vec<Comparison> {
    let evaluator = Evaluator::default();
    let (first, second) = (meanings(first, &evaluator), meanings(second, &evaluator));
    let mut pairs = Pairs { first, second, evaluator, ..Pairs::default() };
    for (one, other) in given {
        pairs.add(one, other);
    }
    pairs.find();
    pairs.comparisons()
}

fn meanings<'a>((export, place): Side<'a>, evaluator: &Evaluator) -> Meanings<'a> {
    let mut budget = permissions::MAX_IN_ALL;
    let mut meaning = |hat| Meaning::of(hat, evaluator, &mut budget).map_err(|why| format!("{place}: {why}"));
    let mut all: Meanings<'a> = export.hats.iter().map(|(name, hat)| (name.as_str(), meaning(hat))).collect();
    for (name, hat) in &export.hats {
        for below in hat.spec.iter().flat_map(|spec| &spec.supervises) {
            if let Some(Ok(below)) = all.get_mut(below.as_str()) {
                below.supervisors.insert(name);
            }
        }
    }
    all
}

/// Which hat of the second export stands for which of the first.
#[derive(Default)]
struct Pairs<'a> {
    first: Meanings<'a>,
    second: Meanings<'a>,
    forward: BTreeMap<&'a str, &'a str>,
    back: BTreeMap<&'a str, &'a str>,
    /// Pairs, in both orders, that have neither the name nor the meaning in common. A link to one is no link to the other.
    guessed: BTreeSet<(&'a str, &'a str)>,
    evaluator: Evaluator,
}

impl<'a> Pairs<'a> {
    fn add(&mut self, one: &'a str, other: &'a str) {
        if !self.forward.contains_key(one) && !self.back.contains_key(other) {
            self.forward.insert(one, other);
            self.back.insert(other, one);
        }
    }

    /// Namesakes first, then the closest of the rest. Links to other hats decide only between equals, because those may be renamed too.
    fn find(&mut self) {
        let namesakes: Vec<&str> = self.first.keys().copied().filter(|name| self.second.contains_key(name)).collect();
        for name in namesakes {
            self.add(name, name);
        }
        let mut candidates = Vec::new();
        for (one, meaning) in unpaired(&self.first, &self.forward) {
            for (other, other_meaning) in unpaired(&self.second, &self.back) {
                if let Some(distance) = meaning.distance(other_meaning, &self.evaluator) {
                    candidates.push((distance, self.link_distance(meaning, other_meaning), one, other));
                }
            }
        }
        candidates.sort_unstable();
        for (distance, _, one, other) in candidates {
            self.add(one, other);
            if distance != (0, 0) && self.forward.get(one) == Some(&other) {
                self.guessed.extend([(one, other), (other, one)]);
            }
        }
    }

    /// By the numbers of links, then by their names.
    fn link_distance(&self, one: &Meaning<'_>, other: &Meaning<'_>) -> (usize, usize) {
        let links = [
            (&one.supervises, &other.supervises),
            (&one.supervisors, &other.supervisors),
            (&one.conflicts, &other.conflicts),
        ];
        let by_number = links.iter().map(|(one, other)| one.len().abs_diff(other.len()));
        let by_name = links.iter().map(|(one, other)| self.unmatched(one, other).0.len());
        (by_number.sum(), by_name.sum())
    }

    /// The names that only the first set has, and those that only the second has. A hat counts as its counterpart.
    fn unmatched<'n>(&self, one: &BTreeSet<&'n str>, other: &BTreeSet<&'n str>) -> (Vec<&'n str>, Vec<&'n str>) {
        type Names<'a> = BTreeMap<&'a str, &'a str>;
        let only = |own: &BTreeSet<&'n str>, others: &BTreeSet<&str>, there: &Names<'_>, back: &Names<'_>| {
            let is_matched = |name: &str| match there.get(name) {
                Some(counterpart) => others.contains(counterpart) && !self.guessed.contains(&(name, counterpart)),
                None => others.contains(name) && !back.contains_key(name),
            };
            own.iter().copied().filter(|name| !is_matched(name)).collect()
        };
        (only(one, other, &self.forward, &self.back), only(other, one, &self.back, &self.forward))
    }

    fn comparisons(&self) -> Vec<Comparison> {
        let of_first = self.first.keys().map(|name| (*name, Some(*name), self.forward.get(name).copied()));
        let added = self.second.keys().filter(|name| !self.back.contains_key(*name));
        let comparison = |(hat, one, other): (&str, Option<&str>, Option<&str>)| {
            let meanings = (one.and_then(|name| self.first.get(name)), other.and_then(|name| self.second.get(name)));
            let (relation, differences) = match meanings {
                (Some(Err(why)), _) | (_, Some(Err(why))) => (Relation::Unknown, vec![why.clone()]),
                (Some(Ok(one)), Some(Ok(other))) => self.relation(one, other),
                (Some(_), None) => (Relation::Missing, Vec::new()),
                (None, _) => (Relation::Added, Vec::new()),
            };
            let other_name = other.filter(|other| *other != hat).map(str::to_owned);
            Comparison { hat: hat.to_owned(), other_name, relation, differences }
        };
        let mut all: Vec<_> = of_first.chain(added.map(|name| (*name, None, Some(*name)))).map(comparison).collect();
        all.sort_by(|one, other| one.hat.cmp(&other.hat));
        all
    }

    fn relation(&self, one: &Meaning<'_>, other: &Meaning<'_>) -> (Relation, Vec<String>) {
        let Differences { mut more, mut fewer, mut others } = one.differences(other, &self.evaluator);
        let phrase = |words: &str, names: &[&str]| (!names.is_empty()).then(|| format!("{words} {}", names.join(", ")));
        let (dropped, added) = self.unmatched(&one.supervises, &other.supervises);
        more.extend(phrase("also supervises", &added));
        fewer.extend(phrase("does not supervise", &dropped));
        let (dropped, added) = self.unmatched(&one.conflicts, &other.conflicts);
        others.extend(phrase("also conflicts with", &added));
        others.extend(phrase("does not conflict with", &dropped));
        let relation = match (more.is_empty(), fewer.is_empty(), others.is_empty()) {
            (true, true, true) => Relation::Same,
            (false, true, true) => Relation::Wider,
            (true, false, true) => Relation::Narrower,
            _ => Relation::Different,
        };
        (relation, [more, fewer, others].concat())
    }
}

fn unpaired<'m, 'a>(
    meanings: &'m Meanings<'a>,
    paired: &'m BTreeMap<&str, &str>,
) -> impl Iterator<Item = (&'a str, &'m Meaning<'a>)> {
    let free = meanings.iter().filter(|(name, _)| !paired.contains_key(*name));
    free.filter_map(|(name, meaning)| Some((*name, meaning.as_ref().ok()?)))
}
