//! Small questions that a program which watches the cluster asks again and again.

use hatrack_api::{HatPolicy, LEADER_LEASE, SYSTEM_NAMESPACE, hat_policy};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;

use super::{Error, Kubernetes, failed};
use crate::clock;

/// An operator that leads renews its Lease many times within this.
const SILENCE: SignedDuration = SignedDuration::from_mins(1);

impl Kubernetes {
    /// Fails if the API server is unreachable, or if the user may not read the policy.
    pub async fn ping(&self) -> Result<(), Error> {
        let found = Api::<HatPolicy>::all(self.client.clone()).get_metadata_opt(hat_policy::NAME).await;

        found.map(drop).map_err(failed("reach the API server"))
    }

    /// When the leading operator has last renewed its Lease, by its own clock. `None` if none leads.
    pub async fn leader_renewed_at(&self) -> Result<Option<Timestamp>, Error> {
        let found = Api::<Lease>::namespaced(self.client.clone(), SYSTEM_NAMESPACE).get_opt(LEADER_LEASE).await;
        let lease = found.map_err(failed("read the Lease of the operator"))?.and_then(|lease| lease.spec);

        let held = lease.filter(|lease| lease.holder_identity.as_ref().is_some_and(|holder| !holder.is_empty()));
        Ok(held.and_then(|lease| lease.renew_time).map(|time| time.0))
    }

    /// See [`Cluster::missing_operator`](crate::cluster::Cluster::missing_operator).
    pub async fn missing_operator(&self) -> Option<String> {
        // The command has its answer already, and must not wait long for a warning.
        let renewed = self.impatient().ok()?.leader_renewed_at().await.ok()?;

        lack_of_leader(renewed, clock::now())
    }
}

fn lack_of_leader(renewed: Option<Timestamp>, now: Timestamp) -> Option<String> {
    let finding = match renewed.map(|renewed| now.duration_since(renewed)) {
        None => "no operator is running".to_owned(),
        Some(age) if age < SILENCE => return None,
        Some(age) => format!("the operator has been silent for {}s, unless a clock is wrong", age.as_secs()),
    };

    Some(format!("{finding}. No request starts without it: run `hatrack doctor` to see why"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_is_missing_if_nobody_holds_the_lease_or_it_is_a_minute_old() {
        let at = |second| Timestamp::from_second(second).unwrap();

        assert!(lack_of_leader(None, at(0)).unwrap().starts_with("no operator is running"));
        assert!(lack_of_leader(Some(at(0)), at(60)).unwrap().contains("silent for 60s"));
        assert_eq!(lack_of_leader(Some(at(0)), at(59)), None);
        assert_eq!(lack_of_leader(Some(at(3600)), at(0)), None);
    }
}
