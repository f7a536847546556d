//! Rules about the content of a request, and about who may make it.

use std::time::Duration;

use hatrack_api::cluster_node::{Class, check_name};
use hatrack_api::enrollment::{
    ACCOUNT_GROUP, BOOTSTRAP_CLASS_PREFIX, BOOTSTRAP_GROUP, BOOTSTRAP_NODE_PREFIX, BOOTSTRAP_USER_PREFIX,
    KUBELET_USER_PREFIX, MIN_LIFETIME, TokenAccount, USAGE,
};
use hatrack_api::{NODE_GROUP, NODE_USER_PREFIX};
use hatrack_service::Period;

use super::reasons::Denial;
use crate::enroll::request::{Request, quoted};

/// Group of kubelets.
const KUBELET_GROUP: &str = "system:nodes";

/// Longest hardware id, as in the schema of ClusterNodes.
const MAX_HARDWARE_ID: usize = 64;

/// A request with valid content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    /// Name of the ClusterNode.
    pub node: String,
    /// Class in the configuration of the machine.
    pub class: Class,
    /// Hardware id that the machine reports.
    pub hardware_id: String,
    pub authorized_by: AuthorizedBy,
}

/// The credentials with which a request was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthorizedBy {
    /// A token for this machine.
    Token,
    /// The kubelet of the same name.
    Kubelet,
    /// The machine's own certificate, which the request renews.
    Certificate,
}

impl AuthorizedBy {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Token => "its token",
            Self::Kubelet => "its kubelet",
            Self::Certificate => "its own certificate",
        }
    }
}

/// Checks a request by itself. `longest` is the longest lifetime of a certificate.
pub fn check_content(request: &Request, longest: Period) -> Result<Claim, Denial> {
    let node = requested_node(request, longest)?;
    let class = class(request)?;
    let authorized_by = authorize(request, node, class)?;
    Ok(Claim { node: node.to_owned(), class, hardware_id: hardware_id(request)?, authorized_by })
}

/// The name of the requested node, if the request asks for nothing else.
fn requested_node(request: &Request, longest: Period) -> Result<&str, Denial> {
    let document = request.document.as_ref().map_err(|error| Denial::Unreadable(error.to_string()))?;
    let node = document.node().filter(|node| check_name(node).is_ok());
    let node = node.ok_or_else(|| Denial::Subject(document.subject_text()))?;
    if !document.extras.is_empty() {
        return Err(Denial::Extras(quoted(&document.extras.join(", "))));
    }
    document.key.as_ref().map_err(|key| Denial::Key(quoted(key)))?;
    let usages = request.object.spec.usages.as_deref().unwrap_or_default();
    if usages != [USAGE] {
        return Err(Denial::Usages(quoted(&usages.join(", "))));
    }
    let life = request.object.spec.expiration_seconds.map(|seconds| u64::try_from(seconds).unwrap_or(0));
    match life.map(Duration::from_secs) {
        Some(life) if (MIN_LIFETIME..=longest.get()).contains(&life) => Ok(node),
        Some(life) => Err(Denial::Life { requested: format!("the requested lifetime is {life:?}"), longest }),
        None => Err(Denial::Life { requested: "the request has no expirationSeconds".to_owned(), longest }),
    }
}

fn class(request: &Request) -> Result<Class, Denial> {
    let text = request.class();
    let known = text.and_then(|text| Class::ALL.into_iter().find(|class| class.as_str() == text));
    known
        .ok_or_else(|| Denial::NoClass(text.map_or_else(|| "missing".to_owned(), |text| format!("`{}`", quoted(text)))))
}

