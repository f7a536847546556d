//! Copies of the last complete lists, for the time when the API server is away.
//!
//! They are files in the cache folder of the user: `hatrack/<id>/<plural>.json`. The id depends on the server, its CA and the credentials, so that
//! another cluster at the same address and another user of the same kubeconfig have copies of their own.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::Config;
use ring::digest;
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use super::kind::Kind;
use super::snapshot::Snapshot;
use crate::view::last_known::LastKnown;

/// Limit of one copy, in bytes.
const MAX_SIZE: u64 = 1 << 30;

/// An older copy counts as absent.
const MAX_AGE: SignedDuration = SignedDuration::from_hours(7 * 24);

/// How far the time of a copy may be ahead, because a clock was corrected.
const MAX_AHEAD: SignedDuration = SignedDuration::from_mins(1);

/// Length of an id in bytes.
const ID_LENGTH: usize = 16;

#[derive(Debug, Clone, Default)]
pub struct Copies {
    /// Absent if the user has no cache folder.
    folder: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored<T> {
    seen_at: Timestamp,
    items: T,
}

impl Copies {
    pub fn of(config: &Config) -> Self {
        Self { folder: cache_folder().map(|cache| cache.join("hatrack").join(id(config))) }
    }

    /// Keeps a complete list. Commands work without a copy, so a cache that cannot be written is no error.
    pub fn keep<K: Kind>(&self, objects: &[K], seen_at: Timestamp) {
        let (Some(folder), Some(file)) = (&self.folder, self.file::<K>()) else { return };
        let is_new = !folder.exists();
        _ = write(&file, &Stored { seen_at, items: objects });
        if is_new {
            sweep(folder, seen_at);
        }
    }

    pub fn has<K: Kind>(&self) -> bool {
        self.file::<K>().is_some_and(|file| file.exists())
    }

    /// Whether there is a copy of each kind in a snapshot.
    pub fn has_snapshot(&self) -> bool {
        use hatrack_api::{ClusterNode, Hat, HatBinding, HatPolicy, HatSwap};
        self.has::<Hat>()
            && self.has::<HatBinding>()
            && self.has::<HatSwap>()
            && self.has::<HatPolicy>()
            && self.has::<ClusterNode>()
    }

    /// The last list of a kind. Deletes a copy that is damaged or too old, so that nobody counts on it again.
    pub fn recall<K: Kind>(&self, now: Timestamp) -> Option<LastKnown<Vec<K>>> {
        self.read(now).map(|copy| LastKnown::new(copy.items, copy.seen_at.min(now)))
    }

    /// Changes the copy of a kind that is too large to list.
    pub fn change<K: Kind>(&self, now: Timestamp, change: impl FnOnce(&mut Vec<K>)) {
        let mut objects = self.read(now).map(|copy| copy.items).unwrap_or_default();
        change(&mut objects);

        self.keep(&objects, now);
    }

    fn read<K: Kind>(&self, now: Timestamp) -> Option<Stored<Vec<K>>> {
        let text = hatrack_service::file::read(&self.file::<K>()?, MAX_SIZE).ok()?;
        let stored = serde_json::from_slice::<Stored<Vec<K>>>(&text).ok().filter(|copy| is_recent(copy.seen_at, now));
        if stored.is_none() {
            self.forget::<K>();
        }
        stored
    }

    /// The last lists of all kinds.
    pub fn recall_snapshot(&self, now: Timestamp) -> Option<LastKnown<Snapshot>> {
        let society = self.recall(now)?.and(self.recall(now)?).and(self.recall(now)?);
        let all = society.and(self.recall(now)?).and(self.recall(now)?);
        Some(all.map(|((((hats, bindings), swaps), policies), nodes)| Snapshot {
            hats,
            bindings,
            swaps,
            policies,
            nodes,
            ..Snapshot::default()
        }))
    }

    /// Deletes the copy of a kind that the user may not list any more.
    pub fn forget<K: Kind>(&self) {
        if let Some(file) = self.file::<K>() {
            _ = fs::remove_file(file);
        }
    }

