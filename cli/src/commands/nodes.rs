//! `hatrack nodes`.

use hatrack_api::ClusterNode;
use kube::ResourceExt;

use super::list;
use super::watch::{self, WatchView};
use crate::args::{Format, Nodes, OutputOptions};
use crate::clock;
use crate::cluster::Cluster;
use crate::exit::Exit;
use crate::hints::cluster_option;
use crate::output::Printer;
use crate::reading::{self, Answer, NotLive, Wish};
use crate::view::last_known::LastKnown;
use crate::view::nodes::Readiness;
use crate::view::table::Table;
use crate::view::{changes, nodes};

/// In Kubernetes, `register` makes a node without an agent, which stays `Unknown`.
const FIRST_NODE: &str = "run `hatrack token create NAME --class CLASS`, and start hatrack-agent with that token on the \
    machine; if an agent runs already, `kubectl get csr` shows whether its request waits for the operator";

pub async fn run(options: &Nodes, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Cluster::open(&options.cluster).await?;
    if options.watch {
        return watch::run(cluster.watch()?, options, options.output.output, printer).await;
    }
    let wish = Wish { last_known: options.last_known.last_known, format: options.output.output };
    let mut found = match reading::read(&cluster, wish, async |cluster: &Cluster| cluster.list().await).await? {
        Answer::Live(found) => found,
        Answer::LastKnown(known, reason) => return print_last_known(options, &cluster, known, reason, printer),
    };
    let is_empty = found.is_empty();
    found.retain(|node| options.selects(node));
    options.print_all(&mut found, printer)?;

    // Only the operator notices that a node has fallen silent.
    let is_table = matches!(options.output.output, Format::Table | Format::Wide);
    if is_table
        && found.iter().any(|node| Readiness::of(node) == Readiness::Ready)
        && let Some(warning) = cluster.missing_operator().await
    {
        printer.note(&format!("`Ready` may be out of date, because {warning}"));
    }

    list::report_ignored::<ClusterNode>(&cluster, printer)?;
    if is_empty {
        printer.hint(&match cluster.folder() {
            None => FIRST_NODE.to_owned(),
            folder => format!("run `hatrack register{}` to register this machine", cluster_option(folder)),
        });
    }
    Ok(list::report_not_found(&cluster, &options.names, &found, printer))
}

fn print_last_known(
    options: &Nodes,
    cluster: &Cluster,
    known: LastKnown<Vec<ClusterNode>>,
    reason: Option<NotLive>,
    printer: &Printer,
) -> anyhow::Result<Exit> {
    let found = known.map(|mut found| {
        found.retain(|node| options.selects(node));
        nodes::sort(&mut found, options.sort);
        found
    });
    let text = found.text(|found, seen_at| {
        list::text(found, Some(seen_at), &options.output, printer.width, |wide| table(found, wide))
    });
    printer.data(&text?)?;
    printer.message(&found.text(|found, _| anyhow::Ok(nodes::summary(found)))?);
    list::end_with_last_known(cluster, &options.names, &found, reason, printer)
}

impl WatchView<ClusterNode> for Nodes {
    fn selects(&self, node: &ClusterNode) -> bool {
        let by_name = self.names.is_empty() || self.names.contains(&node.name_any());
        by_name && self.class.is_none_or(|class| node.spec.class == class)
    }

    fn print_all(&self, found: &mut [ClusterNode], printer: &Printer) -> anyhow::Result<()> {
        nodes::sort(found, self.sort);
        print(found, &self.output, printer)?;
        printer.message(&nodes::summary(found));
        Ok(())
    }

    fn describe_new(&self, node: &ClusterNode) -> String {
        changes::appeared(node)
    }

    fn describe_change(&self, old: &ClusterNode, new: &ClusterNode) -> String {
        changes::between(old, new)
    }
}

pub fn print(found: &[ClusterNode], output: &OutputOptions, printer: &Printer) -> anyhow::Result<()> {
    list::print(found, output, printer, |wide| table(found, wide))
}

fn table(found: &[ClusterNode], wide: bool) -> Table {
    if wide { nodes::full_table(found, clock::now()) } else { nodes::table(found, false, clock::now()) }
}
