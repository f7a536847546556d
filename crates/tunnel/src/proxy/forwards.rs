//! `adb forward`: ports of this computer that lead to sockets of a phone.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::Ipv4Addr;
use std::sync::Arc;

use hatrack_adb::wire::Refusal;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

use crate::relay::{accept, splice_and_close};
use crate::ssh::Ssh;

#[derive(Clone)]
pub struct Target {
    /// Name of the phone. Unlike adb's own, a forward therefore outlasts a reconnect.
    pub phone: String,
    /// A socket in adb's form.
    pub remote: String,
}

/// By local port.
#[derive(Default)]
pub struct Forwards(Mutex<BTreeMap<u16, Forward>>);

struct Forward {
    target: watch::Sender<Target>,
    /// The task of the listener, which ends with this value.
    listening: JoinSet<()>,
}

impl Forwards {
    /// Returns the port if it is new.
    pub async fn add(
        &self,
        ssh: &Arc<Ssh>,
        local: &str,
        target: Target,
        may_replace: bool,
    ) -> Result<Option<u16>, Refusal> {
        let wanted = port(local).ok_or_else(|| Refusal::own(&format!("`{local}` must have the form tcp:PORT")))?;
        let mut forwards = self.0.lock().await;
        match forwards.get(&wanted) {
            Some(known) if may_replace => {
                known.target.send_replace(target);
                return Ok(None);
            }
            Some(_) => return Err(Refusal("cannot rebind existing socket".to_owned())),
            None => {}
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, wanted)).await;
        let listener = listener.map_err(|error| Refusal(format!("cannot bind listener: {error}")))?;
        let port = listener.local_addr()?.port();
        let ((target, current), ssh) = (watch::channel(target), Arc::clone(ssh));
        let mut listening = JoinSet::new();
        listening.spawn(accept(listener, move |client| {
            let (ssh, target) = (Arc::clone(&ssh), current.borrow().clone());
            // As with adb, a client only sees that its connection is closed.
            async move { _ = connect(client, &ssh, &target).await }
        }));
        forwards.insert(port, Forward { target, listening });
        Ok(Some(port))
    }

    /// The port is free when this returns.
    pub async fn remove(&self, local: &str) -> Result<(), Refusal> {
        let mut forwards = self.0.lock().await;
        let forward = port(local).and_then(|port| forwards.remove(&port));
        forward.ok_or_else(|| Refusal(format!("listener '{local}' not found")))?.listening.shutdown().await;
        Ok(())
    }

    pub async fn remove_all(&self) {
        let mut forwards = self.0.lock().await;
        while let Some((_, mut forward)) = forwards.pop_first() {
            forward.listening.shutdown().await;
        }
    }

    /// The text of `adb forward --list`.
    pub async fn list(&self) -> String {
        let mut text = String::new();
        for (port, forward) in &*self.0.lock().await {
            let Target { phone, remote } = &*forward.target.borrow();
            _ = writeln!(text, "{phone} tcp:{port} {remote}");
        }
        text
    }
}

fn port(socket: &str) -> Option<u16> {
    socket.strip_prefix("tcp:")?.parse().ok()
}

async fn connect(mut client: TcpStream, ssh: &Ssh, target: &Target) -> Result<(), Refusal> {
    let session = ssh.open(&target.phone, &target.remote).await?;

    splice_and_close(&mut client, session.stream.into_inner()).await;
    Ok(())
}
