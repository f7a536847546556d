//! Which part of the history is wanted.

use jiff::Timestamp;

use super::sources;
use crate::args::HistoryFilter;
use crate::clock;
use crate::cluster::Cluster;
use crate::errors::CommandError;
use crate::people::default_spiffe_id;
use crate::view::wearer;

impl HistoryFilter {
    pub(super) fn check(&self) -> Result<(), CommandError> {
        match (self.since, self.until) {
            (Some(since), Some(until)) if since >= until => {
                Err(CommandError::failed("`since` is not before `until`").with_hint("a duration counts back from now"))
            }
            (Some(since), None) if since > clock::now() => {
                Err(CommandError::failed("`since` is in the future").with_hint("a time without a date is one of today"))
            }
            _ => Ok(()),
        }
    }

    /// The same, with a user name replaced by its SPIFFE id, unless that ends in the name.
    pub(super) async fn resolved(&self, cluster: &Cluster) -> anyhow::Result<Self> {
        let Some(wanted) = &self.wearer else { return Ok(self.clone()) };

        let mut identities = sources::policy(cluster).await?.into_iter().flat_map(|policy| policy.spec.identities);
        let id = identities.find(|person| person.user == *wanted).map(|person| person.spiffe_id);

        Ok(Self { wearer: id.filter(|id| !is_wearer(id, wanted)).or(self.wearer.clone()), ..self.clone() })
    }

    pub(super) fn includes(&self, time: Timestamp) -> bool {
        self.since.is_none_or(|since| since <= time) && self.until.is_none_or(|until| time < until)
    }

    pub(super) fn matches(&self, hat: Option<&str>, who: Option<&str>, node: Option<&str>) -> bool {
        let is = |wanted: &Option<String>, found| wanted.is_none() || wanted.as_deref() == found;
        is(&self.hat, hat)
            && is(&self.node, node)
            && self.wearer.as_ref().is_none_or(|wanted| who.is_some_and(|who| is_wearer(who, wanted)))
            && self.agent.as_ref().is_none_or(|(wanted_namespace, wanted)| {
                let account = who.and_then(wearer::account);
                account.is_some_and(|(namespace, name)| name == wanted && is(wanted_namespace, Some(namespace)))
            })
    }
}

/// A person who was removed has no identity any more, and is found by the id that `person add` gives.
fn is_wearer(id: &str, wanted: &str) -> bool {
    let short = wearer::short(id);

    id == wanted
        || short == wanted
        || id.rsplit('/').next() == Some(wanted)
        || short == wearer::short(&default_spiffe_id("", wanted))
}
