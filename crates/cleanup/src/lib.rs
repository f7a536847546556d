//! Removes from a phone what its wearer has added, and nothing that was there before. It is not a stable interface.
//!
//! A [`Snapshot`] is taken before the wearer gets the phone. Afterwards each module lists its part again, removes what is new, and checks that it
//! is gone. A list that may be incomplete is an error, because all that it lacks would later count as new.

mod apps;
mod files;
mod forwards;
mod moved;
mod phone;
mod processes;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use self::phone::{Error, Phone};

/// What a phone has had before its wearer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// `ro.serialno`. A phone that is known by its port or its address can be exchanged.
    serial: String,
    apps: BTreeSet<String>,
    /// By the folder that has them.
    files: BTreeMap<String, files::Paths>,
    processes: processes::Running,
    forwards: forwards::Sockets,
}

impl Snapshot {
    /// Files are recorded, and later removed, only in these folders.
    pub async fn take(phone: &Phone, folders: &[String]) -> Result<Self, Error> {
        let serial = serial(phone).await?;
        let apps = apps::all(phone).await?;

        let mut files = BTreeMap::new();
        for folder in folders {
            files.insert(folder.clone(), files::all(phone, folder).await?);
        }

        Ok(Self { serial, apps, files, processes: processes::all(phone).await?, forwards: forwards::all(phone).await? })
    }

    /// Processes come first, because they could add more. It can be repeated after a failure.
    pub async fn restore(&self, phone: &Phone) -> Result<(), Error> {
        let serial = serial(phone).await?;
        if serial != self.serial {
            return Err(Error(format!("the phone {serial} is in the place of {}", self.serial)));
        }

        // One part that fails keeps no other from being cleaned, and the message names all that is left.
        let mut results =
            vec![processes::end_new(phone, &self.processes).await, apps::remove_new(phone, &self.apps).await];
        results.extend(files::restore(phone, &self.files).await);
        results.push(forwards::remove_new(phone, &self.forwards).await);

        let mut problems: Vec<String> = results.into_iter().filter_map(|result| Some(result.err()?.0)).collect();
        problems.dedup();
        if problems.is_empty() { Ok(()) } else { Err(Error(problems.join("; "))) }
    }
}

async fn serial(phone: &Phone) -> Result<String, Error> {
    Ok(phone.text("getprop ro.serialno").await?.trim().to_owned())
}
