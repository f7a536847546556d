//! Reads and writes a cluster, which is either in Kubernetes or a folder of manifests.

pub mod copies;
pub mod folder;
mod identities;
pub mod kind;
pub mod kubernetes;
mod manifest;
pub mod missing_binding;
pub mod node_change;
pub mod request;
pub mod snapshot;
pub mod token;
pub mod watch;

use std::path::{Path, PathBuf};

use hatrack_api::hat_binding::HatBindingSpec;
use hatrack_api::{Agent, ClusterNode, HatBinding, HatSwap};
use kube::ResourceExt;

use self::folder::Folder;
use self::folder::schedule::Pass;
use self::kind::{Kind, Namespaced};
use self::kubernetes::Kubernetes;
use self::request::HatRequest;
use self::snapshot::{Records, Snapshot};
use self::watch::{FolderWatch, KubernetesWatch, Watch};
use crate::args::ClusterOptions;
use crate::hints::{cluster_option, create_first_hats};
use crate::registration::{Registered, Registration, RegistrationError};

/// Maximum number of attempts to update an object that others update at the same time.
pub const MAX_ATTEMPTS: usize = 8;

pub enum Cluster {
    Folder(Folder),
    Kubernetes(Box<Kubernetes>),
}

#[derive(Debug, thiserror::Error)]
#[error("there is no {noun} `{name}`")]
pub struct NotFound {
    pub noun: &'static str,
    pub name: String,
    /// The folder of a folder-based cluster.
    pub folder: Option<PathBuf>,
}

impl NotFound {
    pub fn hint(&self) -> Option<String> {
        let folder = self.folder.as_deref();
        let (command, plural) = match self.noun {
            "node" => ("nodes", "nodes"),
            "hat" => ("hats", "hats"),
            "binding" => ("bindings", "bindings"),
            "agent" => ("agents", "agents"),
            "proposal" => ("proposals", "proposals"),
            "token" => ("token list", "tokens"),
            "policy" => return Some(format!("{}; hats need the policy", create_first_hats(folder))),
            _ => return None,
        };
        Some(format!("run `hatrack {command}{}` to list the {plural}", cluster_option(folder)))
    }
}

impl Cluster {
    pub async fn open(options: &ClusterOptions) -> anyhow::Result<Self> {
        match &options.cluster {
            Some(folder) => Ok(Self::Folder(Folder::at(folder))),
            None => Ok(Self::Kubernetes(Kubernetes::connect(options.context.as_deref()).await?.into())),
        }
    }

    /// All objects of a kind, sorted by name.
    pub async fn list<K: Kind>(&self) -> anyhow::Result<Vec<K>> {
        match self {
            Self::Folder(folder) => Ok(folder.list()?),
            Self::Kubernetes(kubernetes) => Ok(kubernetes.list().await?),
        }
    }

    /// All objects that the scheduler needs.
    pub async fn snapshot(&self, wanted: Records<'_>) -> anyhow::Result<Snapshot> {
        match self {
            Self::Folder(folder) => Ok(folder.snapshot()?),
            Self::Kubernetes(kubernetes) => Ok(kubernetes.snapshot(wanted).await?),
        }
    }

    /// The same with Agents and Umwelts, as far as the cluster has them and the user may list them.
    pub async fn snapshot_with_umwelts(&self) -> anyhow::Result<Snapshot> {
        let mut snapshot = self.snapshot(Records::ForDecisions).await?;
        if let Self::Kubernetes(kubernetes) = self
            && kubernetes.serves::<Agent>().await?
        {
            match tokio::try_join!(kubernetes.list_in(None), kubernetes.list_in(None)) {
                Err(error) if error.is_forbidden() => snapshot.lacks_umwelts = true,
                lists => (snapshot.agents, snapshot.umwelts) = lists?,
            }
        }
        Ok(snapshot)
    }

    /// A warning that no operator leads. `None` also if the user may not find that out.
    pub async fn missing_operator(&self) -> Option<String> {
        let Self::Kubernetes(kubernetes) = self else { return None };

        kubernetes.missing_operator().await
    }

