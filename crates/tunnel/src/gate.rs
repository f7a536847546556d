//! Answers one connection of an adb client as a server would that has only the wearer's phones. The machine's server does the work, and keeps
//! the key that the phones trust.

mod handover;
mod phones;
mod reverse;

use std::net::SocketAddr;
use std::time::Duration;

use hatrack_adb::reverse::{LIST, Reverses};
use hatrack_adb::wire::{self, OKAY, Refusal};
use hatrack_adb::{SMALL_MESSAGE, Server};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use self::phones::{Phone, Phones};
use self::reverse::Reverse;
use crate::access::Access;
use crate::relay::splice;
use crate::request::{QUESTIONS, Request, Selector, Service};
use crate::reverse::{LISTEN, TAKE};

/// How often the hat's file is read, and the server's list for a client that follows it.
const POLL: Duration = Duration::from_millis(200);

/// How often the list is read for a client that waits. A phone on the network is back 250 ms after its adbd has restarted.
const WAIT_POLL: Duration = Duration::from_millis(50);

/// How long a client may take for a request, and a phone for its status.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Features of newer servers whose requests the gate does not answer.
const HIDDEN_FEATURES: [&str; 3] = ["devicetracker_proto_format", "server_status", "track_mdns"];

/// Phones with this feature take any request.
const OF_LARGE_MESSAGES: &str = "shell_v2";

/// Services of a phone that lead past the gate, with the reason.
const BARRED: [(&str, &str); 2] = [
    ("reverse", "`adb reverse` needs a newer hatrack on your computer"),
    ("tcpip", "`adb tcpip` would keep the phone open after the hat has ended"),
];

/// Serves a client until it is done, or until the wearer's access ends.
pub async fn serve(
    mut input: impl AsyncRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
    access: Result<Access, String>,
    server: SocketAddr,
) {
    let access = match access {
        Ok(access) => access,
        Err(reason) => {
            _ = timeout(TIMEOUT, wire::read_block(&mut input)).await;
            return wire::refuse(&mut output, &Refusal::own(&reason)).await;
        }
    };
    let ended = async {
        while access.phones().is_ok() {
            sleep(POLL).await;
        }
    };
    let mut session = Session { input, output, access: &access, server: Server(server), reverse: None };
    let served = async {
        if let Err(refusal) = session.run().await {
            wire::refuse(&mut session.output, &refusal).await;
        }
    };
    tokio::select! {
        () = ended => {}
        () = served => {}
    }

    // The hold lasts until here, so the next wearer does not find the listener.
    if let Some(reverse) = session.reverse {
        reverse.remove().await;
    }
}

struct Session<'a, R, W> {
    input: R,
    output: W,
    access: &'a Access,
    server: Server,
    reverse: Option<Reverse>,
}

