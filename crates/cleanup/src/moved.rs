//! Files that a wearer has renamed or moved. They would look new, so they go back to their places first.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::phone::{Error, Phone, quoted, short};

/// Inode, size and time of the last change by the path. A move keeps all three, and a new file that gets the same inode does not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identities(BTreeMap<String, String>);

impl Identities {
    /// `option` is one of `find`.
    pub async fn of(phone: &Phone, folder: &str, option: &str) -> Result<Self, Error> {
        let start = quoted(format!("{}/", folder.trim_end_matches('/')).as_bytes());
        let rest = format!(" {option} ! -type d -exec stat -c '%i,%s,%Y %n' {{}} + 2>/dev/null; true");
        let list = phone.bytes(&[b"find ", &*start, rest.as_bytes()].concat()).await?;

        Ok(Self::parse(folder, &list))
    }

    /// A name that is no line of text is left out.
    fn parse(folder: &str, list: &[u8]) -> Self {
        let lines = list.split(|byte| *byte == b'\n').filter_map(|line| str::from_utf8(line).ok()?.split_once(' '));
        let inside = lines.filter(|(_, path)| path.starts_with(folder));

        Self(inside.map(|(identity, path)| (path.to_owned(), identity.to_owned())).collect())
    }

    /// The files that are not at their places in `now`.
    fn missing<'a>(&'a self, now: &Self) -> impl Iterator<Item = (&'a String, &'a String)> {
        self.0.iter().filter(|(path, identity)| now.0.get(*path) != Some(identity))
    }

    /// From where to where. Fails if a move would replace another file that was there before.
    fn moves<'a>(&'a self, now: &'a Self) -> Result<Vec<[&'a String; 2]>, Error> {
        let own: BTreeSet<&String> = self.0.values().collect();
        let elsewhere = now.0.iter().filter(|(path, _)| !self.0.contains_key(*path));
        let mut elsewhere: BTreeMap<&String, &String> = elsewhere.map(|(path, identity)| (identity, path)).collect();

        let mut moves = Vec::new();
        for (place, identity) in self.missing(now) {
            let Some(path) = elsewhere.remove(identity) else { continue };
            if now.0.get(place).is_some_and(|other| own.contains(other)) {
                return Err(Error(format!("{} cannot be moved back to {}", short(path), short(place))));
            }
            moves.push([path, place]);
        }
        Ok(moves)
    }

    /// All files are listed only if one is missing. `depth` is that of the deepest.
    pub async fn move_back(&self, phone: &Phone, folder: &str, depth: usize) -> Result<(), Error> {
        if self.0.is_empty()
            || self.missing(&Self::of(phone, folder, &format!("-maxdepth {depth}")).await?).next().is_none()
        {
            return Ok(());
        }

        let now = Self::of(phone, folder, "").await?;
        for paths in self.moves(&now)? {
            let [from, to] = paths.map(|path| quoted(path.as_bytes()));
            let line =
                [b"to=", &*to, br#"; [ ! -d "$to" ] && mkdir -p "${to%/*}" && mv -f "#, &from, br#" "$to""#].concat();
            phone.bytes(&line).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_goes_back_unless_another_of_before_has_its_place() {
        let before = Identities::parse("/tmp", b"1,1,1 /tmp/a\n2,2,2 /tmp/b\n");
        let moves =
            |now: &str| before.moves(&Identities::parse("/tmp", now.as_bytes())).map(|moves| format!("{moves:?}"));

        assert_eq!(moves("1,1,1 /tmp/a.old\n3,3,3 /tmp/a\n2,2,2 /tmp/b\n").unwrap(), r#"[["/tmp/a.old", "/tmp/a"]]"#);
        assert_eq!(moves("1,1,1 /tmp/a\n1,1,1 /tmp/link\n2,9,9 /tmp/new\n").unwrap(), "[]");
        assert!(moves("1,1,1 /tmp/c\n2,2,2 /tmp/a\n").is_err());
    }
}
