//! Decodes each object of a list, a watch or an answer alone.
//!
//! The API server stores values that Rust refuses, such as the last day of the year 9999, or more than 128 levels of nesting. With
//! `Api<Decoded<K>>`, such an object fails neither its list nor its watch.

mod flaw;
mod salvage;

use std::borrow::Cow;

use kube::Resource;
use kube::core::ObjectMeta;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

pub use self::flaw::Flaw;
use self::salvage::{salvage, split};

/// An object as the API server has sent it. It can only be deserialized from JSON text in memory.
#[derive(Debug, Clone)]
pub enum Decoded<K> {
    /// All of it was read.
    Whole(K),
    /// Some of it cannot be read.
    Unreadable(Box<Unreadable<K>>),
}

/// An object that cannot be read.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Unreadable<K> {
    pub metadata: ObjectMeta,
    /// The object without the fields and list entries that cannot be read; `None` if it is incomplete without them. It is for taking authority
    /// away and for showing, never for granting.
    pub rest: Option<K>,
    pub flaw: Flaw,
}

impl<K> Decoded<K> {
    /// Why the object cannot be read, if so.
    pub fn flaw(&self) -> Option<&Flaw> {
        match self {
            Self::Whole(_) => None,
            Self::Unreadable(object) => Some(&object.flaw),
        }
    }

    /// The object, if all of it was read.
    pub fn whole(self) -> Result<K, Flaw> {
        match self {
            Self::Whole(object) => Ok(object),
            Self::Unreadable(object) => Err(object.flaw),
        }
    }

    /// The object, or its [`Unreadable::rest`].
    pub fn or_rest(self) -> Result<K, Flaw> {
        match self {
            Self::Whole(object) => Ok(object),
            Self::Unreadable(object) => object.rest.ok_or(object.flaw),
        }
    }
}

impl<'de, K: Resource<DynamicType = ()> + DeserializeOwned> Deserialize<'de> for Decoded<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Finding the end of a raw value takes no recursion.
        Self::parse(<&RawValue>::deserialize(deserializer)?.get()).map_err(D::Error::custom)
    }
}

#[derive(Deserialize)]
struct Head {
    metadata: ObjectMeta,
}

impl<K: Resource<DynamicType = ()> + DeserializeOwned> Decoded<K> {
    /// Fails only if the text is not an object with a name.
    fn parse(text: &str) -> serde_json::Result<Self> {
        let error = match serde_json::from_str(text) {
            Ok(object) => return Ok(Self::Whole(object)),
            Err(error) => error,
        };
        let Some((head, body)) = split(text) else { return Err(error) };
        let (head, mut fields) = salvage::<Head>(&head);
        let Some(Head { metadata }) = head.filter(|head| head.metadata.name.is_some()) else { return Err(error) };
        let (mut rest, of_body) = salvage::<K>(&body);
        fields.extend(of_body);
        if let Some(rest) = &mut rest {
            rest.meta_mut().clone_from(&metadata);
        }
        let flaw = Flaw::new::<K>(&metadata, fields, rest.is_some(), &error);
        Ok(Self::Unreadable(Box::new(Unreadable { metadata, rest, flaw })))
    }
}

impl<K: Resource> Resource for Decoded<K> {
    type DynamicType = K::DynamicType;
    type Scope = K::Scope;

    fn kind(of: &K::DynamicType) -> Cow<'_, str> {
        K::kind(of)
    }

    fn group(of: &K::DynamicType) -> Cow<'_, str> {
        K::group(of)
    }

    fn version(of: &K::DynamicType) -> Cow<'_, str> {
        K::version(of)
    }

    fn plural(of: &K::DynamicType) -> Cow<'_, str> {
        K::plural(of)
    }

    fn metadata_api() -> bool {
        K::metadata_api()
    }

    fn meta(&self) -> &ObjectMeta {
        match self {
            Self::Whole(object) => object.meta(),
            Self::Unreadable(object) => &object.metadata,
        }
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        match self {
            Self::Whole(object) => object.meta_mut(),
            Self::Unreadable(object) => &mut object.metadata,
        }
    }
}

