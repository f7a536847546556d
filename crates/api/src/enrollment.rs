//! Enrollment of machines: names, labels and annotations of certificate requests, and the token file.
//!
//! A token belongs to a service account whose name has the machine and its class ([`TokenAccount`]), or is a Kubernetes bootstrap token whose
//! groups have them. The API server writes name and groups into each certificate request, so the requester cannot forge them.

use std::fmt;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::cluster_node::{Class, check_name};

/// The built-in signer for client certificates.
pub const SIGNER: &str = "kubernetes.io/kube-apiserver-client";

/// The only permitted key usage of a certificate.
pub const USAGE: &str = "client auth";

/// Minimum lifetime of a certificate that the API server accepts in a request.
pub const MIN_LIFETIME: Duration = Duration::from_mins(10);

/// The old name of [`MIN_LIFETIME`].
#[deprecated(note = "use `MIN_LIFETIME`")]
pub const SHORTEST_LIFE: Duration = MIN_LIFETIME;

/// Namespace of the service accounts of tokens. They may create and watch certificate requests (`k8s/rbac/enrollment.yaml`).
pub const NAMESPACE: &str = "society-enrollment";

/// Group of these service accounts.
pub const ACCOUNT_GROUP: &str = "system:serviceaccounts:society-enrollment";

/// Namespace of the Secrets of bootstrap tokens.
pub const BOOTSTRAP_NAMESPACE: &str = "kube-system";

/// Name of such a Secret: this prefix and the id of the token.
pub const BOOTSTRAP_SECRET_PREFIX: &str = "bootstrap-token-";

/// User name of a bootstrap token: this prefix and its id.
pub const BOOTSTRAP_USER_PREFIX: &str = "system:bootstrap:";

/// Group of all bootstrap tokens of machines. It may create and watch certificate requests (`k8s/rbac/enrollment.yaml`).
pub const BOOTSTRAP_GROUP: &str = "system:bootstrappers:society";

/// Group of a machine's token: this prefix and the name of the ClusterNode.
pub const BOOTSTRAP_NODE_PREFIX: &str = "system:bootstrappers:society:";

/// Group of a machine's token: this prefix and the class.
pub const BOOTSTRAP_CLASS_PREFIX: &str = "system:bootstrappers:society-class:";

/// User name of a kubelet: this prefix and the name of its Node.
pub const KUBELET_USER_PREFIX: &str = "system:node:";

/// Prefix of a hardware id that is made from the machine ID, for hardware without an ID. A copied disk has the same ID.
pub const MACHINE_ID_PREFIX: &str = "machine-id:";

/// Annotation of a certificate request with the hardware id that the machine reports. Nothing proves it.
pub const HARDWARE_ID_ANNOTATION: &str = "society.zeta.io/hardware-id";

/// Annotation of a certificate request with the class that the machine is configured for.
pub const CLASS_ANNOTATION: &str = "society.zeta.io/class";

/// Label of a token's service account or Secret with the name of the ClusterNode.
pub const TOKEN_NODE_LABEL: &str = "society.zeta.io/node";

/// Length of a SHA-256 in hexadecimal.
const HASH_LENGTH: usize = 64;

/// The groups of a machine's token.
pub fn groups(name: &str, class: Class) -> [String; 3] {
    [
        BOOTSTRAP_GROUP.to_owned(),
        format!("{BOOTSTRAP_NODE_PREFIX}{name}"),
        format!("{BOOTSTRAP_CLASS_PREFIX}{}", class.as_str()),
    ]
}

/// The service account of a token. Its name is `NODE.CLASS.ID.EXPIRY`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TokenAccount {
    /// Name of the ClusterNode.
    pub node: String,
    /// Class of the machine.
    pub class: Class,
    /// Id of the token.
    pub id: String,
    /// Kubernetes makes no token for less than ten minutes, so the operator checks this time too.
    pub expires: Timestamp,
}

impl TokenAccount {
    /// The account of a new token.
    pub fn new(node: &str, class: Class, id: &str, expires: Timestamp) -> Self {
        Self { node: node.to_owned(), class, id: id.to_owned(), expires }
    }

    /// Name of the service account.
    pub fn name(&self) -> String {
        format!("{}.{}.{}.{}", self.node, self.class, self.id, self.expires.as_second())
    }

    /// `None` for another account, such as `default`.
    pub fn named(name: &str) -> Option<Self> {
        let [node, class, id, expires] = name.split('.').collect::<Vec<_>>().try_into().ok()?;
        let class = Class::ALL.into_iter().find(|known| known.as_str() == class)?;
        let expires = Timestamp::from_second(expires.parse().ok()?).ok()?;

        Some(Self::new(node, class, id, expires)).filter(|account| account.name() == name)
    }

    /// The account with this user name.
    pub fn of_user(user: &str) -> Option<Self> {
        Self::named(user.strip_prefix("system:serviceaccount:")?.strip_prefix(NAMESPACE)?.strip_prefix(':')?)
    }
}

/// The file that a machine enrolls with, as TOML. It is a secret: anybody who has it can enroll as this machine until the token expires.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct TokenFile {
    /// Name of the ClusterNode that the token is for.
    pub name: String,
    /// Class of the machine.
    pub class: Class,
    /// Address of the API server, such as `https://10.0.0.1:6443`.
    pub server: String,
    /// `sha256:` and the hexadecimal hash of each CA certificate (DER) of the cluster. The machine trusts no other CA.
    pub ca_hashes: Vec<String>,
    /// The token of a service account, or a bootstrap token: `<id>.<secret>`, with 6 and 16 lower-case letters and digits.
    pub token: String,
}

