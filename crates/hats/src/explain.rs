//! Why no node fits a request, summarized over all nodes as kube-scheduler does:
//! `0/5 nodes: 3 have no gpu, 1 gpu has 16Gi of memory (needs 24Gi), 1 is cordoned`.

use std::collections::BTreeMap;

use hatrack_api::cluster_node::{ClusterNodeStatus, DeviceClass};

use crate::requirements::{ExpressionError, HAS_TUNNEL, TAKES_RUNS};

/// Why a node does not fit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Misfit {
    /// `spec.revoked`.
    Revoked,
    /// `spec.unschedulable`.
    Cordoned,
    /// The API server rejects writes to its ClusterNode or Lease.
    SetAside,
    /// Its Lease is not renewed, or its ClusterNode cannot be read.
    NotReady,
    /// It has not yet reported that it stopped a hat that was taken off.
    Stopping,
    /// It has the maximum number of hats.
    Full,
    /// A node expression is false, or the node has a [`Lack`].
    Expression(String),
    /// It has no device of this class.
    NoDevice(DeviceClass),
    /// None of its devices of this class is usable, or none of those that match the selectors.
    Unusable {
        class: DeviceClass,
        /// Health reason of the first one.
        reason: String,
    },
    /// Kubernetes' device plugin allocates its devices of this class.
    LeftToKubernetes(DeviceClass),
    /// All its devices of this class have a holder.
    InUse(DeviceClass),
    /// It has some devices, but not enough.
    TooFew {
        class: DeviceClass,
        /// How many it has.
        has: usize,
        /// How many are needed.
        needs: usize,
        /// Whether it has others that are in use.
        in_use: bool,
    },
    /// The largest free device has too little capacity.
    TooSmall {
        class: DeviceClass,
        /// Name of the capacity, such as `memory`.
        capacity: String,
        /// How much the device has.
        has: String,
        /// How much is needed.
        needs: String,
    },
    /// A selector matches no free device.
    Selector {
        class: DeviceClass,
        /// The first selector that does not match the largest device.
        selector: String,
    },
    /// It has enough devices for each device request, but not for all of them together.
    Contended(DeviceClass),
    /// An expression failed.
    Fails {
        expression: String,
        /// What went wrong.
        error: ExpressionError,
    },
}

/// What a node lacks beside devices. [`Misfit`] is released without these, so each is one of its expressions, with a text that no hat can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Lack {
    /// It has fewer cores than the run needs.
    Cores,
    /// It has less memory than the run needs.
    Memory,
    /// Other runs have the cores.
    FreeCores,
    /// Other runs have the memory.
    FreeMemory,
    /// Its Node of Kubernetes starts no pod.
    Pods,
    /// Its disk for the results of runs is nearly full.
    Disk,
    /// The claim of the hat's volume does not exist.
    Claim,
    /// The hat's volume belongs to other nodes.
    Volume,
    /// Only one node can mount the hat's volume or one of its data sets, and another has it or is reserved for a run with it.
    FreeVolume,
    /// A data set of the hat belongs to other nodes, or its claim does not exist.
    Dataset,
    /// It is reserved for a request that this one would delay.
    Reservation,
}

impl Lack {
    const ALL: [Self; 11] = [
        Self::Cores,
        Self::Memory,
        Self::FreeCores,
        Self::FreeMemory,
        Self::Pods,
        Self::Disk,
        Self::Claim,
        Self::Volume,
        Self::FreeVolume,
        Self::Dataset,
        Self::Reservation,
    ];

    /// The lack that a misfit stands for, if any.
    pub fn of(misfit: &Misfit) -> Option<Self> {
        let Misfit::Expression(text) = misfit else { return None };

        Self::ALL.into_iter().find(|lack| text.strip_prefix('#') == Some(lack.words().1))
    }

    /// The verb for one node and for several, and the rest of the sentence.
    const fn words(self) -> ([&'static str; 2], &'static str) {
        const HAS: [&str; 2] = ["has", "have"];
        const CANNOT: [&str; 2] = ["cannot", "cannot"];

        match self {
            Self::Cores => (HAS, "too few cores for the run"),
            Self::Memory => (HAS, "too little memory for the run"),
            Self::FreeCores => (HAS, "too few free cores"),
            Self::FreeMemory => (HAS, "too little free memory"),
            Self::Pods => (CANNOT, "start pods"),
            Self::Disk => (HAS, "too little free disk for runs"),
            Self::Claim => (CANNOT, "mount the hat's volume, whose claim does not exist"),
            Self::Volume => (CANNOT, "mount the hat's volume"),
            Self::FreeVolume => (CANNOT, "mount the hat's volume while other runs need it"),
            Self::Dataset => (CANNOT, "mount a data set of the hat"),
            Self::Reservation => (["is", "are"], "reserved for another request"),
        }
    }
}

impl From<Lack> for Misfit {
    fn from(lack: Lack) -> Self {
        Self::Expression(format!("#{}", lack.words().1))
    }
}

/// For one node: `has no gpu`.
impl std::fmt::Display for Misfit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let words = self.of(1);
        match self {
            Self::TooSmall { class, .. } => write!(
                f,
                "the largest free {class}{}",
                words.trim_start_matches("1 ").trim_start_matches(class.as_str())
            ),
            _ => f.write_str(words.trim_start_matches("1 ")),
        }
    }
}

