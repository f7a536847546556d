//! The adb server that the wearer's tools see, on loopback. It passes everything to the gate, except `adb forward`.

mod forwards;

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use self::forwards::Forwards;
use crate::relay::{accept, splice_and_close};
use crate::request::{Forwarding, Request, Selector, Service};
use crate::ssh::{Session, Ssh};
use crate::wire::{self, OKAY, Refusal};

/// How long a client may take for a request.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Serves adb clients until it is dropped, which closes their connections and forwarded ports.
pub async fn serve(listener: TcpListener, ssh: Ssh) {
    let proxy = Arc::new(Proxy { ssh: Arc::new(ssh), forwards: Forwards::default() });
    accept(listener, |mut client| {
        let proxy = Arc::clone(&proxy);
        async move {
            if let Err(refusal) = proxy.converse(&mut client).await {
                wire::refuse(&mut client, &refusal).await;
            }
        }
    })
    .await;
}

struct Proxy {
    ssh: Arc<Ssh>,
    forwards: Forwards,
}

impl Proxy {
    async fn converse(&self, client: &mut TcpStream) -> Result<(), Refusal> {
        // The session in which a phone was selected.
        let mut selected: Option<Session> = None;
        loop {
            let Ok(Ok(request)) = timeout(TIMEOUT, wire::read_block(client)).await else { return Ok(()) };
            let tells_id = match Request::parse(&request) {
                Request::Host(phone, Service::Forwarding(forwarding)) => {
                    return self.forward(client, selected, &phone, forwarding).await;
                }
                Request::Host(_, Service::Select { tells_id }) => Some(tells_id),
                _ => None,
            };
            let mut session = self.session(selected).await?;
            wire::ask(&mut session.stream, &request).await?;
            let mut answer = OKAY.to_vec();
            if tells_id == Some(true) {
                answer.extend(session.stream.read_u64().await?.to_be_bytes());
            }
            client.write_all(&answer).await?;
            if tells_id.is_none() {
                splice_and_close(client, session.stream.into_inner()).await;
                return Ok(());
            }
            selected = Some(session);
        }
    }

    async fn session(&self, selected: Option<Session>) -> Result<Session, Refusal> {
        match selected {
            Some(session) => Ok(session),
            None => self.ssh.session().await,
        }
    }

    async fn forward(
        &self,
        client: &mut TcpStream,
        selected: Option<Session>,
        phone: &Selector,
        forwarding: Forwarding,
    ) -> Result<(), Refusal> {
        let chosen_port = match forwarding {
            Forwarding::List => return wire::answer(client, &self.forwards.list().await).await,
            Forwarding::Add { local, remote, may_replace } => {
                let mut session = self.session(selected).await?;
                wire::ask(&mut session.stream, phone.request("get-serialno")).await?;
                let phone = wire::read_text(&mut session.stream).await?;
                self.forwards.add(&self.ssh, &local, forwards::Target { phone, remote }, may_replace).await?
            }
            Forwarding::Remove { local } => self.forwards.remove(&local).await.map(|()| None)?,
            Forwarding::RemoveAll => {
                self.forwards.remove_all().await;
                None
            }
        };
        // One status for the connection, and one for the request.
        let port = chosen_port.map(|port| wire::block(port.to_string())).unwrap_or_default();
        Ok(client.write_all(&[OKAY.as_slice(), OKAY, &port].concat()).await?)
    }
}
