//! A cluster in a folder. Each object is a file: `DIR/<plural>/[<namespace>/]<name>.yaml`.
//!
//! Files are replaced by an atomic rename, and writers hold a lock on `DIR/.lock`. Objects are checked with the schema of the CRDs.

mod error;
mod hat_lock;
mod reading;
pub mod schedule;
mod writing;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use hatrack_api::{Agent, ClusterNode, Hat, HatBinding, HatPolicy, HatSwap, Pheromone, Umwelt};
use hatrack_society::signals::Decay;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use uuid::Uuid;

pub use self::error::Error;
use self::error::{Invalid, failed};
use self::reading::read;
use super::kind::Kind;
use super::request::HatRequest;
use super::snapshot::Snapshot;
use crate::clock;
use crate::registration::{Registered, Registration, RegistrationError};

pub const NAMESPACE: &str = "default";

#[derive(Debug, Clone)]
pub struct Folder {
    path: PathBuf,
}

impl Folder {
    /// The folder need not exist yet.
    pub fn at(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into() }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The file of an object. `namespace` is ignored for cluster-scoped kinds.
    pub fn file_of<K: Kind>(&self, namespace: Option<&str>, name: &str) -> PathBuf {
        let folder = self.folder_of::<K>();
        let folder = if K::IS_NAMESPACED { folder.join(namespace.unwrap_or(NAMESPACE)) } else { folder };
        folder.join(format!("{name}.yaml"))
    }

    fn folder_of<K: Kind>(&self) -> PathBuf {
        self.path.join(&*K::plural(&()))
    }

    /// The folders to watch for manifests of a kind.
    pub fn folders<K: Kind>(&self) -> Vec<PathBuf> {
        let folder = self.folder_of::<K>();
        let namespaces = if K::IS_NAMESPACED { subfolders(&folder) } else { Vec::new() };
        [vec![self.path.clone(), folder], namespaces].concat()
    }

    /// The folders to watch for manifests of any kind.
    pub fn all_folders(&self) -> Vec<PathBuf> {
        [
            self.folders::<ClusterNode>(),
            self.folders::<Hat>(),
            self.folders::<HatBinding>(),
            self.folders::<HatPolicy>(),
            self.folders::<HatSwap>(),
            self.folders::<Agent>(),
            self.folders::<Umwelt>(),
        ]
        .concat()
    }

    #[cfg(target_os = "linux")]
    pub fn failed_to(&self, action: &'static str, source: io::Error) -> Error {
        failed(action, &self.path)(source)
    }

    /// All objects of a kind, sorted by namespace and name.
    pub fn list<K: Kind>(&self) -> Result<Vec<K>, Error> {
        self.exists()?;
        let folder = self.folder_of::<K>();
        let folders = if K::IS_NAMESPACED { subfolders(&folder) } else { vec![folder] };
        let mut objects = Vec::new();
        for folder in folders {
            for path in manifests(&folder)? {
                objects.extend(read::<K>(&path)?);
            }
        }
        Ok(objects)
    }

    /// The objects of a cluster-scoped kind by name, also those that cannot be read.
    pub fn list_each<K: Kind>(&self) -> Result<BTreeMap<String, Result<K, Error>>, Error> {
        self.exists()?;
        let each = |path: &PathBuf| Some((path.file_stem()?.to_string_lossy().into_owned(), read(path).transpose()?));
        Ok(manifests(&self.folder_of::<K>())?.iter().filter_map(each).collect())
    }

    pub fn get<K: Kind>(&self, namespace: Option<&str>, name: &str) -> Result<Option<K>, Error> {
        self.exists()?;
        read(&self.file_of::<K>(namespace, name))
    }

    /// All objects that the scheduler needs.
    pub fn snapshot(&self) -> Result<Snapshot, Error> {
        Ok(Snapshot {
            hats: self.list()?,
            bindings: self.list()?,
            swaps: self.list()?,
            policies: self.list()?,
            nodes: self.list()?,
            agents: self.list()?,
            umwelts: self.list()?,
            is_folder: true,
            lacks_umwelts: false,
        })
    }

    /// Manifests of a kind that are ignored: outside the folder of the kind, without a namespace, or with another extension.
    pub fn ignored<K: Kind>(&self) -> Result<Vec<PathBuf>, Error> {
        let own = self.folder_of::<K>();
        let mut ignored = files(&self.path)?;
        ignored.extend(files(&own)?.into_iter().filter(|path| K::IS_NAMESPACED || !is_manifest(path)));
        let extensions = ["yaml", "yml", "json"].map(OsStr::new);
        ignored.retain(|path| {
            !is_hidden(path)
                && path.extension().is_some_and(|extension| extensions.contains(&extension))
                && mentions::<K>(path)
        });
        Ok(ignored)
    }

    fn exists(&self) -> Result<(), Error> {
        if self.path.is_dir() { Ok(()) } else { Err(Error::NotFound(self.path.display().to_string())) }
    }

