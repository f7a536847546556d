//! Reads CertificateSigningRequests and the PKCS #10 documents inside them.
//!
//! The signer copies the subject and the alternative names of the document into the certificate, so every attribute is read. The API server has
//! already checked that the document is signed with its own key.

use hatrack_api::enrollment::{ACCOUNT_GROUP, BOOTSTRAP_GROUP, CLASS_ANNOTATION, HARDWARE_ID_ANNOTATION, SIGNER};
use hatrack_api::{NODE_GROUP, NODE_USER_PREFIX};
use hatrack_client::Decoded;
use hatrack_service::untrusted::clean_to;
use jiff::Timestamp;
use k8s_openapi::api::certificates::v1::{CertificateSigningRequest, CertificateSigningRequestCondition};
use kube::ResourceExt;
use rustls::pki_types::CertificateSigningRequestDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::oid_registry::{
    OID_EC_P256, OID_KEY_TYPE_EC_PUBLIC_KEY, OID_NIST_EC_P384, OID_PKCS1_RSAENCRYPTION, OID_SIG_ED25519,
    OID_X509_COMMON_NAME, OID_X509_ORGANIZATION_NAME, Oid,
};
use x509_parser::prelude::{FromDer, ParsedCriAttribute};
use x509_parser::x509::SubjectPublicKeyInfo;

/// Longest text from a request that is quoted in a message, in characters.
const MAX_QUOTED: usize = 80;

const BEGIN: &str = "-----BEGIN CERTIFICATE REQUEST-----";
const END: &str = "-----END CERTIFICATE REQUEST-----";

/// The content of a PKCS #10 document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    /// All attributes of the subject, with their short names or OIDs.
    pub subject: Vec<(String, String)>,
    /// Descriptions of everything that is requested besides subject and key.
    pub extras: Vec<String>,
    /// Description of the key; an error if it is weak or of an unusual kind.
    pub key: Result<String, String>,
}

/// An invalid document.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("it is not exactly one PEM block `CERTIFICATE REQUEST`")]
    Pem,
    #[error("it is not exactly one PKCS #10 document")]
    Der,
    #[error("its subject has a value that is not plain text")]
    Subject,
}

impl Document {
    pub fn parse(pem: &[u8]) -> Result<Self, Unreadable> {
        let text = std::str::from_utf8(pem).map_err(|_| Unreadable::Pem)?.trim();
        // The signer reads only the first block. With one block, it reads the same as this function.
        let is_one = text.starts_with(BEGIN) && text.ends_with(END) && text.matches("-----BEGIN").count() == 1;
        let der = CertificateSigningRequestDer::from_pem_slice(text.as_bytes()).ok().filter(|_| is_one);
        let der = der.ok_or(Unreadable::Pem)?;
        let (rest, request) = X509CertificationRequest::from_der(&der).map_err(|_| Unreadable::Der)?;
        if !rest.is_empty() {
            return Err(Unreadable::Der);
        }
        let info = &request.certification_request_info;
        let subject = info.subject.iter_attributes().map(|attribute| {
            let value = attribute.as_str().map_err(|_| Unreadable::Subject)?;
            Ok((short_name(attribute.attr_type()), value.to_owned()))
        });
        let attributes = info.iter_attributes().map(|attribute| match attribute.parsed_attribute() {
            ParsedCriAttribute::ExtensionRequest(request) if !request.extensions.is_empty() => {
                request.extensions.iter().map(|extension| extension_name(&extension.oid)).collect::<Vec<_>>().join(", ")
            }
            _ => format!("the attribute {}", attribute.oid),
        });
        Ok(Self {
            subject: subject.collect::<Result<_, _>>()?,
            extras: attributes.collect(),
            key: key(&info.subject_pki),
        })
    }

    fn values<'a>(&'a self, of: &'a str) -> impl Iterator<Item = &'a str> {
        self.subject.iter().filter(move |(name, _)| name == of).map(|(_, value)| value.as_str())
    }

    /// The name of the node, if the subject is exactly `CN=society:node:NAME`, `O=society:nodes`.
    pub fn node(&self) -> Option<&str> {
        let node = self.values("CN").next()?.strip_prefix(NODE_USER_PREFIX)?;
        let is_exact = self.subject.len() == 2 && self.values("O").next() == Some(NODE_GROUP);
        is_exact.then_some(node)
    }

