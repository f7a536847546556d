//! The commands of the manual, and the output that it shows.

use crate::REPOSITORY;

pub fn read(page: &str) -> String {
    std::fs::read_to_string(format!("{REPOSITORY}/{page}")).unwrap()
}

/// Whether the page has this command, in a block or between backquotes.
pub fn has_command(page: &str, command: &str) -> bool {
    let mut blocks = page.lines().filter_map(|line| line.strip_prefix("    ")?.split(" # ").next());
    blocks.any(|line| line.trim() == command) || page.contains(&format!("`{command}`"))
}

/// The lines below `$ command`.
pub fn output_of(page: &str, command: &str) -> String {
    let below = page.lines().skip_while(|line| line.trim().strip_prefix("$ ") != Some(command)).skip(1);
    let lines: Vec<_> =
        below.map_while(|line| line.strip_prefix("    ").filter(|line| !line.starts_with("$ "))).collect();
    assert!(!lines.is_empty(), "the page shows no output of `{command}`");
    lines.join("\n")
}

/// Whether the output begins with the table that the manual shows. Ages, intensities and generated names may differ.
pub fn shows(output: &str, table: &str) -> bool {
    let (output, table) = (steady_cells(output), steady_cells(table));
    output.starts_with(&table)
}

fn steady_cells(table: &str) -> Vec<Vec<&str>> {
    let cells = |line| str::split(line, "  ").map(str::trim).filter(|cell| !cell.is_empty());
    let headings: Vec<_> = table.lines().take(1).flat_map(cells).collect();
    let steady = |(column, cell)| match headings.get(column) {
        Some(&heading) if heading == cell => cell,
        Some(&("AGE" | "CHECKED" | "INTENSITY")) => "",
        Some(&"NAME") => str::rsplit_once(cell, '-').map_or(cell, |(prefix, _)| prefix),
        _ => cell,
    };
    table.lines().map(|line| cells(line).enumerate().map(steady).collect()).collect()
}

#[test]
fn other_command_or_output_is_noticed() {
    let page = "Run `a b`:\n\n    c | d   # e\n    $ f\n    NAME     AGE  PHASE\n    web-abc   7s  Applied\n    $ g\n";
    assert_eq!(["a b", "c | d", "a", "c"].map(|command| has_command(page, command)), [true, true, false, false]);
    let table = output_of(page, "f");
    assert!(shows("NAME  AGE  PHASE\nweb-xyz  10m  Applied\n1 proposal", &table));
    for other in
        ["NAME  AGE  PHASE\nweb-xyz  7s  Approved", "NAME  AGE  PHASE\ndb-abc  7s  Applied", "NAME  AGE  PHASE", ""]
    {
        assert!(!shows(other, &table), "{other}");
    }
}
