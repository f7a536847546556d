//! The lines of the service in `hatrack-lend status`, and in the journal.

use std::cell::RefCell;
use std::fs;

use anyhow::{Context, Result};
use hatrack_service::untrusted::{clean, clean_to};

use crate::config::runtime_directory;
use crate::protocol::{End, Job};

const FILE: &str = "status";

#[derive(Default)]
pub struct Status {
    job: RefCell<String>,
    /// An owner who types `status` has ended the job by that.
    last: RefCell<String>,
}

impl Status {
    pub fn idle(&self, why: &str) {
        self.write(&format!("no job:  {}", clean(why)));
    }

    pub fn running(&self, sender: &str, job: &Job) {
        let job = clean(&format!("for {sender}: {}, in {}", clean_to(&job.command.join(" "), 200), job.image.as_str()));
        tracing::info!(job, "a job begins");
        self.write(&format!("job:     {job}"));
        self.job.replace(job);
    }

    pub fn ended(&self, outcome: &str) {
        tracing::info!(outcome, "the job is over");
        self.last.replace(format!("\nlast:    {}\n         {}", self.job.take(), clean(outcome)));
        self.idle("reporting the last one to its sender");
    }

    fn write(&self, line: &str) {
        let (file, text) = (runtime_directory().join(FILE), format!("{line}{}", self.last.borrow()));
        let new = file.with_extension("new");
        if let Err(error) = fs::write(&new, text).and_then(|()| fs::rename(new, file)) {
            tracing::warn!(%error, "failed to write the status");
        }
    }
}

pub fn outcome(end: &End) -> String {
    match end {
        End::Exited(code) => format!("ended with {code}"),
        End::Limit(limit) => format!("killed at its limit of {limit}"),
        End::Interrupted => "killed: the computer lacks memory".to_owned(),
        End::Declined(why) => format!("declined: {why}"),
        End::Failed(why) => format!("failed: {why}"),
    }
}

pub fn read() -> Result<String> {
    let file = runtime_directory().join(FILE);
    fs::read_to_string(&file).with_context(|| format!("failed to read {}", file.display()))
}
