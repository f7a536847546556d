//! The content of the ledger: the journals of all machines, as files `MACHINE/HASH.jsonl` that only grow.
//!
//! A file is named after its first line. A reinstalled machine starts a new one. So does a line whose predecessor already has another
//! successor: that is a fork, the trace of a copied or restored disk, or of a forgery.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::line::{self, CorruptLine, Decision, Entry, Event, Proof};
use crate::token::{self, Kind};
use crate::validated::Name;

/// What became of a line.
#[derive(Debug, PartialEq, Eq)]
pub enum Added {
    /// The ledger had it.
    Known,
    /// It is now the last of this file.
    To(String),
    /// The line before it is missing.
    Gap,
    /// It says something else than the token in it, or is about another machine.
    Forged,
}

#[derive(Debug, Default)]
pub struct Ledger {
    files: BTreeMap<String, Vec<Entry>>,
    /// The file of each line, by its hash.
    places: HashMap<String, String>,
}

impl Ledger {
    /// Takes a stored file, after checking its name, its chain and its signatures.
    pub fn load(&mut self, path: &str, bytes: &[u8]) -> Result<(), CorruptLine> {
        let entries = line::chain(bytes)?;
        if entries.first().is_none_or(|first| path_of(first) != path) {
            return Err(CorruptLine { number: 1, why: "the file is named after another first line".to_owned() });
        }
        if let Some(index) = entries.iter().position(|entry| !is_genuine(entry)) {
            return Err(CorruptLine { number: index + 1, why: "it is not what its signer has signed".to_owned() });
        }
        self.places.extend(entries.iter().map(|entry| (entry.hash.clone(), path.to_owned())));
        self.files.insert(path.to_owned(), entries);
        Ok(())
    }

    /// Adds a line that came from `machine`.
    pub fn add(&mut self, machine: &Name, entry: Entry) -> Added {
        if self.has(&entry) {
            return Added::Known;
        }
        if entry.line.machine != *machine || !is_genuine(&entry) {
            return Added::Forged;
        }
        let path = match &entry.line.prev {
            None => path_of(&entry),
            Some(prev) => {
                let Some(path) = self.places.get(prev) else { return Added::Gap };
                let last = self.files.get(path).and_then(|entries| entries.last());
                let continues = last.is_some_and(|last| last.hash == *prev && last.line.machine == entry.line.machine);
                if continues { path.clone() } else { path_of(&entry) }
            }
        };
        self.places.insert(entry.hash.clone(), path.clone());
        self.files.entry(path.clone()).or_default().push(entry);
        Added::To(path)
    }

    pub fn has(&self, entry: &Entry) -> bool {
        self.places.contains_key(&entry.hash)
    }

    /// The content of a file.
    pub fn text(&self, path: &str) -> String {
        self.files.get(path).into_iter().flatten().flat_map(|entry| [&entry.text, "\n"]).collect()
    }

    /// The files that branch off from another.
    pub fn forks(&self) -> impl Iterator<Item = &String> {
        let is_fork = |entries: &[Entry]| entries.first().is_some_and(|first| first.line.prev.is_some());
        self.files.iter().filter(move |(_, entries)| is_fork(entries)).map(|(path, _)| path)
    }

    /// The number of lines.
    pub fn lines(&self) -> usize {
        self.places.len()
    }

    /// Everybody who has signed something, as name and fingerprint.
    pub fn signers(&self) -> BTreeSet<String> {
        let proofs = self.files.values().flatten().filter_map(signed);
        proofs.map(|(_, _, proof)| format!("{} {}", proof.signer, proof.key.fingerprint())).collect()
    }
}

fn path_of(first: &Entry) -> String {
    format!("{}/{:.32}.jsonl", first.line.machine, first.hash)
}

fn signed(entry: &Entry) -> Option<(Kind, &Decision, &Proof)> {
    let (kind, decision) = match &entry.line.event {
        Event::Started { order, .. } | Event::Refused { order, .. } => (Kind::Order, order),
        Event::Held(hold) => (Kind::Hold, hold),
        Event::Dismissed(dismissal) => (Kind::Dismissal, dismissal),
        _ => return None,
    };
    Some((kind, decision, decision.proof.as_ref()?))
}

fn is_genuine(entry: &Entry) -> bool {
    let Some((expected, decision, proof)) = signed(entry) else { return true };
    token::verify(&proof.token, [(proof.key, ())]).is_ok_and(|((), kind, claims)| {
        kind == expected && claims.sub == entry.line.machine && Decision::new(&claims, Some(proof.clone())) == *decision
    })
}
