//! Formats commands that the user can type next.

use crate::output::lines;
use crate::output::style::{self, paint};

/// Each command with its purpose next to it, or above it if there is no room.
pub fn list(commands: &[(String, &str)], width: Option<usize>) -> String {
    let command_width = commands.iter().map(|(command, _)| command.len()).max().unwrap_or_default();
    let purpose_width = commands.iter().map(|(_, purpose)| purpose.len()).max().unwrap_or_default();
    let fits = width.is_none_or(|width| 2 + command_width + 2 + purpose_width <= width);

    lines(commands.iter().map(|(command, purpose)| {
        let padding = " ".repeat(command_width - command.len());
        let command = paint(style::HINT, command);
        let purpose = paint(style::DIM, purpose);

        if fits { format!("  {command}{padding}  {purpose}") } else { format!("  {purpose}\n    {command}") }
    }))
}