    /// Whether any part of the subject is that of a node.
    fn is_for_a_node(&self) -> bool {
        self.values("CN").any(|name| name.starts_with(NODE_USER_PREFIX)) || self.values("O").any(|of| of == NODE_GROUP)
    }

    /// The subject as text, `O=society:nodes, CN=society:node:NAME`.
    pub fn subject_text(&self) -> String {
        let words: Vec<String> = self.subject.iter().map(|(name, value)| format!("{name}={value}")).collect();
        quoted(&words.join(", "))
    }
}

fn short_name(oid: &Oid<'_>) -> String {
    if *oid == OID_X509_COMMON_NAME {
        "CN".to_owned()
    } else if *oid == OID_X509_ORGANIZATION_NAME {
        "O".to_owned()
    } else {
        oid.to_string()
    }
}

fn extension_name(oid: &Oid<'_>) -> String {
    use x509_parser::oid_registry::{
        OID_X509_EXT_BASIC_CONSTRAINTS, OID_X509_EXT_EXTENDED_KEY_USAGE, OID_X509_EXT_KEY_USAGE,
        OID_X509_EXT_SUBJECT_ALT_NAME,
    };
    for (known, name) in [
        (OID_X509_EXT_SUBJECT_ALT_NAME, "alternative names"),
        (OID_X509_EXT_BASIC_CONSTRAINTS, "basic constraints"),
        (OID_X509_EXT_KEY_USAGE, "a key usage"),
        (OID_X509_EXT_EXTENDED_KEY_USAGE, "an extended key usage"),
    ] {
        if *oid == known {
            return name.to_owned();
        }
    }
    format!("the extension {oid}")
}

/// Describes a key; an error if it is weak or of an unusual kind.
fn key(info: &SubjectPublicKeyInfo<'_>) -> Result<String, String> {
    const MIN_RSA_BITS: usize = 2048;
    const MAX_RSA_BITS: usize = 4096;
    let algorithm = &info.algorithm.algorithm;
    if *algorithm == OID_SIG_ED25519 {
        return Ok("Ed25519".to_owned());
    }
    if *algorithm == OID_KEY_TYPE_EC_PUBLIC_KEY {
        let curve = info.algorithm.parameters.as_ref().and_then(|parameters| parameters.as_oid().ok());
        return match curve {
            Some(curve) if curve == OID_EC_P256 => Ok("ECDSA P-256".to_owned()),
            Some(curve) if curve == OID_NIST_EC_P384 => Ok("ECDSA P-384".to_owned()),
            Some(curve) => Err(format!("ECDSA on the curve {curve}")),
            None => Err("ECDSA on a curve without a name".to_owned()),
        };
    }
    if *algorithm == OID_PKCS1_RSAENCRYPTION {
        let bits = info.parsed().map_or(0, |key| key.key_size());
        let words = format!("RSA of {bits} bits");
        return if (MIN_RSA_BITS..=MAX_RSA_BITS).contains(&bits) { Ok(words) } else { Err(words) };
    }
    Err(format!("a key of the kind {algorithm}"))
}

/// Text from a request for use in a message: without control characters, and not too long.
pub fn quoted(text: &str) -> String {
    clean_to(text, MAX_QUOTED)
}

/// A request that the operator decides.
#[derive(Debug, Clone)]
pub struct Request {
    pub object: CertificateSigningRequest,
    pub document: Result<Document, Unreadable>,
    /// Otherwise it is never decided, but counts for the rate limit and as a use of its token.
    pub is_whole: bool,
}

impl Request {
    /// Returns `None` for requests that others decide. The operator decides those for client certificates that ask for the identity of a node, or
    /// that a machine or its token makes.
    pub fn for_operator(object: CertificateSigningRequest) -> Option<Self> {
        if object.spec.signer_name != SIGNER {
            return None;
        }
        let document = Document::parse(&object.spec.request.0);
        let groups = object.spec.groups.as_deref().unwrap_or_default();
        let is_relevant = document.as_ref().is_ok_and(Document::is_for_a_node)
            || groups.iter().any(|group| [ACCOUNT_GROUP, BOOTSTRAP_GROUP, NODE_GROUP].contains(&group.as_str()));
        is_relevant.then_some(Self { object, document, is_whole: true })
    }