/// The hardware id, if it matches the schema of ClusterNodes.
fn hardware_id(request: &Request) -> Result<String, Denial> {
    let text = request.hardware_id().ok_or_else(|| Denial::HardwareId("missing".to_owned()))?;
    let is_end = |byte: Option<u8>| byte.is_some_and(|byte| byte.is_ascii_alphanumeric());
    let is_inner = |byte: u8| byte.is_ascii_alphanumeric() || b".:_-".contains(&byte);
    let is_valid = text.len() <= MAX_HARDWARE_ID
        && is_end(text.bytes().next())
        && is_end(text.bytes().last())
        && text.bytes().all(is_inner);
    if is_valid { Ok(text.to_owned()) } else { Err(Denial::HardwareId(format!("`{}`", quoted(text)))) }
}

/// Checks that the requester may request the certificate of this node.
fn authorize(request: &Request, node: &str, class: Class) -> Result<AuthorizedBy, Denial> {
    let requester = request.requester();
    let is_in = |group: &str| request.groups().any(|of| of == group);
    let another = || Denial::AnotherName { requester: format!("`{}`", quoted(requester)), name: node.to_owned() };
    if let Some(own) = requester.strip_prefix(NODE_USER_PREFIX).filter(|_| is_in(NODE_GROUP)) {
        return if own == node { Ok(AuthorizedBy::Certificate) } else { Err(another()) };
    }
    if let Some(own) = requester.strip_prefix(KUBELET_USER_PREFIX).filter(|_| is_in(KUBELET_GROUP)) {
        return if own == node { Ok(AuthorizedBy::Kubelet) } else { Err(another()) };
    }
    if requester.starts_with(BOOTSTRAP_USER_PREFIX) && is_in(BOOTSTRAP_GROUP) {
        return authorize_token(request, node, class);
    }
    if let Some(account) = TokenAccount::of_user(requester).filter(|_| is_in(ACCOUNT_GROUP)) {
        if request.created().is_none_or(|created| created >= account.expires) {
            return Err(Denial::ExpiredToken(account.expires.to_string()));
        }
        return match_token(&account.node, account.class.as_str(), node, class);
    }
    Err(Denial::Stranger(format!("`{}`", quoted(requester))))
}

/// Checks the name and the class in the groups of a token.
fn authorize_token(request: &Request, node: &str, class: Class) -> Result<AuthorizedBy, Denial> {
    let groups = |prefix: &'static str| request.groups().filter_map(move |group| group.strip_prefix(prefix));
    let (names, classes): (Vec<_>, Vec<_>) =
        (groups(BOOTSTRAP_NODE_PREFIX).collect(), groups(BOOTSTRAP_CLASS_PREFIX).collect());
    let ([own_name], [own_class]) = (names.as_slice(), classes.as_slice()) else {
        let list =
            |words: &[&str], none: &str| if words.is_empty() { none.to_owned() } else { quoted(&words.join(", ")) };
        return Err(Denial::Token(format!("{} as {}", list(&names, "no machine"), list(&classes, "no class"))));
    };
    match_token(own_name, own_class, node, class)
}

fn match_token(own_name: &str, own_class: &str, node: &str, class: Class) -> Result<AuthorizedBy, Denial> {
    if own_name != node {
        let requester = format!("the token of {}", quoted(own_name));
        return Err(Denial::AnotherName { requester, name: node.to_owned() });
    }
    if own_class != class.as_str() {
        return Err(Denial::AnotherClassThanToken { configured: class.to_string(), token: quoted(own_class) });
    }
    Ok(AuthorizedBy::Token)
}

#[cfg(test)]
mod tests {
    use hatrack_api::enrollment::{CLASS_ANNOTATION, HARDWARE_ID_ANNOTATION};

    use super::*;
    use crate::enroll::samples::{
        self, MONTH, Requester, annotated, changed, document_for, document_with, itself, kubelet, person, request_by,
        token,
    };

    fn with_document(text: &str) -> Request {
        samples::to_request(samples::object(text, token("gpu-1")))
    }

    #[track_caller]
    fn denied(request: &Request, reason: &str, text: &str) {
        let denial = check_content(request, MONTH).unwrap_err();
        assert_eq!(denial.reason(), reason);
        assert!(denial.to_string().contains(text), "{denial}");
    }

