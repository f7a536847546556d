//! An operator, an account and its users for a NATS server, as `nsc` would make them.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use nkeys::KeyPair;
use serde_json::{Value, json};

/// One account with JetStream.
pub struct Account(KeyPair);

impl Account {
    /// A new account, and the configuration of a server that knows it.
    pub fn with_configuration() -> (Self, String) {
        let (operator, system, account) = (KeyPair::new_operator(), KeyPair::new_account(), KeyPair::new_account());
        let limits = json!({"subs": -1, "data": -1, "payload": -1, "conn": -1, "wildcards": true, "disk_storage": -1});
        let configuration = format!(
            "operator: {}\nsystem_account: {}\nresolver: MEMORY\nresolver_preload: {{\n{}: {}\n{}: {}\n}}\n",
            jwt(&operator, &operator, json!({"type": "operator"})),
            system.public_key(),
            system.public_key(),
            jwt(&operator, &system, json!({"type": "account"})),
            account.public_key(),
            jwt(&operator, &account, json!({"type": "account", "limits": limits})),
        );
        (Self(account), configuration)
    }

    /// The `.creds` of a new user who may publish and subscribe to these subjects.
    pub fn credentials(&self, publish: &[String], subscribe: &[String]) -> String {
        let user = KeyPair::new_user();
        let claims = json!({"type": "user", "subs": -1, "data": -1, "payload": -1, "pub": {"allow": publish}, "sub": {"allow": subscribe}});
        let parts = [("NATS USER JWT", jwt(&self.0, &user, claims)), ("USER NKEY SEED", user.seed().unwrap())];
        parts.map(|(name, text)| format!("-----BEGIN {name}-----\n{text}\n------END {name}------\n")).join("\n")
    }
}

fn jwt(issuer: &KeyPair, subject: &KeyPair, mut nats: Value) -> String {
    nats["version"] = 2.into();
    let claims = json!({"iss": issuer.public_key(), "sub": subject.public_key(), "iat": 1, "nats": nats});
    let input =
        [json!({"typ": "JWT", "alg": "ed25519-nkey"}), claims].map(|part| BASE64.encode(part.to_string())).join(".");
    format!("{input}.{}", BASE64.encode(issuer.sign(input.as_bytes()).unwrap()))
}
