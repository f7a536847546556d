//! Why a request is denied or waits.
//!
//! The texts are shown by `kubectl describe csr`, in the agent's log and on its `/readyz`. Each says how to solve the problem.

use hatrack_api::enrollment::{CLASS_ANNOTATION, HARDWARE_ID_ANNOTATION, MACHINE_ID_PREFIX, USAGE};
use hatrack_api::{NODE_GROUP, NODE_USER_PREFIX};
use hatrack_service::Period;

/// Why a request is denied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    /// The request is not exactly one PKCS #10 document in PEM.
    ///
    /// Remedy: find its sender: hatrack-agent makes no such request.
    #[error("the request cannot be read: {0}. It was not made by hatrack-agent")]
    Unreadable(String),
    /// The subject is not exactly `CN=society:node:NAME`, `O=society:nodes`, with a valid name of a ClusterNode.
    ///
    /// Remedy: find its sender: hatrack-agent makes no such request.
    #[error(
        "the subject is `{0}`, but must be exactly CN={NODE_USER_PREFIX}NAME, O={NODE_GROUP}, where NAME is the name of the ClusterNode"
    )]
    Subject(String),
    /// The request asks for alternative names, or for any other extension or attribute.
    ///
    /// Remedy: find its sender: hatrack-agent makes no such request.
    #[error("the request asks for {0}, which machines do not get")]
    Extras(String),
    /// The key is not ECDSA P-256 or P-384, Ed25519, or RSA of 2048 to 4096 bits.
    ///
    /// Remedy: find its sender: hatrack-agent makes no such request.
    #[error("the key is {0}, but must be ECDSA (P-256, P-384), Ed25519, or RSA of 2048 to 4096 bits")]
    Key(String),
    /// The usages are not exactly `client auth`.
    ///
    /// Remedy: find its sender: hatrack-agent makes no such request.
    #[error("the usages are `{0}`, but must be exactly `{USAGE}`")]
    Usages(String),
    /// `expirationSeconds` is missing, below 10 minutes, or above `enrollment.longest-life` of the operator.
    ///
    /// Remedy: correct `enrollment.lifetime` of the agent.
    #[error("{requested}: it must be between 10m and {longest} (`enrollment.longest-life` of the operator)")]
    Life {
        /// The requested lifetime in words.
        requested: String,
        longest: Period,
    },
    /// A token, a kubelet or a machine asks for a name other than its own.
    ///
    /// Remedy: use the token that was made for the name.
    #[error("{requester} cannot get the certificate of {name}: use the token that was made for {name}")]
    AnotherName { requester: String, name: String },
    /// The sender is not a machine's token, a kubelet or a machine, or is not in its group.
    ///
    /// Remedy: make a token with `hatrack token create`.
    #[error(
        "{0} may not request the certificate of a machine: use its token (`hatrack token create`), the kubelet of the same name, or the \
         machine's own certificate"
    )]
    Stranger(String),
    /// The token has the groups of several machines or classes, or of none.
    ///
    /// Remedy: make another with `hatrack token create`.
    #[error(
        "the token is for {0}, but must be for one machine and one class: make another with `hatrack token create NAME --class CLASS`"
    )]
    Token(String),
    /// The token was made for less than ten minutes, and these are over.
    ///
    /// Remedy: make another with `hatrack token create`.
    #[error("the token has expired at {0}: make another with `hatrack token create NAME --class CLASS`")]
    ExpiredToken(String),
    /// The annotation `society.zeta.io/hardware-id` is missing or invalid.
    ///
    /// Remedy: update the agent.
    #[error("the annotation `{HARDWARE_ID_ANNOTATION}` must be the hardware id of the machine, but is {0}")]
    HardwareId(String),
    /// The annotation `society.zeta.io/class` is missing or names no class.
    ///
    /// Remedy: correct `class` in agent.toml.
    #[error("the annotation `{CLASS_ANNOTATION}` must be the class of the machine, but is {0}")]
    NoClass(String),
    /// The class differs from the token's.
    ///
    /// Remedy: correct `class` in agent.toml, or make another token.
    #[error(
        "the machine is configured as {configured}, but its token is for {token}: correct `class` in agent.toml, or make another token"
    )]
    AnotherClassThanToken { configured: String, token: String },
    /// The class differs from the ClusterNode's. A renewal is exempt.
    ///
    /// Remedy: correct `class` in agent.toml, or `spec.class`.
    #[error(
        "the machine is configured as {configured}, but ClusterNode {node} says {known}: correct `class` in agent.toml, or spec.class"
    )]
    AnotherClass { node: String, configured: String, known: String },
    /// `spec.revoked` of the ClusterNode is set.
    ///
    /// Remedy: none, if that is intended. Otherwise run `hatrack node remove NAME`, give the machine a new token, and delete
    /// `/var/lib/hatrack/kubeconfig` there.
    #[error("{0} is revoked: it gets no certificate while `spec.revoked` is set")]
    Revoked(String),
    /// `spec.hardwareID` of the ClusterNode is that of another machine.
    ///
    /// Remedy: choose another name, or run `hatrack node repin NAME`.
    #[error(
        "{node} is machine {pinned}, but this is machine {claimed}: choose another name, or let this machine take the name with \
         `hatrack node repin {node}`"
    )]
    AnotherMachine { node: String, pinned: String, claimed: String },
    /// The same hardware is registered under another name, and is Ready.
    ///
    /// Remedy: stop that agent, or correct `name`. Give a copied disk a machine id of its own.
    #[error(
        "this machine ({hardware_id}) is already registered as {other}, which is Ready: stop the agent of {other}, or correct `name`{}",
        copied_disk_hint(hardware_id)
    )]
    HeldElsewhere { hardware_id: String, other: String },
    /// Another machine already got its certificate with this token.
    ///
    /// Remedy: make another with `hatrack token create`.
    #[error(
        "the token was already used by machine {0}, and is for one machine: make another with `hatrack token create`"
    )]
    UsedToken(String),
    /// A machine was admitted under this name before, and its ClusterRoleBinding is gone.
    ///
    /// Remedy: run `hatrack node remove NAME`, give the machine a new token, and delete
    /// `/var/lib/hatrack/kubeconfig` there.
    #[error(
        "the access of {0} was removed (there is no ClusterRoleBinding hatrack:node:{0}): to admit it again, run `hatrack node remove {0}` and \
         give it a new token"
    )]
    NoAccess(String),
    /// The request renews a certificate, and its ClusterNode does not exist.
    ///
    /// Remedy: give the machine a new token with `hatrack token create NAME --class CLASS`, and delete `/var/lib/hatrack/kubeconfig` there.
    #[error(
        "there is no ClusterNode {0}: to register it again, give it a token (`hatrack token create {0} --class CLASS`)"
    )]
    Removed(String),
}

