//! `hatrack schedule`: the operator of a folder-based cluster.

use std::time::Duration;

use super::list;
use crate::args::Schedule;
use crate::clock;
use crate::cluster::Cluster;
use crate::cluster::folder::Folder;
use crate::cluster::folder::schedule::Pass;
use crate::cluster::watch::FolderChanges;
use crate::errors::{self, CommandError};
use crate::exit::Exit;
use crate::hints::create_first_hats;
use crate::output::Printer;
use crate::view::transitions::{self, Times};

/// Time until the next pass after an error, or if no transition is due.
const RETRY: Duration = Duration::from_secs(10);

pub async fn run(options: &Schedule, printer: &Printer) -> anyhow::Result<Exit> {
    let Cluster::Folder(folder) = Cluster::open(&options.cluster).await? else {
        let hint = "use `--cluster DIR`; in Kubernetes the operator schedules hats, and `hatrack plan` shows its next transitions";
        return Err(CommandError::failed("`hatrack schedule` needs a folder-based cluster").with_hint(hint).into());
    };
    let hats = folder.list::<hatrack_api::Hat>()?;
    if options.watch {
        return watch(&folder, options, printer).await;
    }
    let pass = folder.schedule()?;
    print(&pass, options, true, printer)?;
    if pass.records.is_empty() {
        printer.message("no transitions are due");
    }
    if hats.is_empty() {
        printer.hint(&create_first_hats(Some(folder.path())));
    }
    Ok(Exit::Success)
}

async fn watch(folder: &Folder, options: &Schedule, printer: &Printer) -> anyhow::Result<Exit> {
    let mut changes = FolderChanges::open(folder.clone(), Folder::all_folders)?;
    let mut first = true;
    loop {
        let due = match folder.schedule() {
            Ok(pass) => {
                print(&pass, options, first, printer)?;
                first = first && pass.records.is_empty();
                pass.due
            }
            Err(error) => {
                errors::report(&error.into(), printer);
                None
            }
        };
        match due {
            Some(due) => clock::timeout_at(due, changes.next()).await,
            None => tokio::time::timeout(RETRY, changes.next()).await.ok(),
        }
        .transpose()?;
    }
}

/// Prints the transitions of a pass. With `--watch`, only the first table has headers.
fn print(pass: &Pass, options: &Schedule, headers: bool, printer: &Printer) -> anyhow::Result<()> {
    if options.watch && pass.records.is_empty() {
        return Ok(());
    }
    let now = clock::now();
    let mut output = options.output.clone();
    output.no_headers = output.no_headers || !headers;
    list::print(&pass.records, &output, printer, |wide| {
        transitions::table(&pass.records, Times::None, wide || options.watch, now)
    })
}
