//! The Redfish service of a BMC: login, logout, and the requests in between.

use std::cell::{Cell, OnceCell, RefCell};

use anyhow::{Result, anyhow};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hatrack_service::error::refusal;
use http::header::{AUTHORIZATION, LOCATION};
use http::{HeaderName, HeaderValue, Method, StatusCode};
use serde_json::json;

use super::message::{Call, Reply, Transport};
use crate::power::bmc::Fault;

const TOKEN: HeaderName = HeaderName::from_static("x-auth-token");
const MAX_REDIRECTS: usize = 4;

pub struct Service<T> {
    transport: T,
    user: String,
    password: String,
    /// The collection of sessions, if it has one.
    sessions: OnceCell<String>,
    login: RefCell<Login>,
    has_renewed: Cell<bool>,
}

#[derive(Clone)]
enum Login {
    /// Not yet, or refused. Nothing is sent then: BMCs lock an account after as few as three wrong passwords.
    None,
    Basic,
    Session {
        token: HeaderValue,
        link: Option<String>,
    },
}

impl<T: Transport> Service<T> {
    pub fn new(transport: T, user: &str, password: String) -> Self {
        let (sessions, has_renewed) = Default::default();
        Self { transport, user: user.to_owned(), password, sessions, login: RefCell::new(Login::None), has_renewed }
    }

    /// The root needs no login. A BMC that refuses it gets basic authentication.
    pub async fn read_root(&self) -> Result<(), Fault> {
        let root = self.follow(Call::new(Method::GET, "/redfish/v1/", None)).await?;
        if !root.status.is_client_error()
            && let Some(link) = root.success()?.body["Links"]["Sessions"]["@odata.id"].as_str()
        {
            _ = self.sessions.set(link.to_owned());
        }
        Ok(())
    }

    /// Opens a session. If the BMC has none to give, each request carries the password.
    pub async fn log_in(&self) -> Result<()> {
        self.login.replace(Login::None);
        let mut login = Login::Basic;
        if let Some(sessions) = self.sessions.get() {
            let body = json!({"UserName": self.user, "Password": self.password});
            let reply = self.follow(Call::new(Method::POST, sessions, Some(body))).await.map_err(Fault::into_error)?;
            // An iLO gives this message with the status 400.
            if reply.status == StatusCode::UNAUTHORIZED || reply.has_message("Unauthorized") {
                return Err(refused());
            }
            if let Some(token) = reply.headers.get(TOKEN).filter(|_| reply.status.is_success()) {
                let link = reply.header(LOCATION).or(reply.body["@odata.id"].as_str()).map(str::to_owned);
                login = Login::Session { token: token.clone(), link };
            }
        }
        self.login.replace(login);
        Ok(())
    }

    pub async fn log_out(&self) -> Result<(), Fault> {
        let Login::Session { token, link } = self.login.borrow().clone() else { return Ok(()) };
        let mut call = Call::new(Method::DELETE, &link.ok_or(anyhow!("its BMC has not named it"))?, None);
        call.headers.insert(TOKEN, token);
        let reply = self.follow(call).await?;
        if matches!(reply.status, StatusCode::UNAUTHORIZED | StatusCode::NOT_FOUND) {
            return Ok(());
        }
        reply.success().map(drop)
    }

    pub async fn get(&self, link: &str) -> Result<Reply, Fault> {
        let reply = self.send(Call::new(Method::GET, link, None)).await.and_then(Reply::success);
        let resource = reply.map_err(Fault::harmless)?;
        if resource.body.is_object() { Ok(resource) } else { Err(anyhow!("{link} of its BMC is not Redfish").into()) }
    }

    /// Returns the reply of any status but 401. A session that the BMC has ended is opened again, once.
    pub async fn send(&self, mut call: Call) -> Result<Reply, Fault> {
        loop {
            call.headers.remove(TOKEN);
            let login = self.login.borrow().clone();
            let has_session = matches!(login, Login::Session { .. });
            match login {
                Login::None => return Err(refused().into()),
                Login::Basic => call.headers.insert(AUTHORIZATION, self.basic()?),
                Login::Session { token, .. } => call.headers.insert(TOKEN, token),
            };
            let reply = self.follow(call.clone()).await?;
            if reply.status != StatusCode::UNAUTHORIZED {
                return Ok(reply);
            }
            // The session may be alive, and lack only a privilege.
            _ = self.log_out().await;
            self.login.replace(Login::None);
            if has_session && !self.has_renewed.replace(true) {
                self.log_in().await?;
            }
        }
    }

    fn basic(&self) -> Result<HeaderValue> {
        Ok(format!("Basic {}", BASE64_STANDARD.encode(format!("{}:{}", self.user, self.password))).try_into()?)
    }

    /// A POST is repeated only after 307 and 308, which say that it was not carried out.
    async fn follow(&self, mut call: Call) -> Result<Reply, Fault> {
        for _ in 0..=MAX_REDIRECTS {
            let reply = self.transport.send(&call).await?;
            let has_moved = matches!(reply.status, StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT)
                || (reply.status.is_redirection() && call.method != Method::POST);
            match reply.header(LOCATION).filter(|_| has_moved) {
                Some(link) => link.clone_into(&mut call.link),
                None => return Ok(reply),
            }
        }
        Err(anyhow!("its BMC redirects more than {MAX_REDIRECTS} times").into())
    }
}

fn refused() -> anyhow::Error {
    refusal(
        "its BMC refuses the login",
        "check hatrack.host.power.user, and bmc-NAME in hosts/secrets.yaml, before you try again: the BMC may lock the account",
    )
}
