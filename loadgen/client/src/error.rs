//! Client errors, with separate variants that tests can match on.

use crate::envelope::EnvelopeError;
use std::{fmt, io, time::Duration};

#[derive(Debug)]
pub enum ClientError {
    /// TCP or the HTTP/2 handshake failed.
    Connect(io::Error),
    Timeout {
        waiting_for: &'static str,
        after: Duration,
    },
    Closed(String),
    /// A gRPC status other than 0, or an HTTP status other than 200 (`status` -1).
    Grpc {
        status: i32,
        message: String,
    },
    /// A Nacos response whose `resultCode` is not 200.
    Rejected {
        kind: String,
        result_code: i32,
        error_code: i32,
        message: String,
    },
    WrongKind {
        expected: &'static str,
        got: String,
    },
    /// A successful response lacks a required JSON field.
    Missing(&'static str),
    Envelope(EnvelopeError),
    Json(serde_json::Error),
}

impl ClientError {
    pub fn error_code(&self) -> Option<i32> {
        match self {
            Self::Rejected { error_code, .. } => Some(*error_code),
            _ => None,
        }
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connect(error) => write!(out, "connect: {error}"),
            Self::Timeout { waiting_for, after } => {
                write!(out, "no {waiting_for} within {} ms", after.as_millis())
            }
            Self::Closed(reason) => write!(out, "connection closed: {reason}"),
            Self::Grpc { status, message } => write!(out, "grpc-status {status}: {message}"),
            Self::Rejected { kind, result_code, error_code, message } => {
                write!(out, "{kind} resultCode {result_code} errorCode {error_code}: {message}")
            }
            Self::WrongKind { expected: wanted, got } => write!(out, "wanted {wanted}, got {got}"),
            Self::Missing(member) => write!(out, "success without {member}"),
            Self::Envelope(error) => write!(out, "decode answer: {error}"),
            Self::Json(error) => write!(out, "decode answer body: {error}"),
        }
    }
}

impl std::error::Error for ClientError {}

impl From<EnvelopeError> for ClientError {
    fn from(error: EnvelopeError) -> Self {
        Self::Envelope(error)
    }
}

impl From<serde_json::Error> for ClientError {
    fn from(error: serde_json::Error) -> Self {
        Self::Json(error)
    }
}
