//! The objects that the watches cannot read, for the log, Events, metrics and `/readyz`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hatrack_client::{Decoded, Flaw};
use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt};
use tokio::sync::watch;

/// Most objects that are named in metrics and on `/readyz`, and that get an Event.
pub const MAX_NAMED: usize = 100;

/// By UID. A kind may have two watches, which report the same.
#[derive(Clone, Debug, Default)]
pub struct Flaws(Arc<watch::Sender<BTreeMap<String, Flaw>>>);

impl Flaws {
    pub fn subscribe(&self) -> watch::Receiver<BTreeMap<String, Flaw>> {
        self.0.subscribe()
    }

    /// The first [`MAX_NAMED`], and the number of all.
    pub fn named(&self) -> (Vec<Flaw>, usize) {
        let flaws = self.0.borrow();
        (flaws.values().take(MAX_NAMED).cloned().collect(), flaws.len())
    }

    fn insert(&self, uid: String, flaw: &Flaw) {
        if self.0.send_if_modified(|flaws| flaws.insert(uid, flaw.clone()).is_none()) {
            let hint = format!("run `{}`", flaw.remedy());
            tracing::warn!(error = %flaw, hint, "an object cannot be read: it holds only what depends on it");
        }
    }

    fn remove(&self, uid: &str) {
        self.0.send_if_modified(|flaws| flaws.remove(uid).is_some());
    }
}

/// Reports the flaws of one watch, for as long as that exists.
pub struct Reporter {
    flaws: Flaws,
    reported: BTreeSet<String>,
    /// Those of them that the list being received has not had yet.
    unlisted: BTreeSet<String>,
}

impl Reporter {
    pub fn new(flaws: Flaws) -> Self {
        Self { flaws, reported: BTreeSet::new(), unlisted: BTreeSet::new() }
    }

    pub fn apply<K: Resource>(&mut self, event: &Event<Decoded<K>>) {
        let uid = |object: &Decoded<K>| object.uid().unwrap_or_default();
        match event {
            Event::Init => self.unlisted.clone_from(&self.reported),
            Event::InitApply(object) | Event::Apply(object) => match object.flaw() {
                Some(flaw) => {
                    self.unlisted.remove(&uid(object));
                    self.reported.insert(uid(object));
                    self.flaws.insert(uid(object), flaw);
                }
                None => self.retract(&uid(object)),
            },
            Event::Delete(object) => self.retract(&uid(object)),
            Event::InitDone => std::mem::take(&mut self.unlisted).iter().for_each(|uid| self.retract(uid)),
        }
    }

    fn retract(&mut self, uid: &str) {
        if self.reported.remove(uid) {
            self.flaws.remove(uid);
        }
    }
}

impl Drop for Reporter {
    fn drop(&mut self) {
        self.reported.iter().for_each(|uid| self.flaws.remove(uid));
    }
}
