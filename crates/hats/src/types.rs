//! Types that the modules of this crate share. They depend on nothing else here.

use std::collections::BTreeSet;

use hatrack_api::access::hat_role_name;
use hatrack_api::hat_binding::ServiceAccountRef;
use jiff::Timestamp;
use k8s_openapi::api::rbac::v1::PolicyRule;
use serde_json::Value;

/// UID of a HatBinding.
pub type Uid = String;

/// Where a grant applies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// A ClusterRole and its ClusterRoleBinding.
    Cluster,
    /// A Role and its RoleBinding in this namespace.
    Namespace(String),
}

/// A role and its subjects.
#[derive(Clone, Debug, PartialEq)]
pub struct Grant {
    /// UID of the HatBinding that gives this authority.
    pub binding: Uid,
    pub hat: String,
    /// Cluster or namespace.
    pub scope: Scope,
    pub rules: Vec<PolicyRule>,
    /// The wearer's service account, or a [`Grantee`] of another kind in that form. Read it with [`Grant::grantee`].
    pub subject: ServiceAccountRef,
}

impl Grant {
    /// Name of the role and of its binding.
    pub fn name(&self) -> String {
        hat_role_name(&self.hat, &self.binding)
    }

    /// Who gets the role; `None` if the role binding is missing or was changed by somebody else.
    pub fn grantee(&self) -> Option<Grantee> {
        if self.subject.namespace.is_empty() {
            serde_json::from_str(&self.subject.name).ok().map(Grantee::Users)
        } else {
            Some(Grantee::Account(self.subject.clone()))
        }
    }
}

/// Who gets the authority of a hat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Grantee {
    /// A service account, with its namespace.
    Account(ServiceAccountRef),
    /// The user names of one person.
    Users(BTreeSet<String>),
}

/// The form of [`Grant::subject`], whose type is released. Users are a JSON list without a namespace: every account has a namespace, so no
/// request can name users, and the API server refuses such a name as that of an account.
impl From<Grantee> for ServiceAccountRef {
    fn from(grantee: Grantee) -> Self {
        match grantee {
            Grantee::Account(account) => account,
            Grantee::Users(users) => {
                Self { name: users.into_iter().collect::<Value>().to_string(), namespace: String::new() }
            }
        }
    }
}

/// The kinds of which a world has all objects. Of the others it has some, or none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each kind is listed on its own")]
pub struct Listed {
    pub bindings: bool,
    pub hats: bool,
    pub policy: bool,
    pub nodes: bool,
    /// RoleBindings and ClusterRoleBindings.
    pub grants: bool,
    /// HatSwaps.
    pub records: bool,
}

/// A rule that can hold a request or limit a wearer. Its name is the `throttleName` of the record and, capitalized, the reason of the condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Rule {
    /// HatPolicy `default` exists and can be read.
    ///
    /// Remedy: create it: `hatrack manifests limits | kubectl apply -f -`, or `hatrack init --cluster DIR` for a
    /// folder. Mend one that cannot be read.
    Policy,
    /// The hat exists, can be read and is not being deleted.
    ///
    /// Remedy: create the hat. `hatrack hats` lists the existing ones. Mend one that cannot be read.
    HatExists,
    /// The SPIFFE id belongs to the service account that gets the authority. If it is that of an agent, its Umwelt affords the hat.
    ///
    /// Remedy: release the binding and request the hat again. For an agent, add the hat to `spec.affordances` of its
    /// Umwelt.
    Identity,
    /// The hat is in no cycle of `supervises`.
    ///
    /// Remedy: correct `spec.supervises`. `hatrack hats HAT` shows the cycle.
    SupervisorCycle,
    /// The wearer is not on probation with the hat, and the binding with its verdicts can be read.
    ///
    /// Remedy: a supervisor runs `hatrack verdict NAME restore`.
    Verdict,
    /// Enough distinct identities other than the wearer have co-signed.
    ///
    /// Remedy: other people who may co-sign run `hatrack cosign NAME`.
    Quorum,
    /// The wearer wears no conflicting hat.
    ///
    /// Remedy: take the other hat off with `hatrack release`.
    Conflict,
    /// The wearer has fewer than `maxBindingsPerWearer` live bindings, and stays within the hat's `maxDevicesPerWearer`.
    ///
    /// Remedy: release another binding of the wearer, or increase the limit in HatPolicy or in the Hat.
    MaxBindings,
    /// The cooldown since the wearer last took off this hat is over, and the records of the hat can be read. A wearer whose bindings have
    /// overlapped for a whole term waits for the last of them to end, and then for the cooldown.
    ///
    /// Remedy: wait. Mend a record that cannot be read: the message names it.
    Cooldown,
    /// The hat is at least a day old, or within `maxNewHatsPerDay`.
    ///
    /// Remedy: wait, or increase the limit in HatPolicy.
    NewHats,
    /// For a hat without succession: no term has ended since the request was created.
    ///
    /// Remedy: release the binding and request the hat again.
    Succession,
    /// The hat has fewer than `maxWearers` wearers.
    ///
    /// Remedy: wait until a wearer takes the hat off.
    MaxWearers,
    /// A node with the required devices, cores and memory is available, and is not reserved for another request.
    ///
    /// Remedy: wait for your turn, add a node that fits, or correct the requirements of the hat. `hatrack why` says what each node lacks, and
    /// when the request will start.
    Unschedulable,
    /// A binding becomes Active only after its warmup.
    ///
    /// Remedy: none: it holds no request, but limits a wearer.
    Warmup,
    /// A hat is worn only until its term ends.
    ///
    /// Remedy: none: it holds no request, but limits a wearer.
    Term,
    /// A device has one holder, or shares that fit into its memory, until the agent reports that it has stopped.
    ///
    /// Remedy: stop the units of the previous wearer. A request that waits for the device is `Unschedulable`.
    Exclusive,
}