    #[test]
    fn account_of_a_token_authorizes_only_its_machine_and_class_until_it_expires() {
        let by = |name: &str| {
            let user = format!("system:serviceaccount:society-enrollment:{name}");
            request_by(Requester(user, vec![ACCOUNT_GROUP.to_owned()]))
        };

        let claim = check_content(&by("gpu-1.gpu-worker.abcdef.9999999999"), MONTH).unwrap();
        assert_eq!(claim.authorized_by, AuthorizedBy::Token);

        denied(&by("gpu-2.gpu-worker.abcdef.9999999999"), "AnotherName", "the token of gpu-2");
        denied(&by("gpu-1.gpu-worker.abcdef.0"), "ExpiredToken", "1970-01-01");
        denied(&by("default"), "Stranger", "may not request");
        let other_class = check_content(&by("gpu-1.worker.abcdef.9999999999"), MONTH);
        assert!(matches!(other_class, Err(Denial::AnotherClassThanToken { .. })));
    }

    #[test]
    fn token_kubelet_and_own_certificate_authorize_a_request() {
        for (requester, authorized_by) in [
            (token("gpu-1"), AuthorizedBy::Token),
            (kubelet("gpu-1"), AuthorizedBy::Kubelet),
            (itself("gpu-1"), AuthorizedBy::Certificate),
        ] {
            let (node, hardware_id) = ("gpu-1".to_owned(), "A1".to_owned());
            let expected = Claim { node, class: Class::GpuWorker, hardware_id, authorized_by };
            assert_eq!(check_content(&request_by(requester), MONTH), Ok(expected));
        }
    }

    #[test]
    fn unreadable_request_is_denied() {
        denied(&with_document("no PEM"), "Unreadable", "not exactly one PEM block");
    }

    #[test]
    fn subject_of_anything_but_a_machine_is_denied() {
        for (name, group, text) in [
            ("society:node:gpu-1", "system:masters", "`O=system:masters, CN=society:node:gpu-1`"),
            ("system:kube-controller-manager", "society:nodes", "CN=system:kube-controller-manager`"),
            ("society:node:", "society:nodes", "exactly CN=society:node:NAME"),
            ("society:node:GPU-1", "society:nodes", "where NAME is the name of the ClusterNode"),
            ("society:operator", "society:nodes", "society:operator"),
            ("ann", "developers", "CN=ann"),
        ] {
            denied(&with_document(&document_for(name, group)), "Subject", text);
        }
    }

    #[test]
    fn alternative_names_are_denied() {
        let names = document_with(&samples::key(), |params| {
            params.subject_alt_names = vec![rcgen::SanType::DnsName("kubernetes".try_into().unwrap())];
        });
        denied(&with_document(&names), "Extras", "asks for alternative names");
    }

    #[test]
    fn weak_key_is_denied() {
        let (weak, strong) = (include_str!("../samples/rsa-1024.pem"), include_str!("../samples/rsa-2048.pem"));
        denied(&with_document(weak), "Key", "the key is RSA of 1024 bits, but must be ECDSA");
        assert!(check_content(&with_document(strong), MONTH).is_ok());
    }

    #[test]
    fn other_usages_are_denied() {
        for usages in
            [vec![], vec!["client auth", "server auth"], vec!["digital signature", "client auth"], vec!["any"]]
        {
            let usages: Vec<String> = usages.into_iter().map(str::to_owned).collect();
            let text = format!("the usages are `{}`", usages.join(", "));
            denied(&changed(|object| object.spec.usages = Some(usages)), "Usages", &text);
        }
        denied(&changed(|object| object.spec.usages = None), "Usages", "exactly `client auth`");
    }