/// Two machines with a copied disk have the same `/etc/machine-id`, from which the hardware id may be derived.
fn copied_disk_hint(hardware_id: &str) -> &'static str {
    if hardware_id.starts_with(MACHINE_ID_PREFIX) {
        "; if the disk is a copy, give it a new machine id: `rm /etc/machine-id && systemd-machine-id-setup`"
    } else {
        ""
    }
}

impl Denial {
    /// The reason in conditions, Events and metrics.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Unreadable(_) => "Unreadable",
            Self::Subject(_) => "Subject",
            Self::Extras(_) => "Extras",
            Self::Key(_) => "Key",
            Self::Usages(_) => "Usages",
            Self::Life { .. } => "Life",
            Self::AnotherName { .. } => "AnotherName",
            Self::Stranger(_) => "Stranger",
            Self::Token(_) => "Token",
            Self::HardwareId(_) => "HardwareID",
            Self::NoClass(_) => "NoClass",
            Self::AnotherClassThanToken { .. } | Self::AnotherClass { .. } => "AnotherClass",
            Self::Revoked(_) => "Revoked",
            Self::AnotherMachine { .. } => "AnotherMachine",
            Self::HeldElsewhere { .. } => "HeldElsewhere",
            Self::ExpiredToken(_) => "ExpiredToken",
            Self::UsedToken(_) => "UsedToken",
            Self::NoAccess(_) => "NoAccess",
            Self::Removed(_) => "Removed",
        }
    }
}

/// Why a request waits.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WaitReason {
    /// The same machine, or the same sender, made more than `enrollment.requests` requests within `enrollment.window`.
    ///
    /// Remedy: find the agent that asks in a loop, or wait.
    #[error("{count} requests for {subject} within {window}, but the limit is {limit}. Is an agent in a loop?")]
    TooMany {
        /// The machine or the requester.
        subject: String,
        /// The number of earlier requests.
        count: usize,
        limit: usize,
        window: Period,
    },
    /// The admission policies that limit the operator are not in force.
    ///
    /// Remedy: the operator's `/readyz` says why.
    #[error("no authority is granted: {0}")]
    Fence(String),
    /// A fact about the request is missing, such as its creation time.
    ///
    /// Remedy: delete the request, so that the agent makes a new one.
    #[error("{0}")]
    Unknown(&'static str),
    /// The ClusterNode cannot be read.
    ///
    /// Remedy: run the command in the message, which mends it.
    #[error("{0}")]
    Unreadable(String),
}

impl WaitReason {
    /// The reason in Events and metrics.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::TooMany { .. } => "TooMany",
            Self::Fence(_) => "Fence",
            Self::Unknown(_) => "Unknown",
            Self::Unreadable(_) => "Unreadable",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copied_disk_is_mentioned_only_for_derived_hardware_ids() {
        let text = |hardware_id: &str| {
            let denial = Denial::HeldElsewhere { hardware_id: hardware_id.to_owned(), other: "gpu-7".to_owned() };
            denial.to_string()
        };
        assert!(text("A1").ends_with("or correct `name`"));
        assert!(
            text("machine-id:9c54f010f07646b59d9fe0a5785d1036")
                .ends_with("`rm /etc/machine-id && systemd-machine-id-setup`")
        );
    }
}