impl Rule {
    pub const ALL: [Self; 16] = [
        Self::Policy,
        Self::HatExists,
        Self::Identity,
        Self::SupervisorCycle,
        Self::Verdict,
        Self::Quorum,
        Self::Conflict,
        Self::MaxBindings,
        Self::Cooldown,
        Self::NewHats,
        Self::Succession,
        Self::MaxWearers,
        Self::Unschedulable,
        Self::Warmup,
        Self::Term,
        Self::Exclusive,
    ];

    /// The `throttleName` of the record.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Policy => "policy",
            Self::HatExists => "hatExists",
            Self::Identity => "identity",
            Self::SupervisorCycle => "supervisorCycle",
            Self::Verdict => "verdict",
            Self::Quorum => "quorum",
            Self::Conflict => "conflict",
            Self::MaxBindings => "maxBindings",
            Self::Cooldown => "cooldown",
            Self::NewHats => "newHats",
            Self::Succession => "succession",
            Self::MaxWearers => "maxWearers",
            Self::Unschedulable => "unschedulable",
            Self::Warmup => "warmup",
            Self::Term => "term",
            Self::Exclusive => "exclusive",
        }
    }

    /// The reason of the condition: the capitalized name.
    pub fn reason(self) -> String {
        let name = self.as_str();
        format!("{}{}", name[..1].to_ascii_uppercase(), &name[1..])
    }
}

/// A rule by which machines are shared. It has no name in records: a request that it holds is [`Rule::Unschedulable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SharingRule {
    /// Hats that only give devices are outside the default limits.
    Sweeps,
    /// Wearers take turns.
    Turns,
    /// A request that others would pass gets a reservation.
    Reservations,
    /// Others use a reserved node only if they end in time or leave enough.
    Backfill,
    /// The runs on a node fit into its cores and memory.
    Resources,
    /// Nothing renews on a cordoned node.
    Cordon,
    /// A run goes to a node that can start its pod.
    Pods,
    /// A run goes to a node that can mount its volume.
    Volumes,
    /// The shares of a card fit into its memory.
    Shares,
    /// A multi-node job that is partly admitted is completed or undone first.
    Gangs,
}

impl SharingRule {
    const fn bit(self) -> u32 {
        1 << (Rule::ALL.len() + self as usize)
    }
}

/// The set of rules that a decision enforces: all by default. The simulation disables single rules to prove that their invariants detect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules(u32);

impl Default for Rules {
    fn default() -> Self {
        Self(u32::MAX)
    }
}

impl Rules {
    const UMWELTS: u32 = 1 << 31;

    /// These rules except one.
    #[must_use]
    pub const fn without(self, rule: Rule) -> Self {
        Self(self.0 & !(1 << rule as u32))
    }

    /// These rules, without the part of [`Rule::Identity`] that is about Umwelts.
    #[must_use]
    pub const fn without_umwelts(self) -> Self {
        Self(self.0 & !Self::UMWELTS)
    }

    /// These rules, without one of those by which machines are shared.
    #[must_use]
    pub const fn without_sharing(self, rule: SharingRule) -> Self {
        Self(self.0 & !rule.bit())
    }

    pub(crate) const fn shares_by(self, rule: SharingRule) -> bool {
        self.0 & rule.bit() != 0
    }

    pub(crate) const fn has_umwelts(self) -> bool {
        self.0 & Self::UMWELTS != 0
    }

    pub const fn has(self, rule: Rule) -> bool {
        self.0 & (1 << rule as u32) != 0
    }
}

/// The reason why a request has to wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// The rule that holds the request.
    pub rule: Rule,
    /// An explanation that a person can act on.
    pub message: String,
    /// When the request is admitted without any other change; `None` if time alone does not help.
    pub until: Option<Timestamp>,
}

impl Held {
    pub(crate) fn new(rule: Rule, message: impl Into<String>) -> Self {
        Self { rule, message: message.into(), until: None }
    }

    pub(crate) fn until(rule: Rule, message: impl Into<String>, until: Timestamp) -> Self {
        Self { rule, message: message.into(), until: Some(until) }
    }
}