    #[test]
    fn missing_or_excessive_lifetime_is_denied() {
        let lasting = |seconds: Option<i32>| changed(|object| object.spec.expiration_seconds = seconds);
        denied(&lasting(None), "Life", "has no expirationSeconds: it must be between 10m and 720h");
        for seconds in [-1, 0, 599, 30 * 24 * 3600 + 1] {
            denied(&lasting(Some(seconds)), "Life", "enrollment.longest-life");
        }
        for seconds in [600, 30 * 24 * 3600] {
            assert!(check_content(&lasting(Some(seconds)), MONTH).is_ok(), "{seconds}");
        }
    }

    #[test]
    fn request_for_another_name_is_denied() {
        denied(
            &request_by(token("gpu-2")),
            "AnotherName",
            "the token of gpu-2 cannot get the certificate of gpu-1: use the token that was made for gpu-1",
        );
        denied(&request_by(kubelet("gpu-2")), "AnotherName", "`system:node:gpu-2` cannot get the certificate of gpu-1");
        denied(&request_by(itself("gpu-2")), "AnotherName", "`society:node:gpu-2` cannot get the certificate of gpu-1");
        denied(&request_by(token("gpu-11")), "AnotherName", "the token of gpu-11");
    }

    #[test]
    fn request_by_a_stranger_is_denied() {
        let with = |name: &str, groups: &[&str]| {
            request_by(Requester(name.to_owned(), groups.iter().map(|group| (*group).to_owned()).collect()))
        };
        denied(&request_by(person("ann")), "Stranger", "`ann` may not request the certificate of a machine");
        // Names without the groups that authentication adds to them, and groups without the names.
        for stranger in [
            with("society:node:gpu-1", &[]),
            with("system:node:gpu-1", &["society:nodes"]),
            with("ann", &["society:nodes", "system:nodes"]),
            with("ann", &["system:bootstrappers:society", "system:bootstrappers:society:gpu-1"]),
            with("system:bootstrap:abcdef", &["system:bootstrappers", "system:bootstrappers:society:gpu-1"]),
            with("system:serviceaccount:default:society:node:gpu-1", &["system:serviceaccounts"]),
        ] {
            denied(&stranger, "Stranger", "may not request");
        }
    }

    #[test]
    fn token_for_several_machines_or_none_is_denied() {
        let without = |prefix: &str| {
            let Requester(name, groups) = token("gpu-1");
            request_by(Requester(name, groups.into_iter().filter(|group| !group.starts_with(prefix)).collect()))
        };
        let more = |group: &str| {
            let Requester(name, mut groups) = token("gpu-1");
            groups.push(group.to_owned());
            request_by(Requester(name, groups))
        };
        denied(&without(BOOTSTRAP_NODE_PREFIX), "Token", "the token is for no machine as gpu-worker");
        denied(&without(BOOTSTRAP_CLASS_PREFIX), "Token", "the token is for gpu-1 as no class");
        denied(&more("system:bootstrappers:society:gpu-2"), "Token", "for gpu-1, gpu-2 as gpu-worker");
        denied(&more("system:bootstrappers:society-class:worker"), "Token", "gpu-worker, worker");
    }

    #[test]
    fn request_without_hardware_id_or_class_is_denied() {
        denied(&annotated(HARDWARE_ID_ANNOTATION, None), "HardwareID", "but is missing");
        for id in ["", "-a", "a b", "a\nb", &"a".repeat(65)] {
            denied(
                &annotated(HARDWARE_ID_ANNOTATION, Some(id)),
                "HardwareID",
                "must be the hardware id of the machine",
            );
        }
        denied(
            &annotated(CLASS_ANNOTATION, None),
            "NoClass",
            "`society.zeta.io/class` must be the class of the machine, but is missing",
        );
        denied(&annotated(CLASS_ANNOTATION, Some("gpu")), "NoClass", "`gpu`");
    }

    #[test]
    fn machine_with_another_class_than_its_token_is_denied() {
        let text = "the machine is configured as worker, but its token is for gpu-worker";
        denied(&annotated(CLASS_ANNOTATION, Some("worker")), "AnotherClass", text);
    }
}
