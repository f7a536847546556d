//! Finds the records of runs by the names that people type. [`Stores`] reaches their kept files.

pub mod copy;
pub mod log;
mod stores;

use std::time::Duration;

use hatrack_api::HatBinding;
use hatrack_api::batch::Batch;
use hatrack_store::id::Id;
use hatrack_store::record::{self, Record};
use tokio::time::{Instant, sleep};

pub use self::stores::{Kept, Stores};
use crate::cluster::Cluster;
use crate::cluster::kubernetes::{Error, Kubernetes};
use crate::errors::CommandError;
use crate::identity;

/// The controller makes a record within a fraction of this, unless it is down.
const RECORD_IS_LATE: Duration = Duration::from_secs(10);

/// Time between two looks at something that is about to exist.
pub const POLL: Duration = Duration::from_millis(100);

/// The records of one wearer, or of all. `None` if the user may not read them, as before its first run.
pub async fn records(kubernetes: &Kubernetes, wearer: Option<&str>) -> Result<Option<Vec<Record>>, Error> {
    match kubernetes.run_records(wearer.map(Id::of).as_ref()).await {
        Err(error) if error.lacks_role() => Ok(None),
        found => found.map(Some),
    }
}

/// The record of a binding. `None` if it has none, or the user may not read it.
pub async fn of_binding(kubernetes: &Kubernetes, binding: &HatBinding) -> Result<Option<Record>, Error> {
    let Some(run) = record::id_of(binding) else { return Ok(None) };

    match kubernetes.run_record(&run).await {
        Err(error) if error.lacks_role() => Ok(None),
        found => found,
    }
}

/// The run with a name or an id, or the runs of the array with it, by index. Of several, it is the user's own and the newest.
pub async fn named(cluster: &Cluster, namespace: Option<&str>, name: &str) -> anyhow::Result<Vec<Record>> {
    let Cluster::Kubernetes(kubernetes) = cluster else { return Ok(vec![]) };
    let namespace = namespace.unwrap_or_else(|| cluster.namespace());

    // An administrator may have no SPIFFE id.
    let (me, binding) = tokio::join!(identity::own(cluster), cluster.binding(namespace, name));
    let me = me.ok();
    let is_own = |binding: &HatBinding| Some(&binding.spec.wearer.spiffe_id) == me.as_ref();

    // A binding is newer than any record of its name.
    if let Ok(Some(binding)) = binding
        && (is_own(&binding) || Batch::of(&binding).is_none())
    {
        let patience =
            if is_own(&binding) && record::id_of(&binding).is_some() { RECORD_IS_LATE } else { Duration::ZERO };
        let found = until_recorded(kubernetes, &binding, patience).await?;
        if found.is_some() || is_own(&binding) {
            return Ok(found.into_iter().collect());
        }
    }

    for wearer in me.as_deref().map(Some).into_iter().chain([None]) {
        let found = newest(records(kubernetes, wearer).await?.unwrap_or_default(), namespace, name);
        if !found.is_empty() {
            return Ok(found);
        }
    }
    Ok(vec![])
}

/// The same, which fails if there is none.
pub async fn existing(cluster: &Cluster, namespace: Option<&str>, name: &str) -> anyhow::Result<Vec<Record>> {
    let found = named(cluster, namespace, name).await?;

    if found.is_empty() {
        let hint = "`hatrack runs` lists your runs; each is forgotten a day after its results have expired";
        return Err(CommandError::refused(format!("there is no run `{name}` whose record you may read"), hint).into());
    }
    Ok(found)
}

/// Whether a word stands for the whole array of a run, or for its whole multi-node job.
pub fn is_array_of(record: &Record, name: &str) -> bool {
    record.member.index.is_some() && (record.member.name == name || record.member.id == name)
}

/// The wearer's last run or array with a name.
pub async fn last_named(
    kubernetes: &Kubernetes,
    wearer: &str,
    namespace: &str,
    name: &str,
) -> Result<Vec<Record>, Error> {
    Ok(newest(records(kubernetes, Some(wearer)).await?.unwrap_or_default(), namespace, name))
}

/// The only one of the runs with a name, or the first rank of a multi-node job.
pub fn only(found: Vec<Record>, name: &str) -> Result<Option<Record>, CommandError> {
    match &found[..] {
        [first, _, ..] if first.rank.is_none() => {
            let hint = format!("name one of its runs, such as {}; `hatrack runs {name}` lists them", first.name);
            Err(CommandError::refused(format!("{name} is an array"), hint))
        }
        _ => Ok(found.into_iter().next()),
    }
}

pub async fn until_recorded(
    kubernetes: &Kubernetes,
    binding: &HatBinding,
    patience: Duration,
) -> Result<Option<Record>, Error> {
    let end = Instant::now() + patience;

    loop {
        let found = of_binding(kubernetes, binding).await?;
        if found.is_some() || Instant::now() >= end {
            return Ok(found);
        }
        sleep(POLL).await;
    }
}

fn newest(mut records: Vec<Record>, namespace: &str, name: &str) -> Vec<Record> {
    records.retain(|record| {
        record.id.as_str() == name
            || record.member.id == name
            || (record.namespace == namespace && (record.name == name || record.member.name == name))
    });

    let newest =
        records.iter().max_by_key(|record| record.submitted_at).map(|it| (it.wearer.clone(), it.member.id.clone()));
    records.retain(|record| {
        newest.as_ref().is_some_and(|(wearer, id)| record.wearer == *wearer && record.member.id == *id)
    });
    records.sort_by_key(|record| record.member.index);
    records
}
