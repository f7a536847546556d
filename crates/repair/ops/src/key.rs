//! Ed25519 keys, in the formats of `ssh-keygen`.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};
use ring::digest::{SHA256, digest};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use serde::{Deserialize, Serialize};
use ssh_key::public::{Ed25519PublicKey, KeyData};

const ALGORITHM: &str = "ssh-ed25519";

/// A key that cannot be used.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum KeyError {
    /// Not a public Ed25519 key.
    #[error("expected a public key such as `ssh-ed25519 AAAA…`: RSA, ECDSA and `sk-` keys cannot sign orders")]
    Public,
    /// Not a private Ed25519 key.
    #[error(
        "expected a private key as `ssh-keygen -t ed25519` writes it: RSA, ECDSA and `sk-` keys cannot sign orders"
    )]
    Private,
    /// A private key with a passphrase.
    #[error("the key has a passphrase: add it to ssh-agent with `ssh-add`")]
    Encrypted,
}

/// A public key. As text it is a line of `authorized_keys` without options.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PublicKey([u8; 32]);

impl PublicKey {
    /// Reads the binary form (RFC 8709). `None` for keys of other types.
    pub fn from_blob(blob: &[u8]) -> Option<Self> {
        Self::of(ssh_key::PublicKey::from_bytes(blob).ok()?.key_data())
    }

    fn of(key: &KeyData) -> Option<Self> {
        key.ed25519().map(|key| Self(key.0))
    }

    /// The binary form.
    pub fn blob(&self) -> Vec<u8> {
        // Only a key of more than 4 GiB cannot be encoded.
        ssh_key::PublicKey::from(Ed25519PublicKey(self.0)).to_bytes().unwrap_or_default()
    }

    /// The fingerprint, as `ssh-keygen -l` prints it.
    pub fn fingerprint(&self) -> String {
        format!("SHA256:{}", BASE64_STANDARD_NO_PAD.encode(digest(&SHA256, &self.blob())))
    }

    /// Whether this key made the signature.
    pub fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, self.0).verify(message, signature).is_ok()
    }
}

impl FromStr for PublicKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let mut words = text.split_whitespace();
        let (Some(ALGORITHM), Some(blob)) = (words.next(), words.next()) else { return Err(KeyError::Public) };
        BASE64_STANDARD.decode(blob).ok().and_then(|blob| Self::from_blob(&blob)).ok_or(KeyError::Public)
    }
}

impl TryFrom<String> for PublicKey {
    type Error = KeyError;

    fn try_from(text: String) -> Result<Self, KeyError> {
        text.parse()
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{ALGORITHM} {}", BASE64_STANDARD.encode(self.blob()))
    }
}

impl From<PublicKey> for String {
    fn from(key: PublicKey) -> Self {
        key.to_string()
    }
}

/// A private key. As text it is a file of OpenSSH without a passphrase.
#[derive(Debug)]
pub struct PrivateKey {
    pair: Ed25519KeyPair,
    public: PublicKey,
}

impl PrivateKey {
    /// The key of a seed of 32 bytes (RFC 8032).
    pub fn from_seed(seed: &[u8]) -> Option<Self> {
        let pair = Ed25519KeyPair::from_seed_unchecked(seed).ok()?;
        let public = PublicKey(pair.public_key().as_ref().try_into().ok()?);
        Some(Self { pair, public })
    }

    pub fn public(&self) -> PublicKey {
        self.public
    }

    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.pair.sign(message).as_ref().to_vec()
    }
}

impl FromStr for PrivateKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        // `from_openssh` refuses a key that was indented or wrapped again when it was pasted.
        let body: String = text.lines().map(str::trim).filter(|line| !line.starts_with("-----")).collect();
        let bytes = BASE64_STANDARD.decode(body).map_err(|_| KeyError::Private)?;
        let file = ssh_key::PrivateKey::from_bytes(&bytes).map_err(|_| KeyError::Private)?;
        let public = PublicKey::of(file.public_key().key_data()).ok_or(KeyError::Private)?;
        let pair = file.key_data().ed25519().ok_or(KeyError::Encrypted)?;
        Self::from_seed(pair.private.as_ref()).filter(|key| key.public == public).ok_or(KeyError::Private)
    }
}
