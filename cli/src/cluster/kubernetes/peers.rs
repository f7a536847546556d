//! The accounts, roles and bindings of peers in Kubernetes.

use hatrack_api::peer::{LENDERS, NAMESPACE};
use hatrack_api::{GROUP, HatBinding};
use hatrack_client::Decoded;
use hatrack_peers::account::Peer;
use k8s_openapi::api::authorization::v1::ResourceAttributes;
use k8s_openapi::api::core::v1::{ConfigMap, ServiceAccount};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::Api;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};

use super::people::apply;
use super::{Error, Kubernetes, delete, failed};
use crate::cluster::kind::Kind;

impl Kubernetes {
    fn accounts_of_peers(&self) -> Api<ServiceAccount> {
        Api::namespaced(self.client.clone(), NAMESPACE)
    }

    /// Sorted by name.
    pub async fn peers(&self) -> Result<Vec<Peer>, Error> {
        let accounts = self.accounts_of_peers().list(&ListParams::default()).await.map_err(failed("list peers"))?;
        Ok(accounts.iter().filter_map(Peer::of).collect())
    }

    pub async fn bindings_of_peers(&self) -> Result<Vec<Decoded<HatBinding>>, Error> {
        let found = self.bindings_api(Some(NAMESPACE)).list(&ListParams::default()).await;
        Ok(found.map_err(failed(HatBinding::LIST))?.items)
    }

    /// The account comes first, so that `hatrack peers` shows every peer that has a role.
    pub async fn put_peer(&self, peer: &mut Peer) -> Result<(), Error> {
        let (accounts, account) = (self.accounts_of_peers(), peer.account());
        let written = match peer.version {
            Some(_) => accounts.patch(&peer.name, &PatchParams::default(), &Patch::Merge(account)).await,
            None => accounts.create(&PostParams::default(), &account).await,
        };
        peer.version = Peer::of(&written.map_err(failed("write the account of the peer"))?).and_then(|new| new.version);
        apply(&Api::all(self.client.clone()), &peer.role(), "write the role of the peer").await?;
        apply(&Api::all(self.client.clone()), &peer.role_binding(), "bind the role of the peer").await
    }

    /// Waits until the authorizer knows the role. Returns `false` if it does not in time.
    pub async fn honours_peer(&self, peer: &Peer, hat: &str) -> Result<bool, Error> {
        let attributes = ResourceAttributes {
            group: Some(GROUP.to_owned()),
            resource: Some("hats".to_owned()),
            name: Some(hat.to_owned()),
            verb: Some("wear".to_owned()),
            ..ResourceAttributes::default()
        };
        self.authorizes(&peer.user(), attributes, |allowed, _| allowed).await
    }

    /// The account goes first, which closes its connections. Returns whether anything existed.
    pub async fn delete_peer(&self, peer: &Peer) -> Result<bool, Error> {
        const ACTION: &str = "delete the role of the peer";
        let (client, role, any) = (|| self.client.clone(), peer.role_name(), DeleteParams::default());
        let existed = [
            delete(&self.accounts_of_peers(), &peer.name, &any, "delete the account of the peer").await?,
            delete(&Api::<ClusterRoleBinding>::all(client()), &role, &any, ACTION).await?,
            delete(&Api::<ClusterRole>::all(client()), &role, &any, ACTION).await?,
        ];
        Ok(existed.contains(&true))
    }

    fn maps_of_peers(&self) -> Api<ConfigMap> {
        Api::namespaced(self.client.clone(), NAMESPACE)
    }

    /// Destination and host key of each lender. `None` if the component is not installed.
    pub async fn lenders(&self) -> Result<Option<Vec<String>>, Error> {
        let found = self.maps_of_peers().get_opt(LENDERS).await.map_err(failed("get the addresses for peers"))?;
        Ok(found.map(|map| map.data.unwrap_or_default().into_values().collect()))
    }
}
