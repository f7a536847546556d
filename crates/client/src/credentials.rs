//! Credentials that are reloaded when their files change.
//!
//! Certificates and tokens are renewed while a program runs. [`Credentials::client`] checks the files before each request and reconnects if
//! one has changed. If the new files do not match yet, because only one of them was replaced, the old connection remains in use.

use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use hatrack_service::log::chain;
use kube::Client;
use kube::config::{InClusterError, Kubeconfig, KubeconfigError};
use tokio::sync::Mutex;

use crate::kubeconfig::{self, referenced, without_secrets};

/// Where a pod finds its token and the CA certificate. The kubelet renews both.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Where the credentials come from.
#[derive(Debug)]
pub enum Source {
    /// A kubeconfig file.
    File(PathBuf),
    /// A kubeconfig in memory. It may refer to files.
    Kubeconfig(Box<Kubeconfig>),
    /// The service account of the pod.
    ServiceAccount,
}

/// Credentials that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// The kubeconfig, or a file that it refers to, is missing or invalid.
    #[error("failed to load the kubeconfig")]
    Kubeconfig(#[source] Box<KubeconfigError>),
    /// The program does not run in a pod, or the files of the service account are missing or invalid.
    #[error("failed to load the service account")]
    ServiceAccount(#[source] InClusterError),
    /// The files were loaded, but their content is invalid.
    #[error("failed to use the credentials")]
    Connect(#[source] Box<kube::Error>),
}

impl CredentialsError {
    /// Whether the kubeconfig file does not exist.
    pub fn is_absence(&self) -> bool {
        let Self::Kubeconfig(error) = self else { return false };
        matches!(&**error, KubeconfigError::ReadConfig(error, _) if error.kind() == io::ErrorKind::NotFound)
    }
}

/// Makes a client from a loaded configuration.
type Connect = Box<dyn Fn(&kube::Config) -> kube::Result<Client> + Send + Sync>;

/// Credentials for the API server, and the connection that uses them.
pub struct Credentials {
    source: Source,
    connect: Connect,
    current: Mutex<Option<Loaded>>,
}

struct Loaded {
    client: Client,
    files: Vec<PathBuf>,
    versions: Vec<Version>,
}

/// Changes when a file is replaced or written: device, inode, modification time and size. `None` if the file is missing.
type Version = Option<(u64, u64, i64, i64, u64)>;

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

impl Credentials {
    /// Nothing is loaded until the first request. `connect` makes a client from loaded credentials.
    pub fn new(
        source: Source,
        connect: impl Fn(&kube::Config) -> kube::Result<Client> + Send + Sync + 'static,
    ) -> Self {
        Self { source, connect: Box::new(connect), current: Mutex::new(None) }
    }

    /// A client with the current credentials.
    ///
    /// # Errors
    /// When there are none, and there were none before.
    pub async fn client(&self) -> Result<Client, CredentialsError> {
        let mut current = self.current.lock().await;
        if let Some(current) = &*current
            && current.versions == versions(&current.files)
        {
            return Ok(current.client.clone());
        }
        match self.load().await {
            Ok(loaded) => Ok(current.insert(loaded).client.clone()),
            Err(error) => match &*current {
                Some(old) => {
                    tracing::debug!(error = %chain(&error), "the new credentials cannot be used yet");
                    Ok(old.client.clone())
                }
                None => Err(error),
            },
        }
    }

    /// Closes the connection. The next request loads the credentials again.
    pub async fn forget(&self) {
        *self.current.lock().await = None;
    }

    async fn load(&self) -> Result<Loaded, CredentialsError> {
        let invalid = |error| CredentialsError::Kubeconfig(Box::new(error));
        let kubeconfig = match &self.source {
            Source::File(path) => Some(kubeconfig::read(path).map_err(invalid)?),
            Source::Kubeconfig(kubeconfig) => Some(Kubeconfig::clone(kubeconfig)),
            Source::ServiceAccount => None,
        };
        let mut files = kubeconfig.as_ref().map_or_else(service_account, referenced);
        if let Source::File(path) = &self.source {
            files.push(path.clone());
        }
        let versions = versions(&files);
        let config = match kubeconfig {
            Some(kubeconfig) => kubeconfig::load(kubeconfig, None).await.map_err(invalid)?,
            None => kube::Config::incluster().map_err(CredentialsError::ServiceAccount)?,
        };
        let client =
            (self.connect)(&config).map_err(|error| CredentialsError::Connect(Box::new(without_secrets(error))))?;
        Ok(Loaded { client, files, versions })
    }
}

fn service_account() -> Vec<PathBuf> {
    ["token", "ca.crt"].map(|file| Path::new(SERVICE_ACCOUNT).join(file)).into()
}

fn versions(files: &[PathBuf]) -> Vec<Version> {
    files.iter().map(|file| version(file)).collect()
}

fn version(file: &Path) -> Version {
    let metadata = fs::metadata(file).ok()?;
    Some((metadata.dev(), metadata.ino(), metadata.mtime(), metadata.mtime_nsec(), metadata.size()))
}
