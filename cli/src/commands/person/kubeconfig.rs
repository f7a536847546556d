//! The kubeconfig of a person. Its key is made on this machine, and is written only to this file.

use std::io::Write;
use std::path::Path;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hatrack_client::ClientCertificate;
use k8s_openapi::jiff::Timestamp;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, PublicKeyData};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::args::KubeconfigOptions;
use crate::clock;
use crate::cluster::kubernetes::{Kubernetes, authority_data};
use crate::errors::CommandError;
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
        if cluster.address.ca_certificates.is_empty() {
            let message = "your kubeconfig has no CA certificate, which the person needs to verify the API server";
            let hint = "run `kubectl config set-cluster NAME --certificate-authority FILE` to add it";
            return Err(CommandError::failed(message).with_hint(hint).into());
        }
        let mut destination = Self { path, user, options, existing: None };
        if path.symlink_metadata().is_ok() {
            let message =
                format!("`{}` exists, and is not a valid kubeconfig of {user} for this server", path.display());
            let exists = || CommandError::refused(message, "delete it, or name another file; nothing was changed");
            destination.existing = Some(destination.valid_until(cluster).ok_or_else(exists)?);
        } else {
            destination.temporary()?;
        }
        Ok(Some(destination))
    }

    /// Whether a certificate will be issued.
    pub fn is_new(&self) -> bool {
        self.existing.is_none()
    }

    pub async fn write(self, cluster: &Kubernetes, namespace: Option<&str>, printer: &Printer) -> anyhow::Result<()> {
        let (user, file) = (self.user, self.path.display());
        if let Some(expires) = self.existing {
            printer.ok(&format!("`{file}` is kept, valid until {expires}; name another file to get a new certificate"));
            return Ok(());
        }
        let key = KeyPair::generate().context("failed to generate a key")?;
        let chain = cluster.sign(&request(user, &key)?, self.options.ttl).await?;
        let certificate = ClientCertificate::parse(&chain)
            .filter(|certificate| certificate.user == user && certificate.public_key == key.der_bytes())
            .context("the signer has not returned a certificate for this name and key")?;
        // Before the file, so that nobody has a certificate that is not recorded.
        cluster.record_certificate(user, certificate.expires).await?;
        let credentials = json!({
            "client-certificate-data": STANDARD.encode(chain), "client-key-data": STANDARD.encode(key.serialize_pem()),
        });
        self.store(&serde_saphyr::to_string(&self.document(cluster, &credentials, namespace))?)?;
        printer.ok(&format!("wrote `{file}`, valid until {}; give it to {user} alone", certificate.expires));
        let server = self.server(cluster);
        if is_loopback(server) {
            printer.note(&format!("{server} is a loopback address: use `--server` if {user} works on another machine"));
        }
        Ok(())
    }

    fn server(&self, cluster: &'a Kubernetes) -> &'a str {
        self.options.server.as_ref().unwrap_or(&cluster.address.server)
    }

    fn document(&self, cluster: &Kubernetes, credentials: &Value, namespace: Option<&str>) -> Value {
        let mut server = json!({"server": self.server(cluster), "certificate-authority-data": authority_data(&cluster.address.ca_certificates)});
        if let Some(name) = cluster.tls_server_name() {
            server["tls-server-name"] = json!(name);
        }
        let context = json!({"cluster": "hatrack", "user": self.user, "namespace": namespace.unwrap_or("default")});
        json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "hatrack", "cluster": server}],
            "users": [{"name": self.user, "user": credentials}],
            "contexts": [{"name": self.user, "context": context}],
            "current-context": self.user,
        })
    }

    /// When the certificate in the file expires, if it is the person's for this cluster and still valid.
    fn valid_until(&self, cluster: &Kubernetes) -> Option<Timestamp> {
        // Reading a pipe or a terminal would wait.
        let file = hatrack_client::kubeconfig::read(Some(self.path).filter(|path| path.is_file())?).ok()?;
        let server = file.clusters.first()?.cluster.as_ref()?;
        let chain = file.auth_infos.first()?.auth_info.as_ref()?.client_certificate_data.as_ref()?;
        let certificate = ClientCertificate::parse(&STANDARD.decode(chain).ok()?)?;
        let is_same = server.server.as_deref() == Some(self.server(cluster))
            && server.certificate_authority_data == Some(authority_data(&cluster.address.ca_certificates))
            && certificate.user == self.user;
        (is_same && certificate.expires > clock::now()).then_some(certificate.expires)
    }

    /// A file with mode 0600 beside the destination.
    fn temporary(&self) -> anyhow::Result<NamedTempFile> {
        let folder = self.path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        NamedTempFile::new_in(folder).map_err(|error| {
            let failure = CommandError::failed(format!("failed to create `{}`", self.path.display()));
            failure.caused_by(error).with_hint("name a file in a folder that you can write").into()
        })
    }

    /// The file appears complete or not at all, and replaces no other.
    fn store(&self, text: &str) -> anyhow::Result<()> {
        let mut file = self.temporary()?;
        let written = file.write_all(text.as_bytes()).and_then(|()| file.as_file().sync_all());
        let stored = written.and_then(|()| file.persist_noclobber(self.path).map_err(|failure| failure.error));
        stored.map(drop).with_context(|| format!("failed to write `{}`", self.path.display()))
    }
}

/// A certificate request (PEM) for a user without groups.
fn request(user: &str, key: &KeyPair) -> anyhow::Result<String> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, user);
    params.serialize_request(key).and_then(|request| request.pem()).context("failed to make the certificate request")
}
