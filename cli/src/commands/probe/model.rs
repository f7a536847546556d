//! A model behind the chat completions of an OpenAI-compatible API.

use anyhow::Context;
use hatrack_service::log::chain;
use hatrack_service::untrusted::clean_to;
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Client, StatusCode, Url};
use serde_json::{Value, json};

use crate::args::Probe;
use crate::errors::CommandError;
use crate::view::table::MAX_QUOTED;

/// Limit of a response, for servers that ignore the limit of tokens.
const MAX_BYTES: usize = 1 << 20;

/// The names of the limit. Some servers ignore the newer one, so it is sent only to those that refuse the older one and ask for it.
const OLD_LIMIT: &str = "max_tokens";
const NEW_LIMIT: &str = "max_completion_tokens";

/// Errors of rustls about the certificate of a server or proxy, and what to do. It has no type for the first.
const REMEDIES: [(&str, &str); 2] = [
    (
        "CaUsedAsEndEntity",
        "; the certificate of the server is marked as a CA: make one with \
         `openssl req -x509 -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:HOST`",
    ),
    ("UnknownIssuer", "; name the certificate of the CA in SSL_CERT_FILE, or in spec.probe.caConfigMap of the Agent"),
];

/// Why there is no answer.
pub enum Failure {
    /// The question has reached no server.
    NotSent(String),
    Busy(String),
    Miss(String),
}

impl From<reqwest::Error> for Failure {
    /// Without the URL, whose query may have a key.
    fn from(error: reqwest::Error) -> Self {
        if error.is_connect() {
            let cause = anyhow::Error::from(error.without_url()).root_cause().to_string();
            let remedy = REMEDIES.iter().find(|(name, _)| cause.contains(name)).map_or("", |(_, remedy)| remedy);
            Self::NotSent(format!("failed to connect: {cause}{remedy}"))
        } else {
            Self::Miss(format!("the response broke off: {}", chain(&error.without_url())))
        }
    }
}

pub struct Model<'a> {
    options: &'a Probe,
    client: Client,
    url: Url,
    limit: &'static str,
}

impl<'a> Model<'a> {
    pub fn new(options: &'a Probe) -> anyhow::Result<Self> {
        _ = rustls::crypto::ring::default_provider().install_default();
        // A redirect would turn the request into a GET, and an idle connection may be dead by the next question.
        let builder =
            || Client::builder().redirect(Policy::none()).pool_max_idle_per_host(0).user_agent("hatrack-probe");
        let client = match builder().build() {
            // The system has no CA certificates. Without TLS, only a proxy could need them.
            Err(_) if options.url.scheme() == "http" => builder().tls_certs_only([]).build(),
            client => client,
        };
        let mut url = options.url.clone();
        url.set_path(&format!(
            "{}/chat/completions",
            url.path().trim_end_matches('/').trim_end_matches("/chat/completions")
        ));
        let model = Self { options, client: client.context("failed to set up TLS")?, url, limit: OLD_LIMIT };
        model.key()?;
        Ok(model)
    }

    fn key(&self) -> Result<Option<String>, CommandError> {
        let Some(file) = &self.options.key_file else { return Ok(None) };
        let unusable = CommandError::failed(format!("failed to read the API key from `{}`", file.display()))
            .with_hint("the file of `--key-file` must contain the key and nothing else");
        match hatrack_service::text::read_at_most(file, 1).as_deref().map(str::trim) {
            Ok(key) if !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(Some(key.to_owned())),
            Ok(_) => Err(unusable.caused_by("it is not one word of ASCII characters")),
            Err(error) => Err(unusable.caused_by(error.to_string())),
        }
    }

    /// The text of the model's reply.
    pub async fn ask(&mut self, question: &str) -> Result<String, Failure> {
        let (key, timeout) = (self.key().map_err(|error| Failure::NotSent(chain(&error)))?, self.options.timeout);
        let exchange = async {
            let (mut status, mut body) = self.post(question, key.as_deref()).await?;
            if status == StatusCode::BAD_REQUEST && self.limit == OLD_LIMIT && body.contains(NEW_LIMIT) {
                self.limit = NEW_LIMIT;
                (status, body) = self.post(question, key.as_deref()).await?;
            }
            let body = serde_json::from_str(&body).unwrap_or_default();
            match refusal(status, &body, key.as_deref()) {
                Some(failure) => Err(failure),
                None => reply(&body, self.options.max_tokens),
            }
        };
        let silence = |_| Err(Failure::Miss(format!("there was no answer within {timeout:?}")));
        tokio::time::timeout(timeout, exchange).await.unwrap_or_else(silence)
    }

    async fn post(&self, question: &str, key: Option<&str>) -> Result<(StatusCode, String), Failure> {
        let body = json!({"model": self.options.model, "messages": [{"role": "user", "content": question}], self.limit: self.options.max_tokens});
        let mut request =
            self.client.post(self.url.clone()).header(CONTENT_TYPE, "application/json").body(body.to_string());
        if let Some(key) = key {
            request = request.bearer_auth(key);
        }
        let (mut response, mut body) = (request.send().await?, Vec::new());
        while let Some(chunk) = response.chunk().await? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_BYTES {
                return Err(Failure::Miss("the response is larger than 1 MiB".to_owned()));
            }
        }
        Ok((response.status(), String::from_utf8_lossy(&body).into_owned()))
    }
}

fn reply(completion: &Value, max_tokens: u32) -> Result<String, Failure> {
    let choice = &completion["choices"][0];
    if !choice["message"].is_object() {
        return Err(Failure::Miss("the response is not a chat completion".to_owned()));
    }
    if choice["finish_reason"] == "length" {
        return Err(Failure::Miss(format!(
            "the answer was cut off at the limit of {max_tokens} tokens: raise --max-tokens, or spec.probe.maxTokens of the Agent"
        )));
    }
    Ok(match &choice["message"]["content"] {
        Value::Array(parts) => {
            parts.iter().filter(|part| part["type"] == "text").filter_map(|part| part["text"].as_str()).collect()
        }
        content => content.as_str().unwrap_or_default().to_owned(),
    })
}

/// The error in a response. Gemini puts it into an array, and gateways send it with 200, also as a part of the choice.
fn refusal(status: StatusCode, body: &Value, key: Option<&str>) -> Option<Failure> {
    let body = body.get(0).unwrap_or(body);
    let is_error = |error: &&Value| error.is_object() || error.as_str().is_some_and(|text| !text.is_empty());
    let error = [&body["error"], &body["choices"][0]["error"]].into_iter().find(is_error);
    if status.is_success() && error.is_none() {
        return None;
    }
    let error = error.unwrap_or(&Value::Null);
    let said = [&error["message"], error, &body["message"], &body["detail"]].into_iter().find_map(Value::as_str);
    // Servers repeat a key that they refuse, and everybody who may view the Agent reads this.
    let said = said.map(|said| key.map_or_else(|| said.to_owned(), |key| said.replace(key, "[key]")));
    let said = said.map(|said| format!(": {}", clean_to(&said, MAX_QUOTED))).unwrap_or_default();
    let with = if status.is_success() { " with an error" } else { "" };
    let message = format!("the server answered {status}{with}{said}");
    let is_busy = status == StatusCode::TOO_MANY_REQUESTS || (status.is_success() && error["code"] == 429);
    // OpenAI also answers 429 if the account has no credit, which does not pass.
    Some(if is_busy && error["code"] != "insufficient_quota" { Failure::Busy(message) } else { Failure::Miss(message) })
}
