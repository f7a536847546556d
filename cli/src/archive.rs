//! The tar archives in which files go to a run, and results come back. All of them stream.

pub mod dockerignore;
mod pack;
pub mod select;
mod unpack;

use std::io::{self, Read};

use hatrack_store::id::hexadecimal;
use ring::digest::{Context, SHA256};

pub use self::pack::{Modes, Packer, pack, pack_selection};
pub use self::unpack::{Target, Unpacked, unpack};

/// Computes the SHA-256 of what is read through it.
pub struct Digested<R> {
    reader: R,
    digest: Context,
}

impl<R: Read> Digested<R> {
    pub fn new(reader: R) -> Self {
        Self { reader, digest: Context::new(&SHA256) }
    }

    /// Reads the rest, and returns the digest in hexadecimal digits.
    pub fn finish(mut self) -> io::Result<String> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(hexadecimal(self.digest.finish().as_ref()))
    }
}

impl<R: Read> Read for Digested<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.read(buffer)?;
        self.digest.update(&buffer[..length]);
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};
    use std::path::{Path, PathBuf};

    use tempfile::TempDir;

    use super::select::Wishes;
    use super::*;

    fn folder(files: &[(&str, &str)]) -> TempDir {
        let folder = TempDir::new().unwrap();
        for (name, text) in files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        folder
    }

    fn packed(root: &Path) -> Vec<u8> {
        let mut archive = Vec::new();
        pack(root, &select::all(root).unwrap(), &mut archive).unwrap();
        archive
    }

    #[test]
    fn what_git_ignores_is_left_out_and_named() {
        let folder = folder(
            &[".gitignore", "a.py", "data/x", "data/y", "out/old", "s/b.log", "t/kept.log"]
                .map(|name| (name, "data/\n*.log\n")),
        );
        let git = std::process::Command::new("sh")
            .args(["-ec", "git init -q; git add -f t/kept.log"])
            .current_dir(&folder)
            .status();
        assert!(git.unwrap().success());
        let chosen = |include: &[PathBuf], output: Option<&str>| {
            let results = Vec::from_iter(output.map(PathBuf::from));
            let wishes = Wishes { include, results: &results, ..Wishes::default() };
            let found = select::of_project(folder.path(), &wishes, u64::MAX).unwrap();
            let paths: Vec<String> = found.paths.iter().map(|path| path.display().to_string()).collect();
            format!("{}; {}", paths.join(" "), found.left_out.join(" "))
        };
        assert_eq!(chosen(&[], None), ".gitignore a.py out out/old t t/kept.log; data/ s/");
        assert_eq!(
            chosen(&["data/x".into()], Some("out")),
            ".gitignore a.py data data/x out t t/kept.log; s/ data/y out/old"
        );
        assert_eq!(chosen(&[], Some("t")), chosen(&[], None), "what git tracks is no old result");

        let missing = Wishes { include: &["nowhere".into()], ..Wishes::default() };
        assert!(select::of_project(folder.path(), &missing, u64::MAX).is_err());
        assert!(
            select::of_project(folder.path(), &Wishes::default(), 1024).err().unwrap().to_string().contains("limit")
        );

        let fewer = Wishes { exclude: &["*.py".into(), "./t".into()], ..Wishes::default() };
        assert_eq!(
            select::of_project(folder.path(), &fewer, u64::MAX).unwrap().left_out,
            ["a.py", "data/", "s/", "t/"]
        );
    }

    #[test]
    fn a_link_out_of_the_project_is_named_and_can_be_followed() {
        let around = folder(&[("project/a.py", "a"), ("shared/lib/b.py", "b"), ("shared/c.py", "c")]);
        let root = around.path().canonicalize().unwrap().join("project");
        for (target, link) in [("../shared/lib", "lib"), ("../shared/c.py", "c.py"), ("a.py", "own"), ("/data", "data")]
        {
            symlink(target, root.join(link)).unwrap();
        }
        assert_eq!(select::of_project(&root, &Wishes::default(), u64::MAX).unwrap().dangling, ["c.py", "lib"]);

        for include in [["lib", "c.py"], ["lib/b.py", "c.py"]].map(|paths| paths.map(PathBuf::from)) {
            let selection =
                select::of_project(&root, &Wishes { include: &include, ..Wishes::default() }, u64::MAX).unwrap();
            assert_eq!((selection.files, selection.dangling.len()), (5, 0));

            let mut archive = Vec::new();
            let work = TempDir::new().unwrap();
            pack_selection(&root, &selection, &mut archive).unwrap();
            unpack(&archive[..], work.path(), Target::Pod).unwrap();
            assert_eq!(
                ["lib/b.py", "c.py", "own"].map(|name| fs::read_to_string(work.path().join(name)).unwrap()),
                ["b", "c", "a"]
            );
        }
    }

    #[test]
    fn equal_files_give_an_equal_archive_that_unpacks_whole() {
        let long = format!("{}/ü $x", "d".repeat(200));
        let [one, other] = [0, 1].map(|_| folder(&[("run", "#!"), (&long, "text")]));
        for folder in [&one, &other] {
            fs::set_permissions(folder.path().join("run"), fs::Permissions::from_mode(0o700)).unwrap();
            symlink(&long, folder.path().join("link")).unwrap();
        }
        let (archive, work) = (packed(one.path()), TempDir::new().unwrap());
        assert_eq!(archive, packed(other.path()));
        assert_eq!(unpack(&archive[..], work.path(), Target::Pod).unwrap().files, 2);
        assert_eq!(fs::read_to_string(work.path().join("link")).unwrap(), "text");
        assert_eq!(fs::metadata(work.path().join("run")).unwrap().permissions().mode() & 0o777, 0o777);
    }

    #[test]
    fn a_context_follows_its_rules_and_keeps_its_modes() {
        let folder = folder(&["a.log", "d/a", "d/e/keep", "d/f/x", "key", ".git/x"].map(|name| (name, "text")));
        fs::create_dir(folder.path().join("empty")).unwrap();
        for (name, mode) in [("key", 0o400), ("empty", 0o1750)] {
            fs::set_permissions(folder.path().join(name), fs::Permissions::from_mode(mode)).unwrap();
        }
        let rules = dockerignore::Rules::parse("*.log\nd\n!d/*/keep").unwrap();
        let paths = select::of_context(folder.path(), &rules, u64::MAX).unwrap().paths;
        let names: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
        assert_eq!(names.join(" "), ".git .git/x d d/e d/e/keep empty key");
        let (mut archive, work) = (Vec::new(), TempDir::new().unwrap());
        let mut packer = Packer::new(&mut archive, Modes::Kept);
        packer.add_all(folder.path(), &paths, Path::new("in")).unwrap();
        packer.finish().unwrap();
        unpack(&archive[..], work.path(), Target::Runner).unwrap();
        let mode = |name| fs::metadata(work.path().join(name)).unwrap().permissions().mode() & 0o7777;
        assert_eq!([mode("in/key"), mode("in/empty")], [0o400, 0o1750]);
        let error = select::of_context(folder.path(), &rules, 1024).err().unwrap();
        assert!(crate::errors::text(&error).contains(".dockerignore"));
    }

    #[test]
    fn a_cut_archive_is_an_error_and_replaces_no_file_by_a_part() {
        let new = "n".repeat(2000);
        let (archive, here) = (packed(folder(&[("a", &new)]).path()), folder(&[("a", "old")]));
        for length in (0..archive.len()).step_by(256) {
            assert!(unpack(&archive[..length], here.path(), Target::Computer).is_err(), "{length}");
            assert!(["old", &new].contains(&&*fs::read_to_string(here.path().join("a")).unwrap()));
            assert_eq!(fs::read_dir(here.path()).unwrap().count(), 1);
        }
    }

    #[test]
    fn results_stay_within_their_folder() {
        let (outside, here, there) = (folder(&[("a", "mine")]), folder(&[]), folder(&[("a", "theirs")]));
        symlink(outside.path(), there.path().join("out")).unwrap();
        symlink(outside.path().join("a"), here.path().join("a")).unwrap();
        let unpacked = unpack(&packed(there.path())[..], here.path(), Target::Computer).unwrap();
        assert_eq!((unpacked.links, here.path().join("out").exists()), (vec!["out".to_owned()], false));
        symlink(outside.path(), here.path().join("sub")).unwrap();
        assert!(unpack(&packed(folder(&[("sub/a", "theirs")]).path())[..], here.path(), Target::Computer).is_err());
        for name in ["../a".to_owned(), outside.path().join("a").display().to_string()] {
            let mut header = tar::Header::new_old();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_size(0);
            header.set_mode(0o644);
            header.set_cksum();
            let archive = [header.as_bytes(), &[0; 1024][..]].concat();
            let error = unpack(&archive[..], here.path(), Target::Computer).unwrap_err();
            assert!(format!("{error:#}").contains("out of the folder"), "{error:#}");
        }
        assert_eq!(fs::read_to_string(outside.path().join("a")).unwrap(), "mine");
    }
}
