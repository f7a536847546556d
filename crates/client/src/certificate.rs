//! The client certificate of a kubeconfig, for a warning before it expires.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::parse_x509_certificate;

/// How long before its end the holder of a certificate is warned.
pub const EXPIRY_NOTICE: SignedDuration = SignedDuration::from_hours(14 * 24);

/// A certificate for about a day is that of a session, and would cause a warning for all of its life.
const SESSION: SignedDuration = SignedDuration::from_hours(36);

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientCertificate {
    pub user: String,
    pub public_key: Vec<u8>,
    begins: Timestamp,
    pub expires: Timestamp,
}

impl ClientCertificate {
    /// The first certificate of a chain (PEM).
    pub fn parse(chain: &[u8]) -> Option<Self> {
        let der = CertificateDer::from_pem_slice(chain).ok()?;
        let (_, certificate) = parse_x509_certificate(&der).ok()?;

        Some(Self {
            user: certificate.subject().iter_common_name().next()?.as_str().ok()?.to_owned(),
            public_key: certificate.public_key().subject_public_key.data.to_vec(),
            begins: Timestamp::from_second(certificate.validity().not_before.timestamp()).ok()?,
            expires: Timestamp::from_second(certificate.validity().not_after.timestamp()).ok()?,
        })
    }

    /// `None` for other credentials, and for a damaged certificate, which the connection reports.
    pub fn of(config: &kube::Config) -> Option<Self> {
        let credentials = &config.auth_info;

        let chain = if let Some(data) = &credentials.client_certificate_data {
            STANDARD.decode(data).ok()?
        } else {
            hatrack_service::text::read(Path::new(credentials.client_certificate.as_ref()?)).ok()?.into_bytes()
        };
        Self::parse(&chain)
    }

    /// Whether it is in the last third of its lifetime, or has expired.
    pub fn is_due_for_renewal(&self, now: Timestamp) -> bool {
        self.expires.duration_since(now) <= self.expires.duration_since(self.begins) / 3
    }

    /// Whether it has expired, or does within [`EXPIRY_NOTICE`].
    pub fn ends_soon(&self, now: Timestamp) -> bool {
        let is_of_a_session = self.expires.duration_since(self.begins) <= SESSION;

        self.expires <= now || (!is_of_a_session && self.expires.duration_since(now) <= EXPIRY_NOTICE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_begins_two_weeks_ahead_except_for_a_session() {
        let hour = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        let ends_soon = |lifetime: i64, left: i64| {
            let certificate = ClientCertificate {
                user: String::new(),
                public_key: Vec::new(),
                begins: hour(0),
                expires: hour(lifetime),
            };
            certificate.ends_soon(hour(lifetime - left))
        };

        assert_eq!([ends_soon(2000, 337), ends_soon(2000, 336), ends_soon(2000, -1)], [false, true, true]);
        assert_eq!([ends_soon(24, 1), ends_soon(24, 0)], [false, true]);
    }

    #[test]
    fn renewal_is_due_in_the_last_third() {
        let day = |day: i64| Timestamp::from_second(day * 86_400).unwrap();
        let certificate =
            ClientCertificate { user: String::new(), public_key: Vec::new(), begins: day(0), expires: day(90) };

        assert_eq!([0, 59, 60, 91].map(|now| certificate.is_due_for_renewal(day(now))), [false, false, true, true]);
    }
}
