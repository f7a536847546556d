//! Approves or denies the certificate requests of machines.
//!
//! ```text
//!   request ─> for the operator? ─> too many? ─> valid content? ─> allowed in this cluster? ─> grant access, if it is the first ─> Approved
//!              (ignored)            (waits)      (Denied)          (Denied or waits)
//! ```
//!
//! A decision is final, so it uses the current objects of the API server instead of the cache. It is written with the `resourceVersion` of the
//! request, so that two operators cannot contradict each other. The access is granted before the approval, and both can be repeated: if an operator
//! stops in between, the next one decides again.

mod access;
mod request;
mod rules;
#[cfg(test)]
mod samples;
mod used_tokens;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use hatrack_api::ClusterNode;
use hatrack_api::enrollment::SIGNER;
use hatrack_client::Decoded;
use hatrack_service::log::FailureLog;
use jiff::Timestamp;
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::api::PostParams;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Resource, ResourceExt};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::sleep;

use self::access::Access;
use self::request::Request;
use self::rules::{Claim, ClusterFacts, CsrDecision, Denial, RateLimit, WaitReason};
use self::used_tokens::UsedTokens;
use crate::api_error::{ApiError, Reason, with_timeout};
use crate::canary::FenceStatus;
use crate::clock::now;
use crate::config::{self, BackoffLimits};
use crate::context::Context;
use crate::events::{Events, Notice};
use crate::leader::Leadership;
use crate::metrics::Enrollments;
use crate::observe::{Cache, ClusterState, list_and_watch};

/// Characters that are escaped in a segment of a URL's path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.');

/// Decides the requests while this operator leads.
pub struct Approver {
    api: Api<CertificateSigningRequest>,
    access: Access,
    used_tokens: UsedTokens,
    events: Events,
    cache: Cache,
    leadership: Leadership,
    fence: watch::Receiver<FenceStatus>,
    enrollments: Enrollments,
    config: config::Enrollment,
    backoff: BackoffLimits,
    timeout: Duration,
    watch_timeout: u32,
    resync: Duration,
    /// All requests that Kubernetes keeps, including decided ones, which count for the rate limit.
    requests: BTreeMap<String, Request>,
    /// Requests in the list that is being received.
    listed: BTreeMap<String, Request>,
    is_synced: bool,
    /// Waiting requests with the reason, by name.
    waiting: BTreeMap<String, &'static str>,
}

impl Approver {
    pub fn new(context: &Context) -> Self {
        let config = &context.config;
        let timeout = config.api.request_timeout.get();
        Self {
            api: Api::all(context.client.clone()),
            access: Access::new(context.client.clone(), timeout),
            used_tokens: UsedTokens::new(context.client.clone(), timeout),
            events: Events::new(&context.client, timeout),
            cache: context.cache.clone(),
            leadership: context.leadership.clone(),
            fence: context.fence.clone(),
            enrollments: context.metrics.enrollments.clone(),
            config: config.enrollment,
            backoff: config.backoff,
            timeout,
            watch_timeout: config.api.watch_seconds(),
            resync: config.api.resync.get(),
            requests: BTreeMap::new(),
            listed: BTreeMap::new(),
            is_synced: false,
            waiting: BTreeMap::new(),
        }
    }

    /// Runs until it is aborted.
    pub async fn run(mut self) {
        let mut changes = self.cache.subscribe();
        let selector = format!("spec.signerName={SIGNER}");
        let config = watcher::Config::default().fields(&selector).timeout(self.watch_timeout);
        let api = Api::all(self.api.clone().into_client());
        let mut events = list_and_watch(&self.cache, api, config, self.resync);
        let mut failures = FailureLog::default();
        let mut backoff = self.backoff.start();
        loop {
            if changes.wait_for(ClusterState::is_synced).await.is_err() {
                return;
            }
            self.fence.mark_unchanged();
            let mut failure = self.decide_all().await.err();
            self.used_tokens.revoke(&self.requests, &self.cache.world()).await;
            let again = match failure {
                Some(_) => Some(backoff.next_delay()),
                None => {
                    (!self.waiting.is_empty() || self.used_tokens.is_waiting()).then(|| self.config.look_again.get())
                }
            };
            tokio::select! {
                event = events.next() => match event {
                    Some(Ok(event)) => self.apply(event),
                    Some(Err(error)) => {
                        sleep(backoff.next_delay()).await;
                        failure = Some(error.into());
                    }
                    None => return,
                },
                _ = self.fence.changed(), if again.is_some() => {}
                () = sleep(again.unwrap_or_default()), if again.is_some() => {}
            }
            if let Some(failure) = failure {
                failures.log("failed to decide certificate requests", &failure, failure.hint());
            } else {
                failures.log_end("deciding certificate requests again");
                backoff.reset();
            }
        }
    }

