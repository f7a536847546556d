//! The work on one phone: cleans it after its last wearer, and records it for the next.

use std::sync::Arc;

use hatrack_cleanup::{Error, Phone, Snapshot};
use tokio::time::timeout;

use super::saved::{Record, Saved};
use super::states::State;
use crate::config::Cleanup;

pub struct Attempt {
    /// Name of the device.
    pub name: String,
    /// `None` if it is not connected.
    pub phone: Option<Phone>,
    /// The binding that gets it next.
    pub binding: Option<String>,
    pub config: Arc<Cleanup>,
    pub saved: Saved,
}

impl Attempt {
    /// `None` if the phone is clean and free.
    pub async fn run(self) -> Option<State> {
        self.work().await.unwrap_or_else(|problem| Some(State::Failed(problem)))
    }

    async fn work(&self) -> Result<Option<State>, String> {
        match self.saved.read(&self.name)? {
            Some(record) if Some(&record.binding) == self.binding.as_ref() => return self.keep(record).await,
            Some(record) => self.clean(record).await?,
            // An earlier attempt has failed without a record.
            None if self.binding.is_none() && self.phone.is_some() => {
                return Ok(self.snapshot().await.err().map(State::Unrecordable));
            }
            None => {}
        }

        let Some(binding) = self.binding.clone() else { return Ok(None) };
        self.keep(Record { binding, snapshot: self.snapshot().await?, failure: None }).await
    }

    async fn keep(&self, record: Record) -> Result<Option<State>, String> {
        let record = Record { failure: None, ..record };

        self.saved.write(&self.name, &record).await?;
        Ok(Some(State::Recorded(record.binding)))
    }

    async fn snapshot(&self) -> Result<Snapshot, String> {
        let taken = self.on_phone(async |phone| Snapshot::take(phone, &self.config.folders).await).await;

        taken.map_err(|problem| format!("its state cannot be recorded: {problem}"))
    }

    async fn clean(&self, record: Record) -> Result<(), String> {
        let cleaned = self.on_phone(async |phone| {
            record.snapshot.restore(phone).await?;
            match &self.config.command {
                Some(command) => phone.text(command).await.map(drop),
                None => Ok(()),
            }
        });

        let Err(problem) = cleaned.await else {
            tracing::info!(phone = self.name, binding = record.binding, "a phone was cleaned");
            return self.saved.remove(&self.name).await;
        };

        let problem = format!("{problem}; to hand it out as it is, delete {}", self.saved.path(&self.name).display());
        if record.failure.as_ref() != Some(&problem) && self.saved.path(&self.name).exists() {
            self.saved.write(&self.name, &Record { failure: Some(problem.clone()), ..record }).await?;
        }
        Err(problem)
    }

    async fn on_phone<T>(&self, work: impl AsyncFnOnce(&Phone) -> Result<T, Error>) -> Result<T, String> {
        let phone = self.phone.as_ref().ok_or("it is not connected")?;
        let deadline = self.config.deadline;

        let done =
            timeout(deadline.get(), work(phone)).await.map_err(|_| format!("it takes longer than {deadline}"))?;
        done.map_err(|error| error.to_string())
    }
}
