//! Names the leader in the Lease of the default name, if the election uses another.
//!
//! The command line tells from that Lease whether an operator runs. It does not know the operator's configuration, and the roles of people
//! let them read no other Lease.

use hatrack_api::{LEADER_LEASE, SYSTEM_NAMESPACE};
use hatrack_service::backoff::jittered;
use hatrack_service::log::FailureLog;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::Api;
use kube::api::Patch;
use tokio::time::sleep;

use super::seconds;
use crate::api_error::{ApiError, with_timeout};
use crate::client::apply;
use crate::context::Context;

const FIELD_MANAGER: &str = "hatrack-operator-mirror";

/// Renews the Lease of the default name. It is a task of its own, so that it never delays the election.
pub struct LeaseMirror {
    context: Context,
}

impl LeaseMirror {
    /// `None` if the election itself uses that Lease.
    pub fn new(context: &Context) -> Option<Self> {
        (context.config.leader.lease != LEADER_LEASE).then(|| Self { context: context.clone() })
    }

    /// Runs forever.
    pub async fn run(self) {
        let mut failures = FailureLog::default();

        loop {
            match self.renew().await {
                Ok(()) => failures.log_end("writing the copy of the leader's Lease again"),
                Err(failure) => {
                    failures.log("failed to write the copy of the leader's Lease", &failure, failure.hint());
                }
            }
            sleep(jittered(self.context.config.leader.period.get())).await;
        }
    }

    async fn renew(&self) -> Result<(), ApiError> {
        let Context { client, config, leadership, .. } = &self.context;
        // After a pause of the process, this task may wake before the one that ends it.
        if !leadership.is_leader() {
            return Ok(());
        }

        let spec = LeaseSpec {
            holder_identity: leadership.status().holder,
            lease_duration_seconds: Some(seconds(config.leader.duration.get())),
            renew_time: Some(MicroTime(Timestamp::now())),
            ..LeaseSpec::default()
        };
        let metadata = ObjectMeta { name: Some(LEADER_LEASE.to_owned()), ..ObjectMeta::default() };
        let copy = Patch::Apply(Lease { metadata, spec: Some(spec) });

        let leases = Api::<Lease>::namespaced(client.clone(), SYSTEM_NAMESPACE);
        let timeout = config.api.request_timeout.get().min(config.leader.deadline.get());
        with_timeout(timeout, leases.patch_metadata(LEADER_LEASE, &apply(FIELD_MANAGER), &copy)).await.map(drop)
    }
}