    /// Deletes all copies, because the API server does not accept the credentials any more.
    pub fn forget_all(&self) {
        if let Some(folder) = &self.folder {
            _ = fs::remove_dir_all(folder);
        }
    }

    fn file<K: Kind>(&self) -> Option<PathBuf> {
        Some(self.folder.as_ref()?.join(format!("{}.json", K::plural(&()))))
    }
}

fn is_recent(seen_at: Timestamp, now: Timestamp) -> bool {
    let age = now.duration_since(seen_at);
    -MAX_AHEAD <= age && age <= MAX_AGE
}

/// Deletes the other folders that have not changed for a long time, such as those of credentials that were replaced.
fn sweep(folder: &Path, now: Timestamp) {
    let others = folder.parent().and_then(|parent| fs::read_dir(parent).ok()).into_iter().flatten().flatten();
    for other in others.map(|entry| entry.path()).filter(|other| other != folder && is_id(other)) {
        let changed = fs::metadata(&other).and_then(|metadata| metadata.modified());
        if changed.is_ok_and(|time| Timestamp::try_from(time).is_ok_and(|time| now.duration_since(time) > MAX_AGE)) {
            _ = fs::remove_dir_all(other);
        }
    }
}

/// Whether a folder has copies. Others may use the cache, too.
fn is_id(folder: &Path) -> bool {
    let name = folder.file_name().and_then(OsStr::to_str).unwrap_or_default();
    name.len() == 2 * ID_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Replaces a file, which only the user can read.
fn write(file: &Path, content: &impl Serialize) -> io::Result<()> {
    let folder = file.parent().unwrap_or(file);
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let mut new = NamedTempFile::new_in(folder)?;
    let mut writer = BufWriter::new(new.as_file_mut());
    serde_json::to_writer(&mut writer, content)?;
    writer.flush()?;
    drop(writer);
    new.persist(file)?;
    Ok(())
}

/// `XDG_CACHE_HOME`, or else `~/.cache`. A relative path is ignored, as the XDG specification demands.
fn cache_folder() -> Option<PathBuf> {
    let path = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    path("XDG_CACHE_HOME").or_else(|| Some(path("HOME")?.join(".cache")))
}

fn id(config: &Config) -> String {
    let mut hash = digest::Context::new(&digest::SHA256);
    let mut add = |part: &[u8]| {
        hash.update(&part.len().to_le_bytes());
        hash.update(part);
    };
    add(config.cluster_url.to_string().as_bytes());
    config.root_cert.iter().flatten().for_each(|certificate| add(certificate));
    // A JSON value has its fields in a fixed order, unlike the maps in the credentials.
    add(serde_json::to_value(&config.auth_info).unwrap_or_default().to_string().as_bytes());
    let hash = hash.finish();
    hash.as_ref().iter().take(ID_LENGTH).fold(String::new(), |id, byte| format!("{id}{byte:02x}"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use hatrack_api::ClusterNode;
    use kube::config::AuthInfo;

    use super::*;

    fn now() -> Timestamp {
        "2026-01-31T12:00:00Z".parse().unwrap()
    }

    fn copies() -> (tempfile::TempDir, Copies) {
        let folder = tempfile::tempdir().unwrap();
        let copies = Copies { folder: Some(folder.path().join("hatrack/id")) };
        (folder, copies)
    }

    fn node(name: &str) -> ClusterNode {
        let spec = serde_json::from_value(serde_json::json!({"class": "worker"})).unwrap();
        ClusterNode::new(name, spec)
    }

    fn names(known: &LastKnown<Vec<ClusterNode>>) -> String {
        let names = |nodes: &Vec<ClusterNode>, _| {
            Ok::<_, ()>(nodes.iter().map(|node| node.metadata.name.clone().unwrap()).collect())
        };
        known.text(names).unwrap()
    }

    #[test]
    fn the_last_list_is_recalled_for_seven_days() {
        let (_folder, copies) = copies();
        copies.keep(&[node("a")], now());
        copies.keep(&[node("b")], now());
        let later = now() + MAX_AGE;
        assert_eq!(copies.recall(later).map(|known| (names(&known), known.seen_at())), Some(("b".to_owned(), now())));
        assert!(copies.recall::<ClusterNode>(later + SignedDuration::from_secs(1)).is_none());
        assert!(!copies.has::<ClusterNode>(), "a copy that is too old is deleted");
    }

    #[test]
    fn a_copy_from_the_future_is_ignored() {
        let (_folder, copies) = copies();
        copies.keep(&[node("a")], now());
        let known = copies.recall::<ClusterNode>(now() - MAX_AHEAD).unwrap();
        assert_eq!(known.seen_at(), now() - MAX_AHEAD, "its age is never negative");
        assert!(copies.recall::<ClusterNode>(now() - MAX_AHEAD - SignedDuration::from_secs(1)).is_none());
    }

    #[test]
    fn a_damaged_copy_is_deleted() {
        let (_folder, copies) = copies();
        let file = copies.file::<ClusterNode>().unwrap();
        for text in ["", "{\"seenAt\": \"2026-01-31T12:00:00Z\", \"items\": [{", "[]", "\0\0"] {
            copies.keep(&[node("a")], now());
            fs::write(&file, text).unwrap();
            assert!(copies.recall::<ClusterNode>(now()).is_none() && !file.exists(), "{text:?}");
        }
    }

    #[test]
    fn only_the_user_can_read_a_copy() {
        let (_folder, copies) = copies();
        copies.keep(&[node("a")], now());
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let file = copies.file::<ClusterNode>().unwrap();
        assert_eq!((mode(&file), mode(file.parent().unwrap())), (0o600, 0o700));
    }

    #[test]
    fn writers_at_the_same_time_leave_one_whole_copy() {
        let (folder, copies) = copies();
        std::thread::scope(|scope| {
            for writer in 0..8 {
                let copies = &copies;
                scope.spawn(move || copies.keep(&vec![node(&format!("{writer}")); 100], now()));
            }
        });
        let names = names(&copies.recall(now()).unwrap());
        assert_eq!(names, names[..1].repeat(100));
        let files = fs::read_dir(folder.path().join("hatrack/id")).unwrap().count();
        assert_eq!(files, 1, "no temporary file is left");
    }

    #[test]
    fn a_cache_that_cannot_be_written_is_no_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for copies in [Copies { folder: Some(file.path().join("id")) }, Copies::default()] {
            copies.keep(&[node("a")], now());
            assert!(copies.recall::<ClusterNode>(now()).is_none());
            copies.forget_all();
        }
    }

    #[test]
    fn old_folders_of_other_clusters_are_deleted() {
        let cache = tempfile::tempdir().unwrap();
        let (own, old, young) = ("0".repeat(32), "a".repeat(32), "b".repeat(32));
        let long_ago = std::time::SystemTime::from(now() - 2 * MAX_AGE);
        for (name, time) in [(&old, long_ago), (&young, now().into()), (&"images".to_owned(), long_ago)] {
            fs::create_dir(cache.path().join(name)).unwrap();
            fs::File::open(cache.path().join(name)).unwrap().set_modified(time).unwrap();
        }
        Copies { folder: Some(cache.path().join(&own)) }.keep(&[node("a")], now());
        let mut left: Vec<_> = fs::read_dir(cache.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, [own, young, "images".to_owned()].map(std::ffi::OsString::from));
    }

    #[test]
    fn server_authority_and_user_have_copies_of_their_own() {
        let config = |server: &str, authority: &[u8], user: &str| {
            let mut config = Config::new(server.parse().unwrap());
            config.root_cert = Some(vec![authority.to_vec()]);
            config.auth_info = AuthInfo { username: Some(user.to_owned()), ..AuthInfo::default() };
            id(&config)
        };
        let one = config("https://a:6443", b"ca", "ada");
        assert_eq!(one, config("https://a:6443", b"ca", "ada"));
        assert_eq!(one.len(), 2 * ID_LENGTH);
        for other in
            [("https://b:6443", "ca", "ada"), ("https://a:6443", "new", "ada"), ("https://a:6443", "ca", "bob")]
        {
            assert_ne!(one, config(other.0, other.1.as_bytes(), other.2), "{other:?}");
        }
    }
}
