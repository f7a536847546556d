//! How long it takes to find out what a machine has.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Result, ensure};
use hatrack_discover::inventory::{Answers, Inventory, scan};
use hatrack_discover::names::Names;
use hatrack_discover::root::Root;

use crate::machine;
use crate::sample::Sample;
use crate::table::Table;

const TIMES: usize = 1000;

/// Discovery of 8 GPUs and 20 phones, beside opening and reading as many files of the same tree and doing nothing with them.
pub(crate) fn measure(table: &mut Table) -> Result<()> {
    let machine = hatrack_fixtures::machine(machine::NAME)?;
    let opened = opened(&machine);
    let files = files(&machine.path().join("sys/devices"), usize::try_from(opened)?)?;
    // In turns, so that a machine whose speed varies slows both alike.
    let (mut discovery, mut bare) = (Vec::new(), Vec::new());
    for _ in 0..TIMES {
        let start = Instant::now();
        let devices = discover(&machine).devices.len();
        discovery.push(start.elapsed());
        ensure!(devices >= 28, "only {devices} devices were found");
        let start = Instant::now();
        files.iter().try_for_each(|file| fs::read(file).map(drop))?;
        bare.push(start.elapsed());
    }
    let (discovery, bare) = (Sample::from_times(discovery), Sample::from_times(bare));
    let ratio = discovery.median() / bare.median();
    let baseline = format!("{:.2} ms; {:.2} ms to read as many files", discovery.median(), bare.median());
    table.at_most("discovery, 8 GPUs + 20 phones, median", 1.5, ratio, "times", baseline);
    table.at_most("files opened by it", 600.0, f64::from(u32::try_from(opened)?), "files", String::new());
    Ok(())
}

fn discover(machine: &hatrack_fixtures::Fixture) -> Inventory {
    let root = Root::at(machine.path());
    Inventory::compose(&root, scan(&root), &Answers::default(), &mut Names::default(), None)
}

fn opened(machine: &hatrack_fixtures::Fixture) -> u64 {
    let root = Root::at(machine.path());
    Inventory::compose(&root, scan(&root), &Answers::default(), &mut Names::default(), None);
    root.opened()
}

/// The first `count` plain files below a folder.
fn files(folder: &Path, count: usize) -> Result<Vec<PathBuf>> {
    let mut files = Vec::with_capacity(count);
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let kind = entry.file_type()?;
            if kind.is_dir() {
                folders.push(entry.path());
            } else if kind.is_file() && files.len() < count {
                files.push(entry.path());
            }
        }
    }
    ensure!(files.len() == count, "the machine has only {} of {count} files", files.len());
    Ok(files)
}
