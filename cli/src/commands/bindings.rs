//! `hatrack bindings`.

use hatrack_api::HatBinding;
use jiff::tz::TimeZone;
use kube::ResourceExt;

use super::list;
use super::watch::{self, WatchView};
use super::wear::start;
use crate::args::{Bindings, Format, OutputOptions};
use crate::clock;
use crate::cluster::Cluster;
use crate::exit::Exit;
use crate::forecast::start::Starts;
use crate::hints::cluster_option;
use crate::output::Printer;
use crate::reading::{self, Answer, NotLive, Wish};
use crate::view::bindings::{self, Expected};
use crate::view::last_known::LastKnown;

pub async fn run(options: &Bindings, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    let namespace = options.selected_namespace();
    if options.watch {
        let changes = cluster.watch_bindings(namespace, None)?;
        return watch::run(changes, options, options.output.output, printer).await;
    }
    let wish = Wish { last_known: options.last_known.last_known, format: options.output.output };
    let ask = async |cluster: &Cluster| cluster.bindings(namespace).await;
    let mut found = match reading::read(&cluster, wish, ask).await? {
        Answer::Live(found) => found,
        Answer::LastKnown(known, reason) => return print_last_known(options, &cluster, known, reason, printer),
    };
    let is_empty = found.is_empty() && namespace.is_none();
    found.retain(|binding| options.selects(binding));

    let is_table = matches!(options.output.output, Format::Table | Format::Wide);
    let starts = if is_table { start::of_listed(&cluster, &found).await } else { Starts::new() };
    options.print_with(&mut found, &starts, printer)?;
    if !starts.is_empty()
        && let Some(warning) = cluster.missing_operator().await
    {
        printer.note(&warning);
    }

    list::report_ignored::<HatBinding>(&cluster, printer)?;
    if is_empty {
        let option = cluster_option(cluster.folder());
        printer.hint(&format!(
            "run `hatrack wear HAT{option}` to request a hat, and `hatrack hats{option}` to list the hats"
        ));
    }
    Ok(list::report_not_found(&cluster, &options.names, &found, printer))
}

fn print_last_known(
    options: &Bindings,
    cluster: &Cluster,
    known: LastKnown<Vec<HatBinding>>,
    reason: Option<NotLive>,
    printer: &Printer,
) -> anyhow::Result<Exit> {
    let found = known.map(|mut found| {
        found.retain(|binding| options.selects(binding));
        bindings::sort(&mut found);
        found
    });
    let text = found.text(|found, seen_at| {
        let table = |wide| bindings::table(found, wide, clock::now());
        list::text(found, Some(seen_at), &options.output, printer.width, table)
    });
    printer.data(&text?)?;
    printer.message(&found.text(|found, _| anyhow::Ok(bindings::summary(found)))?);
    list::end_with_last_known(cluster, &options.names, &found, reason, printer)
}

impl Bindings {
    fn selected_namespace(&self) -> Option<&str> {
        self.namespace.as_deref().filter(|_| !self.all_namespaces)
    }

    fn print_with(&self, found: &mut [HatBinding], starts: &Starts, printer: &Printer) -> anyhow::Result<()> {
        bindings::sort(found);

        let expected = Expected { starts, zone: &TimeZone::system() };
        list::print(found, &self.output, printer, |wide| bindings::table_with(&*found, expected, wide, clock::now()))?;
        printer.message(&bindings::summary(found));
        Ok(())
    }
}

impl WatchView<HatBinding> for Bindings {
    fn selects(&self, binding: &HatBinding) -> bool {
        let by_name = self.names.is_empty() || self.names.contains(&binding.name_any());
        let by_namespace =
            self.selected_namespace().is_none_or(|namespace| binding.namespace().as_deref() == Some(namespace));
        by_name && by_namespace && self.hat.as_ref().is_none_or(|hat| binding.spec.hat == *hat)
    }

    fn print_all(&self, found: &mut [HatBinding], printer: &Printer) -> anyhow::Result<()> {
        self.print_with(found, &Starts::new(), printer)
    }

    fn describe_new(&self, binding: &HatBinding) -> String {
        bindings::appeared(binding, clock::now())
    }

    fn describe_change(&self, old: &HatBinding, new: &HatBinding) -> String {
        bindings::changes(old, new, clock::now())
    }
}

pub fn print(found: &[HatBinding], output: &OutputOptions, printer: &Printer) -> anyhow::Result<()> {
    list::print(found, output, printer, |wide| bindings::table(found, wide, clock::now()))
}
