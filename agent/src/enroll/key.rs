//! The key of a certificate that has not been issued yet.

use std::fs;
use std::io;
use std::path::Path;

use hatrack_service::file::{self, MAX_SIZE};
use rcgen::{KeyPair, PublicKeyData};

use super::error::CertificateError;
use crate::files;

/// Name of the key file in the state folder.
pub const FILE_NAME: &str = "requested.key";

/// A key (ECDSA, P-256) without a certificate.
pub struct PendingKey(pub KeyPair);

impl PendingKey {
    /// Loads the key of an earlier request, or creates and saves a new one. After a restart, the agent finds its
    /// request by the key.
    pub fn load_or_create(folder: &Path) -> Result<Self, CertificateError> {
        let path = folder.join(FILE_NAME);
        let saved = match file::read(&path, MAX_SIZE) {
            Ok(text) => KeyPair::from_pem(&String::from_utf8_lossy(&text)).ok(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(CertificateError::file("read", &path)(error)),
        };
        if let Some(key) = saved {
            return Ok(Self(key));
        }
        let key = Self::create()?;
        files::replace(&path, key.0.serialize_pem().as_bytes()).map_err(CertificateError::file("write", &path))?;
        Ok(key)
    }

    /// A new key that is not saved.
    pub fn create() -> Result<Self, CertificateError> {
        KeyPair::generate().map(Self).map_err(CertificateError::Key)
    }

    /// Deletes the saved key.
    pub fn delete(folder: &Path) -> Result<(), CertificateError> {
        let path = folder.join(FILE_NAME);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(CertificateError::file("remove", &path)(error))
            }
            _ => Ok(()),
        }
    }

    /// The bits of the public key.
    pub fn public_key(&self) -> &[u8] {
        self.0.der_bytes()
    }
}
