//! TLS to a server that is known by the fingerprint of its certificate. BMCs sign their own.

use std::sync::{Arc, OnceLock};

use ring::digest::{SHA256, digest};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

#[derive(Debug)]
pub struct Pinned {
    fingerprint: Option<String>,
    algorithms: WebPkiSupportedAlgorithms,
    /// The fingerprint of a certificate that was refused.
    pub refused: OnceLock<String>,
}

impl Pinned {
    /// Takes hexadecimal digits of either case, with or without separators. Without a fingerprint, no server is trusted.
    pub fn new(fingerprint: Option<&str>) -> Arc<Self> {
        Arc::new(Self {
            fingerprint: fingerprint.map(|text| text.replace([':', ' '], "").to_lowercase()),
            algorithms: rustls::crypto::ring::default_provider().signature_verification_algorithms,
            refused: OnceLock::new(),
        })
    }

    pub fn has_fingerprint(&self) -> bool {
        self.fingerprint.is_some()
    }

    pub fn config(self: Arc<Self>) -> ClientConfig {
        ClientConfig::builder().dangerous().with_custom_certificate_verifier(self).with_no_client_auth()
    }
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer,
        _: &[CertificateDer],
        _: &ServerName,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let found = format!("{:x}", bytes::Bytes::copy_from_slice(digest(&SHA256, certificate).as_ref()));
        if self.fingerprint.as_ref() == Some(&found) {
            return Ok(ServerCertVerified::assertion());
        }
        _ = self.refused.set(found);
        Err(CertificateError::ApplicationVerificationFailure.into())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