#[cfg(test)]
mod tests {
    use hatrack_api::cluster_node::NodeLease;
    use hatrack_api::hat_binding::VerdictAction;
    use hatrack_api::{Agent, ClusterNode, Hat, HatBinding};
    use kube::ResourceExt;
    use kube::core::{ObjectList, WatchEvent};
    use serde_json::{Value, json};

    use super::*;

    const LAST_DAY: &str = "9999-12-31T23:59:59Z";

    fn unreadable<K: Resource<DynamicType = ()> + DeserializeOwned>(text: &str) -> Unreadable<K> {
        match serde_json::from_str(text).unwrap() {
            Decoded::Unreadable(object) => *object,
            Decoded::Whole(_) => panic!("it was read: {text}"),
        }
    }

    fn lease(name: &str, time: &str) -> Value {
        json!({"metadata": {"name": name, "namespace": "b"}, "spec": {"renewTime": time, "leaseTransitions": 3}})
    }

    #[test]
    fn bad_item_fails_neither_list_nor_watch() {
        let items = [lease("a", "2026-01-01T00:00:00Z"), lease("b", LAST_DAY), lease("c", "2026-01-01T00:00:00Z")];
        let text = json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string();
        let list: ObjectList<Decoded<NodeLease>> = serde_json::from_str(&text).unwrap();
        let found: Vec<_> = list.iter().map(|item| (item.name_any(), item.flaw().is_some())).collect();
        assert_eq!(found, [("a".to_owned(), false), ("b".to_owned(), true), ("c".to_owned(), false)]);
        let text = format!(r#"{{"type":"DELETED","object":{}}}"#, items[1]);
        let event: WatchEvent<Decoded<NodeLease>> = serde_json::from_str(&text).unwrap();
        assert!(matches!(event, WatchEvent::Deleted(lease) if lease.name_any() == "b"));
    }

    #[test]
    fn flaw_names_object_field_and_remedy() {
        for text in [lease("a", LAST_DAY).to_string(), format!("{:#}", lease("a", LAST_DAY))] {
            let Unreadable { rest, flaw, .. } = unreadable::<NodeLease>(&text);
            let spec = rest.unwrap().spec.unwrap();
            assert_eq!((spec.renew_time, spec.lease_transitions), (None, Some(3)));
            let reason = "expected a time before 9999-12-30, such as 2026-01-01T00:00:00Z";
            assert_eq!(flaw.to_string(), format!("Lease b/a cannot be read at /spec/renewTime: {reason}"));
            let remedy = r#"kubectl patch leases.coordination.k8s.io a -n b --type json -p '[{"op":"remove","path":"/spec/renewTime"}]'"#;
            assert_eq!(flaw.remedy(), remedy);
        }
    }

    #[test]
    fn rest_of_a_node_keeps_what_people_and_operator_wrote() {
        for (bad, kept, fields) in [(2, Some(1), vec!["/status/worn/1"; 2]), (200, None, vec!["/status/worn"])] {
            let worn = |since| json!({"binding": "u", "state": "Running", "since": since});
            let worn: Vec<_> = [worn("2026-01-01T00:00:00Z")].into_iter().chain(vec![worn(LAST_DAY); bad]).collect();
            let hats = json!([{"binding": "u", "name": "h", "wearer": "w", "phase": "Active"}]);
            let node = json!({"metadata": {"name": "n"}, "spec": {"class": "worker", "revoked": true},
                "status": {"hats": hats, "worn": worn}});
            let Unreadable { rest, flaw, .. } = unreadable::<ClusterNode>(&node.to_string());
            let ClusterNode { spec, status, .. } = rest.unwrap();
            let status = status.unwrap();
            assert_eq!((spec.revoked, status.hats.unwrap().len()), (Some(true), 1));
            assert_eq!((status.worn.map(|worn| worn.len()), flaw.fields()), (kept, fields));
            assert!(flaw.remedy().contains(" n --subresource status --type json "), "{}", flaw.remedy());
        }
    }

    #[test]
    fn deep_template_costs_an_agent_only_that_part() {
        let deep = r#"{"a":"#.repeat(9000) + "1" + &"}".repeat(9000);
        let text = format!(r#"{{"metadata":{{"name":"a"}},"spec":{{"template":{{"x":{deep}}},"umwelt":"u"}}}}"#);
        let Unreadable { rest, flaw, .. } = unreadable::<Agent>(&text);
        assert_eq!((rest.unwrap().spec.umwelt.as_deref(), flaw.fields()), (Some("u"), vec!["/spec/template/x"]));
    }

    #[test]
    fn template_with_many_deep_parts_goes_as_a_whole() {
        let deep = "[".repeat(200) + &"]".repeat(200);
        let keys: Vec<_> = (0..100).map(|key| format!(r#""{key}":{deep}"#)).collect();
        let text =
            format!(r#"{{"metadata":{{"name":"a"}},"spec":{{"template":{{{}}},"umwelt":"u"}}}}"#, keys.join(","));
        let Unreadable { rest, flaw, .. } = unreadable::<Agent>(&text);
        assert_eq!((rest.unwrap().spec.umwelt.as_deref(), flaw.fields()), (Some("u"), vec!["/spec/template"]));
        assert!(!flaw.to_string().contains("column"), "the position changes with each write: {flaw}");
    }

    #[test]
    fn revoke_is_kept_among_any_number_of_unreadable_verdicts() {
        let mut verdicts = vec![json!({"by": "s", "action": "Restore", "at": LAST_DAY}); 63];
        verdicts.insert(40, json!({"by": "s", "action": "Revoke", "at": "2026-01-01T00:00:00Z"}));
        let binding = json!({"metadata": {"name": "a", "uid": "u", "deletionTimestamp": LAST_DAY},
            "spec": {"hat": "h", "wearer": {"spiffeID": "w"}, "verdicts": verdicts}});
        let Unreadable { rest, flaw, .. } = unreadable::<HatBinding>(&binding.to_string());
        let rest = rest.unwrap();
        assert_eq!(
            rest.spec.verdicts.iter().map(|verdict| verdict.action).collect::<Vec<_>>(),
            [VerdictAction::Revoke]
        );
        assert_eq!((rest.uid().as_deref(), flaw.fields()[0]), (Some("u"), "/metadata/deletionTimestamp"));
    }

    #[test]
    fn status_of_an_agent_is_mended_in_the_name_of_its_writer() {
        for (field, account) in [("health", "b:a"), ("workload", "society-system:hatrack-workloads")] {
            let agent =
                json!({"metadata": {"name": "a", "namespace": "b"}, "spec": {}, "status": {field: {"state": "New"}}});
            let remedy = unreadable::<Agent>(&agent.to_string()).flaw.remedy();
            assert!(remedy.contains(&format!(" --as system:serviceaccount:{account} ")), "{remedy}");
        }
    }

    #[test]
    fn object_without_a_required_field_keeps_its_metadata() {
        let hat = json!({"metadata": {"name": "h", "uid": "u"}, "spec": "x".repeat(9000) + "\u{1b}"});
        let Unreadable { metadata, rest, flaw } = unreadable::<Hat>(&hat.to_string());
        assert!(rest.is_none() && metadata.uid.as_deref() == Some("u"));
        assert!(flaw.to_string().len() < 400, "{flaw}");
        assert_eq!(flaw.remedy(), "kubectl edit hats.society.zeta.io h");
    }

    #[test]
    fn only_the_time_of_a_verdict_matters_in_a_binding() {
        let mut binding = json!({"metadata": {"name": "a", "namespace": "b"}, "spec": {
            "hat": "h", "wearer": {"spiffeID": "w"}, "requestedAt": LAST_DAY,
            "cosignedBy": [{"spiffeID": "c", "signedAt": LAST_DAY}],
        }});
        let decoded: Decoded<HatBinding> = serde_json::from_str(&binding.to_string()).unwrap();
        assert_eq!(decoded.whole().unwrap().spec.cosigned_by.len(), 1);
        binding["spec"]["verdicts"] = json!([{"by": "s", "action": "Revoke", "at": LAST_DAY}]);
        let flaw = unreadable::<HatBinding>(&binding.to_string()).flaw;
        assert_eq!(flaw.remedy(), "kubectl delete hatbindings.society.zeta.io a -n b");
    }

    #[test]
    fn text_that_is_no_object_is_an_error() {
        for text in ["5", "[]", r#"{"spec":5}"#, r#"{"metadata":5}"#] {
            assert!(serde_json::from_str::<Decoded<Hat>>(text).is_err(), "{text}");
        }
    }
}
