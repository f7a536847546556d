//! Keeps how much memory each image's builds have needed, in one ConfigMap.

use std::collections::BTreeMap;

use hatrack_api::build::{PEAKS, Peaks, Pushed};
use hatrack_api::run::OUT_OF_MEMORY;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use serde_json::{Value, json};

use super::requests::Requests;
use super::state;
use crate::api_error::ApiError;

/// Number of images. The one that was built longest ago goes first. A ConfigMap holds 1 MiB.
const MAX_IMAGES: usize = 1000;

/// The peak of a runner that has ended. One that ran out of memory needs at least its limit, and any other failure says nothing.
fn peak(pod: &Pod) -> Option<u64> {
    let end = state::end_of_command(pod)?;
    if end.exit_code == 0 {
        return Some(serde_json::from_str::<Pushed>(end.message.as_deref()?).ok()?.peak_bytes);
    }
    let limit = pod.spec.as_ref()?.containers.first()?.resources.as_ref()?.limits.as_ref()?.get("memory")?;
    hatrack_api::quantity::to_whole(limit)?.try_into().ok().filter(|_| end.reason.as_deref() == Some(OUT_OF_MEMORY))
}

/// It can be repeated.
pub async fn record(requests: &Requests, key: &str, binding: &str, pod: &Pod, now: Timestamp) -> Result<(), ApiError> {
    let Some(bytes) = peak(pod) else { return Ok(()) };
    let Some(all) = requests.get::<ConfigMap>(PEAKS).await? else { return Ok(()) };
    let data =
        changes(all.data.as_ref().unwrap_or(&BTreeMap::new()), key, |peaks| peaks.add(binding, bytes, now.as_second()));
    requests.patch(&all, json!({"data": data})).await.map(drop)
}

/// A merge patch of the data.
fn changes(data: &BTreeMap<String, String>, key: &str, change: impl FnOnce(&mut Peaks)) -> Value {
    let read = |text: &String| serde_json::from_str::<Peaks>(text).unwrap_or_default();
    let mut peaks = data.get(key).map(read).unwrap_or_default();
    change(&mut peaks);
    let mut changes = json!({key: json!(peaks).to_string()});
    if data.len() >= MAX_IMAGES
        && !data.contains_key(key)
        && let Some((oldest, _)) = data.iter().min_by_key(|(_, text)| read(text).at)
    {
        changes[oldest] = Value::Null;
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn success_and_lack_of_memory_have_a_peak() {
        let of = |end: Value| {
            let spec = json!({"containers": [{"name": "command", "resources": {"limits": {"memory": "1Mi"}}}]});
            let status = json!({"containerStatuses": [{"name": "command", "state": {"terminated": end}}]});
            peak(&serde_json::from_value(json!({"metadata": {}, "spec": spec, "status": status})).unwrap())
        };
        assert_eq!(of(json!({"exitCode": 0, "message": r#"{"digest": "", "peakBytes": 7}"#})), Some(7));
        assert_eq!(of(json!({"exitCode": 1, "reason": "OOMKilled"})), Some(1 << 20));
        assert_eq!(of(json!({"exitCode": 137, "reason": "Error"})), None);
    }

    #[test]
    fn a_new_image_replaces_the_oldest_of_too_many() {
        let entry = |at: i64| (format!("h.{at}"), json!(Peaks { at, builds: Vec::new() }).to_string());
        let data: BTreeMap<String, String> = (5..).take(MAX_IMAGES).map(entry).collect();
        assert_eq!(changes(&data, "h.new", |_| {}).get("h.5"), Some(&Value::Null));
        assert_eq!(changes(&data, "h.6", |_| {}).get("h.5"), None);
    }
}