    fn apply(&mut self, event: Event<Decoded<CertificateSigningRequest>>) {
        match event {
            Event::Init => self.listed.clear(),
            Event::InitApply(object) => {
                let request = Request::of(object);
                self.listed.extend(request.map(|request| (request.name(), request)));
            }
            Event::InitDone => {
                self.requests = std::mem::take(&mut self.listed);
                self.is_synced = true;
            }
            Event::Apply(object) => self.store(object),
            Event::Delete(object) => {
                self.requests.remove(&object.name_any());
                self.waiting.remove(&object.name_any());
            }
        }
    }

    fn store(&mut self, object: Decoded<CertificateSigningRequest>) {
        self.requests.remove(&object.name_any());
        if let Some(request) = Request::of(object) {
            self.requests.insert(request.name(), request);
        }
    }

    /// Decides all open requests. If one fails, continues with the others unless they would fail as well.
    async fn decide_all(&mut self) -> Result<(), ApiError> {
        if !self.is_synced {
            return Ok(());
        }
        let open = self.requests.values().filter(|request| request.is_whole && !request.is_decided());
        let mut open: Vec<Request> = open.cloned().collect();
        open.sort_by_key(|request| (request.created(), request.name()));
        self.waiting.retain(|name, _| open.iter().any(|request| request.name() == *name));
        let mut failed = None;
        for request in open {
            if !self.leadership.is_leader() {
                break;
            }
            if let Err(failure) = self.decide(&request).await {
                let affects_all = failure.affects_all_requests();
                failed = Some(failure);
                if affects_all {
                    break;
                }
            }
        }
        failed.map_or(Ok(()), Err)
    }

    async fn decide(&mut self, request: &Request) -> Result<(), ApiError> {
        let limit = RateLimit { requests: self.config.requests.get(), window: self.config.window };
        if let Some(reason) = rules::check_rate(request, self.requests.values(), limit, Timestamp::now()) {
            self.wait(request, &reason).await;
            return Ok(());
        }
        let claim = match rules::check_content(request, self.config.longest_life) {
            Ok(claim) => claim,
            Err(denial) => return self.deny(request, &denial).await,
        };
        match self.check_cluster(request, &claim).await? {
            CsrDecision::Approve { is_first } => self.approve(request, &claim, is_first).await,
            CsrDecision::Deny(denial) => self.deny(request, &denial).await,
            CsrDecision::Wait(reason) => {
                self.wait(request, &reason).await;
                Ok(())
            }
        }
    }

    /// Decides with the current state of the API server.
    async fn check_cluster(&self, request: &Request, claim: &Claim) -> Result<CsrDecision, ApiError> {
        let node = match self.access.find::<ClusterNode>(&claim.node).await?.map(Decoded::whole).transpose() {
            Ok(node) => node,
            Err(flaw) => return Ok(CsrDecision::Wait(WaitReason::Unreadable(flaw.with_remedy()))),
        };
        // The role is read first: if access is granted in between, there is never a role without a binding.
        let has_role = self.access.has_role(&claim.node).await?;
        let has_access = self.access.has_binding(&claim.node).await?;
        let (world, steady) = (self.cache.world(), now().steady);
        let is_another = |name: &str, node: &hatrack_hats::world::NodeView| {
            let pinned = node.node.spec.hardware_id.as_deref();
            name != claim.node && pinned == Some(&claim.hardware_id) && node.is_registered() && node.is_ready(steady)
        };
        let alive_as = world.nodes().find(|(name, node)| is_another(name, node)).map(|(name, _)| name.to_owned());
        let fence = self.fence.borrow().clone();
        let facts = ClusterFacts {
            node: node.as_ref(),
            has_access,
            has_role,
            alive_as: alive_as.as_deref(),
            token_used_by: rules::other_user_of_token(request, self.requests.values()),
            fence_problem: fence.problem(),
        };
        Ok(rules::decide(claim, &facts))
    }