impl Misfit {
    /// Whether an expression failed, so that it is unknown whether the node fits.
    pub(crate) fn is_failure(&self) -> bool {
        matches!(self, Self::Fails { .. })
    }

    /// Whether the node may have the devices once their holders are gone.
    pub(crate) fn is_about_holders(&self) -> bool {
        matches!(self, Self::InUse(_) | Self::TooFew { in_use: true, .. })
    }

    /// For a number of nodes: `3 have no gpu`.
    pub(crate) fn of(&self, nodes: usize) -> String {
        let one = nodes == 1;
        if let Some((verbs, rest)) = Lack::of(self).map(Lack::words) {
            return format!("{nodes} {} {rest}", verbs[usize::from(!one)]);
        }

        let (is, has, does, leaves, it) =
            if one { ("is", "has", "does", "leaves", "it") } else { ("are", "have", "do", "leave", "them") };
        match self {
            Self::Revoked => format!("{nodes} {is} revoked"),
            Self::Cordoned => format!("{nodes} {is} cordoned"),
            Self::Full => format!("{nodes} {has} the maximum of {} hats", ClusterNodeStatus::MAX_HATS),
            Self::SetAside => format!("{nodes} {is} set aside (the API server rejects writes to {it})"),
            Self::NotReady => format!("{nodes} {is} not ready"),
            Self::Stopping => format!("{nodes} {is} still stopping a hat"),
            Self::Expression(expression) if expression == HAS_TUNNEL => format!("{nodes} {has} no tunnel"),
            Self::Expression(expression) if expression == TAKES_RUNS => format!("{nodes} {has} no plugin for runs"),
            Self::Expression(expression) => format!("{nodes} {does} not meet `{expression}`"),
            Self::NoDevice(class) => format!("{nodes} {has} no {class}"),
            Self::Unusable { class, reason } => format!("{nodes} {has} no usable {class} ({reason})"),
            Self::LeftToKubernetes(class) => format!("{nodes} {leaves} every {class} to the device plugin"),
            Self::InUse(class) => format!("{nodes} {has} every {class} in use"),
            Self::TooFew { class, has: count, needs, in_use } => {
                let free = if *in_use { "free " } else { "" };
                let plural = if *count == 1 { "" } else { "s" };
                format!("{nodes} {has} {count} {free}{class}{plural} (needs {needs})")
            }
            Self::TooSmall { class, capacity, has: amount, needs } => {
                let plural = if one { "" } else { "s" };
                format!("{nodes} {class}{plural} {has} {amount} of {capacity} (needs {needs})")
            }
            Self::Selector { class, selector } => format!("{nodes} {has} no free {class} that meets `{selector}`"),
            Self::Contended(class) => format!("{nodes} {has} too few {class}s for all requests together"),
            Self::Fails { expression, error } => {
                format!("{nodes} cannot be checked: the expression `{expression}` {error}")
            }
        }
    }
}

/// Why a request cannot be placed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unschedulable {
    /// No node fits, each for this reason.
    NoNode(Vec<Misfit>),
    /// An expression failed on a node that might otherwise fit.
    Expression {
        expression: String,
        node: String,
        /// What went wrong.
        error: ExpressionError,
    },
}

/// Old name of [`Unschedulable`].
#[deprecated(note = "use `Unschedulable`")]
pub type Refusal = Unschedulable;

impl std::fmt::Display for Unschedulable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NoNode(misfits) if misfits.is_empty() => f.write_str("0/0 nodes: no node is registered"),
            Self::NoNode(misfits) => write!(f, "0/{} nodes: {}", misfits.len(), summary(misfits)),
            Self::Expression { expression, node, error } => {
                write!(f, "the expression `{expression}` of the hat {error} (on node {node})")
            }
        }
    }
}

