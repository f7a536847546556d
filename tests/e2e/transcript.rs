//! The commands of a page, and the output that it shows for them.

/// Stands for any text within a line. Alone on a line, it stands for any number of lines.
const GAP: &str = "…";

/// A command in a block of type `console`.
#[derive(Debug)]
pub struct Step {
    /// The word of the prompt.
    pub user: String,
    /// With its here-document.
    pub command: String,
    pub code: i32,
    /// No lines: the output is not shown.
    pub output: Vec<String>,
}

pub fn steps(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for block in page.split("```console\n").skip(1) {
        let mut lines = block.lines().take_while(|line| *line != "```");
        while let Some(line) = lines.next() {
            let Some((user, command)) = prompt(line) else {
                steps.last_mut().unwrap().output.push(line.to_owned());
                continue;
            };
            let (command, code) = command.split_once("# exit code ").unwrap_or((command, "0"));
            let mut command = command.trim_end().to_owned();
            if command.ends_with("<<'EOF'") {
                let document: Vec<_> = lines.by_ref().take_while(|line| *line != "EOF").collect();
                command = format!("{command}\n{}\nEOF", document.join("\n"));
            }
            steps.push(Step { user: user.to_owned(), command, code: code.parse().unwrap(), output: Vec::new() });
        }
    }
    steps
}

fn prompt(line: &str) -> Option<(&str, &str)> {
    let (word, command) = line.split_once(' ')?;
    let user = word.strip_suffix(['$', '#'])?;
    (!user.is_empty()).then_some((user, command))
}

impl Step {
    /// Whether the page shows this result. The widths of columns and empty lines do not count.
    pub fn shows(&self, code: i32, output: &str) -> bool {
        let (shown, found) = (plain(&self.output.join("\n")), plain(output));
        code == self.code && (shown.is_empty() || lines_match(&shown, &found))
    }
}

fn plain(text: &str) -> Vec<String> {
    let lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    lines.filter(|line| !line.is_empty()).collect()
}

fn lines_match(shown: &[String], found: &[String]) -> bool {
    match shown {
        [] => found.is_empty(),
        [first, rest @ ..] if first == GAP => (0..=found.len()).any(|skipped| lines_match(rest, &found[skipped..])),
        [first, rest @ ..] => {
            found.first().is_some_and(|line| line_matches(first, line)) && lines_match(rest, &found[1..])
        }
    }
}

fn line_matches(shown: &str, found: &str) -> bool {
    let Some((start, rest)) = shown.split_once(GAP) else { return shown == found };
    let Some(found) = found.strip_prefix(start) else { return false };
    (0..=found.len()).filter_map(|skipped| found.get(skipped..)).any(|found| line_matches(rest, found))
}

#[test]
fn other_output_or_exit_code_than_a_page_shows_is_refused() {
    let steps = steps("```console\nbob$ why    # exit code 1\na  … c\n…\nend\n```\n");
    assert_eq!((steps[0].user.as_str(), steps[0].command.as_str()), ("bob", "why"));
    assert!(steps[0].shows(1, "a b c\nend\n") && steps[0].shows(1, "a b c\nmore\n\nend"));
    for (code, output) in [(0, "a b c\nend"), (1, "a b d\nend"), (1, "a b c"), (1, "a b c\nend\nmore"), (1, "")] {
        assert!(!steps[0].shows(code, output), "{output}");
    }
}
