//! Reads kubeconfigs, with a limit on their size and with errors that have none of their secrets.
//!
//! kube's own errors quote the lines around a mistake, a damaged key, and the environment and output of a credential plugin.

use std::io;
use std::path::{Path, PathBuf};

use hatrack_service::file::{self, MAX_SIZE};
use hatrack_service::{lookalike, text};
use http::{HeaderValue, Uri};
use kube::client::{AuthError, RustlsTlsError};
use kube::config::{AuthInfo, KubeConfigOptions, Kubeconfig, KubeconfigError, LoadDataError};

use crate::{plugin, proxy};

/// Reads a file.
///
/// # Errors
/// When it is missing, too large or invalid.
pub fn read(path: &Path) -> Result<Kubeconfig, KubeconfigError> {
    let unreadable = |error| KubeconfigError::ReadConfig(error, path.to_owned());
    let parsed = if path.is_file() {
        file::check_size(path, MAX_SIZE).map_err(unreadable)?;
        Kubeconfig::read_from(path)
    } else {
        // A pipe has no size, and no folder for relative paths.
        let bytes = file::read(path, MAX_SIZE).map_err(unreadable)?;
        Kubeconfig::from_yaml(&text::decode(&bytes).map_err(|error| unreadable(invalid(error.to_string())))?)
    };
    parsed.map_err(|error| match error {
        KubeconfigError::Parse(error) => {
            let place = error.location().map(|at| format!(" at line {}, column {}", at.line(), at.column()));
            let line = error.location().and_then(|at| at.line().try_into().ok()).unwrap_or(1);
            // A pipe can be read only once.
            let text = path.is_file().then(|| text::read(path).ok()).flatten().unwrap_or_default();
            let pasted = lookalike::near(&text, line).map(|pasted| format!("; {pasted}")).unwrap_or_default();
            unreadable(invalid(format!("invalid YAML or an unexpected value{}{pasted}", place.unwrap_or_default())))
        }
        other => other,
    })
}

/// Reads the files in `KUBECONFIG`, or else `~/.kube/config`, as kubectl does.
///
/// # Errors
/// As for [`read`], and when the files contradict each other.
pub fn read_default() -> Result<Kubeconfig, KubeconfigError> {
    let named = std::env::var_os("KUBECONFIG").unwrap_or_default();
    let mut paths: Vec<_> = std::env::split_paths(&named).filter(|path| !path.as_os_str().is_empty()).collect();
    if paths.is_empty() {
        paths.push(std::env::home_dir().ok_or(KubeconfigError::FindPath)?.join(".kube/config"));
    }
    paths.iter().try_fold(Kubeconfig::default(), |all, path| all.merge(read(path)?))
}

/// The configuration of a context, or of the current one.
///
/// # Errors
/// When the context is incomplete, its token is invalid, or a file that the kubeconfig refers to is too large or invalid.
pub async fn load(kubeconfig: Kubeconfig, context: Option<&str>) -> Result<kube::Config, KubeconfigError> {
    for path in referenced(&kubeconfig) {
        file::check_size(&path, MAX_SIZE).map_err(|error| KubeconfigError::ReadConfig(error, path))?;
    }
    let options = KubeConfigOptions { context: context.map(str::to_owned), ..KubeConfigOptions::default() };
    let clusters = kubeconfig.clusters.iter().filter_map(|named| named.cluster.as_ref());
    let named_proxies: Vec<Uri> = clusters.filter_map(|cluster| cluster.proxy_url.as_ref()?.parse().ok()).collect();
    let mut config = kube::Config::from_custom_kubeconfig(kubeconfig, &options).await.map_err(of_files)?;
    // kube takes HTTPS_PROXY for every server.
    let no_proxy = std::env::var("NO_PROXY").or_else(|_| std::env::var("no_proxy")).unwrap_or_default();
    if proxy::is_exempt(&config.cluster_url, &no_proxy) {
        config.proxy_url.take_if(|proxy| !named_proxies.contains(proxy));
    }
    check_tokens(&config.auth_info)?;
    plugin::resolve(&mut config.auth_info).await;
    let of_plugin = "the token of the credential plugin has a line break or another control character";
    check_tokens(&config.auth_info).map_err(|_| refusal(of_plugin))?;
    Ok(config)
}

