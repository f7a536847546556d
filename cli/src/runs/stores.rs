//! Finds the store that has the files of a run.

use std::cell::RefCell;
use std::collections::HashMap;

use hatrack_store::client::{self, Client};
use hatrack_store::id::Id;
use hatrack_store::record::Record;
use hatrack_store::wire::{Request, Route, Status};

use crate::clock;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors::CommandError;
use crate::view::{age, wearer};

/// It keeps one connection to each store.
pub struct Stores<'a> {
    kubernetes: &'a Kubernetes,
    keys: RefCell<HashMap<Id, String>>,
    clients: RefCell<HashMap<(Id, String), Client>>,
}

/// A run in the store of one node.
#[derive(Clone)]
pub struct Kept {
    pub client: Client,
    pub route: Route,
    pub node: String,
}

impl Kept {
    /// Asks the command to save its work and to end. Returns whether it was running.
    pub async fn stop(&self) -> Result<bool, client::Error> {
        Ok(self.client.query::<Status>(&self.route, &Request::Stop).await?.is_running)
    }
}

impl<'a> Stores<'a> {
    pub fn new(kubernetes: &'a Kubernetes) -> Self {
        Self { kubernetes, keys: RefCell::default(), clients: RefCell::default() }
    }

    /// A run of a wearer in the store of a node. It does not connect yet.
    pub async fn on(&self, node: &str, wearer: &str, run: &Id) -> anyhow::Result<Kept> {
        let owner = Id::of(wearer);
        let key = self.key_of(wearer).await?;

        let mut clients = self.clients.borrow_mut();
        let client = clients.entry((owner.clone(), node.to_owned()));
        let client = client.or_insert_with(|| self.kubernetes.store_client(node, key)).clone();
        Ok(Kept { client, route: Route { owner, run: run.clone() }, node: node.to_owned() })
    }

    async fn key_of(&self, wearer: &str) -> anyhow::Result<String> {
        let owner = Id::of(wearer);
        if let Some(key) = self.keys.borrow().get(&owner) {
            return Ok(key.clone());
        }

        let name = wearer::short(wearer);
        let key = match self.kubernetes.store_key(&owner).await {
            Err(error) if error.lacks_role() => {
                let message = format!("only {name} may read the files and the output of this run");
                return Err(CommandError::refused(message, "`hatrack runs` lists your own").into());
            }
            key => key?,
        };
        let key = key.ok_or_else(|| {
            let hint = format!("within a minute after `hatrack person add {name}`, it has a new one");
            CommandError::refused(format!("{name} has no key for the stores any more"), hint)
        })?;

        self.keys.borrow_mut().insert(owner, key.clone());
        Ok(key)
    }

    /// The store that has the files of a run.
    pub async fn holder(&self, record: &Record) -> anyhow::Result<Kept> {
        Ok(self.search(record).await??)
    }

    /// The same. The inner error says that no store shows the files at present.
    pub async fn search(&self, record: &Record) -> anyhow::Result<Result<Kept, CommandError>> {
        must_be_kept(record)?;
        if let Some(node) = &record.node {
            return self.on(node, &record.wearer, &record.id).await.map(Ok);
        }

        // Its pod was gone before the controller had seen it.
        let mut found = Vec::new();
        let mut silent = Vec::new();
        for store in self.kubernetes.stores().await? {
            let kept = self.on(&store.node, &record.wearer, &record.id).await?;
            match kept.client.query::<Status>(&kept.route, &Request::Status).await {
                Ok(status) => found.extend(status.exists.then_some((status.attempt, kept))),
                Err(_) => silent.push(store.node),
            }
        }

        let newest = found.into_iter().max_by_key(|(attempt, _)| *attempt);
        Ok(match newest.filter(|(attempt, _)| silent.is_empty() || attempt.unwrap_or(0) == record.attempt) {
            Some((_, kept)) => Ok(kept),
            None if silent.is_empty() => Err(CommandError::refused(
                format!("no store has files of {}", record.name),
                "it may never have started",
            )),
            None => {
                let message = format!(
                    "the files of {} may be on {}, whose store does not answer",
                    record.name,
                    silent.join(" or ")
                );
                Err(CommandError::failed(message).with_hint("try again when the machine is back"))
            }
        })
    }
}

fn must_be_kept(record: &Record) -> Result<(), CommandError> {
    let name = &record.name;
    let now = clock::now();
    let refused = |message| Err(CommandError::refused(message, format!("`hatrack runs {name}` shows how it stands")));

    match record.expires_at().filter(|time| *time <= now) {
        _ if !record.is_kept && record.started_at.is_some() => {
            refused(format!("nothing of {name} is kept: its node had no store"))
        }
        _ if !record.is_kept => refused(format!("{name} has not started, so it has no files")),
        Some(time) => refused(format!("the files of {name} have expired {}", age::ago(time, now))),
        None => Ok(()),
    }
}