/// Leaves out the token, so that it does not get into a log.
impl fmt::Debug for TokenFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenFile").field("name", &self.name).field("server", &self.server).finish_non_exhaustive()
    }
}

/// Why a token file is not valid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidToken {
    /// The name is not valid for a ClusterNode.
    #[error("`name` is not valid: {0}")]
    Name(#[source] crate::cluster_node::InvalidName),
    /// The address is not an `https://` address.
    #[error("`server` must be an address such as `https://10.0.0.1:6443`, not `{0}`")]
    Server(String),
    /// There is no hash, so that any server would be trusted.
    #[error("`ca-hashes` is empty")]
    NoHash,
    /// A hash is not `sha256:` and 64 digits.
    #[error("`{0}` in `ca-hashes` must be `sha256:` and {HASH_LENGTH} lower-case hexadecimal digits")]
    Hash(String),
    /// The token has neither of the two forms.
    #[error(
        "`token` must be `<id>.<secret>`, with 6 and 16 lower-case letters and digits, or the token of a service account"
    )]
    Token,
}

impl TokenFile {
    /// Checks the formats of the fields.
    pub fn check(&self) -> Result<(), InvalidToken> {
        check_name(&self.name).map_err(InvalidToken::Name)?;
        if !self.server.strip_prefix("https://").is_some_and(|host| !host.is_empty() && !host.starts_with('/')) {
            return Err(InvalidToken::Server(self.server.clone()));
        }
        if self.ca_hashes.is_empty() {
            return Err(InvalidToken::NoHash);
        }
        if let Some(hash) = self.ca_hashes.iter().find(|hash| !is_hash(hash)) {
            return Err(InvalidToken::Hash(hash.clone()));
        }
        let of_token = |part: &str, length| {
            part.len() == length && part.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9'))
        };
        match self.token.split_once('.') {
            Some((id, secret)) if of_token(id, 6) && of_token(secret, 16) => Ok(()),
            _ if is_jwt(&self.token) => Ok(()),
            _ => Err(InvalidToken::Token),
        }
    }
}

/// `sha256:` and the hexadecimal digest of a certificate.
pub fn hash_text(digest: &[u8]) -> String {
    use fmt::Write as _;
    digest.iter().fold("sha256:".to_owned(), |mut text, byte| {
        _ = write!(text, "{byte:02x}");
        text
    })
}

fn is_jwt(text: &str) -> bool {
    let is_base64 =
        |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));

    text.starts_with("eyJ") && text.split('.').count() == 3 && text.split('.').all(is_base64)
}

fn is_hash(text: &str) -> bool {
    let digits = text.strip_prefix("sha256:").unwrap_or_default();
    digits.len() == HASH_LENGTH && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file() -> TokenFile {
        TokenFile {
            name: "gpu-1".to_owned(),
            class: Class::GpuWorker,
            server: "https://10.0.0.1:6443".to_owned(),
            ca_hashes: vec![hash_text(&[0xab; 32])],
            token: "abcdef.0123456789abcdef".to_owned(),
        }
    }

    #[test]
    fn every_field_of_a_token_file_is_checked() {
        assert_eq!(file().check(), Ok(()));
        assert!(matches!(TokenFile { name: "A".to_owned(), ..file() }.check(), Err(InvalidToken::Name(_))));
        for server in ["http://10.0.0.1", "https://", "https:///x", "10.0.0.1:6443"] {
            assert!(matches!(TokenFile { server: server.to_owned(), ..file() }.check(), Err(InvalidToken::Server(_))));
        }
        assert_eq!(TokenFile { ca_hashes: vec![], ..file() }.check(), Err(InvalidToken::NoHash));
        for hash in ["sha256:ab", "md5:00", &hash_text(&[0xab; 32]).to_uppercase()] {
            let refused = TokenFile { ca_hashes: vec![hash.to_owned()], ..file() }.check();
            assert_eq!(refused, Err(InvalidToken::Hash(hash.to_owned())));
        }
        for token in ["abcdef", "abcde.0123456789abcdef", "abcdef.0123456789ABCDEF", "abcdef.0123456789abcde"] {
            assert_eq!(TokenFile { token: token.to_owned(), ..file() }.check(), Err(InvalidToken::Token), "{token}");
        }
    }

    #[test]
    fn a_token_of_a_service_account_must_be_whole() {
        let check = |token: &str| TokenFile { token: token.to_owned(), ..file() }.check();

        assert_eq!(check("eyJh.eyJ-b.c_2"), Ok(()));
        for token in ["eyJh.eyJb", "eyJh.eyJb.", "eyJh.ey Jb.c", "a.b.c"] {
            assert_eq!(check(token), Err(InvalidToken::Token), "{token}");
        }
    }

    #[test]
    fn only_an_account_of_the_namespace_with_a_whole_name_is_that_of_a_token() {
        let of = |rest: &str| TokenAccount::of_user(&format!("system:serviceaccount:{rest}"));
        let account = TokenAccount::new("pi-1", Class::Worker, "abcdef", Timestamp::from_second(7).unwrap());

        assert_eq!(of("society-enrollment:pi-1.worker.abcdef.7"), Some(account));
        for other in [
            "default:pi-1.worker.abcdef.7",
            "society-enrollment-2:pi-1.worker.abcdef.7",
            "society-enrollment:default",
            "society-enrollment:pi-1.king.abcdef.7",
            "society-enrollment:pi-1.worker.abcdef.07",
        ] {
            assert_eq!(of(other), None, "{other}");
        }
    }

    #[test]
    fn debug_output_has_no_token() {
        assert!(!format!("{:?}", file()).contains("0123456789abcdef"));
    }
}