    async fn approve(&mut self, request: &Request, claim: &Claim, is_first: bool) -> Result<(), ApiError> {
        let node = &claim.node;
        if is_first && self.leadership.is_leader() {
            self.access.grant(node).await?;
            tracing::info!(node, "granted the machine access to its own objects");
        }
        let by = claim.authorized_by.as_str();
        let message = format!("{node} is machine {}, authorized by {by}", claim.hardware_id);
        if self.write(request, "Approved", "Machine", &message).await? {
            let (name, hardware_id) = (request.name(), &claim.hardware_id);
            tracing::info!(request = name, node, hardware_id, by, is_first, "approved a certificate request");
            self.enrollments.count("approved", "Machine");
            self.announce(request, "Approved", "Machine", &message).await;
        }
        Ok(())
    }

    async fn deny(&mut self, request: &Request, denial: &Denial) -> Result<(), ApiError> {
        let (reason, message) = (denial.reason(), denial.to_string());
        if self.write(request, "Denied", reason, &message).await? {
            let (name, asker) = (request.name(), request.requester());
            tracing::warn!(request = name, asker, reason, why = message, "denied a certificate request");
            self.enrollments.count("denied", reason);
            self.announce(request, "Denied", reason, &message).await;
        }
        Ok(())
    }

    /// Reports a waiting request once for each reason.
    async fn wait(&mut self, request: &Request, wait: &WaitReason) {
        let (name, reason, message) = (request.name(), wait.reason(), wait.to_string());
        if self.waiting.insert(name.clone(), reason) != Some(reason) {
            tracing::warn!(request = name, reason, why = message, "a certificate request waits");
            self.enrollments.count("held", reason);
            self.announce(request, "Held", reason, &message).await;
        }
    }

    /// Creates an Event, for `kubectl describe csr`.
    async fn announce(&self, request: &Request, action: &str, reason: &str, note: &str) {
        let name = format!("hatrack-request-{}-{}", request.object.uid().unwrap_or_default(), reason.to_lowercase());
        let (regarding, is_warning) = (request.object.object_ref(&()), action != "Approved");
        let related = request.node().map(|node| ObjectReference {
            api_version: Some(ClusterNode::api_version(&()).into_owned()),
            kind: Some(ClusterNode::kind(&()).into_owned()),
            name: Some(node.to_owned()),
            ..ObjectReference::default()
        });
        self.events.create(Notice { name, regarding, related, is_warning, action, reason, note }).await;
    }

    /// Writes a decision. Returns `false` if this operator does not lead, or if the request was changed or deleted, which the watch will report.
    async fn write(
        &mut self,
        request: &Request,
        decision: &str,
        reason: &str,
        message: &str,
    ) -> Result<bool, ApiError> {
        if !self.leadership.is_leader() {
            return Ok(false);
        }
        let mut object = request.object.clone();
        let condition = json!({"type": decision, "status": "True", "reason": reason, "message": message});
        let conditions = &mut object.status.get_or_insert_default().conditions;
        conditions.get_or_insert_default().extend(serde_json::from_value(condition).ok());
        // The name of a request may have spaces, `?` or `#`, and the client puts it into the URL as it is.
        let name = utf8_percent_encode(&request.name(), ESCAPED).to_string();
        let params = PostParams::default();
        match with_timeout(self.timeout, self.api.replace_subresource("approval", &name, &params, &object)).await {
            Ok(object) => {
                self.store(Decoded::Whole(object));
                Ok(true)
            }
            Err(failure) if matches!(failure.reason(), Reason::Conflict | Reason::NotFound) => Ok(false),
            Err(failure) => Err(failure),
        }
    }
}
