//! The kubeconfig of a person.

use std::path::Path;

use anyhow::Context;
use k8s_openapi::jiff::Timestamp;

use crate::args::KubeconfigOptions;
use crate::clock;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors::CommandError;
use crate::kubeconfig::{Access, write_beside};
use crate::output::Printer;
use crate::people::is_plain_name;
use crate::view::tokens::is_loopback;

/// A file that can take the kubeconfig, or that has it already.
pub struct Destination<'a> {
    path: &'a Path,
    user: &'a str,
    options: &'a KubeconfigOptions,
    /// When the kubeconfig expires that an earlier run has written.
    existing: Option<Timestamp>,
}

impl<'a> Destination<'a> {
    /// Checks all that can be known before the cluster is changed. `None` if no kubeconfig is wanted.
    pub fn open(options: &'a KubeconfigOptions, user: &'a str, cluster: &Kubernetes) -> anyhow::Result<Option<Self>> {
        let Some(path) = options.write_kubeconfig.as_deref() else { return Ok(None) };
        if !is_plain_name(user) {
            let hint = "omit `--write-kubeconfig`: a user of this name logs in at its identity provider";
            return Err(CommandError::refused(format!("`{user}` cannot be the name in a certificate"), hint).into());
        }

        let mut destination = Self { path, user, options, existing: None };
        destination.access(cluster).must_have_ca()?;

        if path.symlink_metadata().is_ok() {
            let message =
                format!("`{}` exists, and is not a valid kubeconfig of {user} for this server", path.display());
            let exists = || CommandError::refused(message, "delete it, or name another file; nothing was changed");
            destination.existing = Some(destination.valid_until(cluster).ok_or_else(exists)?);
        } else {
            write_beside(path, "")?;
        }
        Ok(Some(destination))
    }

    /// Whether a certificate will be issued.
    pub fn is_new(&self) -> bool {
        self.existing.is_none()
    }

    pub async fn write(self, cluster: &Kubernetes, namespace: Option<&str>, printer: &Printer) -> anyhow::Result<()> {
        let user = self.user;
        let file = self.path.display();
        if let Some(expires) = self.existing {
            printer.ok(&format!("`{file}` is kept, valid until {expires}; name another file to get a new certificate"));
            return Ok(());
        }

        let access = self.access(cluster);
        let (certificate, text) = access.issue(self.options.ttl, namespace).await?;
        // Before the file, so that nobody has a certificate that is not recorded.
        cluster.record_certificate(user, certificate.expires).await?;

        // The file appears complete or not at all, and replaces no other.
        let stored = write_beside(self.path, &text)?.persist_noclobber(self.path).map_err(|failure| failure.error);
        stored.with_context(|| format!("failed to write `{file}`"))?;
        printer.ok(&format!("wrote `{file}`, valid until {}; give it to {user} alone", certificate.expires));

        let server = access.server;
        if is_loopback(server) {
            printer.note(&format!("{server} is a loopback address: use `--server` if {user} works on another machine"));
        }
        Ok(())
    }

    fn access(&self, cluster: &'a Kubernetes) -> Access<'a> {
        Access { cluster, server: self.options.server.as_ref().unwrap_or(&cluster.address.server), user: self.user }
    }

    /// When the certificate in the file expires, if it is the person's for this cluster and still valid.
    fn valid_until(&self, cluster: &Kubernetes) -> Option<Timestamp> {
        let stored = self.access(cluster).stored(self.path).filter(|stored| stored.is_for_this_cluster)?;
        Some(stored.certificate.expires).filter(|expires| *expires > clock::now())
    }
}
