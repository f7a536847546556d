//! `hatrack borrow` without a hat.

use anyhow::bail;
use hatrack_peers::login::{Login, MAX_TEXT};
use hatrack_peers::protocol::{Call, Offer, Reply};
use hatrack_service::error::refusal;
use hatrack_service::seconds;
use hatrack_service::untrusted::clean_to;
use jiff::Timestamp;
use serde_json::json;

use crate::args::{Format, OutputOptions};
use crate::exit::Exit;
use crate::output::{Printer, lines, style};
use crate::view::table::{Cell, Column, Table};

const SCHEMA: &str = "hatrack.offers/v1";

pub async fn list(login: &Login, output: &OutputOptions, printer: &Printer) -> anyhow::Result<Exit> {
    let (profile, hats) = match login.first(&Call::Offers)?.next().await? {
        Reply::Offers { profile, hats, access_ends } => {
            warn_of_expiry(access_ends, printer);
            (profile, hats)
        }
        Reply::Ended { why } => return Err(refusal(clean_to(&why, MAX_TEXT), "ask the lender")),
        _ => bail!("{} has answered another question", login.destination),
    };
    if printer.structured(output.output, &json!({"schema": SCHEMA, "profile": profile, "hats": hats}))? {
        return Ok(Exit::Success);
    }
    printer.data(&match output.output {
        Format::Name => lines(hats.iter().map(|hat| clean_to(&hat.name, MAX_TEXT))),
        format => table(&hats).render(printer.width.filter(|_| format != Format::Wide), !output.no_headers, 0),
    })?;
    if hats.is_empty() {
        printer.message("no hat is lent to you");
    }
    if let Some(profile) = profile {
        printer.message(&format!("the lender's profile is {}", clean_to(&profile, MAX_TEXT)));
    }
    Ok(Exit::Success)
}

pub fn warn_of_expiry(access_ends: Option<Timestamp>, printer: &Printer) {
    if let Some(time) = access_ends {
        let warning = format!("the lender's certificate expires at {time}, and your access with it: tell the lender");
        printer.labelled(style::WARNING.bold(), "warning:", &warning);
    }
}

fn table(hats: &[Offer]) -> Table {
    let mut columns = ["HAT", "DEVICES", "TERM", "WORN"].map(Column::text).to_vec();
    columns.push(Column::text("DESCRIPTION").cut_to(20));
    let mut table = Table::new(columns);
    let cell = |text: Option<&String>| Cell::optional(text.map(|text| clean_to(text, MAX_TEXT)));
    for hat in hats {
        table.row([
            cell(Some(&hat.name)),
            cell(hat.devices.as_ref()),
            Cell::optional(hat.term_seconds.map(seconds)),
            Cell::plain(format!("{}/1", u8::from(hat.worn))),
            cell(hat.description.as_ref()),
        ]);
    }
    table
}
