//! Who may do what in the registry: everybody pulls images, and a runner also has the repositories of its build while the hat is worn.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hatrack_api::build::{self, GOLDEN, REGISTRY};
use hatrack_api::run;
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, TokenReviewStatus};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use percent_encoding::percent_decode_str;
use serde::Serialize;

use crate::api_error::{ApiError, with_timeout};
use crate::runs::{Origin, Requests};

/// Scopes of one request beyond this number are left out.
const MAX_SCOPES: usize = 32;

/// An entry of the claim `access`.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename = "repository")]
pub struct Access {
    pub name: String,
    pub actions: Vec<&'static str>,
}

pub enum Refusal {
    Denied(&'static str),
    Unknown(ApiError),
}

impl From<ApiError> for Refusal {
    fn from(error: ApiError) -> Self {
        Self::Unknown(error)
    }
}

/// The part of a query's scopes that is allowed for a client with these repositories. Nobody deletes.
pub fn grant(query: &str, own: &[String]) -> Vec<Access> {
    let values = query.split('&').filter_map(|pair| pair.strip_prefix("scope="));
    let scopes: Vec<String> =
        values.map(|value| percent_decode_str(&value.replace('+', " ")).decode_utf8_lossy().into_owned()).collect();
    let allowed = |scope: &str| {
        let (name, wanted) = scope.strip_prefix("repository:")?.split_once(':')?;
        let is_own = own.iter().any(|repository| repository == name);
        let is_public = name.split_once('/').is_some_and(|(folder, _)| ["images", GOLDEN].contains(&folder))
            && !name.contains("..");
        let actions = [("pull", is_own || is_public), ("push", is_own)].into_iter();
        let actions = actions.filter(|(action, may)| *may && wanted.split(',').any(|wanted| wanted == *action));
        let actions: Vec<&str> = actions.map(|(action, _)| action).collect();
        (!actions.is_empty()).then(|| Access { name: name.to_owned(), actions })
    };
    scopes.iter().flat_map(|scopes| scopes.split(' ')).take(MAX_SCOPES).filter_map(allowed).collect()
}

/// The repositories of the client with this header `Authorization`. Its password is the token of a runner's pod.
pub async fn own_repositories(requests: &Requests, authorization: Option<&[u8]>) -> Result<Vec<String>, Refusal> {
    const ENDED: Refusal = Refusal::Denied("the build of this token has ended");
    let Some(authorization) = authorization else { return Ok(Vec::new()) };
    let token = password(authorization).ok_or(Refusal::Denied("the credential is not of the scheme Basic"))?;
    let spec = TokenReviewSpec { token: Some(token), audiences: Some(vec![REGISTRY.to_owned()]) };
    let (reviews, review) = (Api::all(requests.client.clone()), TokenReview { spec, ..TokenReview::default() });
    let review = with_timeout(requests.timeout, reviews.create(&PostParams::default(), &review)).await?;
    let pod = review
        .status
        .and_then(runner)
        .ok_or(Refusal::Denied("only `hatrack build` pushes to this registry, and a pull needs no password"))?;
    let pod: Pod = requests.get(&pod).await?.ok_or(ENDED)?;
    let job: Job = requests.get(&run::name_of(pod.labels().get(run::LABEL).ok_or(ENDED)?)).await?.ok_or(ENDED)?;
    let binding = requests.worn(&Origin::of(&job).ok_or(ENDED)?).await?.ok_or(ENDED)?;
    let build = binding.spec.run.and_then(|run| run.build).ok_or(ENDED)?;
    Ok(build.repositories(&binding.spec.hat))
}

fn password(authorization: &[u8]) -> Option<String> {
    let decoded = String::from_utf8(STANDARD.decode(authorization.strip_prefix(b"Basic ")?).ok()?).ok()?;
    Some(decoded.split_once(':')?.1.to_owned()).filter(|password| !password.is_empty())
}

/// The name of the pod whose token this is. The API server has made sure that the pod still exists.
fn runner(review: TokenReviewStatus) -> Option<String> {
    let is_valid = review.authenticated == Some(true) && review.audiences?.iter().any(|audience| audience == REGISTRY);
    let account = format!("system:serviceaccount:{}:{}", build::NAMESPACE, build::RUNNER_ACCOUNT);
    let user = review.user.filter(|user| is_valid && user.username == Some(account))?;
    user.extra?.remove("authentication.kubernetes.io/pod-name")?.pop()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn granted(query: &str, own: &[&str]) -> String {
        let own: Vec<String> = own.iter().map(|name| (*name).to_owned()).collect();
        let all = grant(query, &own).into_iter().map(|access| format!("{}:{}", access.name, access.actions.join(",")));
        all.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn everybody_pulls_images_and_a_build_has_its_own_repositories() {
        let own = ["images/a/x", "cache/a/x"];
        for (scope, for_anybody, for_the_build) in [
            ("repository:images/a/x:pull,push,delete,*", "images/a/x:pull", "images/a/x:pull,push"),
            ("repository%3Acache%2Fa%2Fx%3Apull%2Cpush", "", "cache/a/x:pull,push"),
            (
                "repository:images/b/x:push+repository:golden/runner:pull,push",
                "golden/runner:pull",
                "golden/runner:pull",
            ),
            ("repository:images/a/x/y:push&scope=repository:cache/b/x:pull", "", ""),
            ("repository:images/../cache/b/x:pull", "", ""),
            ("registry:catalog:*&scope=repository::pull&scope=repository:images:pull", "", ""),
        ] {
            let query = format!("service=x&scope={scope}");
            assert_eq!((&*granted(&query, &[]), &*granted(&query, &own)), (for_anybody, for_the_build), "{scope}");
        }
        assert_eq!(grant(&"scope=repository:images/a:pull&".repeat(100), &[]).len(), MAX_SCOPES);
    }

    #[test]
    fn only_the_token_of_a_runner_for_this_registry_counts() {
        let pod = |account: &str, audience: &str, is_authentic: bool| {
            let user = json!({"username": format!("system:serviceaccount:{account}"), "extra": {"authentication.kubernetes.io/pod-name": ["p"]}});
            runner(
                serde_json::from_value(json!({"authenticated": is_authentic, "audiences": [audience], "user": user}))
                    .unwrap(),
            )
        };
        assert_eq!(pod("society-builds:runner", REGISTRY, true).as_deref(), Some("p"));
        assert_eq!(pod("default:runner", REGISTRY, true), None);
        assert_eq!(pod("society-builds:runner", "https://kubernetes.default.svc", true), None);
        assert_eq!(pod("society-builds:runner", REGISTRY, false), None);
    }
}
