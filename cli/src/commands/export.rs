//! `hatrack export`.

use hatrack_api::Hat;

use super::list;
use crate::args::{self, Format};
use crate::cluster::Cluster;
use crate::exit::Exit;
use crate::export;
use crate::output::Printer;

pub async fn run(options: &args::Export, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let export = export::of_cluster(&cluster).await?;
    printer.structured(Format::Json, &export.to_json_ld())?;
    list::report_ignored::<Hat>(&cluster, printer)?;
    let mut exit = Exit::Success;
    for (name, why) in export.unreadable() {
        printer.note(&format!("the hat {name} is exported as unreadable: {why}"));
        exit = Exit::Error;
    }
    Ok(exit)
}
