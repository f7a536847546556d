//! `hatrack add`, `update`, `lend` and the other commands that are programs of their own.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use crate::args::{Companion, help};
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::hints::quoted;
use crate::output::Printer;

/// Returns only if the program cannot be started.
pub fn run(companion: &Companion, printer: &Printer) -> anyhow::Result<Exit> {
    let (name, arguments) = companion.parts();
    let program = format!("hatrack-{name}");
    let error = Command::new(&program).args(arguments).exec();
    if error.kind() != ErrorKind::NotFound {
        return Err(CommandError::failed(format!("failed to start `{program}`")).caused_by(error).into());
    }

    let hint = how_to_start(name, arguments);
    if !matches!(arguments, [flag] if flag == "--help" || flag == "-h") {
        return Err(CommandError::failed(format!("the program `{program}` is not on your PATH"))
            .with_hint(hint)
            .into());
    }

    let mut hatrack = help::command();
    hatrack.build();
    let own = hatrack.find_subcommand_mut(name).map(|command| command.render_help().ansi().to_string());
    printer.data(&own.unwrap_or_default())?;
    printer.hint(&hint);
    Ok(Exit::Success)
}

/// hatrack does not run Nix by itself: the flake in the current folder may be anybody's.
fn how_to_start(name: &str, arguments: &[OsString]) -> String {
    let words: Vec<String> = arguments.iter().map(|argument| quoted(Path::new(argument))).collect();
    let rest = if words.is_empty() { String::new() } else { format!(" -- {}", words.join(" ")) };

    match name {
        "lend" => "in a clone of hatrack, run `cargo install --locked --path crates/lend`".to_owned(),
        "new" => format!("in a clone of hatrack, run `nix run .#new{rest}`"),
        _ => format!("in the repository of your cluster, run `nix run .#{name}{rest}`"),
    }
}
