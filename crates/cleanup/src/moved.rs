//! Files that a wearer has renamed or moved. They would look new, so they go back to their places first.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use serde::{Deserialize, Serialize};

use crate::phone::{Error, Phone, quoted};

/// The bits of a mode that have the type of a file, and their value for a folder.
const TYPE: u32 = 0o170_000;
const FOLDER: u32 = 0o040_000;

/// The wearer may have taken the permissions from the folder of `$1`.
const SET_ASIDE: &str = r#"mv "$1" "$2" 2>/dev/null || { chmod u+rwx "${1%/*}" && mv "$1" "$2"; }"#;

/// Through a link, a file would get into a folder that is new.
const MAKE_FOLDER: &str = r#"[ -d "$1" ] && [ ! -L "$1" ] || { rm -f "$1" && mkdir "$1"; }"#;

const PUT_BACK: &str = r#"rm -rf "$2" && mv "$1" "$2""#;

/// What a move keeps. A new file that gets the inode of a deleted one has another size or time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Identity {
    File { inode: u64, size: u64, changed: i64 },
    Folder { inode: u64 },
}

/// By the whole path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identities(BTreeMap<String, Identity>);

impl Identities {
    /// `option` is one of `find`. The `-exec +` of some versions makes lines that are too long.
    pub async fn of(phone: &Phone, folder: &str, option: &str) -> Result<Self, Error> {
        let start = quoted(format!("{}/", folder.trim_end_matches('/')).as_bytes());
        let rest =
            format!(" {option} -print0 2>/dev/null | xargs -0 -n 200 stat -c '%f %i %s %Y %n' 2>/dev/null; true");
        let list = phone.bytes(&[b"find ", &*start, rest.as_bytes()].concat()).await?;

        Ok(Self::parse(folder, &list))
    }

    /// A name that is no line of text is left out.
    fn parse(folder: &str, list: &[u8]) -> Self {
        let entry = |line| {
            let [mode, inode, size, changed, path] = str::from_utf8(line).ok()?.splitn(5, ' ').collect::<Vec<_>>()[..]
            else {
                return None;
            };
            let inode = inode.parse().ok()?;
            let identity = match u32::from_str_radix(mode, 16).ok()? & TYPE {
                FOLDER => Identity::Folder { inode },
                _ => Identity::File { inode, size: size.parse().ok()?, changed: changed.parse().ok()? },
            };

            // Some versions of `find` repeat the slash at the end of the folder.
            let below = path.strip_prefix(folder.trim_end_matches('/'))?.trim_start_matches('/');
            (!below.is_empty()).then(|| (format!("{}/{below}", folder.trim_end_matches('/')), identity))
        };

        Self(list.split(|byte| *byte == b'\n').filter_map(entry).collect())
    }

    /// The entries that `other` does not have at the same place.
    fn beyond<'a>(&'a self, other: &Self) -> impl Iterator<Item = (&'a String, &'a Identity)> {
        self.0.iter().filter(|(path, identity)| other.0.get(*path) != Some(identity))
    }
}

/// One of the folders that are cleaned, as it was recorded.
pub struct Recorded<'a> {
    pub folder: &'a str,
    pub identities: &'a Identities,
    /// That of its deepest file.
    pub depth: usize,
}

/// What puts the files back. They are all set aside first, because one may have the place of another.
#[derive(Debug, Default)]
struct Plan<'a> {
    /// Where a file is, where it is set aside, and where it belongs.
    moves: Vec<(&'a str, String, &'a str)>,
    /// Those that the files need, and those that were moved themselves. Each comes after its parent.
    folders: BTreeSet<&'a str>,
}

impl<'a> Plan<'a> {
    /// The names of the files that are set aside begin with `aside`.
    fn new(recorded: &[Recorded<'a>], now: &'a Identities, aside: &str) -> Self {
        let before = Identities(recorded.iter().flat_map(|it| it.identities.0.clone()).collect());
        let mut elsewhere: BTreeMap<&Identity, Vec<&String>> = BTreeMap::new();
        for (path, identity) in now.beyond(&before) {
            elsewhere.entry(identity).or_default().push(path);
        }

        let mut plan = Self::default();
        for Recorded { folder, identities, .. } in recorded {
            let folder = folder.trim_end_matches('/');

            for (place, identity) in identities.beyond(now) {
                let Some(path) = elsewhere.get_mut(identity).and_then(Vec::pop) else { continue };
                let parents = place.match_indices('/').filter(|(end, _)| *end > folder.len());
                plan.folders.extend(parents.map(|(end, _)| &place[..end]));

                match identity {
                    Identity::Folder { .. } => _ = plan.folders.insert(place),
                    Identity::File { .. } => {
                        plan.moves.push((path, format!("{folder}/{aside}-{}", plan.moves.len()), place));
                    }
                }
            }
        }
        plan
    }

    /// If it fails midway, the next attempt finds the files where they were set aside.
    async fn carry_out(&self, phone: &Phone) -> Result<(), Error> {
        let run = async |command: &str, paths: &[&str]| {
            let words: Vec<Vec<u8>> = paths.iter().map(|path| quoted(path.as_bytes())).collect();
            phone.bytes(&[b"set -- ", &*words.join(&b' '), b"; ", command.as_bytes()].concat()).await
        };

        for (path, aside, _) in &self.moves {
            run(SET_ASIDE, &[path, aside]).await?;
        }
        for folder in &self.folders {
            run(MAKE_FOLDER, &[folder]).await?;
        }
        for (_, aside, place) in &self.moves {
            run(PUT_BACK, &[aside, place]).await?;
        }
        Ok(())
    }
}

/// A file may also have gone from one of the folders to another. All files are listed only if one is missing.
pub async fn move_back(phone: &Phone, recorded: &[Recorded<'_>]) -> Result<(), Error> {
    let mut is_one_missing = false;
    for Recorded { folder, identities, depth } in recorded.iter().filter(|it| !it.identities.0.is_empty()) {
        let now = Identities::of(phone, folder, &format!("-maxdepth {depth}")).await?;
        is_one_missing |= identities.beyond(&now).next().is_some();
    }
    if !is_one_missing {
        return Ok(());
    }

    let mut now = Identities::default();
    for Recorded { folder, .. } in recorded {
        now.0.extend(Identities::of(phone, folder, "").await?.0);
    }

    let aside = format!(".hatrack-{:x}", RandomState::new().hash_one(()));
    Plan::new(recorded, &now, &aside).carry_out(phone).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_is_unchanged_and_gone_from_its_place_goes_back() {
        let before = Identities::parse(
            "/tmp",
            b"41ed 9 0 0 /tmp/\n81a4 1 1 1 /tmp//a\n41ed 2 0 0 /tmp/d\n81a4 3 3 3 /tmp/d/b c\n",
        );
        let plan = |now: &str| {
            let now = Identities::parse("/tmp/", now.as_bytes());
            let plan = Plan::new(&[Recorded { folder: "/tmp/", identities: &before, depth: 2 }], &now, "x");

            format!("{:?} {:?}", plan.moves, plan.folders)
        };

        assert_eq!(plan("81a4 1 1 1 /tmp/a\n81a4 1 1 1 /tmp/link\n81a4 3 9 9 /tmp/new\n"), "[] {}");
        assert_eq!(plan("81a4 3 3 3 /tmp/a\n"), r#"[("/tmp/a", "/tmp/x-0", "/tmp/d/b c")] {"/tmp/d"}"#);
    }
}