impl<R: AsyncRead + Unpin, W: AsyncWrite + Unpin> Session<'_, R, W> {
    async fn run(&mut self) -> Result<(), Refusal> {
        let mut selected: Option<(u64, TcpStream)> = None;
        loop {
            let Ok(Ok(request)) = timeout(TIMEOUT, wire::read_block(&mut self.input)).await else { return Ok(()) };
            match Request::parse(&request) {
                Request::Host(selector, Service::Select { tells_id }) => {
                    let id = self.find(&selector).await?.id;
                    selected = Some((id, self.server.ask(&format!("host:transport-id:{id}")).await?));
                    let told = if tells_id { id.to_le_bytes().to_vec() } else { Vec::new() };
                    self.output.write_all(&[OKAY.as_slice(), &told].concat()).await?;
                }
                Request::Host(selector, service) => {
                    let selector = selected.map_or(selector, |(id, _)| Selector::Id(id));
                    return self.answer(&selector, service).await;
                }
                Request::Unknown if request == QUESTIONS.as_bytes() => return self.answer_questions().await,
                Request::Unknown => return Err(unavailable()),
                Request::Phone => {
                    if let Some(ticket) = request.strip_prefix(TAKE.as_bytes()) {
                        return self.take(ticket).await;
                    }

                    let (id, phone) = selected.ok_or_else(|| Refusal("device offline (no transport)".to_owned()))?;
                    if let Some(socket) = request.strip_prefix(LISTEN.as_bytes()) {
                        drop(phone);
                        return self.listen(id, socket).await;
                    }

                    self.check(id, &request).await?;
                    return self.connect(phone, &request).await;
                }
            }
        }
    }

    async fn answer(&mut self, selector: &Selector, service: Service) -> Result<(), Refusal> {
        let text = match service {
            Service::Version => self.server.query("host:version").await?,
            Service::HostFeatures => {
                let features = self.server.query("host:host-features").await?;
                features.split(',').filter(|name| !HIDDEN_FEATURES.contains(name)).collect::<Vec<_>>().join(",")
            }
            Service::List { is_long } => self.phones().await?.list(is_long),
            Service::SerialNumber => self.find(selector).await?.name,
            Service::Query(query) => {
                let phone = self.find(selector).await?;
                if query == "reconnect" && !phone.is_on_usb {
                    return Err(Refusal::own(
                        "the server would drop a phone on the network, and not connect to it again",
                    ));
                }
                self.server.query(&Selector::Id(phone.id).request(query)).await?
            }
            Service::Track { is_long } => return self.track(is_long).await,
            Service::WaitFor { via, states } => {
                return self.wait_for(if *selector == Selector::Any { &via } else { selector }, &states).await;
            }
            Service::Stay => {
                self.output.write_all(OKAY).await?;
                _ = self.input.read_u8().await;
                return Ok(());
            }
            // The port would be one of the machine. `hatrack` answers these on the wearer's computer.
            Service::Forwarding(_) | Service::Select { .. } => return Err(unavailable()),
        };
        wire::answer(&mut self.output, &text).await
    }

    async fn answer_questions(&mut self) -> Result<(), Refusal> {
        self.output.write_all(OKAY).await?;

        while let Ok(request) = wire::read_block(&mut self.input).await {
            let answered = match Request::parse(&request) {
                Request::Host(selector, service) if service.is_question() => self.answer(&selector, service).await,
                _ => Err(unavailable()),
            };
            if let Err(refusal) = answered {
                wire::refuse(&mut self.output, &refusal).await;
            }
        }
        Ok(())
    }

    /// Refuses a request for a phone that would harm the machine or other wearers.
    async fn check(&self, phone: u64, request: &[u8]) -> Result<(), Refusal> {
        let is_barred = |service: &str| request.starts_with(service.as_bytes()) && request != LIST.as_bytes();
        if let Some((_, reason)) = BARRED.iter().find(|(service, _)| is_barred(service)) {
            return Err(Refusal::own(reason));
        }
        if request.starts_with(b"usb:") && !self.find(&Selector::Id(phone)).await?.is_on_usb {
            return Err(Refusal::own("`adb usb` would take the phone off the network for all wearers"));
        }
        if request.len() >= SMALL_MESSAGE {
            let features = self.server.query(&Selector::Id(phone).request("features")).await?;
            if !features.split(',').any(|feature| feature == OF_LARGE_MESSAGES) {
                return Err(Refusal::own(&format!("this phone takes commands only below {SMALL_MESSAGE} bytes")));
            }
        }
        Ok(())
    }

    /// Connects the client to a service of its phone.
    async fn connect(&mut self, mut phone: TcpStream, request: &[u8]) -> Result<(), Refusal> {
        // Until it has answered, the server would take further bytes as a part of the request.
        timeout(TIMEOUT, wire::ask(&mut phone, request))
            .await
            .map_err(|_| Refusal::own("the phone does not answer"))??;
        self.output.write_all(OKAY).await?;
        _ = splice((&mut self.input, &mut self.output), phone.into_split()).await;
        Ok(())
    }

    /// Lets a phone listen, and reports its connections.
    async fn listen(&mut self, phone: u64, socket: &[u8]) -> Result<(), Refusal> {
        let reverses = Reverses { server: self.server, selection: format!("host:transport-id:{phone}") };
        let reverse = self.reverse.insert(Reverse::new(reverses)?);

        let listening = reverse.listen(socket).await?;
        wire::answer(&mut self.output, &serde_json::json!(listening).to_string()).await?;

        tokio::select! {
            _ = self.input.read_u8() => {}
            () = reverse.serve(&mut self.output) => {}
        }
        Ok(())
    }

    /// Connects the client to a connection that a phone has made.
    async fn take(&mut self, ticket: &[u8]) -> Result<(), Refusal> {
        let taken = timeout(TIMEOUT, handover::take(ticket)).await.ok().and_then(Result::ok);
        let phone = taken.ok_or_else(|| Refusal::own("no connection waits for this ticket"))?;

        self.output.write_all(OKAY).await?;
        _ = splice((&mut self.input, &mut self.output), phone.into_split()).await;
        Ok(())
    }

    /// Sends the list each time it changes. Like adb's own, it ends without a word when the server does.
    async fn track(&mut self, is_long: bool) -> Result<(), Refusal> {
        let mut sent = self.phones().await?.list(is_long);
        wire::answer(&mut self.output, &sent).await?;
        while self.pause(POLL).await {
            let Ok(list) = self.phones().await.map(|phones| phones.list(is_long)) else { break };
            if list != sent {
                self.output.write_all(&wire::block(&list)).await?;
                sent = list;
            }
        }
        Ok(())
    }

    async fn wait_for(&mut self, selector: &Selector, states: &[String]) -> Result<(), Refusal> {
        self.output.write_all(OKAY).await?;
        loop {
            let phone = self.phones().await?.select(selector)?.filter(Phone::is_connected);
            let state = phone.as_ref().map_or("disconnect", |phone| &phone.state);
            if states.iter().any(|wanted| wanted == state || (wanted == "any" && phone.is_some())) {
                return Ok(self.output.write_all(OKAY).await?);
            }
            if !self.pause(WAIT_POLL).await {
                return Ok(());
            }
        }
    }

    /// Waits until it is time to look again. Returns whether the client still waits.
    async fn pause(&mut self, time: Duration) -> bool {
        timeout(time, self.input.read_u8()).await.is_err()
    }

    async fn find(&self, selector: &Selector) -> Result<Phone, Refusal> {
        self.phones().await?.select(selector)?.ok_or_else(|| phones::not_found(selector))
    }

    async fn phones(&self) -> Result<Phones, Refusal> {
        let list = self.server.query("host:devices-l").await?;
        Ok(Phones::of(&list, &self.access.phones().map_err(|reason| Refusal::own(&reason))?))
    }
}

fn unavailable() -> Refusal {
    Refusal::own("the adb server is shared with other wearers, so this command is not available")
}
