//! Requests and replies, and what an error of a BMC means.

use anyhow::anyhow;
use http::header::AsHeaderName;
use http::{HeaderMap, Method, StatusCode};
use serde_json::Value;

use crate::power::bmc::Fault;

/// Refusals that pass: of an iDRAC after another operation, and of an iLO in that case or during the self-test.
const NOT_NOW: [&str; 3] = ["SYS518", "InvalidOperationForSystemState", "UnableToModifyDuringSystemPOST"];

const MAX_REASON: usize = 300;

pub trait Transport {
    /// Sends a request once, and to the BMC, whichever host its link names.
    async fn send(&self, call: &Call) -> Result<Reply, Fault>;
}

#[derive(Clone)]
pub struct Call {
    pub method: Method,
    pub link: String,
    pub headers: HeaderMap,
    pub body: Option<Value>,
}

impl Call {
    pub fn new(method: Method, link: &str, body: Option<Value>) -> Self {
        Self { method, link: link.to_owned(), headers: HeaderMap::new(), body }
    }
}

pub struct Reply {
    pub status: StatusCode,
    pub headers: HeaderMap,
    /// Null unless it is JSON.
    pub body: Value,
}

impl Reply {
    pub fn header(&self, name: impl AsHeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok().filter(|value| !value.is_empty())
    }

    /// The messages of an error or of a task.
    fn messages(&self) -> impl Iterator<Item = &Value> {
        [&self.body["error"]["@Message.ExtendedInfo"], &self.body["Messages"]]
            .into_iter()
            .filter_map(Value::as_array)
            .flatten()
    }

    pub fn has_message(&self, name: &str) -> bool {
        let ids = self.messages().map(|message| &message["MessageId"]).chain([&self.body["error"]["code"]]);
        ids.filter_map(Value::as_str).any(|id| id.contains(name))
    }

    /// An iLO gives only the id of a message.
    pub fn reason(&self) -> String {
        let texts = self.messages().filter_map(|it| match (it["Message"].as_str(), it["MessageId"].as_str()) {
            (Some(text), Some(id)) => Some(format!("{text} ({id})")),
            (text, id) => text.or(id).map(str::to_owned),
        });
        let text = texts.collect::<Vec<_>>().join("; ");
        let text =
            if text.is_empty() { self.body["error"]["message"].as_str().unwrap_or("no reason given") } else { &text };
        text.chars().take(MAX_REASON).collect()
    }

    pub fn success(self) -> Result<Self, Fault> {
        if self.status.is_success() {
            return Ok(self);
        }
        let error = anyhow!("its BMC answers {}: {}", self.status, self.reason());
        Err(match self.status {
            _ if NOT_NOW.iter().any(|name| self.has_message(name)) => Fault::Busy(error),
            StatusCode::CONFLICT | StatusCode::TOO_MANY_REQUESTS => Fault::Busy(error),
            status if status.is_client_error() || status == StatusCode::NOT_IMPLEMENTED => Fault::Final(error),
            _ => Fault::Unclear(error),
        })
    }
}
