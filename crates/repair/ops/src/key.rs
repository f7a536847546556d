//! Ed25519 keys, in the formats of `ssh-keygen`.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};
use ring::digest::{SHA256, digest};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use serde::{Deserialize, Serialize};

use crate::ssh_wire::{self, Reader};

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
        let mut reader = Reader(blob);
        let (algorithm, key) = (reader.string()?, reader.string()?.try_into().ok()?);
        (algorithm == ALGORITHM.as_bytes() && reader.0.is_empty()).then_some(Self(key))
    }

    /// The binary form.
    pub fn blob(&self) -> Vec<u8> {
        [ssh_wire::string(ALGORITHM.as_bytes()), ssh_wire::string(&self.0)].concat()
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

/// A private key. As text it is a file of OpenSSH without a passphrase (`PROTOCOL.key` in its source).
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

    /// The public half.
    pub fn public(&self) -> PublicKey {
        self.public
    }

    /// Signs a message.
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.pair.sign(message).as_ref().to_vec()
    }

    /// Reads the name of the cipher and the public half, which are never encrypted.
    fn read_head<'a>(file: &mut Reader<'a>) -> Option<(&'a [u8], PublicKey)> {
        let (cipher, _derivation, _options, _count) = (file.string()?, file.string()?, file.string()?, file.number()?);
        Some((cipher, PublicKey::from_blob(file.string()?)?))
    }

    /// Reads what follows the public half.
    fn read(mut file: Reader<'_>, public: PublicKey) -> Option<Self> {
        let mut secret = Reader(file.string()?);
        let (_checks, _algorithm, _public) = ((secret.number()?, secret.number()?), secret.string()?, secret.string()?);
        Self::from_seed(secret.string()?.get(..32)?).filter(|key| key.public == public)
    }
}

impl FromStr for PrivateKey {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let body: String = text.lines().map(str::trim).filter(|line| !line.starts_with("-----")).collect();
        let bytes = BASE64_STANDARD.decode(body).map_err(|_| KeyError::Private)?;
        let mut file = Reader(bytes.strip_prefix(b"openssh-key-v1\0").ok_or(KeyError::Private)?);
        match Self::read_head(&mut file).ok_or(KeyError::Private)? {
            (b"none", public) => Self::read(file, public).ok_or(KeyError::Private),
            _ => Err(KeyError::Encrypted),
        }
    }
}
