//! `hatrack person`.

mod add;
mod demotion;
mod kubeconfig;
mod list;
mod manifests;
mod remains;
mod remove;

use crate::args::{Person, PersonVerb};
use crate::exit::Exit;
use crate::output::Printer;

pub async fn run(options: &Person, printer: &Printer) -> anyhow::Result<Exit> {
    match &options.verb {
        PersonVerb::Add(options) => add::run(options, printer).await,
        PersonVerb::List(options) => list::run(options, printer).await,
        PersonVerb::Remove(options) => remove::run(options, printer).await,
    }
}
