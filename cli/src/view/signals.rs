//! Formats signals.

use hatrack_api::Pheromone;
use hatrack_society::signals::Decay;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use super::table::{Cell, Column, Table};
use super::{age, wearer};

pub fn table<'a>(signals: impl IntoIterator<Item = &'a Pheromone>, wide: bool, now: Timestamp) -> Table {
    let mut table = Table::new([
        Column::text("NAMESPACE").spare(1),
        Column::text("NAME").spare(3),
        Column::text("TYPE"),
        Column::number("INTENSITY"),
        Column::text("FROM").cut_to(12),
        Column::text("TO").cut_to(8),
        Column::number("AGE").spare(2),
        Column::text("MESSAGE").cut_to(24).free(),
    ]);
    for signal in signals {
        let decay = Decay::of(signal);
        table.row([
            Cell::optional(signal.namespace()),
            Cell::optional(wide.then(|| signal.name_any())),
            Cell::plain(&signal.spec.type_),
            Cell::plain(format!("{:.0}%", 100.0 * decay.intensity(now))),
            Cell::plain(wearer::short(&signal.spec.source)),
            Cell::optional(signal.spec.target.as_ref()),
            Cell::optional(decay.since.map(|since| age::between(since.min(now), now))),
            Cell::plain(&signal.spec.payload),
        ]);
    }
    table
}