    /// Writes a node. `plan` computes it from the existing node.
    pub fn register(
        &self,
        name: &str,
        plan: impl FnOnce(Option<&ClusterNode>) -> Result<Registration, RegistrationError>,
    ) -> anyhow::Result<Registered> {
        let writer = self.lock()?;
        let existing = read::<ClusterNode>(&self.file_of::<ClusterNode>(None, name))?;
        let registration = plan(existing.as_ref())?;
        let node = registered(existing.as_ref(), &registration);
        let node = writer.put(existing.as_ref(), node)?;
        Ok(Registered { node, created: existing.is_none(), inventory: registration.inventory })
    }

    /// Creates a cluster-scoped object, unless one of this name exists. Returns whether it was created.
    pub fn add<K: Kind>(&self, object: K) -> Result<bool, Error> {
        let writer = self.lock()?;
        let is_new = self.get::<K>(None, &object.name_any())?.is_none();
        if is_new {
            writer.put(None, object)?;
        }
        Ok(is_new)
    }

    pub fn request(&self, request: &HatRequest) -> Result<HatBinding, Error> {
        let writer = self.lock()?;
        let mut binding = request.binding();
        binding.metadata.namespace = Some(request.namespace.clone());
        if binding.metadata.name.is_none() {
            let prefix = binding.metadata.generate_name.take().unwrap_or_default();
            binding.metadata.name = Some(format!("{prefix}{}", &Uuid::new_v4().simple().to_string()[..5]));
        }
        let existing = self.get::<HatBinding>(Some(&request.namespace), &binding.name_any())?;
        if existing.is_some() {
            let source = Invalid("there is already a binding with this name".to_owned());
            return Err(Error::Refused { noun: HatBinding::NOUN, name: binding.name_any(), source });
        }
        writer.put(None, binding)
    }

    /// Creates a signal with a name that begins with its current one, and deletes those that have faded.
    pub fn emit(&self, namespace: &str, mut signal: Pheromone) -> Result<Pheromone, Error> {
        let writer = self.lock()?;
        for faded in self.list()?.iter().filter(|old| Decay::of(old).has_faded(clock::now())) {
            writer.remove(faded)?;
        }
        signal.metadata.name = Some(format!("{}{:.12}", signal.name_any(), Uuid::new_v4().simple().to_string()));
        signal.metadata.namespace = Some(namespace.to_owned());
        writer.put(None, signal)
    }

    /// Deletes a binding, but not a newer one of the same name.
    pub fn release(&self, binding: &HatBinding) -> Result<(), Error> {
        let writer = self.lock()?;
        let current = self.get::<HatBinding>(binding.namespace().as_deref(), &binding.name_any())?;
        match current.filter(|current| current.uid() == binding.uid()) {
            Some(current) => writer.delete(&current),
            None => Ok(()),
        }
    }
}

/// The new node, based on the existing one.
fn registered(existing: Option<&ClusterNode>, registration: &Registration) -> ClusterNode {
    let now = Time(clock::now());
    let mut node = ClusterNode::new(&registration.name, registration.spec.clone());
    let mut generation = 1;
    if let Some(existing) = existing {
        node.metadata = existing.metadata.clone();
        generation = writing::generation(existing, &node);
    }
    node.metadata.labels.get_or_insert_default().extend(registration.labels.clone());
    let before = existing.and_then(|node| node.status.as_ref());
    node.status = Some(registration.status(before, Some(generation), &now));
    node
}

/// The manifests in a folder, sorted by name. Empty if the folder does not exist.
fn manifests(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut paths = entries(folder)?;
    paths.retain(|path| is_manifest(path));
    Ok(paths)
}

fn files(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut paths = entries(folder)?;
    paths.retain(|path| path.is_file());
    Ok(paths)
}

/// Whether a file has a line such as `kind: Hat`.
fn mentions<K: Kind>(path: &Path) -> bool {
    let kind = K::kind(&());
    let is_kind = |line: &str| {
        let mut words = line.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        words.next() == Some("kind") && words.next() == Some(&*kind)
    };
    hatrack_service::text::read(path).is_ok_and(|text| text.lines().any(is_kind))
}

/// The entries of a folder, sorted by name. Empty if the folder does not exist.
fn entries(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(failed("read", folder)(error)),
    };
    let mut paths = Vec::new();
    for entry in entries {
        paths.push(entry.map_err(failed("read", folder))?.path());
    }
    paths.sort();
    Ok(paths)
}

/// The subfolders of a folder, sorted by name. Errors are ignored here, because reading the manifests reports them.
fn subfolders(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut folders: Vec<_> = entries.filter(|path| !is_hidden(path) && path.is_dir()).collect();
    folders.sort();
    folders
}

/// Hidden files are temporary files of hatrack and of editors.
fn is_manifest(path: &Path) -> bool {
    !is_hidden(path) && path.extension() == Some(OsStr::new("yaml"))
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().and_then(OsStr::to_str).is_none_or(|name| name.starts_with('.'))
}
