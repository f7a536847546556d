//! Enrollment tokens: service accounts or bootstrap tokens, each for one machine and its class.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use hatrack_api::cluster_node::Class;
use hatrack_api::enrollment::{
    BOOTSTRAP_CLASS_PREFIX, BOOTSTRAP_NAMESPACE, BOOTSTRAP_SECRET_PREFIX, TOKEN_NODE_LABEL, TokenAccount, groups,
};
use hatrack_api::hat_policy::EnrollmentToken;
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::api::ObjectMeta;
use ring::rand::{SecureRandom, SystemRandom};

/// Type of the Secrets.
const TYPE: &str = "bootstrap.kubernetes.io/token";

/// Characters of ids and secrets.
const ALPHABET: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";

/// Length of an id and of a secret.
const LENGTHS: (usize, usize) = (6, 16);

#[derive(Debug, thiserror::Error)]
#[error("failed to get random numbers from the operating system")]
pub struct RandomError;

/// A token without its secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    pub id: String,
    pub node: String,
    /// Class of the node. Absent if the token was not created by hatrack.
    pub class: Option<Class>,
    pub created: Option<Timestamp>,
    /// Unlimited if absent.
    pub expires: Option<Timestamp>,
    /// Name of its service account. Absent for a bootstrap token.
    pub account: Option<String>,
}

impl Token {
    pub fn of(secret: &Secret) -> Self {
        let field = |key| Some(String::from_utf8_lossy(&secret.data.as_ref()?.get(key)?.0).into_owned());
        let name = secret.name_any();
        let groups = field("auth-extra-groups").unwrap_or_default();
        let class = groups.split(',').find_map(|group| group.trim().strip_prefix(BOOTSTRAP_CLASS_PREFIX));
        Self {
            id: name.strip_prefix(BOOTSTRAP_SECRET_PREFIX).unwrap_or(&name).to_owned(),
            node: secret.labels().get(TOKEN_NODE_LABEL).cloned().unwrap_or_default(),
            class: Class::ALL.into_iter().find(|known| Some(known.as_str()) == class),
            created: secret.creation_timestamp().map(|time| time.0),
            // The API server treats an invalid time as expired.
            expires: field("expiration").map(|time| time.parse().unwrap_or(Timestamp::UNIX_EPOCH)),
            account: None,
        }
    }

    /// `None` for another account, such as `default`.
    pub fn of_account(account: &ServiceAccount) -> Option<Self> {
        let TokenAccount { node, class, id, expires, .. } = TokenAccount::named(&account.name_any())?;
        let created = account.creation_timestamp().map(|time| time.0);

        Some(Self { id, node, class: Some(class), created, expires: Some(expires), account: Some(account.name_any()) })
    }

    pub fn kind(&self) -> EnrollmentToken {
        if self.account.is_some() { EnrollmentToken::ServiceAccount } else { EnrollmentToken::Bootstrap }
    }

    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.expires.is_some_and(|expires| expires <= now)
    }

    pub fn secret_name(&self) -> String {
        format!("{BOOTSTRAP_SECRET_PREFIX}{}", self.id)
    }
}

/// A new token with its secret.
#[derive(Clone)]
pub struct NewToken {
    pub token: Token,
    class: Class,
    secret: String,
}

/// Leaves out the secret, so that it does not get into a log.
impl fmt::Debug for NewToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.token.fmt(f)
    }
}

impl NewToken {
    pub fn random(
        kind: EnrollmentToken,
        node: &str,
        class: Class,
        ttl: Duration,
        now: Timestamp,
    ) -> Result<Self, RandomError> {
        // The API server has whole seconds.
        let whole = Timestamp::from_second(now.as_second()).unwrap_or(now);
        let expires = whole.checked_add(ttl).unwrap_or(Timestamp::MAX);
        let (id, secret) = (random_text(LENGTHS.0)?, random_text(LENGTHS.1)?);
        let account = (kind != EnrollmentToken::Bootstrap).then(|| TokenAccount::new(node, class, &id, expires).name());
        let token = Token {
            id,
            node: node.to_owned(),
            class: Some(class),
            created: Some(now),
            expires: Some(expires),
            account,
        };
        Ok(Self { token, class, secret })
    }

