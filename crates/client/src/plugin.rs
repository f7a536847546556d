//! Keeps the credential plugin of a kubeconfig from ending the program, and from showing its secrets.

use std::process::{Command, Stdio};

use kube::client::AuthError;
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use serde_json::{Value, json};
use tower::BoxError;

use crate::kubeconfig::without_secrets;

/// Replaces a plugin whose token never expires by that token, so that it can be checked. kube checks only those that expire.
pub(crate) async fn resolve(user: &mut AuthInfo) {
    let Some(plugin) = user.exec.clone().filter(|_| user.token.is_none() && user.token_file.is_none()) else { return };
    if let Ok(Some(token)) = tokio::task::spawn_blocking(move || lasting_token(&plugin)).await {
        (user.token, user.exec) = (Some(token.into()), None);
    }
}

/// Runs the plugin as kube does. All other answers and all failures are left to kube.
fn lasting_token(plugin: &ExecConfig) -> Option<String> {
    let is_interactive = plugin.interactive_mode != Some(ExecInteractiveMode::Never);
    let mut request =
        json!({"apiVersion": plugin.api_version, "kind": "ExecCredential", "spec": {"interactive": is_interactive}});
    if plugin.provide_cluster_info {
        request["spec"]["cluster"] = json!(plugin.cluster.as_ref()?);
    }
    let variables = plugin.env.iter().flatten().filter_map(|entry| entry.get("name").zip(entry.get("value")));
    let mut command = Command::new(plugin.command.as_ref()?);
    command.args(plugin.args.iter().flatten()).envs(variables).env("KUBERNETES_EXEC_INFO", request.to_string());
    for name in plugin.drop_env.iter().flatten() {
        command.env_remove(name);
    }
    if is_interactive {
        command.stdin(Stdio::inherit()).stderr(Stdio::inherit());
    }
    let output = command.output().ok().filter(|output| output.status.success())?;
    let answer: Value = serde_saphyr::from_slice(&output.stdout).ok()?;
    let status = &answer["status"];
    let has_certificate = status["clientCertificateData"].is_string() && status["clientKeyData"].is_string();
    let token = status["token"].as_str().filter(|_| status["expirationTimestamp"].is_null() && !has_certificate);
    token.map(str::to_owned)
}

/// The error of a request. If the renewal of the token has failed, it is without the environment and the output of the plugin.
pub(crate) fn request_error(error: BoxError) -> BoxError {
    match error.downcast::<AuthError>() {
        Ok(error) => without_secrets(kube::Error::Auth(*error)).into(),
        Err(other) => other,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use hatrack_service::log::chain;
    use kube::config::Kubeconfig;

    use super::*;
    use crate::{connect, connect_as_configured, kubeconfig, tcp};

    const SECRET: &str = "the-secret-of-the-plugin";

    async fn load(script: &Path) -> kube::Config {
        let exec = json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "/bin/sh", "args": [script],
            "interactiveMode": "Never", "env": [{"name": "KEY", "value": SECRET}]});
        let file = json!({"current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "clusters": [{"name": "a", "cluster": {"server": "http://127.0.0.1:1", "insecure-skip-tls-verify": true}}],
            "users": [{"name": "a", "user": {"exec": exec}}]});
        kubeconfig::load(Kubeconfig::from_yaml(&file.to_string()).unwrap(), None).await.unwrap()
    }

    #[tokio::test]
    async fn failed_renewal_shows_no_secret() {
        let script = tempfile::NamedTempFile::new().unwrap();
        for (failure, words) in [("echo $KEY; exit 3", "plugin has failed"), ("echo [$KEY", "no ExecCredential")] {
            let expired = r#"echo '{"status": {"token": "t", "expirationTimestamp": "2020-01-01T00:00:00Z"}}'"#;
            fs::write(&script, expired).unwrap();
            let config = load(script.path()).await;
            let clients = [connect(&config, tcp()).unwrap(), connect_as_configured(config).unwrap()];
            fs::write(&script, failure).unwrap();
            for client in clients {
                let error = client.apiserver_version().await.unwrap_err();
                let text = format!("{} {error:?}", chain(&error));
                assert!(text.contains(words) && !text.contains(SECRET), "{text}");
            }
        }
    }

    #[tokio::test]
    async fn lasting_token_replaces_its_plugin() {
        let script = tempfile::NamedTempFile::new().unwrap();
        let answer = r#"case $KUBERNETES_EXEC_INFO in *ExecCredential*) echo "status: {token: $KEY}"; esac"#;
        fs::write(&script, answer).unwrap();
        assert_eq!(json!(load(script.path()).await.auth_info), json!({"token": SECRET}));
    }
}
