//! Records as Events of their bindings, for `kubectl describe hatbinding`.

use std::time::Duration;

use hatrack_api::hat_swap::BindingRef;
use hatrack_api::{GROUP, HatBinding, HatSwap};
use hatrack_hats::ticks::{Targets, Tick};
use hatrack_service::log::chain;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::api::PostParams;
use kube::{Api, Client, Resource};

use super::channel::{AnnounceOutcome, BoxError, Channel};
use crate::api_error::{ApiError, Reason, with_timeout};
use crate::config::Config;

/// Longest note, in bytes (events.k8s.io/v1).
const MAX_NOTE: usize = 1024;

/// After this many rejections by a namespace, an Event is skipped so that Events in other namespaces can follow.
const MAX_TRIES: u32 = 5;

/// Creates Events in the namespaces of the bindings.
pub struct Events {
    client: Client,
    timeout: Duration,
    instance: String,
    /// The record whose Event was rejected last, and the number of tries.
    rejected: (Option<String>, u32),
}

impl Events {
    pub fn new(config: &Config, client: &Client) -> Self {
        let host = nix::unistd::gethostname().ok().and_then(|name| name.into_string().ok());
        Self {
            client: client.clone(),
            timeout: config.api.request_timeout.get(),
            instance: host.unwrap_or_else(|| "hatrack-operator".to_owned()),
            rejected: (None, 0),
        }
    }

    /// Counts a rejection. Returns whether the Event was tried often enough.
    fn is_given_up(&mut self, swap: &HatSwap) -> bool {
        if self.rejected.0 != swap.metadata.name {
            self.rejected = (swap.metadata.name.clone(), 0);
        }
        self.rejected.1 += 1;
        self.rejected.1 >= MAX_TRIES
    }
}

impl Channel for Events {
    const NAME: &'static str = "events";

    fn is_enabled(&self, targets: &Targets) -> bool {
        targets.events
    }

    async fn announce(&mut self, swap: &HatSwap, _: &Targets) -> Result<AnnounceOutcome, BoxError> {
        let Some(binding) = &swap.spec.binding_ref else { return Ok(AnnounceOutcome::NoRecipient) };
        let event = event(swap, binding, &self.instance);
        let events: Api<Event> = Api::namespaced(self.client.clone(), &binding.namespace);
        match with_timeout(self.timeout, events.create(&PostParams::default(), &event)).await {
            Ok(_) => Ok(AnnounceOutcome::Announced),
            Err(failure) if failure.reason() == Reason::AlreadyExists => Ok(AnnounceOutcome::Duplicate),
            Err(failure) if has_no_recipient(&failure) => Ok(AnnounceOutcome::NoRecipient),
            Err(failure) if is_namespace_refusal(&failure) && self.is_given_up(swap) => {
                let namespace = &binding.namespace;
                tracing::warn!(error = chain(&failure), namespace, "skipped an Event: its namespace rejects it");
                Ok(AnnounceOutcome::NoRecipient)
            }
            Err(failure) => Err(Box::new(failure)),
        }
    }
}

/// Whether the namespace is deleted, or the Event is invalid.
fn has_no_recipient(failure: &ApiError) -> bool {
    match failure.reason() {
        Reason::NotFound | Reason::Invalid => true,
        Reason::Forbidden => failure.message().contains("because it is being terminated"),
        _ => false,
    }
}

/// Whether a quota, a policy or a webhook of the namespace rejects Events. If the operator itself lacks the permission, all Events wait until
/// somebody grants it.
fn is_namespace_refusal(failure: &ApiError) -> bool {
    match failure.reason() {
        Reason::Forbidden => !failure.message().contains("cannot create resource"),
        _ => failure.is_webhook_failure(),
    }
}