/// Counts equal reasons, the most frequent first.
pub(crate) fn summary(misfits: &[Misfit]) -> String {
    let mut kinds: BTreeMap<String, (usize, &Misfit)> = BTreeMap::new();
    for misfit in misfits {
        kinds.entry(misfit.of(1)).or_insert((0, misfit)).0 += 1;
    }
    let mut parts: Vec<(usize, &Misfit)> = kinds.into_values().collect();
    parts.sort_by_key(|(nodes, _)| std::cmp::Reverse(*nodes));
    parts.into_iter().map(|(nodes, misfit)| misfit.of(nodes)).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The messages for one node, for two, and for one without a number.
    fn words(misfit: &Misfit) -> [&'static str; 3] {
        match misfit {
            Misfit::Revoked => ["1 is revoked", "2 are revoked", "is revoked"],
            Misfit::Cordoned => ["1 is cordoned", "2 are cordoned", "is cordoned"],
            Misfit::SetAside => [
                "1 is set aside (the API server rejects writes to it)",
                "2 are set aside (the API server rejects writes to them)",
                "is set aside (the API server rejects writes to it)",
            ],
            Misfit::NotReady => ["1 is not ready", "2 are not ready", "is not ready"],
            Misfit::Stopping => ["1 is still stopping a hat", "2 are still stopping a hat", "is still stopping a hat"],
            Misfit::Full => {
                ["1 has the maximum of 128 hats", "2 have the maximum of 128 hats", "has the maximum of 128 hats"]
            }
            Misfit::Expression(_) => ["1 does not meet `true`", "2 do not meet `true`", "does not meet `true`"],
            Misfit::NoDevice(_) => ["1 has no gpu", "2 have no gpu", "has no gpu"],
            Misfit::Unusable { .. } => {
                ["1 has no usable gpu (Vfio)", "2 have no usable gpu (Vfio)", "has no usable gpu (Vfio)"]
            }
            Misfit::LeftToKubernetes(_) => [
                "1 leaves every gpu to the device plugin",
                "2 leave every gpu to the device plugin",
                "leaves every gpu to the device plugin",
            ],
            Misfit::InUse(_) => ["1 has every gpu in use", "2 have every gpu in use", "has every gpu in use"],
            Misfit::TooFew { in_use: true, .. } => {
                ["1 has 1 free gpu (needs 3)", "2 have 1 free gpu (needs 3)", "has 1 free gpu (needs 3)"]
            }
            Misfit::TooFew { in_use: false, .. } => {
                ["1 has 2 gpus (needs 3)", "2 have 2 gpus (needs 3)", "has 2 gpus (needs 3)"]
            }
            Misfit::TooSmall { .. } => [
                "1 gpu has 8Gi of memory (needs 9Gi)",
                "2 gpus have 8Gi of memory (needs 9Gi)",
                "the largest free gpu has 8Gi of memory (needs 9Gi)",
            ],
            Misfit::Selector { .. } => [
                "1 has no free gpu that meets `true`",
                "2 have no free gpu that meets `true`",
                "has no free gpu that meets `true`",
            ],
            Misfit::Contended(_) => [
                "1 has too few gpus for all requests together",
                "2 have too few gpus for all requests together",
                "has too few gpus for all requests together",
            ],
            Misfit::Fails { .. } => [
                "1 cannot be checked: the expression `true` fails: no such key",
                "2 cannot be checked: the expression `true` fails: no such key",
                "cannot be checked: the expression `true` fails: no such key",
            ],
        }
    }

    #[test]
    fn every_misfit_has_a_message() {
        let (class, word) = (DeviceClass::Gpu, str::to_owned);
        let too_few = |has, in_use| Misfit::TooFew { class, has, needs: 3, in_use };
        let kinds = [
            Misfit::Revoked,
            Misfit::Cordoned,
            Misfit::SetAside,
            Misfit::NotReady,
            Misfit::Stopping,
            Misfit::Full,
            Misfit::Expression(word("true")),
            Misfit::NoDevice(class),
            Misfit::Unusable { class, reason: word("Vfio") },
            Misfit::LeftToKubernetes(class),
            Misfit::InUse(class),
            too_few(1, true),
            too_few(2, false),
            Misfit::TooSmall { class, capacity: word("memory"), has: word("8Gi"), needs: word("9Gi") },
            Misfit::Selector { class, selector: word("true") },
            Misfit::Contended(class),
            Misfit::Fails { expression: word("true"), error: ExpressionError::Evaluation(word("no such key")) },
        ];
        for misfit in &kinds {
            assert_eq!([misfit.of(1), misfit.of(2), misfit.to_string()], words(misfit));
        }
    }

    #[test]
    fn summary_has_the_most_frequent_reason_first() {
        let small = Misfit::TooSmall {
            class: DeviceClass::Gpu,
            capacity: "memory".to_owned(),
            has: "16Gi".to_owned(),
            needs: "24Gi".to_owned(),
        };
        let none = Misfit::NoDevice(DeviceClass::Gpu);
        let misfits = vec![Misfit::Cordoned, none.clone(), small, none.clone(), none];
        assert_eq!(
            Unschedulable::NoNode(misfits).to_string(),
            "0/5 nodes: 3 have no gpu, 1 gpu has 16Gi of memory (needs 24Gi), 1 is cordoned"
        );
        assert_eq!(Unschedulable::NoNode(vec![]).to_string(), "0/0 nodes: no node is registered");
    }

    #[test]
    fn message_for_a_single_node_has_no_number() {
        assert_eq!(Misfit::NoDevice(DeviceClass::Gpu).to_string(), "has no gpu");
        let small = Misfit::TooSmall {
            class: DeviceClass::Gpu,
            capacity: "memory".to_owned(),
            has: "16Gi".to_owned(),
            needs: "24Gi".to_owned(),
        };
        assert_eq!(small.to_string(), "the largest free gpu has 16Gi of memory (needs 24Gi)");
    }
}
