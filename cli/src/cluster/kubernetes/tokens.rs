//! Enrollment tokens in Kubernetes.

use std::time::Duration;

use anyhow::Context;
use hatrack_api::ClusterNode;
use hatrack_api::enrollment::{BOOTSTRAP_NAMESPACE, BOOTSTRAP_USER_PREFIX, NAMESPACE, TOKEN_NODE_LABEL, TokenAccount};
use hatrack_api::hat_policy::{EnrollmentToken, HatPolicy, NAME};
use hatrack_client::connect_as_configured;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use kube::Api;
use kube::api::{DeleteParams, GetParams, ListParams, ObjectMeta, PostParams};
use kube::config::AuthInfo;
use kube::core::Request;

use super::{Error, FIELD_MANAGER, FORBIDDEN, Kubernetes, NOT_FOUND, SHORT_LIMITS, UNAUTHORIZED, delete, failed};
use crate::cluster::token::{NewToken, Token};
use crate::errors::CommandError;
use crate::hints::apply_manifests;

/// The lifetimes in seconds for which Kubernetes makes the token of a service account.
const SHORTEST: u32 = 600;
const LONGEST: u32 = u32::MAX;

impl Kubernetes {
    fn token_secrets(&self) -> Api<Secret> {
        Api::namespaced(self.client.clone(), BOOTSTRAP_NAMESPACE)
    }

    fn token_accounts(&self) -> Api<ServiceAccount> {
        Api::namespaced(self.client.clone(), NAMESPACE)
    }

    /// The kind of new tokens. Bootstrap tokens need no policy, and no permissions but those on their Secrets.
    pub async fn token_kind(&self) -> Result<EnrollmentToken, Error> {
        match self.get::<HatPolicy>(NAME).await {
            Ok(Some(policy)) => Ok(policy.enrollment_token()),
            Err(error) if !error.is_forbidden() && !error.is_not_found() => Err(error),
            Ok(None) | Err(_) => Ok(EnrollmentToken::Bootstrap),
        }
    }

    /// All tokens, sorted by node and id.
    pub async fn tokens(&self) -> Result<Vec<Token>, Error> {
        let params = ListParams::default().labels(TOKEN_NODE_LABEL);
        let secrets = self.token_secrets().list(&params).await.map_err(failed("list the tokens"))?;
        let mut tokens: Vec<Token> = secrets.iter().map(Token::of).collect();

        match self.tokens_of_accounts().await {
            Err(error) if error.is_forbidden() && self.token_kind().await? == EnrollmentToken::Bootstrap => {}
            accounts => tokens.extend(accounts?),
        }

        tokens.sort_by(|a, b| (&a.node, &a.id).cmp(&(&b.node, &b.id)));
        Ok(tokens)
    }

    /// The tokens of the kind `ServiceAccount`, which [`Self::tokens`] leaves out for a user who may only manage bootstrap tokens.
    pub async fn tokens_of_accounts(&self) -> Result<Vec<Token>, Error> {
        let accounts = self.token_accounts().list(&ListParams::default()).await.map_err(failed("list the tokens"))?;

        Ok(accounts.iter().filter_map(Token::of_account).collect())
    }

    /// Whether a machine of this name has enrolled, or one with the token of this id within the last hour. `false` if that is unknown.
    pub async fn has_enrolled(&self, name_or_id: &str) -> bool {
        if matches!(self.get::<ClusterNode>(name_or_id).await, Ok(Some(node)) if node.spec.hardware_id.is_some()) {
            return true;
        }

        let requests = Api::<CertificateSigningRequest>::all(self.client.clone()).list(&ListParams::default()).await;
        let is_issued = |request: &CertificateSigningRequest| {
            request.status.as_ref().is_some_and(|status| status.certificate.is_some())
        };

        requests.into_iter().flatten().filter(is_issued).filter_map(|request| request.spec.username).any(|user| {
            user.strip_prefix(BOOTSTRAP_USER_PREFIX) == Some(name_or_id)
                || TokenAccount::of_user(&user).is_some_and(|account| account.id == name_or_id)
        })
    }

    /// Whether the API server refuses its CA certificate to a machine without credentials, in both places where the agent asks. `false` if that
    /// is unknown.
    pub async fn withholds_ca(&self) -> bool {
        let mut anonymous = self.config.clone();
        (anonymous.auth_info, anonymous.read_timeout) = (AuthInfo::default(), Some(SHORT_LIMITS.read));
        let Ok(client) = connect_as_configured(anonymous) else { return false };
        for (folder, name) in [("", "cacerts"), ("/api/v1/namespaces/kube-public/configmaps", "cluster-info")] {
            let Ok(request) = Request::new(folder).get(name, &GetParams::default()) else { return false };
            let answer = client.request_text(request).await;
            if !matches!(answer, Err(kube::Error::Api(status)) if [UNAUTHORIZED, FORBIDDEN, NOT_FOUND].contains(&status.code))
            {
                return false;
            }
        }
        true
    }

    /// Returns the token as a machine sends it. The API server may shorten its lifetime, and `new` then says so.
    pub async fn create_token(&self, new: &mut NewToken, ttl: Duration) -> anyhow::Result<String> {
        const ACTION: &str = "create the token";
        let params = PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() };

        let Some(name) = new.token.account.clone() else {
            self.token_secrets().create(&params, &new.secret()).await.map_err(failed(ACTION))?;
            return Ok(new.credential());
        };

        let labels = [(TOKEN_NODE_LABEL.to_owned(), new.token.node.clone())];
        let account = ServiceAccount {
            metadata: ObjectMeta { name: Some(name.clone()), labels: Some(labels.into()), ..ObjectMeta::default() },
            automount_service_account_token: Some(false),
            ..ServiceAccount::default()
        };
        match self.token_accounts().create(&params, &account).await.map_err(failed(ACTION)) {
            Err(error) if error.is_not_found() => {
                let hint = format!("run `{}`", apply_manifests("policies rbac"));
                return Err(CommandError::failed(format!("there is no namespace {NAMESPACE}")).with_hint(hint).into());
            }
            created => created?,
        };

        let seconds = u32::try_from(ttl.as_secs()).unwrap_or(LONGEST).max(SHORTEST);
        let spec = TokenRequestSpec { expiration_seconds: Some(seconds.into()), ..TokenRequestSpec::default() };
        let request = TokenRequest { spec, ..TokenRequest::default() };
        let answer = self.token_accounts().create_token_request(&name, &params, &request).await;
        if answer.is_err() {
            // The account would stand in the way of the next attempt.
            _ = self.delete_token(&new.token).await;
        }

        let issued = answer.map_err(failed(ACTION))?.status.context("the API server has returned no token")?;
        new.token.expires = new.token.expires.min(Some(issued.expiration_timestamp.0));
        Ok(issued.token)
    }

    /// Deletes a token. It is not an error if it does not exist.
    pub async fn delete_token(&self, token: &Token) -> Result<(), Error> {
        const ACTION: &str = "revoke the token";
        let params = DeleteParams::default();

        match &token.account {
            Some(name) => delete(&self.token_accounts(), name, &params, ACTION).await.map(drop),
            None => delete(&self.token_secrets(), &token.secret_name(), &params, ACTION).await.map(drop),
        }
    }
}
