use clap::{Arg, ArgAction, Command};
use hatrack_reference::commands::render;

#[test]
fn flags_have_their_defaults_variables_and_values() {
    let format = Arg::new("format").short('o').long("output").alias("old").env("FORMAT").default_value("a");
    let list = Command::new("list").about("List them").args([
        format.value_parser(["a", "b"]).help("Either a|b of <name>, or `<c>`\n\nAlso *"),
        Arg::new("names").help("The names [default: all]"),
        Arg::new("secret").long("secret").hide(true),
    ]);
    let quiet = Arg::new("quiet").long("quiet").global(true).action(ArgAction::SetTrue).help("Say nothing");
    let node = Command::new("node").about("Manage nodes").arg(quiet).subcommand(list);
    let page = render(Command::new("tool").about("A tool").subcommands([node, Command::new("relay").hide(true)]));
    for line in [
        "| [`node`](#tool-node) | Manage nodes. |",
        "| `--quiet` | Say nothing.<br>It applies to all commands below. |",
        "### tool node list",
        "Usage: tool node list [OPTIONS] [names]",
        "| `[names]` | all |  | The names. |",
        r"| `-o, --output <format>` | `a` | `FORMAT` | Either a\|b of &lt;name>, or `<c>`.<br>Also \*.<br>One of `a`, `b`.<br>Alias: `--old`. |",
        "Further options: [`--quiet`](#tool-node).",
    ] {
        assert!(page.lines().any(|found| found == line), "no `{line}` in:\n{page}");
    }
    assert!(!page.contains("secret") && !page.contains("relay") && !page.contains("help"), "{page}");
}

#[test]
#[should_panic = "`tool list` needs a help text"]
fn command_without_help_is_refused() {
    render(Command::new("tool").about("A tool").subcommand(Command::new("list")));
}

#[test]
#[should_panic = "`--name <name>` of `tool` needs a help text"]
fn flag_without_help_is_refused() {
    render(Command::new("tool").about("A tool").arg(Arg::new("name").long("name")));
}
