//! JSON-RPC on stdin and stdout, one message or batch on each line.
//!
//! The transport of rmcp gives no answer to a request that it cannot parse, so that the client waits forever, and it refuses batches.

use std::collections::VecDeque;
use std::sync::Arc;
use std::{fmt, io};

use rmcp::model::{ClientJsonRpcMessage, ClientNotification, JsonRpcMessage, RequestId, ServerJsonRpcMessage};
use rmcp::transport::Transport;
use rmcp::{ErrorData, RoleServer};
use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserializer, Serialize};
use serde_json::value::RawValue;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Stdin, Stdout};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

/// Longest line, in MiB.
const MAX_MEBIBYTES: usize = 16;
const MAX_BYTES: usize = MAX_MEBIBYTES << 20;

type Writing = JoinHandle<io::Result<()>>;

/// rmcp drops the futures of `send` and `receive` at any point, so all state is in here, and tasks do the writing.
pub struct Stdio {
    input: BufReader<Stdin>,
    /// The line so far, up to one byte more than the limit.
    line: Vec<u8>,
    received: VecDeque<ClientJsonRpcMessage>,
    batches: Vec<Batch>,
    output: Arc<Mutex<Stdout>>,
    /// An answer that rmcp knows nothing of. It is written before more is read.
    own_answer: Option<Writing>,
}

/// The answers to a batch are sent together.
#[derive(Default)]
struct Batch {
    open: Vec<RequestId>,
    answers: Vec<ServerJsonRpcMessage>,
}

impl Stdio {
    pub fn new() -> Self {
        Self {
            input: BufReader::new(tokio::io::stdin()),
            line: Vec::new(),
            received: VecDeque::new(),
            batches: Vec::new(),
            output: Arc::new(Mutex::new(tokio::io::stdout())),
            own_answer: None,
        }
    }

    /// `None` at the end of the input.
    async fn read_line(&mut self) -> Option<Vec<u8>> {
        loop {
            let bytes = self.input.fill_buf().await.ok().filter(|bytes| !bytes.is_empty())?;
            let end = bytes.iter().position(|byte| *byte == b'\n');
            let length = end.unwrap_or(bytes.len());
            self.line.extend_from_slice(&bytes[..length.min(MAX_BYTES + 1 - self.line.len())]);
            self.input.consume(length + usize::from(end.is_some()));
            if end.is_some() {
                return Some(std::mem::take(&mut self.line));
            }
        }
    }

    fn write(&self, message: &impl Serialize) -> Writing {
        let (output, line) = (Arc::clone(&self.output), serde_json::to_string(message));
        tokio::spawn(async move {
            let mut output = output.lock().await;
            output.write_all((line? + "\n").as_bytes()).await?;
            output.flush().await
        })
    }

    /// Queues the messages of a line, and answers what is none.
    fn take(&mut self, line: &[u8]) -> Option<Writing> {
        if line.len() > MAX_BYTES {
            let error = ErrorData::invalid_request(format!("the message is larger than {MAX_MEBIBYTES} MiB"), None);
            return Some(self.write(&refusal(line, error)?));
        }
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line).trim_ascii();
        match serde_json::from_slice::<Vec<&RawValue>>(line) {
            _ if line.is_empty() => None,
            Ok(messages) if !messages.is_empty() => self.take_batch(&messages),
            _ => match parse(line) {
                Ok(message) => {
                    self.received.push_back(message);
                    None
                }
                Err(error) => Some(self.write(&refusal(line, error)?)),
            },
        }
    }

    fn take_batch(&mut self, messages: &[&RawValue]) -> Option<Writing> {
        let mut batch = Batch::default();
        for text in messages.iter().map(|message| message.get().as_bytes()) {
            match parse(text) {
                Ok(JsonRpcMessage::Request(request)) if batch.open.contains(&request.id) => {
                    batch.answers.extend(refusal(text, ErrorData::invalid_request("the id is in use", None)));
                }
                Ok(message) => {
                    if let JsonRpcMessage::Request(request) = &message {
                        batch.open.push(request.id.clone());
                    }
                    self.received.push_back(message);
                }
                Err(error) => batch.answers.extend(refusal(text, error)),
            }
        }
        self.batches.push(batch);
        self.write_complete_batch()
    }

    /// The batch that waited for this request, which it now no longer does.
    fn settle(&mut self, id: &RequestId) -> Option<&mut Batch> {
        let batch = self.batches.iter_mut().find(|batch| batch.open.contains(id))?;
        batch.open.retain(|open| open != id);
        Some(batch)
    }

    fn write_complete_batch(&mut self) -> Option<Writing> {
        let index = self.batches.iter().position(|batch| batch.open.is_empty())?;
        let Batch { answers, .. } = self.batches.remove(index);
        (!answers.is_empty()).then(|| self.write(&answers))
    }
}