    /// The objects in a namespace, or in all namespaces. No copy of them is kept.
    pub async fn list_in<K: Namespaced>(&self, namespace: Option<&str>) -> anyhow::Result<Vec<K>> {
        match self {
            Self::Folder(folder) => {
                let mut objects = folder.list::<K>()?;
                objects.retain(|object| namespace.is_none() || object.namespace().as_deref() == namespace);
                Ok(objects)
            }
            Self::Kubernetes(kubernetes) => Ok(kubernetes.list_in(namespace).await?),
        }
    }

    pub async fn get_in<K: Namespaced>(&self, namespace: &str, name: &str) -> anyhow::Result<Option<K>> {
        match self {
            Self::Folder(folder) => Ok(folder.get(Some(namespace), name)?),
            Self::Kubernetes(kubernetes) => Ok(kubernetes.get_in(namespace, name).await?),
        }
    }

    pub fn not_found<K: Kind>(&self, name: impl Into<String>) -> NotFound {
        NotFound { noun: K::NOUN, name: name.into(), folder: self.folder().map(Path::to_owned) }
    }

    /// The folder of a folder-based cluster.
    pub fn folder(&self) -> Option<&Path> {
        match self {
            Self::Folder(folder) => Some(folder.path()),
            Self::Kubernetes(_) => None,
        }
    }

    /// The name for people: that of the context or of the folder.
    pub fn name(&self) -> String {
        match self {
            Self::Folder(folder) => {
                let path = folder.path();
                path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned()
            }
            Self::Kubernetes(kubernetes) => kubernetes.name.clone(),
        }
    }

    pub fn is_folder(&self) -> bool {
        matches!(self, Self::Folder(_))
    }

    pub fn namespace(&self) -> &str {
        match self {
            Self::Folder(_) => folder::NAMESPACE,
            Self::Kubernetes(kubernetes) => &kubernetes.namespace,
        }
    }

    /// The bindings in a namespace, or in all namespaces.
    pub async fn bindings(&self, namespace: Option<&str>) -> anyhow::Result<Vec<HatBinding>> {
        match self {
            Self::Folder(_) => self.list_in(namespace).await,
            Self::Kubernetes(kubernetes) => Ok(kubernetes.list_bindings(namespace).await?),
        }
    }

    pub async fn binding(&self, namespace: &str, name: &str) -> anyhow::Result<Option<HatBinding>> {
        match self {
            Self::Folder(folder) => Ok(folder.get(Some(namespace), name)?),
            Self::Kubernetes(kubernetes) => Ok(kubernetes.binding(namespace, name).await?),
        }
    }

    /// A binding that must exist.
    pub async fn existing_binding(&self, namespace: &str, name: &str) -> anyhow::Result<HatBinding> {
        Ok(self.binding(namespace, name).await?.ok_or_else(|| self.not_found::<HatBinding>(name))?)
    }

    pub async fn request(&self, request: &HatRequest) -> anyhow::Result<HatBinding> {
        match self {
            Self::Folder(folder) => Ok(folder.request(request)?),
            Self::Kubernetes(kubernetes) => Ok(kubernetes.request(request).await?),
        }
    }

    /// Whether the user may ask for a hat. A folder has no permissions.
    pub async fn may_wear(&self, hat: &str) -> anyhow::Result<bool> {
        match self {
            Self::Folder(_) => Ok(true),
            Self::Kubernetes(kubernetes) => Ok(kubernetes.may_wear(hat).await?),
        }
    }

    pub async fn release(&self, binding: &HatBinding) -> anyhow::Result<()> {
        match self {
            Self::Folder(folder) => Ok(folder.release(binding)?),
            Self::Kubernetes(kubernetes) => Ok(kubernetes.release(binding).await?),
        }
    }

