//! Messages of the connection itself: setup, abilities, acknowledgements of pushes.

use crate::fault::ParseError;
use crate::form::{self, form};
use crate::text::{Flags, Pairs, Text};

/// The first message that a client sends on the bidirectional stream.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ConnectionSetupRequest<'a> {
    pub client_version: Option<Text<'a>>,
    pub tenant: Option<Text<'a>>,
    pub labels: Pairs<'a>,
    /// If this is `Some`, even an empty map, the server replies with a `SetupAckRequest`.
    pub ability_table: Option<Flags<'a>>,
}

form!(ConnectionSetupRequest {
    "clientVersion" => client_version,
    "tenant" => tenant,
    "labels" => labels,
    "abilityTable" => ability_table,
});

/// A client's response on the stream. Only `requestId` and `resultCode` are reliable: real clients
/// send wrong type names, and `success:false` for a success.
#[derive(Debug, Clone, PartialEq)]
pub struct PushAck<'a> {
    pub request_id: Option<Text<'a>>,
    /// The result code; 200 if the field is absent, as in Nacos' Java class.
    pub result_code: i64,
    pub error_code: i64,
    pub message: Option<Text<'a>>,
}

form!(PushAck {
    "requestId" => request_id,
    "resultCode" => result_code,
    "errorCode" => error_code,
    "message" => message,
});

impl Default for PushAck<'_> {
    fn default() -> Self {
        Self { request_id: None, result_code: 200, error_code: 0, message: None }
    }
}

impl<'a> ConnectionSetupRequest<'a> {
    /// Parses a setup body; `None` for JSON null. Invalid bodies are dropped without a response.
    pub fn parse(body: &'a [u8]) -> Result<Option<Self>, ParseError> {
        form::parse(body)
    }
}

impl<'a> PushAck<'a> {
    /// Parses the body of any response type; `None` for JSON null.
    pub fn parse(body: &'a [u8]) -> Result<Option<Self>, ParseError> {
        form::parse(body)
    }
}