/// kube panics at a token that cannot be sent in a header.
fn check_tokens(user: &AuthInfo) -> Result<(), KubeconfigError> {
    let user = serde_json::to_value(user).unwrap_or_default();
    let provided = &user["auth-provider"]["config"];
    for (fields, name) in [(&user, "token"), (provided, "id-token"), (provided, "access-token")] {
        if fields[name].as_str().is_some_and(|token| HeaderValue::from_str(token).is_err()) {
            let message =
                format!("the `{name}` has a line break or another control character: write it as `{name}: VALUE`");
            return Err(refusal(&message));
        }
    }
    if provided["cmd-path"].is_string() && !(provided["token-key"].is_string() && provided["expiry-key"].is_string()) {
        return Err(refusal("the `auth-provider` has a `cmd-path` without `token-key` and `expiry-key`: use `exec`"));
    }
    Ok(())
}

fn refusal(message: &str) -> KubeconfigError {
    KubeconfigError::Parse(Box::new(serde::de::Error::custom(message)))
}

/// The error of making a client from a configuration, without secrets.
pub fn without_secrets(error: kube::Error) -> kube::Error {
    let message = match error {
        kube::Error::InferKubeconfig(error) => return of_files(error).into(),
        kube::Error::RustlsTls(RustlsTlsError::InvalidIdentityPem(_)) => {
            "the client certificate or its key is not valid PEM".to_owned()
        }
        // The token itself may be in the place of the path.
        kube::Error::Auth(AuthError::ReadTokenFile(error, _)) => format!("failed to read the `tokenFile`: {error}"),
        kube::Error::Auth(AuthError::AuthExecRun { out, .. }) => {
            let said = String::from_utf8_lossy(&out.stderr);
            format!("the credential plugin has failed ({}) {}", out.status, said.trim()).trim_end().to_owned()
        }
        kube::Error::Auth(AuthError::AuthExecParse(_)) => {
            "the credential plugin has printed no ExecCredential".to_owned()
        }
        kube::Error::ProxyProtocolUnsupported { proxy_url } | kube::Error::ProxyProtocolDisabled { proxy_url, .. } => {
            let host = proxy_url.host().unwrap_or_default();
            format!(
                "the proxy {host} is not supported: remove `proxy-url`, or with HTTPS_PROXY name the API server in NO_PROXY"
            )
        }
        other => return other,
    };
    kube::Error::Service(message.into())
}

/// The files that a kubeconfig refers to, for all of its users and clusters.
pub(crate) fn referenced(kubeconfig: &Kubeconfig) -> Vec<PathBuf> {
    let users = kubeconfig.auth_infos.iter().filter_map(|user| user.auth_info.as_ref());
    let of_users = users.flat_map(|user| [&user.client_certificate, &user.client_key, &user.token_file]);
    let clusters = kubeconfig.clusters.iter().filter_map(|cluster| cluster.cluster.as_ref());
    let of_clusters = clusters.map(|cluster| &cluster.certificate_authority);
    of_users.chain(of_clusters).flatten().map(PathBuf::from).collect()
}

fn of_files(error: KubeconfigError) -> KubeconfigError {
    use KubeconfigError::{LoadCertificateAuthority, LoadClientCertificate, LoadClientKey, ParseCertificates};
    match error {
        LoadClientKey(error) => LoadClientKey(of_path(error, "client-key")),
        LoadClientCertificate(error) => LoadClientCertificate(of_path(error, "client-certificate")),
        LoadCertificateAuthority(error) => LoadCertificateAuthority(of_path(error, "certificate-authority")),
        ParseCertificates(_) => LoadCertificateAuthority(LoadDataError::ReadFile(
            invalid("it is not valid PEM".to_owned()),
            "certificate-authority".into(),
        )),
        other => other,
    }
}

/// With `client-key` in place of `client-key-data`, the path is the key.
fn of_path(error: LoadDataError, field: &str) -> LoadDataError {
    let is_pem =
        |path: &Path| ["-----BEGIN", "LS0tLS1CRUdJTi"].iter().any(|start| path.to_string_lossy().contains(start));
    match error {
        LoadDataError::ReadFile(_, path) if is_pem(&path) => LoadDataError::ReadFile(
            invalid(format!("it must be a path; the content belongs in `{field}-data`")),
            field.into(),
        ),
        other => other,
    }
}

fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}
