//! A path below the working folder of a run. Both sides get it from somebody whom they do not trust.

use std::ffi::OsStr;
use std::fmt;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};
use serde::{Deserialize, Serialize};

/// Linux takes no longer path.
const MAX_BYTES: usize = 4000;

/// A name need not be UTF-8, so it is percent-encoded in JSON.
const ENCODED: &AsciiSet = &CONTROLS.add(b'%');

/// It is relative, and has no `..`. The empty one is the working folder itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct WorkPath(PathBuf);

#[derive(Debug, thiserror::Error)]
#[error("must be a path below the working folder, such as `results`")]
pub struct InvalidPath;

impl WorkPath {
    pub fn new(path: impl AsRef<Path>) -> Result<Self, InvalidPath> {
        let bytes = path.as_ref().as_os_str().as_bytes();
        let parts = || bytes.split(|byte| *byte == b'/').filter(|part| !matches!(*part, b"" | b"."));

        if bytes.len() > MAX_BYTES || bytes.starts_with(b"/") || bytes.contains(&0) || parts().any(|part| part == b"..")
        {
            return Err(InvalidPath);
        }
        Ok(Self(parts().map(OsStr::from_bytes).collect()))
    }

    pub fn as_path(&self) -> &Path {
        &self.0
    }

    pub fn is_root(&self) -> bool {
        self.0.as_os_str().is_empty()
    }

    /// Whether it is this path, or lies below it.
    pub fn is_in(&self, folder: &Self) -> bool {
        self.0.starts_with(&folder.0)
    }

    /// The deepest path that all of these are in.
    pub fn around(paths: &[Self]) -> Option<Self> {
        let mut folders = paths.first()?.0.ancestors().map(|folder| Self(folder.to_owned()));

        folders.find(|folder| paths.iter().all(|path| path.is_in(folder)))
    }
}

impl TryFrom<String> for WorkPath {
    type Error = InvalidPath;

    fn try_from(text: String) -> Result<Self, InvalidPath> {
        Self::new(decoded(&text))
    }
}

impl From<WorkPath> for String {
    fn from(path: WorkPath) -> Self {
        encoded(&path.0)
    }
}

impl fmt::Display for WorkPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_root() { f.write_str(".") } else { self.0.display().fmt(f) }
    }
}

pub(crate) fn encoded(path: &Path) -> String {
    percent_encode(path.as_os_str().as_bytes(), ENCODED).to_string()
}

pub(crate) fn decoded(text: &str) -> PathBuf {
    OsStr::from_bytes(&percent_decode_str(text).collect::<Vec<u8>>()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_cannot_leave_the_working_folder() {
        for text in ["/etc", "..", "a/../b", "a%2F..%2F..", "%2e%2e", "a%00b", &"a".repeat(5000)] {
            assert!(WorkPath::try_from(text.to_owned()).is_err(), "{text}");
        }

        let odd = WorkPath::new(OsStr::from_bytes(b"./100%/\xff\n//x/")).unwrap();
        assert_eq!(String::from(odd.clone()), "100%25/%FF%0A/x");
        assert_eq!(WorkPath::try_from(String::from(odd.clone())).unwrap(), odd);
    }

    #[test]
    fn several_paths_have_a_folder_around_them() {
        let around = |paths: &[&str]| {
            let paths: Vec<_> = paths.iter().map(|path| WorkPath::new(path).unwrap()).collect();
            WorkPath::around(&paths).unwrap().to_string()
        };

        assert_eq!([around(&["a/b"]), around(&["a/b", "a/bc"]), around(&["a", "b"])], ["a/b", "a", "."]);
    }
}