impl Transport<RoleServer> for Stdio {
    type Error = io::Error;

    fn send(&mut self, message: ServerJsonRpcMessage) -> impl Future<Output = io::Result<()>> + Send + 'static {
        let id = match &message {
            JsonRpcMessage::Response(response) => Some(response.id.clone()),
            JsonRpcMessage::Error(error) => error.id.clone(),
            JsonRpcMessage::Request(_) | JsonRpcMessage::Notification(_) => None,
        };
        let writing = if let Some(batch) = id.and_then(|id| self.settle(&id)) {
            batch.answers.push(message);
            self.write_complete_batch()
        } else {
            Some(self.write(&message))
        };
        async move {
            let Some(writing) = writing else { return Ok(()) };
            writing.await?
        }
    }

    async fn receive(&mut self) -> Option<ClientJsonRpcMessage> {
        loop {
            if let Some(writing) = &mut self.own_answer {
                let written = writing.await;
                self.own_answer = None;
                written.ok()?.ok()?;
            }
            if let Some(message) = self.received.pop_front() {
                // A request that was cancelled gets no answer.
                if let JsonRpcMessage::Notification(notification) = &message
                    && let ClientNotification::CancelledNotification(cancelled) = &notification.notification
                    && cancelled.params.request_id.as_ref().is_some_and(|id| self.settle(id).is_some())
                {
                    self.own_answer = self.write_complete_batch();
                }
                return Some(message);
            }
            let line = self.read_line().await?;
            self.own_answer = self.take(&line);
        }
    }

    async fn close(&mut self) -> io::Result<()> {
        self.output.lock().await.flush().await
    }
}

fn parse(text: &[u8]) -> Result<ClientJsonRpcMessage, ErrorData> {
    serde_json::from_slice(text).map_err(|error| {
        if error.is_data() {
            ErrorData::invalid_request("the message is no request of JSON-RPC 2.0", None)
        } else {
            ErrorData::parse_error(format!("failed to parse the message: {error}"), None)
        }
    })
}

/// The answer to a text that cannot be used, with its id if that can be read. Notifications and responses get none.
fn refusal(text: &[u8], error: ErrorData) -> Option<ServerJsonRpcMessage> {
    let mut envelope = Envelope::default();
    let is_whole = serde_json::Deserializer::from_slice(text).deserialize_map(&mut envelope).is_ok();
    let is_notification = is_whole && envelope.has_method && envelope.id.is_none();
    (!is_notification && !envelope.is_response).then(|| ServerJsonRpcMessage::error(error, envelope.id))
}

/// The top level of a message, as far as it can be read. Values are skipped, whatever their depth and their escapes.
#[derive(Default)]
struct Envelope {
    id: Option<RequestId>,
    has_method: bool,
    is_response: bool,
}

impl<'de> Visitor<'de> for &mut Envelope {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a message")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        while let Some(name) = fields.next_key::<String>()? {
            self.has_method |= name == "method";
            self.is_response |= name == "result" || name == "error";
            if name == "id" {
                self.id = Some(fields.next_value()?);
            } else {
                fields.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }
}
