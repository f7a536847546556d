//! The accounts of the NATS server.
//!
//! Each lender and each sender has an account. Permissions within one account would not do: NATS sends a reply to any subject that the request
//! names, also to the one that deletes the queue. The imports put the caller's name into each subject, so nobody can speak as another.
//!
//! | who | publishes | arrives as |
//! |---|---|---|
//! | sender | `job.PLATFORM.ID` | `job.SENDER.PLATFORM.ID`, in the queue |
//! | lender | `call.SENDER.ID` | `call.LENDER.ID`, at that sender |

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use anyhow::{Result, ensure};
use nkeys::KeyPair;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::protocol::STREAM;

/// Each lender has an import for each sender.
const MAX_ACCOUNTS: usize = 100;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    pub listen: SocketAddr,
    /// Public keys by name.
    #[serde(default)]
    lenders: BTreeMap<String, String>,
    #[serde(default)]
    senders: BTreeMap<String, String>,
}

impl Config {
    pub fn check(&self) -> Result<()> {
        ensure!(self.listen.port() != 0, "listen needs a port above 0");
        let mut keys = BTreeSet::new();
        for (role, accounts) in [("lender", &self.lenders), ("sender", &self.senders)] {
            ensure!(accounts.len() <= MAX_ACCOUNTS, "there can be at most {MAX_ACCOUNTS} {role}s");
            for (name, key) in accounts {
                ensure!(
                    (1..=32).contains(&name.len())
                        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-')),
                    "the name {name:?} must have 1 to 32 lower-case letters, digits and dashes"
                );
                ensure!(
                    key.len() == 56 && key.starts_with('U') && KeyPair::from_public_key(key).is_ok(),
                    "{role}s.{name} is no public key, as `hatrack-lend key {role}` prints it"
                );
                ensure!(keys.insert(key), "{role}s.{name} has the key of another account");
            }
        }
        Ok(())
    }

    /// `own` is the public key of the account with the queue.
    pub fn for_nats(&self, own: &str) -> Value {
        let (next, ack) = (format!("$JS.API.CONSUMER.MSG.NEXT.{STREAM}.*"), "$JS.ACK.>".to_owned());
        let import = |account: &str, subject: &str, to: &str| json!({"service": {"account": account, "subject": subject}, "to": to});
        let users = |key: &str, publish: &[&str], subscribe: &[&str]| json!([{"nkey": key, "permissions": {"publish": publish, "subscribe": subscribe}}]);
        let mut accounts = json!({"queue": {
            "jetstream": "enabled",
            "users": [{"nkey": own}],
            "exports": [{"service": "job.>"}, {"service": next, "response_type": "stream"}, {"service": ack}],
        }});
        for (name, key) in &self.senders {
            accounts[format!("sender-{name}")] = json!({
                // `_R_` is where replies to another account go.
                "users": users(key, &["job.*.*", "ping", "_R_.>"], &["call.*.*", "_INBOX.>"]),
                "imports": [import("queue", &format!("job.{name}.*.*"), "job.$1.$2")],
                "exports": [{"service": "call.>"}],
            });
        }
        for (name, key) in &self.lenders {
            let of_queue = [&next, &ack].map(|subject| json!({"service": {"account": "queue", "subject": subject}}));
            let of_senders = (self.senders.keys()).map(|sender| {
                import(&format!("sender-{sender}"), &format!("call.{name}.*"), &format!("call.{sender}.$1"))
            });
            accounts[format!("lender-{name}")] = json!({
                "users": users(key, &[&next, &ack, "call.*.*"], &["_INBOX.>"]),
                "imports": of_senders.chain(of_queue).collect::<Vec<_>>(),
            });
        }
        json!({
            "listen": self.listen,
            "max_payload": 256 << 10,
            "max_subscriptions": 64,
            "authorization": {"timeout": 10},
            "jetstream": {"store_dir": ".", "max_file_store": 256 << 20},
            "accounts": accounts,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_names_and_keys_are_refused() {
        let pair = KeyPair::new_user();
        let (key, seed) = (pair.public_key(), pair.seed().unwrap());
        let many = (0..=MAX_ACCOUNTS).map(|number| format!("senders.{number} = ''")).collect::<Vec<_>>().join("\n");
        for (accounts, words) in [
            (format!("lenders.'a.*' = '{key}'"), "lower-case letters"),
            (format!("lenders.a = '{seed}'"), "lenders.a is no public key"),
            (format!("lenders.a = '{}'", "U".repeat(56)), "lenders.a is no public key"),
            (format!("lenders.a = '{key}'\nsenders.a = '{key}'"), "senders.a has the key of another"),
            (many, "at most 100 senders"),
        ] {
            let config: Config = hatrack_service::config::parse(&format!("listen = '[::]:1'\n{accounts}")).unwrap();
            let error = config.check().unwrap_err().to_string();
            assert!(error.contains(words) && !error.contains(&seed), "{error}");
        }
    }
}
