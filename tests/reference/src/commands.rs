//! `PROGRAM.md`: the commands and flags of a program.

use clap::builder::StyledStr;
use clap::{Arg, ArgAction, Command, CommandFactory};

use crate::markdown::{blocks, code, code_block, lines, link, prose, sentence, table, values};
use crate::page::Page;

pub fn check<Arguments: CommandFactory>() {
    let program = Arguments::command();
    let name = program.get_name().to_owned();
    Page::new(&format!("{name}.md"), "the program's help texts", &name, "").check(&render(program));
}

/// The page below its title.
pub fn render(mut program: Command) -> String {
    program.build();
    describe(&program, program.get_name(), &[])
}

/// A command and those below it. `above` are the commands that lead to it, each with its whole name.
fn describe(command: &Command, name: &str, above: &[(&str, &Command)]) -> String {
    let about = text(command.get_long_about().or(command.get_about()));
    assert!(!about.is_empty(), "`{name}` needs a help text");
    let declarer = |argument: &Arg| {
        let is_it = |other: &Arg| other.is_global_set() && other.get_id() == argument.get_id();
        above.iter().find(|(_, parent)| parent.get_arguments().any(is_it)).map(|(name, _)| *name)
    };
    let is_shown =
        |argument: &&Arg| !argument.is_hide_set() && !["help", "version"].contains(&argument.get_id().as_str());
    let (mut rows, mut inherited) = (Vec::new(), Vec::new());
    let (positionals, flags): (Vec<_>, Vec<_>) =
        command.get_arguments().filter(is_shown).partition(|one| one.is_positional());
    for argument in positionals.into_iter().chain(flags) {
        match declarer(argument) {
            // The page has those of the whole program at its top.
            Some(parent) if parent == above[0].0 => {}
            Some(parent) => inherited.push(link(&code(&format!("--{}", argument.get_long().unwrap())), parent)),
            None => rows.push(row(argument, name)),
        }
    }
    let below: Vec<_> =
        command.get_subcommands().filter(|one| !one.is_hide_set() && one.get_name() != "help").collect();
    let whole_name = |one: &Command| format!("{name} {}", one.get_name());
    let summary = |one: &&Command| [link(&code(one.get_name()), &whole_name(one)), first_sentence(one)];
    let after = text(command.get_after_long_help().or(command.get_after_help()));
    let aliases: Vec<_> = command.get_all_aliases().map(code).collect();
    let own = [
        if above.is_empty() { String::new() } else { format!("{} {name}", "#".repeat(above.len() + 1)) },
        sentence(&about),
        code_block(&command.clone().render_usage().to_string()),
        listed("Alias", &aliases),
        table(["argument", "default", "variable", "description"], &rows),
        listed("Further options", &inherited),
        if after.starts_with("Example") { code_block(&after) } else { prose(&after) },
        table(["command", "description"], &below.iter().map(summary).collect::<Vec<_>>()),
    ];
    let above = [above, &[(name, command)]].concat();
    blocks(own.into_iter().chain(below.iter().map(|one| describe(one, &whole_name(one), &above))))
}

fn row(argument: &Arg, command: &str) -> [String; 4] {
    let help = text(argument.get_long_help().or(argument.get_help()));
    assert!(!help.is_empty(), "`{argument}` of `{command}` needs a help text");
    // A default that is not a value is written into the help text.
    let (help, in_words) =
        help.strip_suffix(']').and_then(|help| help.split_once(" [default: ")).unwrap_or((&help, ""));
    let takes_values = argument.get_action().takes_values();
    let defaults: Vec<_> = argument.get_default_values().iter().map(|value| code(&value.to_string_lossy())).collect();
    let default = if argument.is_required_set() {
        "required".to_owned()
    } else if takes_values && !defaults.is_empty() {
        defaults.join(", ")
    } else {
        prose(in_words)
    };
    let possible = argument.get_possible_values().into_iter().filter(|value| takes_values && !value.is_hide_set());
    let possible: Vec<_> = possible.map(|value| (value.get_name().to_owned(), text(value.get_help()))).collect();
    let repeats =
        matches!(argument.get_action(), ArgAction::Append) && !argument.is_positional() && !help.contains("repeated");
    let aliases = argument.get_all_aliases().unwrap_or_default();
    let description = [
        sentence(help),
        if argument.is_hide_possible_values_set() { String::new() } else { values(&possible) },
        if repeats { "It can be repeated." } else { "" }.to_owned(),
        if argument.is_global_set() { "It applies to all commands below." } else { "" }.to_owned(),
        listed("Alias", &aliases.iter().map(|alias| code(&format!("--{alias}"))).collect::<Vec<_>>()),
    ];
    let short = argument.get_long().and(argument.get_short()).map(|short| format!("-{short}, ")).unwrap_or_default();
    let variable = argument.get_env().map(|name| code(&name.to_string_lossy())).unwrap_or_default();
    [code(&format!("{short}{argument}")), default, variable, lines(description)]
}

fn first_sentence(command: &Command) -> String {
    sentence(text(command.get_about()).split(". ").next().unwrap_or_default())
}

fn listed(what: &str, names: &[String]) -> String {
    if names.is_empty() { String::new() } else { format!("{what}: {}.", names.join(", ")) }
}

fn text(styled: Option<&StyledStr>) -> String {
    styled.map(ToString::to_string).unwrap_or_default()
}
