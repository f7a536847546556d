//! A run whose hat gives phones. Its pod is on any member of Kubernetes, and logs in to the gate of the machine with the phones.
//!
//! The key is made here, and stays in a Secret that only the container `phones` gets. The operator finds its public half on the binding.

use std::collections::BTreeSet;
use std::net::IpAddr;

use hatrack_api::cluster_node::{ClusterNodeStatus, Tunnel, WornState};
use hatrack_api::environment::{self, Worn};
use hatrack_api::run::{self, annotation};
use hatrack_api::run_phones::{KEY_VARIABLE, LOGIN_VARIABLE, Login};
use hatrack_api::{ClusterNode, HatBinding};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::ResourceExt;
use ring::rand::{SystemRandom, generate};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use ssh_key::private::Ed25519Keypair;
use ssh_key::{LineEnding, PrivateKey};

use super::owner::owned_by;
use super::phones_pod::{NAMES, PASSWD, USER};
use super::requests::Requests;
use crate::api_error::ApiError;

/// The key of the Secret with the public half of the ssh key.
const PUBLIC_KEY: &str = "public-key";

/// Writes what the pod needs to log in. Returns why that would not work yet: sshd bars an address whose logins keep failing.
pub async fn open(
    requests: &Requests,
    job: &Job,
    binding: &HatBinding,
    node: &str,
) -> Result<Option<String>, ApiError> {
    let name = job.name_any();
    let uid = binding.uid().unwrap_or_default();

    let secret: Secret = requests.ensure(&name, secret(job)?).await?;
    let public_key = secret.data.as_ref().and_then(|data| data.get(PUBLIC_KEY));
    let public_key = public_key.map(|key| String::from_utf8_lossy(&key.0).into_owned()).unwrap_or_default();
    if binding.annotations().get(annotation::TUNNEL_KEY) != Some(&public_key) {
        let note = json!({"metadata": {"annotations": {annotation::TUNNEL_KEY: public_key}}});
        requests.within(&binding.namespace().unwrap_or_default()).patch(binding, note).await?;
    }

    let status = requests.whole::<ClusterNode>(node).await?.and_then(|node| node.status).unwrap_or_default();
    let machine = match gate(&status, &uid, &public_key) {
        Ok(machine) => machine,
        Err(why) => return Ok(Some(format!("{node} {why}"))),
    };

    requests.ensure::<NetworkPolicy>(&name, policy(job, &status, &machine)).await?;

    let devices = binding.status.as_ref().map(|status| status.devices.as_slice()).unwrap_or_default();
    let worn = Worn { hat: &binding.spec.hat, binding: &uid, wearer: "", node: None, expires_at: None, devices };
    let variables = environment::of(worn, status.devices.iter().flatten());
    let mut data: Value = variables.into_iter().filter(|(name, _)| NAMES.contains(name)).collect();

    let login = Login { machine, hat: binding.spec.hat.clone(), binding: uid, public_key };
    data[LOGIN_VARIABLE] = json!(json!(login).to_string());
    requests.patch(&secret, json!({"stringData": data})).await?;
    Ok(None)
}

/// Where the key can log in now, or why it cannot.
fn gate(status: &ClusterNodeStatus, binding: &str, key: &str) -> Result<Tunnel, String> {
    let assigned =
        status.hats.iter().flatten().find(|hat| hat.binding == binding && hat.tunnel_key.as_deref() == Some(key));
    let assigned = assigned.ok_or("is being given the key of the run")?;

    // The variables of the command name all its phones, and cannot change later.
    let is_there = |name: &&String| status.devices.iter().flatten().any(|device| device.name == **name);
    if let Some(absent) = assigned.devices.iter().find(|name| !is_there(name)) {
        return Err(format!("is missing {absent}"));
    }

    match status.worn.iter().flatten().find(|worn| worn.binding == binding) {
        Some(worn) if worn.state != WornState::Starting => {
            status.tunnel.clone().ok_or_else(|| "has no tunnel".to_owned())
        }
        Some(worn) if !worn.message.is_empty() => Err(format!("is {}", worn.message)),
        _ => Err("has not started the hat yet".to_owned()),
    }
}

