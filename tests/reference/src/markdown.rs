//! Markdown as GitHub shows it.

/// Text in which only backquotes are markup, with each paragraph on one line.
pub fn prose(text: &str) -> String {
    let paragraphs = text.trim().split("\n\n").map(|lines| lines.split_whitespace().collect::<Vec<_>>().join(" "));
    paragraphs.map(|paragraph| escape(&paragraph)).collect::<Vec<_>>().join("\n\n")
}

fn escape(paragraph: &str) -> String {
    let parts: Vec<&str> = paragraph.split('`').collect();
    let escaped = parts.iter().enumerate().map(|(index, part)| {
        if index % 2 == 1 && index + 1 < parts.len() {
            (*part).to_owned()
        } else {
            part.replace('\\', "\\\\").replace('*', "\\*").replace('$', "\\$").replace('<', "&lt;")
        }
    });
    escaped.collect::<Vec<_>>().join("`")
}

/// [`prose`] whose paragraphs end with a full stop. Help texts have none.
pub fn sentence(text: &str) -> String {
    let end = |text: &str| if text.is_empty() || text.ends_with(['.', '?', ':']) { "" } else { "." };
    blocks(prose(text).split("\n\n").map(|paragraph| format!("{paragraph}{}", end(paragraph))))
}

pub fn code(text: &str) -> String {
    if text.contains('`') { format!("`` {text} ``") } else { format!("`{text}`") }
}

pub fn code_block(text: &str) -> String {
    format!("```text\n{}\n```", text.trim_end())
}

/// The values of an enum with their meanings, for a cell.
pub fn values(values: &[(String, String)]) -> String {
    if values.iter().all(|(_, meaning)| meaning.is_empty()) {
        let names: Vec<_> = values.iter().map(|(name, _)| code(name)).collect();
        return if names.is_empty() { String::new() } else { format!("One of {}.", names.join(", ")) };
    }
    lines(values.iter().map(|(name, meaning)| format!("• {}: {}", code(name), sentence(meaning))))
}

/// A link to a heading of the same page.
pub fn link(text: &str, heading: &str) -> String {
    format!("[{text}](#{})", anchor(heading))
}

pub fn anchor(heading: &str) -> String {
    let kept = heading.chars().filter(|character| character.is_alphanumeric() || " -_".contains(*character));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

/// A line of links to these headings.
pub fn contents<'a>(headings: impl IntoIterator<Item = &'a str>) -> String {
    headings.into_iter().map(|heading| link(heading, heading)).collect::<Vec<_>>().join(" · ")
}

/// A table without its empty columns. A cell can have several lines.
pub fn table<const N: usize>(headers: [&str; N], rows: &[[String; N]]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let used: Vec<usize> = (0..N).filter(|column| rows.iter().any(|row| !row[*column].is_empty())).collect();
    let line = |cells: [&str; N]| {
        let cell = |column: &usize| cells[*column].replace('|', "\\|").replace("\n\n", "\n").replace('\n', "<br>");
        format!("| {} |", used.iter().map(cell).collect::<Vec<_>>().join(" | "))
    };
    let head = [line(headers), format!("|{}", "---|".repeat(used.len()))];
    lines(head.into_iter().chain(rows.iter().map(|row| line(row.each_ref().map(String::as_str)))))
}

/// The parts that are not empty, one below the other.
pub fn lines(parts: impl IntoIterator<Item = String>) -> String {
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
}

/// The parts that are not empty, with empty lines between them.
pub fn blocks(parts: impl IntoIterator<Item = String>) -> String {
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
}
