//! How a command has ended. This is the termination message of its container, which Kubernetes keeps in the status of the pod.

use std::fmt;

use crate::PROGRAM;

/// The exit code after SIGTERM.
const TERMINATED: i32 = 143;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// By itself.
    Exited,
    /// The program is missing, or cannot be executed.
    NotStarted,
    /// The term was about to end.
    Term,
    /// Its wearer has asked for the end.
    Released,
    /// Its machine has sent SIGTERM.
    Signalled,
    /// Its files and its log are larger than the `disk` of its size.
    TooLarge,
    DiskFull,
    /// Its wearer keeps too much on this machine, so it has not started.
    ShareUsed,
}

impl Ending {
    const ALL: [Self; 8] = [
        Self::Exited,
        Self::NotStarted,
        Self::Term,
        Self::Released,
        Self::Signalled,
        Self::TooLarge,
        Self::DiskFull,
        Self::ShareUsed,
    ];

    pub fn name(self) -> String {
        format!("{self:?}")
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|ending| ending.name() == name)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub ending: Ending,
    /// The exit code of the command.
    pub code: i32,
    /// Bytes of output that could not be written to the log.
    pub lost: u64,
    /// When the command has ended, in milliseconds since 1970. The seconds of Kubernetes do not tell which rank of a job was the first.
    pub at: Option<i64>,
    /// Why the command has not started.
    pub detail: String,
}

impl Report {
    pub fn parse(message: &str) -> Option<Self> {
        let (line, detail) = message.split_once('\n')?;
        let mut words = line.strip_prefix(PROGRAM)?.split_whitespace();

        Some(Self {
            ending: Ending::named(words.next()?)?,
            code: words.next()?.parse().ok()?,
            lost: words.next()?.parse().ok()?,
            at: words.next().and_then(|word| word.parse().ok()),
            detail: detail.to_owned(),
        })
    }

    /// The exit code of the container, which is all that the Job remembers without the pod. It is 0 only if the command has finished its work,
    /// and never blames a command that was told to stop.
    pub fn exit_code(&self) -> i32 {
        match self.ending {
            Ending::Exited => self.code,
            Ending::Term | Ending::Released | Ending::Signalled => TERMINATED,
            _ => self.code.max(1),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = self.at.map(|at| format!(" {at}")).unwrap_or_default();

        write!(f, "{PROGRAM} {} {} {}{at}\n{}", self.ending.name(), self.code, self.lost, self.detail)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_read_back_and_a_stopped_command_has_not_succeeded() {
        for ending in Ending::ALL {
            let report = Report { ending, code: 0, lost: 7, at: Some(8), detail: "two\nlines".to_owned() };

            assert_eq!(report.exit_code() == 0, ending == Ending::Exited);
            assert_eq!(Report::parse(&report.to_string()), Some(report));
        }
        assert_eq!(
            Report { ending: Ending::Signalled, code: 1, lost: 0, at: None, detail: String::new() }.exit_code(),
            143
        );
        assert_eq!(Report::parse("hatrack-entrypoint Exited 0 0\n").unwrap().at, None);
        assert_eq!(Report::parse("failed to create the container\n"), None);
    }
}