    /// The same for an object that may be unreadable.
    pub fn of(object: Decoded<CertificateSigningRequest>) -> Option<Self> {
        let is_whole = object.flaw().is_none();
        Some(Self { is_whole, ..Self::for_operator(object.or_rest().ok()?)? })
    }

    pub fn name(&self) -> String {
        self.object.name_any()
    }

    /// Name of the requested node, if the subject is valid.
    pub fn node(&self) -> Option<&str> {
        self.document.as_ref().ok().and_then(Document::node)
    }

    /// User name of the requester, set by the API server.
    pub fn requester(&self) -> &str {
        self.object.spec.username.as_deref().unwrap_or_default()
    }

    /// Groups of the requester, set by the API server.
    pub fn groups(&self) -> impl Iterator<Item = &str> {
        self.object.spec.groups.iter().flatten().map(String::as_str)
    }

    pub fn created(&self) -> Option<Timestamp> {
        self.object.metadata.creation_timestamp.as_ref().map(|time| time.0)
    }

    /// The hardware id that the machine reports.
    pub fn hardware_id(&self) -> Option<&str> {
        self.annotation(HARDWARE_ID_ANNOTATION)
    }

    /// The class in the configuration of the machine.
    pub fn class(&self) -> Option<&str> {
        self.annotation(CLASS_ANNOTATION)
    }

    fn annotation(&self, key: &str) -> Option<&str> {
        self.object.metadata.annotations.as_ref()?.get(key).map(String::as_str)
    }

    fn conditions(&self) -> impl Iterator<Item = &CertificateSigningRequestCondition> {
        self.object.status.iter().flat_map(|status| status.conditions.iter().flatten())
    }

    pub fn is_decided(&self) -> bool {
        self.conditions().any(|condition| ["Approved", "Denied", "Failed"].contains(&condition.type_.as_str()))
    }

    pub fn is_approved(&self) -> bool {
        self.conditions().any(|condition| condition.type_ == "Approved")
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::super::samples::{self, document, document_with};
    use super::*;

    #[test]
    fn request_of_an_agent_is_read() {
        let read = Document::parse(document("gpu-1").as_bytes()).unwrap();
        assert_eq!(read.node(), Some("gpu-1"));
        assert_eq!(read.extras, Vec::<String>::new());
        assert_eq!(read.key.as_deref(), Ok("ECDSA P-256"));
        assert_eq!(read.subject_text(), "O=society:nodes, CN=society:node:gpu-1");
    }

    #[test]
    fn subject_with_other_attributes_has_no_node() {
        let subject = |names: &[(DnType, &str)]| {
            let pem = document_with(&samples::key(), |params| {
                params.distinguished_name = rcgen::DistinguishedName::new();
                for (kind, name) in names {
                    params.distinguished_name.push(kind.clone(), *name);
                }
            });
            Document::parse(pem.as_bytes()).unwrap()
        };
        let (name, group) = ((DnType::CommonName, "society:node:a"), (DnType::OrganizationName, "society:nodes"));
        assert_eq!(subject(&[name.clone(), group.clone()]).node(), Some("a"), "in any order");
        let masters = (DnType::OrganizationName, "system:masters");
        let unit = (DnType::OrganizationalUnitName, "x");
        for names in [
            vec![name.clone()],
            vec![group.clone()],
            vec![name.clone(), masters],
            vec![name.clone(), group.clone(), unit],
            vec![(DnType::CommonName, "system:kube-controller-manager"), group.clone()],
            vec![],
        ] {
            assert_eq!(subject(&names).node(), None, "{names:?}");
        }
    }

    #[test]
    fn extensions_are_described() {
        let extras = |change: fn(&mut CertificateParams)| {
            Document::parse(document_with(&samples::key(), change).as_bytes()).unwrap().extras
        };
        let names = extras(|params| params.subject_alt_names = vec![rcgen::SanType::DnsName("a".try_into().unwrap())]);
        assert_eq!(names, ["alternative names"]);
        let authority = extras(|params| params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Constrained(0)));
        assert_eq!(authority.len(), 1);
        assert!(authority[0].contains("basic constraints"), "{authority:?}");
        let usage = extras(|params| params.key_usages = vec![rcgen::KeyUsagePurpose::KeyCertSign]);
        assert_eq!(usage, ["a key usage"]);
    }

