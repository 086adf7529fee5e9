//! State shared by all sessions to one target: header blocks, setup messages and a buffer pool.

use super::SessionError;
use super::inflate::Inflater;
use crate::auth::AccessToken;
use crate::sdk::Sdk;
use nacre_client::envelope::{self, WireMessage};
use nacre_client::http2::hpack::{self, FieldPool, Indexing};
use nacre_proto::client::NamedMessage;
use nacre_proto::client::request::{
    ConnectionSetupRequest, HealthCheckRequest, ServerCheckRequest,
};
use nacre_proto::client::response::Response;
use std::rc::Rc;

/// Maximum number of pooled buffers (16 MiB in total). In each event-loop iteration, every
/// connection that has output needs one buffer.
const POOLED_BUFFERS_MAX: usize = 1_024;

/// Larger buffers are freed instead of pooled.
const POOLED_BYTES_MAX: usize = 16 << 10;

const CLIENT_IP: &str = "127.0.0.1";

const UNARY_PATH: &str = "/Request/request";
const STREAM_PATH: &str = "/BiRequestStream/requestBiStream";

const COMMON_FIELDS: usize = 4;

/// Fields after `:authority` and `:path` that the dynamic table stores, in wire order.
fn common_fields(accepts_gzip: bool) -> [(&'static str, &'static str); COMMON_FIELDS] {
    [
        ("content-type", "application/grpc"),
        ("te", "trailers"),
        ("user-agent", "nacre-loadgen/0.1"),
        ("grpc-accept-encoding", if accepts_gzip { "gzip" } else { "identity" }),
    ]
}

#[derive(Debug)]
pub struct Shared {
    /// Header block of the first unary call. Its literal fields fill the HPACK dynamic table.
    first: Vec<u8>,
    /// Header block of the bidirectional stream. It adds the stream's path to the dynamic table.
    stream: Vec<u8>,
    /// Header block of every later call: one byte per field.
    repeated: Vec<u8>,
    /// The header blocks for unary calls and the push stream, for servers without a dynamic table.
    plain_unary: Vec<u8>,
    plain_stream: Vec<u8>,
    table_bytes: usize,
    pub(super) server_check: Vec<u8>,
    pub(super) setup: Vec<u8>,
    pub(super) health_check: Vec<u8>,
    pub(super) pool: FieldPool,
    pub(super) token: Option<AccessToken>,
    /// `None` unless the clients accept gzip.
    inflater: Option<Inflater>,
    free_buffers: Vec<Vec<u8>>,
}

impl Shared {
    /// Creates the shared state for clients with the label `module` that connect to `authority`.
    pub fn new(authority: &str, module: &str, accepts_gzip: bool) -> Self {
        let fields = &common_fields(accepts_gzip);
        Self {
            first: first_header_block(authority, fields),
            stream: stream_block(),
            repeated: repeated_header_block(),
            plain_unary: unindexed_header_block(authority, UNARY_PATH, fields),
            plain_stream: unindexed_header_block(authority, STREAM_PATH, fields),
            table_bytes: hpack_table_bytes(authority, fields),
            server_check: Self::encode(&ServerCheckRequest::default()),
            setup: Self::setup_message(module),
            health_check: Self::encode(&HealthCheckRequest::default()),
            pool: FieldPool::default(),
            token: None,
            inflater: accepts_gzip.then(Inflater::default),
            free_buffers: Vec::new(),
        }
    }

    #[must_use]
    pub fn with_token(self, token: Option<AccessToken>) -> Self {
        Self { token, ..self }
    }

    /// Replaces the message that the next session sends to set up its connection.
    pub(crate) fn set_setup_message(&mut self, message: &[u8]) {
        message.clone_into(&mut self.setup);
    }

    pub(crate) fn set_inflate_cache_size(&mut self, messages: usize) {
        if let Some(inflater) = &mut self.inflater {
            inflater.capacity = messages;
        }
    }

    pub fn setup_message(module: &str) -> Vec<u8> {
        // Identify as the Go SDK: the server repeats the first push for Java clients
        // (`docs/clients.md`), which most scenarios would report as a failure.
        Self::application_setup_message(Sdk::Go, module, "nacre-loadgen")
    }

    pub(crate) fn application_setup_message(sdk: Sdk, module: &str, application: &str) -> Vec<u8> {
        let labels = [("source", "sdk"), ("module", module), ("AppName", application)];
        Self::encode(&ConnectionSetupRequest {
            client_version: sdk.client_version().into(),
            labels: labels.into_iter().map(|(k, v)| (k.into(), v.into())).collect(),
            ability_table: Some([("fuzzyWatch".into(), true)].into()),
            ..ConnectionSetupRequest::default()
        })
    }

    /// Encodes a request as a complete gRPC message, with the metadata that the Java SDK sends.
    pub fn encode<M: NamedMessage>(request: &M) -> Vec<u8> {
        let body = serde_json::to_vec(request).expect("requests have text keys only");
        let mut message = Vec::new();
        envelope::encode_message(M::NAME, CLIENT_IP, &[], &body, &mut message);
        message
    }

    pub(super) fn unary_header_block(&self, plain: bool, sent_literals: bool) -> &[u8] {
        match (plain, sent_literals) {
            (true, _) => &self.plain_unary,
            (false, false) => &self.first,
            (false, true) => &self.repeated,
        }
    }

    pub(super) fn stream_block(&self, plain: bool) -> &[u8] {
        if plain { &self.plain_stream } else { &self.stream }
    }

