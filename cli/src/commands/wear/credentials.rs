//! `--with-credentials`: a temporary kubeconfig of the service account for the command.
//!
//! The token is in a file of its own, because Kubernetes' clients read a `tokenFile` again while they run, and a kubeconfig only once.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use hatrack_api::hat_binding::ServiceAccountRef;
use jiff::Timestamp;
use tempfile::{NamedTempFile, TempDir};

use super::private_folder;
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::kubernetes::{self, AccountToken, Kubernetes};
use crate::errors::{self, CommandError};
use crate::output::Printer;

const KUBECONFIG: &str = "kubeconfig";
const TOKEN: &str = "token";

/// Time between attempts to renew the token.
const RETRY: Duration = Duration::from_secs(10);

/// The files are removed when this is dropped.
pub struct Credentials<'a> {
    kubernetes: &'a Kubernetes,
    account: &'a ServiceAccountRef,
    folder: TempDir,
    first_renewal: Timestamp,
}

impl<'a> Credentials<'a> {
    /// `namespace` is the default namespace of the command.
    pub async fn create(cluster: &'a Cluster, account: &'a ServiceAccountRef, namespace: &str) -> anyhow::Result<Self> {
        let Cluster::Kubernetes(kubernetes) = cluster else {
            let error = CommandError::failed("a folder-based cluster has no credentials");
            return Err(error.with_hint("leave out `--with-credentials`").into());
        };
        let token = kubernetes.account_token(account).await.map_err(|error| refusal(error, account))?;
        let folder = private_folder::create("the kubeconfig")?;
        let token_file = folder.path().join(TOKEN);
        let token_file = token_file.to_str().context("the path of the temporary folder is not UTF-8")?;
        write(folder.path(), TOKEN, &token.secret)?;
        write(folder.path(), KUBECONFIG, &kubernetes.kubeconfig_with(token_file, namespace).to_string())?;
        Ok(Self { kubernetes, account, folder, first_renewal: renewal_of(&token) })
    }

    pub fn kubeconfig(&self) -> PathBuf {
        self.folder.path().join(KUBECONFIG)
    }

    /// Keeps the token valid until the work is done.
    pub async fn renew_during<T>(&self, work: impl Future<Output = T>, printer: &Printer) -> T {
        tokio::select! {
            done = work => done,
            never = self.keep_renewing(printer) => match never {},
        }
    }

    async fn keep_renewing(&self, printer: &Printer) -> std::convert::Infallible {
        let (mut due, mut is_reported) = (self.first_renewal, false);
        loop {
            clock::sleep_until(due).await;
            match self.renew().await {
                Ok(next) => (due, is_reported) = (next, false),
                Err(error) => {
                    if !std::mem::replace(&mut is_reported, true) {
                        printer.note(&format!("failed to renew the token, retrying every {} s", RETRY.as_secs()));
                        errors::report(&error, printer);
                    }
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    /// Returns the time of the next renewal.
    async fn renew(&self) -> anyhow::Result<Timestamp> {
        let token = self.kubernetes.account_token(self.account).await.map_err(|error| refusal(error, self.account))?;
        write(self.folder.path(), TOKEN, &token.secret)?;
        Ok(renewal_of(&token))
    }
}

/// After half of the lifetime, on the wall clock, because that also runs during a suspend.
fn renewal_of(token: &AccountToken) -> Timestamp {
    clock::now().checked_add((token.lifetime / 2).max(RETRY)).unwrap_or(Timestamp::MAX)
}

fn refusal(error: kubernetes::Error, account: &ServiceAccountRef) -> anyhow::Error {
    let ServiceAccountRef { namespace, name } = account;
    let (message, hint) = if error.is_forbidden() {
        let role = format!(
            "kubectl -n {namespace} create role {name}-token --verb=create --resource=serviceaccounts/token --resource-name={name}"
        );
        (
            format!("you may not request a token of the service account {namespace}/{name}"),
            format!("leave out `--with-credentials`, or ask an administrator to bind you to this role: `{role}`"),
        )
    } else if error.is_not_found() {
        (
            format!("there is no service account {namespace}/{name}"),
            format!("run `kubectl -n {namespace} create serviceaccount {name}`"),
        )
    } else {
        return error.into();
    };
    CommandError::refused(message, hint).into()
}

/// Replaces a file at once. It has mode 0600.
fn write(folder: &Path, name: &str, text: &str) -> anyhow::Result<()> {
    let path = folder.join(name);
    let write = || {
        let mut file = NamedTempFile::new_in(folder)?;
        file.write_all(text.as_bytes())?;
        file.persist(&path).map(drop).map_err(|error| error.error)
    };
    write().with_context(|| format!("failed to write `{}`", path.display()))
}
