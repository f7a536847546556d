//! Requests and orders as JSON Web Tokens (RFC 7519), signed with Ed25519 (RFC 8037).

use std::fmt::Display;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use hatrack_service::untrusted::clean_to;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::key::{PrivateKey, PublicKey};
use crate::refusal::{Reason, Refusal};
use crate::validated::{Action, Id, Message, Name};

/// Largest token, in bytes.
pub const MAX_SIZE: usize = 16 << 10;

/// Longest life of a token, in seconds.
pub const LIFETIME: i64 = 600;

/// Seconds by which two clocks may differ.
const GRACE: i64 = 60;

/// What a token says about its request: the header `typ`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// Please judge it.
    #[serde(rename = "hatrack-request+jwt")]
    Request,
    /// Carry it out.
    #[serde(rename = "hatrack-order+jwt")]
    Order,
    /// Keep it for a person.
    #[serde(rename = "hatrack-hold+jwt")]
    Hold,
    /// A person refuses it.
    #[serde(rename = "hatrack-dismissal+jwt")]
    Dismissal,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// The workspace.
    pub aud: Name,
    /// The machine that applies it.
    pub sub: Name,
    pub scope: Action,
    /// The state of the machine that it is for.
    pub expected_state_version: String,
    /// The id of the request.
    pub jti: Id,
    /// When it was made, in seconds since 1970.
    pub iat: i64,
    /// When it expires, in seconds since 1970. It counts for at most [`LIFETIME`] after `iat`.
    pub exp: i64,
    /// The requester's own words.
    pub why: Message,
    /// Who asked, unless the signer did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asker: Option<Message>,
    /// The rule by which a keeper signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<Name>,
    /// Why the request is held or dismissed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<Message>,
    /// The request, if it came signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub req: Option<String>,
}

impl Claims {
    /// Whether a token with these claims is valid at a time.
    pub fn is_valid_at(&self, time: Timestamp) -> bool {
        let end = self.exp.min(self.iat.saturating_add(LIFETIME));
        (self.iat.saturating_sub(GRACE)..=end.saturating_add(GRACE)).contains(&time.as_second())
    }

    /// The text that `key` has to sign.
    pub fn signing_input(&self, kind: Kind, key: &PublicKey) -> String {
        let header = json!({"alg": "EdDSA", "typ": kind, "kid": key.fingerprint()});
        format!("{}.{}", BASE64.encode(header.to_string()), BASE64.encode(json!(self).to_string()))
    }

    /// The token. The same claims always give the same one.
    pub fn sign(&self, kind: Kind, key: &PrivateKey) -> String {
        let input = self.signing_input(kind, &key.public());
        assemble(&input, &key.sign(input.as_bytes()))
    }
}

/// Joins a signing input and its signature.
pub fn assemble(input: &str, signature: &[u8]) -> String {
    format!("{input}.{}", BASE64.encode(signature))
}

/// Other parameters are refused: `jwk` and `jku` would bring a key along, and `crit` must not be ignored.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    alg: String,
    typ: Kind,
    kid: String,
}

/// Checks that one of `keys` signed a token, and returns what is paired with that key. The claims are read only then.
pub fn verify<T>(token: &str, keys: impl IntoIterator<Item = (PublicKey, T)>) -> Result<(T, Kind, Claims), Refusal> {
    if token.len() > MAX_SIZE {
        return Err(malformed(format!("it has more than {MAX_SIZE} bytes")));
    }
    let parts = token.rsplit_once('.').and_then(|(input, signature)| Some((input, input.split_once('.')?, signature)));
    let (input, (header, claims), signature) = parts.ok_or_else(|| malformed("it does not have three parts"))?;
    let header: Header = decode(header)?;
    if header.alg != "EdDSA" {
        return Err(malformed("`alg` is not EdDSA"));
    }
    let (key, owner) = keys.into_iter().find(|(key, _)| key.fingerprint() == header.kid).ok_or_else(|| {
        Reason::UnknownSender.refusal(
            format!("the key {} is not listed", clean_to(&header.kid, 50)),
            "add it to hatrack.ops.signers to let it order, or to hatrack.ops.askers to let it ask",
        )
    })?;
    if !key.has_signed(input.as_bytes(), &BASE64.decode(signature).map_err(malformed)?) {
        return Err(Reason::BadSignature.refusal(
            "the signature does not fit the token",
            "sign it again; if that does not help, something changes it on the way",
        ));
    }
    Ok((owner, header.typ, decode::<Payload>(claims)?.into()))
}

/// The claims of a token of any sender.
#[derive(Deserialize)]
struct Payload {
    #[serde(flatten)]
    claims: Claims,
    /// "Not before", which hatrack does not write.
    nbf: Option<f64>,
}

/// The times become those in which the token is valid. So an order that a keeper makes of a request begins no earlier either.
impl From<Payload> for Claims {
    fn from(Payload { claims, nbf }: Payload) -> Self {
        #[expect(clippy::cast_possible_truncation, reason = "it saturates")]
        match nbf.map(|nbf| nbf.ceil() as i64) {
            Some(nbf) if nbf > claims.iat => {
                Self { iat: nbf, exp: claims.exp.min(claims.iat.saturating_add(LIFETIME)), ..claims }
            }
            _ => claims,
        }
    }
}

fn decode<T: DeserializeOwned>(part: &str) -> Result<T, Refusal> {
    serde_json::from_slice(&BASE64.decode(part).map_err(malformed)?).map_err(malformed)
}

/// The refusal of a token that cannot be used.
pub fn malformed(why: impl Display) -> Refusal {
    let hint = "let `hatrack op ask` make it, or follow docs/orders.md";
    Reason::Malformed.refusal(format!("the token is invalid: {why}"), hint)
}
