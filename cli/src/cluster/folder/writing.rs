//! Writes manifests, and maintains UID, generation and resource version as an API server does.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use kube::core::object::HasSpec;
use uuid::Uuid;

use super::Folder;
use super::error::{Error, failed};
use super::reading::admit;
use crate::clock;
use crate::cluster::kind::Kind;

/// Exclusive write access to a folder, until it is dropped.
pub struct Writer<'a> {
    folder: &'a Folder,
    _lock: File,
}

impl Folder {
    /// Waits for exclusive write access. Creates the folder if it does not exist.
    pub fn lock(&self) -> Result<Writer<'_>, Error> {
        fs::create_dir_all(&self.path).map_err(failed("create", &self.path))?;
        let lock = locked_file(&self.path.join(".lock"))?;
        Ok(Writer { folder: self, _lock: lock })
    }
}

/// Opens a file and waits for an exclusive lock.
fn locked_file(path: &Path) -> Result<File, Error> {
    let open = File::options().create(true).truncate(false).write(true).open(path);
    let file = open.map_err(failed("open", path))?;
    file.lock().map_err(failed("lock", path))?;
    Ok(file)
}

impl Writer<'_> {
    /// Writes an object over `old`, unless they are equal, and returns it as stored.
    pub fn put<K: Kind>(&self, old: Option<&K>, mut new: K) -> Result<K, Error> {
        let generation = old.map_or(1, |old| generation(old, &new));
        let metadata = new.meta_mut();
        metadata.creation_timestamp.get_or_insert_with(|| Time(clock::now()));
        metadata.uid.get_or_insert_with(|| Uuid::new_v4().to_string());
        metadata.generation = Some(generation);
        admit(&new, old)?;
        if old != Some(&new) {
            let version: u64 = new.resource_version().and_then(|version| version.parse().ok()).unwrap_or_default();
            new.meta_mut().resource_version = Some((version + 1).to_string());
            self.write(&new)?;
        }
        Ok(new)
    }

    /// Deletes an object. If it has finalizers, only sets the deletion timestamp.
    pub fn delete<K: Kind>(&self, object: &K) -> Result<(), Error> {
        if object.finalizers().is_empty() {
            return self.remove(object);
        }
        let mut marked = object.clone();
        marked.meta_mut().deletion_timestamp.get_or_insert_with(|| Time(clock::now()));
        self.put(Some(object), marked).map(drop)
    }

    /// Removes the file of an object. It is not an error if it does not exist.
    pub fn remove<K: Kind>(&self, object: &K) -> Result<(), Error> {
        let path = self.folder.file_of::<K>(object.namespace().as_deref(), &object.name_any());
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed("remove", &path)(error)),
            _ => Ok(()),
        }
    }

    fn write<K: Kind>(&self, object: &K) -> Result<(), Error> {
        let name = object.name_any();
        let text = serde_saphyr::to_string(object).map_err(|source| Error::Format {
            noun: K::NOUN,
            name: name.clone(),
            source,
        })?;
        let path = self.folder.file_of::<K>(object.namespace().as_deref(), &name);
        let temporary = path.with_file_name(format!(".{name}.yaml.new"));
        let write = || {
            if let Some(folder) = path.parent() {
                fs::create_dir_all(folder)?;
            }
            let mut file = File::create(&temporary)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&temporary, &path)
        };
        write().map_err(failed("write", &path))
    }
}

/// The new `metadata.generation`, which counts the changes of `spec`.
pub fn generation<K: Kind>(old: &K, new: &K) -> i64 {
    let is_changed = HasSpec::spec(old) != HasSpec::spec(new);
    old.meta().generation.unwrap_or_default() + i64::from(is_changed)
}
