//! Keeps how much memory each image's builds have needed, in one ConfigMap.

use std::collections::BTreeMap;

use hatrack_api::build::{PEAKS, Peaks, Pushed};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use serde_json::{Value, json};

use super::requests::Requests;
use super::state;
use crate::api_error::ApiError;

/// Number of images. The one that was built longest ago goes first. A ConfigMap holds 1 MiB.
const MAX_IMAGES: usize = 1000;

/// What the end of a runner says about its memory, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Memory {
    Enough { peak: u64, limit: u64 },
    Short { limit: u64 },
}

impl Memory {
    /// Any other failure says nothing.
    fn of(pod: &Pod) -> Option<Self> {
        let limit = pod.spec.as_ref()?.containers.first()?.resources.as_ref()?.limits.as_ref()?.get("memory")?;
        let limit = hatrack_api::quantity::to_whole(limit)?.try_into().ok()?;
        if state::lacked_memory(pod) {
            return Some(Self::Short { limit });
        }
        let end = state::end_of_command(pod).filter(|end| end.exit_code == 0)?;
        Some(Self::Enough { peak: serde_json::from_str::<Pushed>(end.message.as_deref()?).ok()?.peak_bytes, limit })
    }

    /// A limit that was too low counts when a higher one has helped, because the runner's samples can miss a brief peak. Without that
    /// condition, one runaway build would leave its image at a size that no node may have.
    fn add_to(self, peaks: &mut Peaks, binding: &str, now: i64) {
        match self {
            Self::Short { limit } => (peaks.lacked, peaks.at) = (Some(limit), now),
            Self::Enough { peak, limit } => {
                let lacked = peaks.lacked.take().filter(|lacked| *lacked < limit);
                peaks.add(binding, peak.max(lacked.unwrap_or(0)), now);
            }
        }
    }
}

/// It can be repeated.
pub async fn record(requests: &Requests, key: &str, binding: &str, pod: &Pod, now: Timestamp) -> Result<(), ApiError> {
    let Some(memory) = Memory::of(pod) else { return Ok(()) };
    let Some(all) = requests.get::<ConfigMap>(PEAKS).await? else { return Ok(()) };
    let add = |peaks: &mut Peaks| memory.add_to(peaks, binding, now.as_second());
    let data = changes(all.data.as_ref().unwrap_or(&BTreeMap::new()), key, add);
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
    use hatrack_fixtures::released;

    use super::*;

    #[test]
    fn success_and_lack_of_memory_have_a_peak() {
        let of = |end: Value| {
            let spec = json!({"containers": [{"name": "command", "resources": {"limits": {"memory": "1Mi"}}}]});
            let status = json!({"containerStatuses": [{"name": "command", "state": {"terminated": end}}]});
            Memory::of(&serde_json::from_value(json!({"metadata": {}, "spec": spec, "status": status})).unwrap())
        };
        assert_eq!(
            of(json!({"exitCode": 0, "message": r#"{"digest": "", "peakBytes": 7}"#})),
            Some(Memory::Enough { peak: 7, limit: 1 << 20 })
        );
        assert_eq!(of(json!({"exitCode": 1, "reason": "OOMKilled"})), Some(Memory::Short { limit: 1 << 20 }));
        assert_eq!(of(json!({"exitCode": 1, "reason": "Error"})), None);
    }

    #[test]
    fn lack_of_memory_counts_only_if_more_has_helped() {
        let kept = |builds: &[Memory]| {
            let mut peaks = Peaks::default();
            for (number, memory) in builds.iter().enumerate() {
                memory.add_to(&mut peaks, &number.to_string(), 0);
            }
            peaks.builds.into_iter().map(|(_, bytes)| bytes).collect::<Vec<_>>()
        };
        let (short, enough) = (|limit| Memory::Short { limit }, |limit| Memory::Enough { peak: 1, limit });
        assert_eq!(kept(&[short(8), enough(16), enough(16)]), [8, 1]);
        assert_eq!(kept(&[short(8), short(16), enough(8)]), [1]);
    }

    #[test]
    fn peaks_of_a_release_are_continued() {
        const OBJECTS: &str = "builds/objects.json";
        for release in released::with(OBJECTS) {
            let objects = release.objects(OBJECTS);
            let named = |name: &str| objects.iter().find(|object| object["metadata"]["name"] == name).unwrap().clone();
            let data = serde_json::from_value::<ConfigMap>(named(PEAKS)).unwrap().data.unwrap();
            let binding: hatrack_api::HatBinding = serde_json::from_value(named("building")).unwrap();
            let key = binding.spec.run.unwrap().build.unwrap().key(&binding.spec.hat);

            let changed = changes(&data, &key, |_| {});
            released::is_whole(&data[&key].parse().unwrap(), &changed[&key].as_str().unwrap().parse().unwrap());
        }
    }

    #[test]
    fn a_new_image_replaces_the_oldest_of_too_many() {
        let entry = |at: i64| (format!("h.{at}"), json!(Peaks { at, ..Peaks::default() }).to_string());
        let data: BTreeMap<String, String> = (5..).take(MAX_IMAGES).map(entry).collect();
        assert_eq!(changes(&data, "h.new", |_| {}).get("h.5"), Some(&Value::Null));
        assert_eq!(changes(&data, "h.6", |_| {}).get("h.5"), None);
    }
}
