//! Keeps a copy of the cluster's objects, as client-go's informers do.
//!
//! * Input: a watch for each kind, and the answers to the operator's own writes.
//! * Output: [`Cache`], the newest [`hatrack_hats::World`]. Copies of it share their structure.
//!
//! The operator admits and grants only while the cache is synced ([`ClusterState::is_synced`]). When it starts to lead, it lists everything again
//! ([`Cache::relist`]): a watch may have gone stale without an error, and another operator may have decided meanwhile.
//!
//! Each object is decoded alone. One that cannot be read is reported ([`Flaws`]), and its kind counts as listed.
//!
//! A failed watch is not resumed. Its kind is listed again, and objects that are no longer listed are removed. This also happens after
//! `api.resync`.
//!
//! An event with an older `resourceVersion` is ignored, except in a list. If a list has an older version than was known before the list was
//! requested, the API server was restored from a backup. The cache is then discarded and everything is listed again ([`Cache::restores`]).

mod cache;
mod ceilings;
mod flaws;
mod grants;
mod kinds;
mod list_watch;
mod reflector;
mod unreadable;

use std::fmt::Debug;

use hatrack_api::cluster_node::NodeLease;
use hatrack_api::{ClusterNode, Hat, HatBinding, HatPolicy, HatSwap, SYSTEM_NAMESPACE, Umwelt};
use hatrack_client::Decoded;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::{Api, Client};
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

pub use self::cache::{Cache, ClusterState, next_scan};
use self::ceilings::AgentUmwelt;
pub use self::flaws::{Flaws, MAX_NAMED};
pub use self::grants::{GrantPart, Known};
pub use self::kinds::{Cached, version};
pub use self::list_watch::list_and_watch;
use self::reflector::{Outage, Reflector};
use crate::config::Config;

/// Starts a reflector for each kind.
pub fn start(tasks: &mut JoinSet<()>, config: &Config, client: &Client, cache: &Cache) {
    let mut reflectors = Reflectors { tasks, config, cache, outage: Outage::default() };
    reflectors.start::<Hat>(Api::all(client.clone()));
    reflectors.start::<HatPolicy>(Api::all(client.clone()));
    reflectors.start::<HatBinding>(Api::all(client.clone()));
    reflectors.start::<HatSwap>(Api::namespaced(client.clone(), SYSTEM_NAMESPACE));
    reflectors.start::<ClusterNode>(Api::all(client.clone()));
    reflectors.start::<NodeLease>(Api::namespaced(client.clone(), SYSTEM_NAMESPACE));
    reflectors.start::<AgentUmwelt>(Api::all(client.clone()));
    reflectors.start::<Umwelt>(Api::all(client.clone()));
    // Roles are not selected by the operator's label: a grant that lost its label would look deleted.
    reflectors.start::<Role>(Api::all(client.clone()));
    reflectors.start::<RoleBinding>(Api::all(client.clone()));
    reflectors.start::<ClusterRole>(Api::all(client.clone()));
    reflectors.start::<ClusterRoleBinding>(Api::all(client.clone()));
}

struct Reflectors<'a> {
    tasks: &'a mut JoinSet<()>,
    config: &'a Config,
    cache: &'a Cache,
    outage: Outage,
}

impl Reflectors<'_> {
    fn start<K>(&mut self, api: Api<Decoded<K>>)
    where
        K: Cached<DynamicType = ()> + DeserializeOwned + Clone + Debug + Send + 'static,
    {
        let reflector = Reflector::new(self.config, self.cache.clone(), self.outage.clone());
        self.tasks.spawn(reflector.run(api));
    }
}
