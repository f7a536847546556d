//! Container images, made without a registry or a builder.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use tar::{Builder, EntryType, Header, HeaderMode};

use super::downloads::Downloads;
use super::output::output;
use crate::error::{Error, Result};

/// An image of one layer, which has only the entries that were added. All belong to root. [`Cluster::import`](crate::Cluster::import)
/// puts it on a node.
#[derive(Debug, Clone)]
pub struct Image {
    name: String,
    config: Value,
    entries: BTreeMap<PathBuf, Entry>,
    filter: Option<PathBuf>,
}

#[derive(Debug, Clone)]
enum Entry {
    Copy(PathBuf),
    Link(PathBuf),
}

impl Image {
    /// An empty image. `config` is that of the OCI specification, such as `{"Entrypoint": ["/bin/sh"], "User": "1000"}`.
    pub fn new(name: &str, config: Value) -> Self {
        Self { name: name.to_owned(), config, entries: BTreeMap::new(), filter: None }
    }

    /// An image with BusyBox in `/bin`, whose default command waits for SIGTERM or SIGINT.
    pub fn busybox(name: &str, downloads: &Downloads) -> Result<Self> {
        let wait = ["sh", "-c", "trap exit INT TERM; while :; do sleep 3600 & wait; done"];
        let image =
            Self::new(name, json!({"Cmd": wait, "Env": ["PATH=/bin"]})).copy("/bin/busybox", downloads.busybox());
        Ok(downloads
            .applets()?
            .iter()
            .fold(image, |image, applet| image.link(Path::new("/bin").join(applet), "busybox")))
    }

    /// Adds a file of the host, or a folder with its contents.
    #[must_use]
    pub fn copy(self, path: impl AsRef<Path>, source: impl Into<PathBuf>) -> Self {
        self.add(path.as_ref(), Entry::Copy(source.into()))
    }

    #[must_use]
    pub fn link(self, path: impl AsRef<Path>, target: impl Into<PathBuf>) -> Self {
        self.add(path.as_ref(), Entry::Link(target.into()))
    }

    /// Adds a dynamically linked program of the host, and its shared libraries at the paths that they have on the host.
    pub fn program(self, path: impl AsRef<Path>, source: &Path) -> Result<Self> {
        let (listed, _) = output(Command::new("ldd").arg(source).env_remove("LD_LIBRARY_PATH"))?;
        let libraries = listed.split_whitespace().filter(|word| word.starts_with('/'));
        Ok(libraries.fold(self.copy(path, source), |image, library| image.copy(library, library)))
    }

    /// Passes the archive through a script that prints another one, compressed with gzip.
    #[must_use]
    pub fn filter(self, script: impl Into<PathBuf>) -> Self {
        Self { filter: Some(script.into()), ..self }
    }

    fn add(mut self, path: &Path, entry: Entry) -> Self {
        self.entries.insert(Path::new(".").join(path.strip_prefix("/").unwrap_or(path)), entry);
        self
    }

    /// Writes the format of `docker save`, as dockerTools does.
    pub(super) fn save(&self, path: &Path) -> Result<()> {
        let layer = self.layer()?;
        let id = digest(&SHA256, &layer).as_ref().iter().fold("sha256:".to_owned(), |mut id, byte| {
            _ = write!(id, "{byte:02x}");
            id
        });
        let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        let rootfs = json!({"type": "layers", "diff_ids": [id]});
        let config = json!({"architecture": architecture, "os": "linux", "config": self.config, "rootfs": rootfs});
        let manifest = json!([{"Config": "config.json", "RepoTags": [self.name], "Layers": ["layer.tar"]}]);
        let written = || {
            let mut archive = Builder::new(File::create(path)?);
            append(&mut archive, "config.json", config.to_string().as_bytes())?;
            append(&mut archive, "layer.tar", &layer)?;
            append(&mut archive, "manifest.json", manifest.to_string().as_bytes())?;
            archive.finish()
        };
        written().map_err(Error::file("write", path))?;

        if let Some(script) = &self.filter {
            let line = r#""$0" <"$1" >"$1.gz" && gunzip --force "$1.gz""#;
            output(Command::new("sh").args(["-c", line]).arg(script).arg(path))?;
        }
        Ok(())
    }

    /// The entries as a tar archive. containerd creates the folders that an entry needs.
    pub fn layer(&self) -> Result<Vec<u8>> {
        let mut layer = Builder::new(Vec::new());
        layer.mode(HeaderMode::Deterministic);
        layer.sparse(false);
        for (path, entry) in &self.entries {
            match entry {
                Entry::Copy(source) => {
                    // Links inside a folder stay links.
                    layer.follow_symlinks(!source.is_dir());
                    let added = if source.is_dir() {
                        layer.append_dir_all(path, source)
                    } else {
                        layer.append_path_with_name(source, path)
                    };
                    added.map_err(Error::file("read", source))?;
                }
                Entry::Link(target) => {
                    layer
                        .append_link(&mut header(EntryType::Symlink, 0), path, target)
                        .map_err(Error::file("link", path))?;
                }
            }
        }
        layer.into_inner().map_err(Error::file("pack", Path::new(&self.name)))
    }
}

fn append(archive: &mut Builder<impl Write>, name: &str, content: &[u8]) -> io::Result<()> {
    archive.append_data(&mut header(EntryType::Regular, content.len() as u64), name, content)
}

fn header(kind: EntryType, size: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_size(size);
    header.set_mode(0o755);
    header
}