    /// Adds co-signatures or verdicts to a binding, and retries if others change it at the same time. `change` returns `None` if there is nothing to do.
    pub async fn update_binding(
        &self,
        namespace: &str,
        name: &str,
        change: impl Fn(&HatBinding) -> anyhow::Result<Option<HatBindingSpec>>,
    ) -> anyhow::Result<HatBinding> {
        match self {
            Self::Folder(folder) => {
                let writer = folder.lock()?;
                let old = self.existing_binding(namespace, name).await?;
                let Some(spec) = change(&old)? else { return Ok(old) };
                let new = HatBinding { spec, ..old.clone() };
                Ok(writer.put(Some(&old), new)?)
            }
            Self::Kubernetes(kubernetes) => {
                let mut attempt = 1;
                loop {
                    let old = self.existing_binding(namespace, name).await?;
                    let Some(spec) = change(&old)? else { return Ok(old) };
                    match kubernetes.update_binding(&old, &spec).await {
                        Err(error) if error.is_conflict() && attempt < MAX_ATTEMPTS => attempt += 1,
                        updated => return Ok(updated?),
                    }
                }
            }
        }
    }

    /// Runs the scheduler on a folder-based cluster. In Kubernetes, the operator does this.
    pub fn schedule(&self) -> anyhow::Result<Pass> {
        match self {
            Self::Folder(folder) => Ok(folder.schedule()?),
            Self::Kubernetes(_) => Ok(Pass::default()),
        }
    }

    /// An object of a cluster-scoped kind.
    pub async fn get<K: Kind>(&self, name: &str) -> anyhow::Result<Option<K>> {
        match self {
            Self::Folder(folder) => Ok(folder.get(None, name)?),
            Self::Kubernetes(kubernetes) => Ok(kubernetes.get(name).await?),
        }
    }

    pub fn watch<K: Kind>(&self) -> anyhow::Result<Watch<K>> {
        match self {
            Self::Folder(folder) => Ok(Watch::Folder(FolderWatch::open::<K>(folder.clone())?)),
            Self::Kubernetes(kubernetes) => Ok(Watch::Kubernetes(KubernetesWatch::open(kubernetes.watch_api(), None))),
        }
    }

    /// Watches a namespace, or all namespaces. A folder is always watched as a whole.
    pub fn watch_in<K: Namespaced>(&self, namespace: Option<&str>) -> anyhow::Result<Watch<K>> {
        match self {
            Self::Folder(_) => self.watch(),
            Self::Kubernetes(kubernetes) => {
                Ok(Watch::Kubernetes(KubernetesWatch::open(kubernetes.watch_api_in(namespace), None)))
            }
        }
    }

    /// Watches the records of transitions. In Kubernetes, it begins with only the newest ones.
    pub fn watch_records(&self) -> anyhow::Result<Watch<HatSwap>> {
        match self {
            Self::Folder(_) => self.watch(),
            Self::Kubernetes(kubernetes) => {
                Ok(Watch::Kubernetes(KubernetesWatch::of_records(kubernetes.watch_records_api())))
            }
        }
    }

    /// Watches the bindings in a namespace, or in all namespaces. `name` restricts the watch to one binding, but only in Kubernetes.
    pub fn watch_bindings(&self, namespace: Option<&str>, name: Option<&str>) -> anyhow::Result<Watch<HatBinding>> {
        match self {
            Self::Folder(folder) => Ok(Watch::Folder(FolderWatch::open::<HatBinding>(folder.clone())?)),
            Self::Kubernetes(kubernetes) => {
                Ok(Watch::Kubernetes(KubernetesWatch::open(kubernetes.watch_api_in(namespace), name)))
            }
        }
    }

    /// Writes a node. `plan` computes it from the existing node.
    pub async fn register(
        &self,
        name: &str,
        plan: impl FnOnce(Option<&ClusterNode>) -> Result<Registration, RegistrationError>,
    ) -> anyhow::Result<Registered> {
        match self {
            Self::Folder(folder) => folder.register(name, plan),
            Self::Kubernetes(kubernetes) => kubernetes.register(name, plan).await,
        }
    }
}
