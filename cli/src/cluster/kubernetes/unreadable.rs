//! Objects that cannot be read. Commands name them, and show the rest of them.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use anstream::ColorChoice;
use hatrack_client::{Decoded, Flaw};

use super::Error;
use crate::output::Printer;

/// The flaws that were named, so that a command which reads a kind again names each once.
#[derive(Default)]
pub struct Flaws(Mutex<BTreeSet<String>>);

impl Flaws {
    /// The objects of a list that are complete without the values that cannot be read.
    pub fn shown<K>(&self, objects: Vec<Decoded<K>>) -> Vec<K> {
        objects.iter().filter_map(Decoded::flaw).for_each(|flaw| self.name(flaw));
        objects.into_iter().filter_map(|object| object.or_rest().ok()).collect()
    }

    /// The objects of a list on which a command acts.
    pub fn whole<K>(&self, objects: Vec<Decoded<K>>) -> Vec<K> {
        objects.into_iter().filter_map(|object| object.whole().inspect_err(|flaw| self.name(flaw)).ok()).collect()
    }

    /// One object. It is an error, not an absence, if too little of it can be read.
    pub fn one<K>(&self, object: Decoded<K>) -> Result<K, Error> {
        let flaw = object.flaw().cloned();
        let object = object.or_rest().map_err(Error::Unreadable)?;
        if let Some(flaw) = flaw {
            self.name(&flaw);
        }
        Ok(object)
    }

    fn name(&self, flaw: &Flaw) {
        let text = flaw.with_remedy();
        if self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(text.clone()) {
            Printer::new(ColorChoice::Never).note(&text);
        }
    }
}
