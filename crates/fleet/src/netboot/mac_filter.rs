//! Which machines get the installer.

use std::collections::{BTreeMap, BTreeSet};

use super::report::is_mac;

pub enum MacFilter {
    /// These MAC addresses, each with the ssh keys that its installer lets in.
    Only(BTreeMap<String, String>),
    /// All other MAC addresses. Their installers let nobody in.
    AllBut(BTreeSet<String>),
}

impl MacFilter {
    pub fn includes(&self, mac: &str) -> bool {
        match self {
            Self::Only(listed) => listed.contains_key(mac),
            Self::AllBut(known) => is_mac(mac) && !known.contains(mac),
        }
    }

    pub fn keys_of(&self, mac: &str) -> Option<&String> {
        match self {
            Self::Only(listed) => listed.get(mac),
            Self::AllBut(_) => None,
        }
    }
}