    /// A bootstrap token as a machine sends it: `<id>.<secret>`.
    pub fn credential(&self) -> String {
        format!("{}.{}", self.token.id, self.secret)
    }

    /// The Secret for the API server.
    pub fn secret(&self) -> Secret {
        let Self { token: Token { id, node, expires, .. }, class, secret } = self;
        let data = [
            ("token-id", id.clone()),
            ("token-secret", secret.clone()),
            ("usage-bootstrap-authentication", "true".to_owned()),
            ("auth-extra-groups", groups(node, *class).join(",")),
            ("expiration", expires.unwrap_or(Timestamp::MAX).to_string()),
            ("description", format!("enrollment of {node} ({class}) in hatrack")),
        ];
        let labels = BTreeMap::from([(TOKEN_NODE_LABEL.to_owned(), node.clone())]);
        Secret {
            metadata: ObjectMeta {
                name: Some(self.token.secret_name()),
                namespace: Some(BOOTSTRAP_NAMESPACE.to_owned()),
                labels: Some(labels),
                ..ObjectMeta::default()
            },
            type_: Some(TYPE.to_owned()),
            string_data: Some(data.map(|(key, value)| (key.to_owned(), value)).into()),
            ..Secret::default()
        }
    }
}

/// Random characters of the alphabet, evenly distributed.
fn random_text(count: usize) -> Result<String, RandomError> {
    // The largest multiple of the alphabet's length that fits into a byte. Larger bytes would favour the first characters.
    const LIMIT: u8 = 252;
    let random = SystemRandom::new();
    let mut text = String::with_capacity(count);
    while text.len() < count {
        let mut bytes = [0; 32];
        random.fill(&mut bytes).map_err(|_| RandomError)?;
        let indices = bytes.into_iter().filter(|byte| *byte < LIMIT).map(|byte| usize::from(byte) % ALPHABET.len());
        text.extend(indices.take(count - text.len()).map(|index| char::from(ALPHABET[index])));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;

    use super::*;

    fn now() -> Timestamp {
        "2026-01-31T12:00:00.5Z".parse().unwrap()
    }

    fn new() -> NewToken {
        NewToken::random(
            EnrollmentToken::Bootstrap,
            "phones-1",
            Class::PhoneOrchestrator,
            Duration::from_hours(24),
            now(),
        )
        .unwrap()
    }

    /// The Secret as the API server returns it.
    fn stored(new: &NewToken) -> Secret {
        let mut secret = new.secret();
        let text = secret.string_data.take().unwrap();
        secret.data = Some(text.into_iter().map(|(key, value)| (key, ByteString(value.into_bytes()))).collect());
        secret
    }

    #[test]
    fn a_stored_token_is_read_back() {
        let new = new();
        let read = Token::of(&stored(&new));
        assert_eq!(read, Token { created: None, ..new.token.clone() });
        assert_eq!(read.expires, Some("2026-02-01T12:00:00Z".parse().unwrap()));
        assert!(!read.has_expired(now()) && read.has_expired(read.expires.unwrap()));
    }

    #[test]
    fn a_token_without_data_has_no_class_and_no_expiry() {
        let mut secret = stored(&new());
        secret.data = None;
        let read = Token::of(&secret);
        assert_eq!((read.class, read.expires), (None, None));
        assert!(!read.has_expired(now()));
    }

    #[test]
    fn tokens_are_unique_and_debug_output_has_no_secret() {
        let (one, other) = (new(), new());
        assert_ne!(one.credential(), other.credential());
        assert!(!format!("{one:?}").contains(&one.secret));
        let of_alphabet = |byte: u8| ALPHABET.contains(&byte);
        assert!(one.credential().replace('.', "").bytes().all(of_alphabet));
        assert_eq!((one.token.id.len(), one.secret.len()), LENGTHS);
    }

    #[test]
    fn all_characters_of_the_alphabet_are_used() {
        let text = random_text(10_000).unwrap();
        let mut seen: Vec<_> = text.bytes().collect();
        seen.sort_unstable();
        seen.dedup();
        assert_eq!(seen, ALPHABET);
    }
}
