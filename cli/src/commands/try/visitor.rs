//! The user who tries hatrack, and may wear the hats of the folder without asking an administrator.

use hatrack_api::hat_policy::{PersonIdentity, throttle};
use hatrack_hats::throttles::identity_of;

use crate::cluster::Cluster;
use crate::people::{default_spiffe_id, is_plain_name};

pub enum Visitor {
    /// The policy knows the user of the variable `USER`.
    Person,
    /// That variable has no usable name, as in many containers.
    Nameless,
}

impl Visitor {
    /// An identity that the user already has is kept.
    pub async fn add(cluster: &Cluster) -> anyhow::Result<Self> {
        let user = std::env::var("USER").unwrap_or_default();
        let policy = cluster.policy().await?.spec;
        if identity_of(&policy, &user).is_some() {
            return Ok(Self::Person);
        }
        if !is_plain_name(&user) {
            return Ok(Self::Nameless);
        }

        let spiffe_id = default_spiffe_id(policy.trust_domain.as_deref().unwrap_or(throttle::TRUST_DOMAIN), &user);
        cluster.put_identity(&PersonIdentity { user, spiffe_id, grant_authority: None }).await?;
        Ok(Self::Person)
    }

    /// What `hatrack wear` needs to know who asks.
    pub fn option(&self) -> &'static str {
        match self {
            Self::Person => "",
            Self::Nameless => " --as-service-account default/you",
        }
    }
}
