//! The key that signs the tokens of the registry. It lasts as long as the pod, and nothing else depends on it.

use std::fs;
use std::io::{ErrorKind, Write};
use std::path::Path;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hatrack_api::build::REGISTRY;
use jiff::Timestamp;
use ring::rand::SystemRandom;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde::Serialize;
use serde_json::json;

use super::access::Access;

/// Seconds for which a token allows a push. The hat may end meanwhile.
const PUSH_SECONDS: i64 = 300;

/// The same for a pull, which can be slow.
const PULL_SECONDS: i64 = 12 * 3600;

/// zot answers an expired token without a challenge, so clients are told to replace it this much earlier.
const MARGIN_SECONDS: i64 = 60;

/// What DER puts before the 32 bytes of an Ed25519 key (RFC 8410).
const KEY_INFO: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

pub struct Key(Ed25519KeyPair);

/// The answer to a client.
#[derive(Serialize)]
pub struct Issued {
    pub token: String,
    expires_in: i64,
}

impl Key {
    /// Reads the private key or creates it, and writes the public one. zot reads that only when it starts.
    pub fn open(private: &Path, public: &Path) -> anyhow::Result<Self> {
        let secret = match fs::read(private) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let new = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).ok().context("failed to make a key")?;
                replace(private, new.as_ref())?;
                new.as_ref().to_vec()
            }
            read => read.with_context(|| format!("failed to read {}", private.display()))?,
        };
        let pair = Ed25519KeyPair::from_pkcs8(&secret).ok();
        let pair =
            pair.with_context(|| format!("{} is no Ed25519 key: delete it, and restart zot", private.display()))?;
        let encoded = STANDARD.encode([&KEY_INFO, pair.public_key().as_ref()].concat());
        replace(public, format!("-----BEGIN PUBLIC KEY-----\n{encoded}\n-----END PUBLIC KEY-----\n").as_bytes())?;
        Ok(Self(pair))
    }

    /// A JSON Web Token.
    pub fn issue(&self, access: &[Access], now: Timestamp) -> Issued {
        let pushes = access.iter().any(|access| access.actions.contains(&"push"));
        let seconds = if pushes { PUSH_SECONDS } else { PULL_SECONDS };
        let claims = json!({"iss": "hatrack", "aud": REGISTRY, "exp": now.as_second() + seconds, "access": access});
        let signed = [json!({"alg": "EdDSA", "typ": "JWT"}), claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature = URL_SAFE_NO_PAD.encode(self.0.sign(signed.as_bytes()));
        Issued { token: format!("{signed}.{signature}"), expires_in: seconds - MARGIN_SECONDS }
    }
}

/// The file is whole or absent, and only its owner can read it.
fn replace(path: &Path, content: &[u8]) -> anyhow::Result<()> {
    let written = || {
        let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
        file.write_all(content)?;
        file.persist(path).map(drop).map_err(|failed| failed.error)
    };
    written().with_context(|| format!("failed to write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_keeps_the_key_and_a_push_is_allowed_briefly() {
        let folder = tempfile::tempdir().unwrap();
        let (private, public) = (folder.path().join("private"), folder.path().join("public"));
        let issued = |action| {
            let access = [Access { name: "images/a/b".to_owned(), actions: vec![action] }];
            Key::open(&private, &public).unwrap().issue(&access, Timestamp::UNIX_EPOCH).token
        };
        assert_eq!(issued("pull"), issued("pull"));
        let claims = URL_SAFE_NO_PAD.decode(issued("push").split('.').nth(1).unwrap()).unwrap();
        let claims: serde_json::Value = serde_json::from_slice(&claims).unwrap();
        assert_eq!((&claims["exp"], &claims["access"][0]["type"]), (&json!(300), &json!("repository")));
        fs::write(&private, "other").unwrap();
        assert!(Key::open(&private, &public).is_err());
    }
}