    #[test]
    fn weak_and_unusual_keys_are_errors() {
        let key_of = |pair: &KeyPair| Document::parse(document_with(pair, |_| {}).as_bytes()).unwrap().key;
        let made = |algorithm| KeyPair::generate_for(algorithm).unwrap();
        assert_eq!(key_of(&made(&rcgen::PKCS_ECDSA_P384_SHA384)).as_deref(), Ok("ECDSA P-384"));
        assert_eq!(key_of(&made(&rcgen::PKCS_ED25519)).as_deref(), Ok("Ed25519"));
        let rsa = |file| Document::parse(file).unwrap().key;
        assert_eq!(rsa(include_bytes!("samples/rsa-2048.pem")).as_deref(), Ok("RSA of 2048 bits"));
        assert_eq!(rsa(include_bytes!("samples/rsa-1024.pem")), Err("RSA of 1024 bits".to_owned()));
        assert_eq!(rsa(include_bytes!("samples/p521.pem")), Err("ECDSA on the curve 1.3.132.0.35".to_owned()));
    }

    #[test]
    fn anything_but_one_document_is_an_error() {
        let (good, other) = (document("gpu-1"), document("gpu-2"));
        let pem = |text: &str| Document::parse(text.as_bytes());
        assert!(pem(&format!("{good}\n")).is_ok());
        for bad in ["", "no PEM", &format!("{good}{other}"), &format!("x{good}"), &format!("{good}x")] {
            assert_eq!(pem(bad), Err(Unreadable::Pem), "{bad}");
        }
        assert_eq!(pem(&good.replace("CERTIFICATE REQUEST", "CERTIFICATE")), Err(Unreadable::Pem));
        assert_eq!(pem(&format!("{BEGIN}\nAAAA\n{END}\n")), Err(Unreadable::Der));
    }

    /// Everybody with a token can send requests, so none may crash the operator.
    #[test]
    fn damaged_document_is_read_with_its_extension_or_refused() {
        let seed = fastrand::u64(..);
        let mut random = fastrand::Rng::with_seed(seed);
        let whole = document_with(&samples::key(), |params| {
            params.subject_alt_names = vec![rcgen::SanType::DnsName("a".try_into().unwrap())];
        });
        let der = CertificateSigningRequestDer::from_pem_slice(whole.as_bytes()).unwrap();
        let mut read = 0;
        for _ in 0..5_000 {
            let mut damaged = der.to_vec();
            for _ in 0..random.usize(1..4) {
                let place = random.usize(..damaged.len());
                damaged[place] = random.u8(..);
            }
            damaged.truncate(random.usize(damaged.len() / 2..damaged.len() * 2));
            let base64 = serde_json::to_value(k8s_openapi::ByteString(damaged)).unwrap();
            let pem = format!("{BEGIN}\n{}\n{END}\n", base64.as_str().unwrap());
            let document = Document::parse(pem.as_bytes());
            if let Ok(document) = document {
                read += 1;
                assert!(!document.extras.is_empty(), "seed {seed}: {document:?}");
            }
        }
        assert!(read > 20, "seed {seed}: {read}");
    }

    #[test]
    fn quoted_text_is_short_and_has_no_line_breaks() {
        assert_eq!(quoted("gpu-1"), "gpu-1");
        assert_eq!(quoted("a\nb\u{202e}"), r"a b\u{202e}");
        assert_eq!(quoted(&"ä".repeat(100)).chars().count(), MAX_QUOTED);
    }

    #[test]
    fn requests_of_people_are_ignored() {
        use samples::{person, token};
        let decides = |object| Request::for_operator(object).is_some();
        assert!(decides(samples::object(&document("gpu-1"), token("gpu-1"))));
        assert!(
            decides(samples::object(&document("gpu-1"), person("ann"))),
            "a person asks for the identity of a machine"
        );
        let foreign = samples::document_for("ann", "developers");
        assert!(!decides(samples::object(&foreign, person("ann"))));
        assert!(!decides(samples::object("no PEM", person("ann"))));
        assert!(decides(samples::object(&foreign, token("gpu-1"))), "a token asks for anything");
        assert!(decides(samples::object("no PEM", token("gpu-1"))));
        let mut kubelets = samples::object(&document("gpu-1"), token("gpu-1"));
        kubelets.spec.signer_name = "kubernetes.io/kube-apiserver-client-kubelet".to_owned();
        assert!(!decides(kubelets), "another signer");
    }
}