/// An Event with the name of the record, so that the API server refuses a duplicate.
fn event(swap: &HatSwap, binding: &BindingRef, instance: &str) -> Event {
    let record = &swap.spec;
    let tick = Tick::of(swap);
    let words = [record.reason.as_deref(), record.message.as_deref()];
    let note = words.into_iter().flatten().filter(|word| !word.is_empty()).collect::<Vec<_>>().join(": ");
    Event {
        metadata: ObjectMeta {
            name: swap.metadata.name.clone(),
            namespace: Some(binding.namespace.clone()),
            ..ObjectMeta::default()
        },
        action: Some(if record.throttle_name.is_some() { "Hold" } else { "Transition" }.to_owned()),
        event_time: Some(MicroTime(record.occurred_at.0)),
        note: Some(cut(note, MAX_NOTE)),
        reason: Some(record.event.as_str().to_owned()),
        regarding: Some(ObjectReference {
            api_version: Some(HatBinding::api_version(&()).into_owned()),
            kind: Some(HatBinding::kind(&()).into_owned()),
            name: Some(binding.name.clone()),
            namespace: Some(binding.namespace.clone()),
            uid: Some(binding.uid.clone()),
            ..ObjectReference::default()
        }),
        related: Some(ObjectReference {
            api_version: Some(HatSwap::api_version(&()).into_owned()),
            kind: Some(HatSwap::kind(&()).into_owned()),
            name: swap.metadata.name.clone(),
            namespace: swap.metadata.namespace.clone(),
            ..ObjectReference::default()
        }),
        reporting_controller: Some(format!("{GROUP}/hatrack-operator")),
        reporting_instance: Some(cut(instance.to_owned(), 128)),
        type_: Some(if tick.is_warning() { "Warning" } else { "Normal" }.to_owned()),
        ..Event::default()
    }
}

/// Cuts a text to this number of bytes, at the end of a character.
fn cut(mut text: String, bytes: usize) -> String {
    let end = text.floor_char_boundary(bytes);
    text.truncate(end);
    text
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    #[test]
    fn long_note_is_cut_after_a_whole_character() {
        assert_eq!(cut("short".to_owned(), MAX_NOTE), "short");
        let note = cut("é".repeat(1000), MAX_NOTE - 1);
        assert_eq!((note.len(), note.chars().count()), (1022, 511));
    }

    #[test]
    fn refusal_by_a_namespace_differs_from_a_missing_permission() {
        let failure = |code: u16, message: &str| {
            ApiError::from(kube::Error::Api(Status::failure(message, "Why").with_code(code).boxed()))
        };
        for (code, message, expected) in [
            (403, "events \"u-1\" is forbidden: exceeded quota: few", true),
            (403, "admission webhook \"no.events\" denied the request: never", true),
            (500, "Internal error occurred: failed calling webhook \"no.events\"", true),
            (403, "events is forbidden: User \"society:operator\" cannot create resource \"events\"", false),
            (500, "etcdserver: request timed out", false),
            (429, "too many requests", false),
        ] {
            assert_eq!(is_namespace_refusal(&failure(code, message)), expected, "{message}");
        }
    }

    #[test]
    fn hold_and_probation_are_warnings() {
        let spec = |event: &str| {
            serde_json::from_value(serde_json::json!({
                "hat": "executor", "wearer": {"spiffeID": "spiffe://cluster.local/ns/a/sa/b"}, "event": event,
                "occurredAt": "2026-01-01T00:00:00Z", "reason": "Because", "message": "of this",
                "bindingRef": {"name": "mine", "namespace": "a", "uid": "u"}
            }))
            .unwrap()
        };
        for (name, expected) in
            [("SwapOn", "Normal"), ("SwapOff", "Normal"), ("Throttled", "Warning"), ("Probation", "Warning")]
        {
            let swap = HatSwap::new("u-1", spec(name));
            let event = event(&swap, swap.spec.binding_ref.as_ref().unwrap(), "machine");
            assert_eq!((event.type_.as_deref(), event.reason.as_deref()), (Some(expected), Some(name)));
            assert_eq!(event.metadata.name.as_deref(), Some("u-1"));
            assert_eq!(event.note.as_deref(), Some("Because: of this"));
        }
    }
}
