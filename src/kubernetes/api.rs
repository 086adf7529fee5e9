//! Requests to the API server, which block the calling thread.

use super::access::{Access, Held};
use super::limits::{AGAIN_MS_MAX, ANSWER_BYTES_MAX, ANSWER_WITHIN, SILENCE};
use super::transport;
use serde_json::{Value, json};
use std::fmt;
use std::io::{BufReader, Read};
use ureq::http::Response;
use ureq::{Agent, Body};

/// Why a request had no useful answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// HTTP status; 0 if there was no answer.
    pub status: u16,
    pub text: String,
    /// From the `Retry-After` header; 0 without one.
    pub retry_after_ms: u64,
}

impl Fault {
    pub fn lost(text: impl Into<String>) -> Self {
        Self { status: 0, text: text.into(), retry_after_ms: 0 }
    }

    /// A watch cannot go on from the version that was asked for: it is too old, or newer than all
    /// that there is, after a backup was restored.
    pub fn needs_list(&self) -> bool {
        matches!(self.status, 400 | 410 | 504)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status {
            0 => f.write_str(&self.text),
            status => write!(f, "HTTP {status}: {}", self.text),
        }
    }
}

/// One connection, with the credentials of the moment when it was made.
pub struct Api {
    agent: Agent,
    server: String,
    /// Authentication and impersonation.
    headers: Vec<(String, String)>,
}

/// The events of a watch, a line each.
pub type Lines = BufReader<Box<dyn Read>>;

impl Api {
    /// Reads the credentials; connects with the first request.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn new(access: &Access) -> Result<Self, Fault> {
        let access = access.reload().map_err(Fault::lost)?;
        let (agent, server) = transport::agent(&access).map_err(Fault::lost)?;
        let mut headers = access.impersonation.clone();
        if let Some(token) = access.token.as_ref().filter(|_| server.starts_with("https:")) {
            headers.push(("Authorization".to_owned(), bearer(token).map_err(Fault::lost)?));
        }
        Ok(Self { agent, server, headers })
    }

    /// An object or a list.
    ///
    /// # Errors
    /// As [`Api::get`], or the response is not a JSON object.
    pub fn get_json(&self, path: &str) -> Result<Value, Fault> {
        let parsed = serde_json::from_slice(&self.get(path)?);
        parsed.map(Value::Object).map_err(|error| Fault::lost(format!("{path}: {error}")))
    }

    /// The body of an answer that says yes.
    ///
    /// # Errors
    /// No answer, or another one.
    pub fn get(&self, path: &str) -> Result<Vec<u8>, Fault> {
        let request = self.agent.get(format!("{}{path}", self.server));
        let request = self.logged_in(request).config().timeout_global(Some(ANSWER_WITHIN)).build();
        self.body(request.call())
    }

    /// Creates an object in this list, or replaces the one with this path.
    ///
    /// # Errors
    /// As [`Api::get`]; 409 if it is there already, or has changed since it was read.
    pub fn put(&self, path: &str, is_new: bool, object: &Value) -> Result<Vec<u8>, Fault> {
        let address = format!("{}{path}", self.server);
        let request = if is_new { self.agent.post(address) } else { self.agent.put(address) };
        self.send(request, object)
    }

    /// Deletes an object, if it is still this one (`preconditions`).
    ///
    /// # Errors
    /// As [`Api::get`].
    pub fn delete(&self, path: &str, preconditions: &Value) -> Result<(), Fault> {
        let request = self.agent.delete(format!("{}{path}", self.server)).force_send_body();
        let options = json!({
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "preconditions": preconditions,
        });
        match self.send(request, &options) {
            Err(fault) if fault.status != 404 => Err(fault),
            _ => Ok(()),
        }
    }

    fn send(
        &self,
        request: ureq::RequestBuilder<ureq::typestate::WithBody>,
        body: &Value,
    ) -> Result<Vec<u8>, Fault> {
        let request = self.logged_in(request).header("Content-Type", "application/json");
        let request = request.config().timeout_global(Some(ANSWER_WITHIN)).build();
        self.body(request.send(body.to_string()))
    }

    /// Begins a watch.
    ///
    /// # Errors
    /// No answer, or one that says no.
    pub fn watch(&self, path: &str) -> Result<Lines, Fault> {
        let request = self.agent.get(format!("{}{path}", self.server));
        let request = self.logged_in(request).config().timeout_per_read(Some(SILENCE)).build();
        let response = request.call().map_err(|error| self.lost(&error))?;
        if response.status().as_u16() != 200 {
            return Err(self.body(Ok(response)).err().unwrap_or(Fault::lost("no watch")));
        }
        Ok(BufReader::new(Box::new(response.into_body().into_reader())))
    }

    fn logged_in<T>(&self, request: ureq::RequestBuilder<T>) -> ureq::RequestBuilder<T> {
        self.headers.iter().fold(request, |request, (name, value)| request.header(name, value))
    }

    fn lost(&self, error: &ureq::Error) -> Fault {
        Fault::lost(format!("{}: {error}", self.server))
    }

    fn body(&self, answered: Result<Response<Body>, ureq::Error>) -> Result<Vec<u8>, Fault> {
        let response = answered.map_err(|error| self.lost(&error))?;
        let status = response.status().as_u16();
        let retry_after = response.headers().get("retry-after");
        let seconds = retry_after.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
        let retry_after_ms = seconds.unwrap_or(0).saturating_mul(1_000).min(AGAIN_MS_MAX);
        let body = response.into_body().into_with_config().limit(ANSWER_BYTES_MAX).read_to_vec();
        let body = body.map_err(|error| self.lost(&error))?;
        if (200..300).contains(&status) {
            Ok(body)
        } else {
            Err(Fault { retry_after_ms, ..refused(status, &body) })
        }
    }
}

/// An answer that says no: a `Status`, or plain text of something in between.
pub fn refused(status: u16, body: &[u8]) -> Fault {
    const SHOWN_CHARACTERS: usize = 300;
    let said: Value = serde_json::from_slice(body).unwrap_or_default();
    let text = match said["message"].as_str() {
        Some(message) => message.to_owned(),
        None => String::from_utf8_lossy(body).trim().to_owned(),
    };
    Fault { status, text: text.chars().take(SHOWN_CHARACTERS).collect(), retry_after_ms: 0 }
}

fn bearer(token: &Held) -> Result<String, String> {
    let token = String::from_utf8(token.read()?).map_err(|_| "the token is no text")?;
    Ok(format!("Bearer {}", token.trim()))
}