fn secret(job: &Job) -> Result<Value, ApiError> {
    let (private, public) = key_pair().ok_or_else(|| ApiError::Unbuildable("failed to make an ssh key".into()))?;
    let passwd = format!("tunnel:x:{USER}:{USER}::/tmp:/bin/sh\n");

    Ok(json!({"metadata": owned_by(job), "stringData": {KEY_VARIABLE: private, PUBLIC_KEY: public, PASSWD: passwd}}))
}

/// The private and the public key, in the formats of OpenSSH.
fn key_pair() -> Option<(String, String)> {
    let seed: [u8; 32] = generate(&SystemRandom::new()).ok()?.expose();
    let pair = Ed25519KeyPair::from_seed_unchecked(&seed).ok()?;
    let both = [seed.as_slice(), pair.public_key().as_ref()].concat();
    let key = PrivateKey::from(Ed25519Keypair::try_from(both.as_slice()).ok()?);

    Some((key.to_openssh(LineEnding::LF).ok()?.to_string(), key.public_key().to_openssh().ok()?))
}

/// Runs reach no private address otherwise. A policy cannot name a host, so a name stands for all addresses of the machine.
fn policy(job: &Job, status: &ClusterNodeStatus, machine: &Tunnel) -> Value {
    let of_machine = || status.identity.iter().flat_map(|it| &it.addresses).filter_map(|it| it.parse().ok()).collect();
    let addresses: BTreeSet<IpAddr> = machine.address.parse().map_or_else(|_| of_machine(), |address| [address].into());

    // A rule without an address would allow all.
    let rule = |address: &IpAddr| {
        let cidr = format!("{address}/{}", if address.is_ipv4() { 32 } else { 128 });
        json!({"to": [{"ipBlock": {"cidr": cidr}}], "ports": [{"protocol": "TCP", "port": machine.port}]})
    };
    let own = json!({"matchLabels": {run::LABEL: job.labels().get(run::LABEL)}});
    let rules: Vec<Value> = addresses.iter().map(rule).collect();

    json!({"metadata": owned_by(job), "spec": {"podSelector": own, "policyTypes": ["Egress"], "egress": rules}})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(address: &str, key: &str, state: &str) -> ClusterNodeStatus {
        let status = json!({
            "identity": {"hostname": "h", "addresses": ["10.0.0.4", "fd00::4"]},
            "tunnel": {"address": address, "port": 22, "hostKey": ""},
            "hats": [{"binding": "u", "name": "h", "wearer": "w", "phase": "Active", "tunnelKey": key}],
            "worn": [{"binding": "u", "state": state, "since": "2026-01-01T00:00:00Z"}],
        });
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn the_pod_waits_until_the_machine_has_its_key_and_has_started_the_hat() {
        let may_log_in = |key, state| gate(&status("a", key, state), "u", "own").is_ok();

        assert!(may_log_in("own", "Running"));
        assert!(!may_log_in("other", "Running") && !may_log_in("own", "Starting"));
    }

    #[test]
    fn the_pod_waits_for_a_phone_that_is_away() {
        let mut status = status("a", "own", "Running");
        status.hats.as_mut().unwrap()[0].devices = vec!["phone-a".to_owned()];

        assert_eq!(gate(&status, "u", "own").unwrap_err(), "is missing phone-a");
    }

    #[test]
    fn the_pod_may_reach_only_the_sshd_of_that_machine() {
        let allowed = |address| {
            let status = status(address, "", "Running");
            let policy = policy(&Job::default(), &status, status.tunnel.as_ref().unwrap());
            let rules = policy["spec"]["egress"].as_array().unwrap().iter();

            rules
                .map(|rule| format!("{} {}", rule["to"][0]["ipBlock"]["cidr"], rule["ports"][0]["port"]))
                .collect::<Vec<_>>()
        };

        assert_eq!(allowed("10.0.0.9"), [r#""10.0.0.9/32" 22"#]);
        assert_eq!(allowed("phones-1"), [r#""10.0.0.4/32" 22"#, r#""fd00::4/128" 22"#]);
    }
}
