//! This machine's client certificate, stored with its key and the cluster's address and CA in one kubeconfig file.
//!
//! One file is replaced atomically, so a key never lacks its certificate. It also works with kubectl:
//! `kubectl --kubeconfig /var/lib/hatrack/kubeconfig auth whoami`.

use std::io;
use std::path::Path;

use hatrack_api::NODE_USER_PREFIX;
use hatrack_service::file::{self, MAX_SIZE};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use kube::config::Kubeconfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::Deserialize;
use serde_json::{Value, json};
use x509_parser::parse_x509_certificate;

use super::error::CertificateError;
use super::key::{self, PendingKey};
use crate::config::NODE_KUBECONFIG;
use crate::files::{self, Folder};

/// Name of the kubeconfig extension with hatrack's own data.
const EXTENSION: &str = "society.zeta.io/enrollment";

/// A cluster whose CA certificate was verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// Address of its API server.
    pub server: String,
    /// Its CA certificates (DER).
    pub ca: Vec<Vec<u8>>,
}

impl Cluster {
    /// A kubeconfig that authenticates with an enrollment token.
    pub fn with_token(&self, token: &str) -> Kubeconfig {
        serde_json::from_value(self.kubeconfig(&json!({"token": token}))).unwrap_or_default()
    }

    fn kubeconfig(&self, user: &Value) -> Value {
        let ca: String = self.ca.iter().map(|certificate| pem(certificate)).collect();
        json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "hatrack",
            "clusters": [{"name": "hatrack", "cluster": {
                "server": self.server, "certificate-authority-data": ByteString(ca.into_bytes()),
            }}],
            "users": [{"name": "hatrack", "user": user}],
            "contexts": [{"name": "hatrack", "context": {"cluster": "hatrack", "user": "hatrack"}}],
        })
    }
}

/// The certificate in use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeCertificate {
    pub cluster: Cluster,
    /// By the API server's clock.
    pub received: Timestamp,
    pub expires: Timestamp,
}

/// The parts of the kubeconfig that the agent reads.
#[derive(Deserialize)]
struct File {
    clusters: [Named; 1],
    users: [Named; 1],
    extensions: Vec<Extension>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Named {
    cluster: Option<FileCluster>,
    user: Option<FileUser>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct FileCluster {
    server: String,
    certificate_authority_data: ByteString,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct FileUser {
    client_certificate_data: ByteString,
}

#[derive(Deserialize)]
struct Extension {
    name: String,
    extension: Received,
}

#[derive(Deserialize)]
struct Received {
    received: Timestamp,
}

impl NodeCertificate {
    /// Checks a certificate that was just issued to the node `name` for `key`.
    pub fn issued(
        cluster: Cluster,
        pem: &[u8],
        key: &PendingKey,
        name: &str,
        now: Timestamp,
    ) -> Result<IssuedCertificate, CertificateError> {
        let expires = check(pem, Some((name, key)))?;
        Ok(IssuedCertificate { certificate: Self { cluster, received: now, expires }, pem: pem.to_vec() })
    }

    /// Loads the stored certificate; `None` if there is none.
    pub fn load(folder: &Path) -> Result<Option<Self>, CertificateError> {
        let path = folder.join(NODE_KUBECONFIG);
        let text = match file::read(&path, MAX_SIZE) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(CertificateError::file("read", &path)(error)),
        };
        Self::parse(&text).map(Some).ok_or_else(|| CertificateError::Damaged(path.display().to_string()))
    }

    /// Parses the kubeconfig; `None` if the agent did not write it.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let File { clusters: [cluster], users: [user], extensions } = serde_json::from_slice(text).ok()?;
        let FileCluster { server, certificate_authority_data } = cluster.cluster?;
        let ca = certificates(&certificate_authority_data.0);
        let expires = check(&user.user?.client_certificate_data.0, None).ok()?;
        let received = extensions.into_iter().find(|extension| extension.name == EXTENSION)?.extension.received;
        Some(Self { cluster: Cluster { server, ca }, received, expires })
    }
}

/// A new certificate that is not stored yet.
pub struct IssuedCertificate {
    certificate: NodeCertificate,
    pem: Vec<u8>,
}

impl std::ops::Deref for IssuedCertificate {
    type Target = NodeCertificate;