    /// The size of this client's entries in the server's HPACK dynamic table.
    pub(super) fn table_bytes(&self) -> usize {
        self.table_bytes
    }

    /// Returns the plain bytes of a compressed message, and `None` for any other.
    pub(super) fn inflate(
        &mut self,
        message: WireMessage<'_>,
    ) -> Result<Option<Rc<Vec<u8>>>, SessionError> {
        if !message.is_compressed {
            return Ok(None);
        }

        let inflater =
            self.inflater.as_mut().ok_or(SessionError::Malformed("compressed message"))?;
        inflater.inflate(message.bytes).map(Some).map_err(|_| SessionError::Malformed("gzip"))
    }

    pub(super) fn take_buffer(&mut self) -> Vec<u8> {
        self.free_buffers.pop().unwrap_or_default()
    }

    pub fn recycle_buffer(&mut self, mut buffer: Vec<u8>) {
        let is_reusable = buffer.capacity() > 0 && buffer.capacity() <= POOLED_BYTES_MAX;
        if is_reusable && self.free_buffers.len() < POOLED_BUFFERS_MAX {
            buffer.clear();
            self.free_buffers.push(buffer);
        }
    }

    pub(super) fn encode_ack(&mut self, push_kind: &str, request_id: &str) -> Vec<u8> {
        let mut message = self.take_buffer();
        Self::put_ack(push_kind, request_id, &mut message);
        message
    }

    pub fn put_ack(push_kind: &str, request_id: &str, message: &mut Vec<u8>) {
        let mut kind = String::with_capacity(push_kind.len() + 1);
        kind.push_str(push_kind.strip_suffix("Request").unwrap_or(push_kind));
        kind.push_str("Response");
        let response = Response { request_id: Some(request_id.to_owned()), ..Response::default() };
        let body = serde_json::to_vec(&response).expect("text and numbers");
        envelope::encode_message(&kind, "", &[], &body, message);
    }
}

fn first_header_block(authority: &str, fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    hpack::put_field(":authority", authority, Indexing::Incremental, &mut block);
    hpack::put_field(":path", UNARY_PATH, Indexing::Incremental, &mut block);
    put_method_and_scheme(&mut block);
    for (name, value) in fields {
        hpack::put_field(name, value, Indexing::Incremental, &mut block);
    }
    block
}

/// Builds the push stream's header block. It refers to the HPACK entries of [`first_header_block`]
/// and adds the stream's path as the newest entry.
fn stream_block() -> Vec<u8> {
    let mut block = Vec::new();
    hpack::put_dynamic_index(COMMON_FIELDS + 1, &mut block);
    hpack::put_field(":path", STREAM_PATH, Indexing::Incremental, &mut block);
    put_method_and_scheme(&mut block);
    put_common_field_indices(&mut block);
    block
}

/// Builds the header block for every call after the first. It refers to the HPACK entries added by
/// [`first_header_block`], whose indexes have grown by one because [`stream_block`] added an entry.
fn repeated_header_block() -> Vec<u8> {
    let mut block = Vec::new();
    hpack::put_dynamic_index(COMMON_FIELDS + 2, &mut block);
    hpack::put_dynamic_index(COMMON_FIELDS + 1, &mut block);
    put_method_and_scheme(&mut block);
    put_common_field_indices(&mut block);
    block
}

fn put_common_field_indices(block: &mut Vec<u8>) {
    for at in 0..COMMON_FIELDS {
        hpack::put_dynamic_index(COMMON_FIELDS - at, block);
    }
}

fn unindexed_header_block(authority: &str, path: &str, fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    hpack::put_field(":authority", authority, Indexing::Without, &mut block);
    hpack::put_field(":path", path, Indexing::Without, &mut block);
    put_method_and_scheme(&mut block);
    for (name, value) in fields {
        hpack::put_field(name, value, Indexing::Without, &mut block);
    }
    block
}

fn put_method_and_scheme(block: &mut Vec<u8>) {
    hpack::put_field(":method", "POST", Indexing::Incremental, block);
    hpack::put_field(":scheme", "http", Indexing::Incremental, block);
}

fn hpack_table_bytes(authority: &str, fields: &[(&str, &str)]) -> usize {
    let named = [(":authority", authority), (":path", UNARY_PATH), (":path", STREAM_PATH)];
    named.iter().chain(fields).map(|(name, value)| hpack::entry_bytes(name, value)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_client::http2::hpack::Decoder;

    #[test]
    fn indexed_header_blocks_decode_like_the_literal_one() {
        let script = Shared::new("127.0.0.1:9848", "naming", true);
        let (mut decoder, mut pool) = (Decoder::default(), FieldPool::default());
        let mut read = |block: &[u8]| {
            let mut fields = Vec::new();
            decoder
                .decode(block, &mut pool, |name, value| {
                    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
                    fields.push((text(name), text(value)));
                })
                .unwrap();
            fields
        };
        let first = read(&script.first);
        assert_eq!(first[0], (":authority".into(), "127.0.0.1:9848".into()));
        assert_eq!(first.len(), 8);
        let mut stream = read(&script.stream);
        assert_eq!(stream[1], (":path".into(), STREAM_PATH.into()));
        stream[1].1 = UNARY_PATH.into();
        assert_eq!(stream, first);
        assert_eq!(read(&script.repeated), first);
        assert_eq!(read(&script.repeated), first);
        assert_eq!(read(&script.plain_unary), first);
        assert_eq!(script.repeated.len(), 8, "one byte a field");
    }
}
