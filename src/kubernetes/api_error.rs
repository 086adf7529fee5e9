//! The error of a request to the API server.

use super::limits::MESSAGE_CHARACTERS_MAX;
use nacre_runtime::panic::PanicError;
use serde_json::Value;
use std::error::Error;
use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiError {
    /// The HTTP status; 0 if there was no response.
    pub status: u16,
    pub text: String,
}

impl ApiError {
    pub fn other(text: impl Into<String>) -> Self {
        Self { status: 0, text: text.into() }
    }

    /// Creates an error from a response body: a Kubernetes `Status`, or plain text from a proxy.
    pub fn from_response(status: u16, body: &[u8]) -> Self {
        let parsed: Value = serde_json::from_slice(body).unwrap_or_default();
        let text = parsed["message"].as_str().map_or(String::from_utf8_lossy(body), Into::into);
        let text = text.trim().chars().take(MESSAGE_CHARACTERS_MAX);
        Self { status, text: text.map(|it| if it.is_control() { ' ' } else { it }).collect() }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status {
            0 => f.write_str(&self.text),
            status => write!(f, "HTTP {status}: {}", self.text),
        }
    }
}

impl Error for ApiError {}

impl From<PanicError> for ApiError {
    fn from(panicked: PanicError) -> Self {
        Self::other(panicked.to_string())
    }
}

impl From<kube::Error> for ApiError {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(status) => Self::from_response(status.code, status.message.as_bytes()),
            kube::Error::Service(error) => match error.downcast::<Self>() {
                Ok(error) => *error,
                Err(error) => Self::other(format_error_chain(&*error)),
            },
            error => Self::other(format_error_chain(&error)),
        }
    }
}

/// Joins the messages of an error and its sources, because hyper's own is only "Connect".
pub fn format_error_chain(error: &dyn Error) -> String {
    let (mut text, mut cause) = (error.to_string(), error.source());
    while let Some(error) = cause {
        let message = error.to_string();
        if !text.contains(&message) {
            text = format!("{text}: {message}");
        }
        cause = error.source();
    }
    text
}