    fn deref(&self) -> &NodeCertificate {
        &self.certificate
    }
}

impl IssuedCertificate {
    /// Stores the certificate with its key in place of the old one, and deletes the pending key.
    pub fn store(&self, folder: &Folder, key: &PendingKey) -> Result<(), CertificateError> {
        let user = json!({
            "client-certificate-data": ByteString(self.pem.clone()),
            "client-key-data": ByteString(key.0.serialize_pem().into_bytes()),
        });
        let mut file = self.cluster.kubeconfig(&user);
        file["extensions"] = json!([{"name": EXTENSION, "extension": {"received": self.received}}]);
        let written = folder.replace(NODE_KUBECONFIG, format!("{file:#}\n").as_bytes());
        written.map_err(CertificateError::file("write", &folder.path(NODE_KUBECONFIG)))?;
        let pending = key::FILE_NAME;
        folder.remove(pending).map_err(CertificateError::file("remove", &folder.path(pending)))
    }
}

/// Changes the API server's address in the stored kubeconfig.
pub fn set_server(folder: &Path, server: &str) -> Result<(), CertificateError> {
    let path = folder.join(NODE_KUBECONFIG);
    let text = file::read(&path, MAX_SIZE).map_err(CertificateError::file("read", &path))?;
    let damaged = || CertificateError::Damaged(path.display().to_string());
    let mut file: Value = serde_json::from_slice(&text).map_err(|_| damaged())?;
    *file.pointer_mut("/clusters/0/cluster/server").ok_or_else(damaged)? = json!(server);
    files::replace(&path, format!("{file:#}\n").as_bytes()).map_err(CertificateError::file("write", &path))
}

fn certificates(pem: &[u8]) -> Vec<Vec<u8>> {
    CertificateDer::pem_slice_iter(pem).flatten().map(|certificate| certificate.to_vec()).collect()
}

/// Returns when a certificate expires. With `expected`, it must be issued to this node and key.
fn check(pem: &[u8], expected: Option<(&str, &PendingKey)>) -> Result<Timestamp, CertificateError> {
    const INVALID: CertificateError = CertificateError::Content("the signer did not return a valid certificate");
    let chain = certificates(pem);
    let (_, certificate) = chain.first().and_then(|der| parse_x509_certificate(der).ok()).ok_or(INVALID)?;
    if let Some((name, key)) = expected {
        let mut names = certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok());
        if names.next() != Some(&format!("{NODE_USER_PREFIX}{name}")) {
            return Err(CertificateError::Content("the certificate was issued to another name"));
        }
        if certificate.public_key().subject_public_key.data != key.public_key() {
            return Err(CertificateError::Content("the certificate was issued for another key"));
        }
    }
    Timestamp::from_second(certificate.validity().not_after.timestamp()).map_err(|_| INVALID)
}

fn pem(der: &[u8]) -> String {
    let base64 = json!(ByteString(der.to_vec()));
    let mut text = "-----BEGIN CERTIFICATE-----\n".to_owned();
    for line in base64.as_str().unwrap_or_default().as_bytes().chunks(64) {
        text.push_str(&String::from_utf8_lossy(line));
        text.push('\n');
    }
    text + "-----END CERTIFICATE-----\n"
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn issued(name: &str) -> (PendingKey, String) {
        let folder = tempfile::tempdir().unwrap();
        let key = PendingKey::load_or_create(folder.path()).unwrap();
        let mut params = rcgen::CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(rcgen::DnType::CommonName, format!("{NODE_USER_PREFIX}{name}"));
        let certificate = params.self_signed(&key.0).unwrap().pem();
        (key, certificate)
    }

    #[test]
    fn certificate_for_another_name_or_key_is_refused() {
        let cluster = Cluster { server: "https://a".to_owned(), ca: vec![] };
        let (key, certificate) = issued("a");
        let accept = |key: &PendingKey, name: &str| {
            let issued = NodeCertificate::issued(cluster.clone(), certificate.as_bytes(), key, name, Timestamp::now());
            issued.map(|_| ()).map_err(|error| error.to_string())
        };
        assert_eq!(accept(&key, "a"), Ok(()));
        assert_eq!(accept(&key, "b"), Err("the certificate was issued to another name".to_owned()));
        assert_eq!(accept(&issued("a").0, "a"), Err("the certificate was issued for another key".to_owned()));
    }

    #[test]
    fn stored_certificate_is_loaded_and_a_truncated_one_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let (key, certificate) = issued("a");
        let cluster = Cluster { server: "https://a".to_owned(), ca: vec![b"der".to_vec()] };
        let issued =
            NodeCertificate::issued(cluster, certificate.as_bytes(), &key, "a", Timestamp::UNIX_EPOCH).unwrap();
        issued.store(&Folder::make(folder.path()).unwrap(), &key).unwrap();
        assert_eq!(NodeCertificate::load(folder.path()).unwrap().as_ref(), Some(&*issued));
        set_server(folder.path(), "https://b").unwrap();
        let moved = Cluster { server: "https://b".to_owned(), ca: vec![b"der".to_vec()] };
        assert_eq!(
            NodeCertificate::load(folder.path()).unwrap(),
            Some(NodeCertificate { cluster: moved, ..NodeCertificate::clone(&issued) })
        );
        let text = std::fs::read(folder.path().join(NODE_KUBECONFIG)).unwrap();
        for length in (0..text.len() - 2).step_by(7) {
            assert_eq!(NodeCertificate::parse(&text[..length]), None, "{length} bytes");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            prop_assert_eq!(NodeCertificate::parse(&bytes), None);
            prop_assert!(check(&bytes, None).is_err() && check(pem(&bytes).as_bytes(), None).is_err());
        }

        #[test]
        fn pem_encoding_round_trips(der in prop::collection::vec(any::<u8>(), 1..300)) {
            prop_assert_eq!(certificates(pem(&der).as_bytes()), vec![der]);
        }
    }
}
