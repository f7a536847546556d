//! Enrollment of machines: names, labels and annotations of certificate requests, and the token file.
//!
//! A token is a Kubernetes bootstrap token (`bootstrap.kubernetes.io/token`). Its groups name the machine and its class. The API server
//! writes these groups into each certificate request, so the requester cannot forge them.

use std::fmt;
use std::time::Duration;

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

/// Group of all machine tokens. It may create and watch certificate requests (`k8s/rbac/enrollment.yaml`).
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

/// Label of a token's Secret with the name of the ClusterNode.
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
    /// `<id>.<secret>`: 6 and 16 lower-case letters and digits.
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
    /// The token is not `<id>.<secret>`.
    #[error("`token` must be `<id>.<secret>`, with 6 and 16 lower-case letters and digits")]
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
    fn debug_output_has_no_token() {
        assert!(!format!("{:?}", file()).contains("0123456789abcdef"));
    }
}
