//! Objects that cannot be read. Each holds only what depends on it:
//!
//! | object | the world has | effect |
//! |---|---|---|
//! | policy | nothing | requests are held, and no term is renewed |
//! | hat | nothing | it is taken off, and its requests are held |
//! | binding | the rest of it | a request is held; a wearer is on probation without any grant, and its term is not renewed |
//! | record | nothing | requests for its hat are held; its binding counts as unreadable if the record is ahead of the status |
//! | node | the rest of it | it gets no new hats |
//! | Agent, Umwelt | nothing | the requests of the agent are held |

use super::{Id, RecordName, World};

/// An object that the rules read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum ObjectKey {
    /// A HatSwap.
    Record {
        name: String,
        /// The hat in its label.
        hat: String,
    },
    /// HatPolicy `default`.
    Policy,
    /// A Hat, by name.
    Hat(String),
    /// A HatBinding, by UID.
    Binding(String),
    /// A ClusterNode, by name.
    Node(String),
    /// An Agent, as `namespace/name`.
    Agent(String),
    /// An Umwelt, as `namespace/name`.
    Umwelt(String),
}

impl World {
    /// Sets why an object cannot be read: `None` if it can be read again, or was deleted. Call it after the rest of a binding or node was
    /// observed, or any other object forgotten. Returns whether a decision could change.
    pub fn set_unreadable(&mut self, object: &ObjectKey, why: Option<&str>) -> bool {
        let news = self.unreadable(object) != why;
        match why {
            Some(why) => self.unreadable.insert(object.clone(), why.into()),
            None => self.unreadable.remove(object),
        };
        if let ObjectKey::Node(name) = object {
            self.change_node(name, |view| view.is_unreadable = why.is_some());
        } else if news {
            self.work.add_everything();
        }
        news
    }

    /// Why an object cannot be read, if so.
    pub fn unreadable(&self, object: &ObjectKey) -> Option<&str> {
        self.unreadable.get(object).map(AsRef::as_ref)
    }

    pub(crate) fn unreadable_hat(&self, name: &str) -> Option<String> {
        self.unreadable(&ObjectKey::Hat(name.to_owned())).map(str::to_owned)
    }

    /// Why the state of a binding is unknown: it cannot be read, or a record that is ahead of its status.
    pub(crate) fn unreadable_binding(&self, id: &Id) -> Option<&str> {
        if self.unreadable.is_empty() {
            return None;
        }
        let transitions = self.status(id)?.transitions;
        let is_ahead = |name: &str| match RecordName::from(name) {
            RecordName::Transition(of, number) => of == *id && number > transitions,
            RecordName::Other(_) => false,
        };
        let record = || self.unreadable_records().find(|(name, ..)| is_ahead(name)).map(|(.., why)| why);
        self.unreadable(&ObjectKey::Binding(id.to_string())).or_else(record)
    }

    pub(crate) fn unreadable_record_of(&self, hat: &str) -> Option<&str> {
        self.unreadable_records().find(|(_, of, _)| *of == hat).map(|(.., why)| why)
    }

    /// Name, hat and message. Records sort first.
    fn unreadable_records(&self) -> impl Iterator<Item = (&str, &str, &str)> {
        self.unreadable.iter().map_while(|(object, why)| match object {
            ObjectKey::Record { name, hat } => Some((name.as_str(), hat.as_str(), why.as_ref())),
            _ => None,
        })
    }
}
