//! The files and folders below one folder. Links are not followed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::moved::{Identities, Recorded, move_back};
use crate::phone::{Error, Phone, last_words, quoted, short};

/// A wearer can take the permissions from its own folders. `rm` always removes a link, so `chmod` never follows one.
const REMOVE: &str = r#"rm -rf "$it" 2>/dev/null || { chmod -R u+rwx "$it"; rm -rf "$it"; }"#;

const PRINT_IF_CLOSED: &str =
    r#"[ ! -d "$it" ] || { [ -r "$it" ] && [ -x "$it" ]; } || find "$it" -maxdepth 0 -print0 2>/dev/null"#;

/// The last entry of a list, after which the exit code of `find` follows.
const END: &str = "end ";

/// The paths below a folder, without that. All but printable ASCII is escaped, because a name can have any bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paths {
    all: BTreeSet<String>,
    /// The folders whose content is unknown. It could look new later, as after `adb root`.
    closed: BTreeSet<String>,
    identities: Identities,
}

impl Paths {
    fn depth(&self) -> usize {
        self.all.iter().map(|path| path.split('/').count()).max().unwrap_or(0)
    }

    fn may_have(&self, path: &str) -> bool {
        self.all.contains(path) || path.match_indices('/').any(|(end, _)| self.closed.contains(&path[..end]))
    }
}

pub async fn all(phone: &Phone, folder: &str) -> Result<Paths, Error> {
    let listing = list(phone, folder, "").await?;

    Ok(Paths {
        all: listing.paths.iter().map(|path| key(folder, path)).collect(),
        closed: closed(phone, &listing).await?.iter().map(|path| key(folder, path)).collect(),
        identities: Identities::of(phone, folder, "").await?,
    })
}

/// The folders of a listing that the shell cannot look into.
async fn closed(phone: &Phone, listing: &Listing) -> Result<Vec<Vec<u8>>, Error> {
    let doubtful = if listing.has_errors { listing.paths.as_slice() } else { &[] };
    let printed = phone.for_each(doubtful, PRINT_IF_CLOSED).await?;

    Ok(printed.split(|byte| *byte == 0).filter(|path| !path.is_empty()).map(<[u8]>::to_vec).collect())
}

/// Opens the folders that the wearer has closed, with all that it may have left in them.
async fn open_again(phone: &Phone, folder: &str, before: &Paths) -> Result<(), Error> {
    for _ in 0..before.depth() {
        let listing = list(phone, folder, &format!("-maxdepth {}", before.depth() + 1)).await?;
        let mut folders = closed(phone, &listing).await?;
        folders.retain(|path| before.all.contains(&key(folder, path)) && !before.closed.contains(&key(folder, path)));
        if folders.is_empty() {
            break;
        }

        phone.for_each(&folders, r#"chmod u+rwx "$it""#).await?;
    }
    Ok(())
}

/// `before` is by the folder. Nothing is removed until all that was moved is back.
pub async fn restore(phone: &Phone, before: &BTreeMap<String, Paths>) -> Vec<Result<(), Error>> {
    let mut results = Vec::new();
    let mut recorded = Vec::new();
    for (folder, paths) in before {
        results.push(open_again(phone, folder, paths).await);
        recorded.push(Recorded { folder, identities: &paths.identities, depth: paths.depth() });
    }

    results.push(move_back(phone, &recorded).await);
    if results.iter().all(Result::is_ok) {
        for (folder, paths) in before {
            results.push(remove_new(phone, folder, paths).await);
        }
    }
    results
}

/// It goes down one level at a time, so that a large new folder need not be listed.
async fn remove_new(phone: &Phone, folder: &str, before: &Paths) -> Result<(), Error> {
    let new = async |depth: usize| {
        let mut paths = list(phone, folder, &format!("-maxdepth {depth}")).await?.paths;
        paths.retain(|path| !before.may_have(&key(folder, path)));

        Ok::<_, Error>(paths)
    };

    for depth in 1..=before.depth() + 1 {
        let paths = new(depth).await?;
        if paths.is_empty() {
            continue;
        }

        let said = phone.for_each(&paths, REMOVE).await?;
        if let Some(left) = new(depth).await?.first() {
            return Err(Error(format!(
                "{} cannot be removed{}",
                short(&String::from_utf8_lossy(left)),
                last_words(&said)
            )));
        }
    }
    Ok(())
}

#[derive(Debug, PartialEq, Eq)]
struct Listing {
    paths: Vec<Vec<u8>>,
    /// Whether `find` has ended with 1, as at a folder that the shell may not read.
    has_errors: bool,
}

async fn list(phone: &Phone, folder: &str, option: &str) -> Result<Listing, Error> {
    let start = quoted(format!("{}/", folder.trim_end_matches('/')).as_bytes());
    let rest = format!(" {option} -print0 2>/dev/null; echo \"{END}$?\"");
    let line = [b"ls ", &*start, b" >/dev/null || exit; find ", &start, rest.as_bytes()].concat();

    below(folder, &phone.bytes(&line).await?).ok_or_else(|| Error(format!("`find` cannot list {folder}")))
}

/// The entries of a whole list, without the folder itself.
fn below(folder: &str, list: &[u8]) -> Option<Listing> {
    let mut entries = list.split(|byte| *byte == 0);
    let code = entries.next_back()?.strip_prefix(END.as_bytes())?.trim_ascii();
    let first = entries.next()?;

    let is_whole = matches!(code, b"0" | b"1") && key(folder, first).is_empty();
    let is_inside = entries.clone().all(|path| path.starts_with(folder.as_bytes()) && !key(folder, path).is_empty());
    (is_whole && is_inside).then(|| Listing { paths: entries.map(<[u8]>::to_vec).collect(), has_errors: code != b"0" })
}

/// Some versions of `find` repeat the slash at the end of the folder.
fn key(folder: &str, path: &[u8]) -> String {
    let rest = path.strip_prefix(folder.as_bytes()).unwrap_or(path);

    rest.escape_ascii().to_string().trim_start_matches('/').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_list_of_the_folder_is_believed() {
        let of = |list: &str| below("/tmp", list.as_bytes()).map(|listing| listing.paths);

        assert_eq!(of("/tmp/\0/tmp/a\nb\0end 1\n"), Some(vec![b"/tmp/a\nb".to_vec()]));
        assert_eq!(of("/tmp\0end 0\n"), Some(vec![]));
        for list in
            ["end 1\n", "/tmp/\0/tmp/a\0end 137\n", "/tmp/\0/tmp/a", "/tmp/\0/sdcard\0end 0", "/tmp/\0/tmp/\0end 0"]
        {
            assert_eq!(of(list), None, "{list:?}");
        }
    }

    #[test]
    fn names_that_are_no_text_stay_apart() {
        assert_eq!([b"/tmp//a/\xff", b"/tmp//a/\xfe"].map(|path| key("/tmp", path)), [r"a/\xff", r"a/\xfe"]);
    }
}
