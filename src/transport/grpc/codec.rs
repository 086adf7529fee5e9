//! State shared by the connections of one core: buffers, limits and counters.

use super::call::PartialMessage;
use super::limits::{Limits, SPARE_BUFFER_BYTES_MAX, SPARE_BUFFERS_MAX};
use crate::http2;
use crate::http2::hpack::encode;
use crate::upload::UploadGuard;

/// Per-core gRPC call counters; not atomic, because only one core uses them.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct GrpcCounters {
    pub messages: u64,
    pub unknown_methods: u64,
    /// Messages that exceeded the size limit before or after decompression.
    pub messages_too_large: u64,
    /// Requests rejected because the connection or the core had too many request bytes buffered.
    pub bodies_rejected: u64,
    /// Requests with wrong framing, compression or number of messages.
    pub requests_malformed: u64,
    pub encodings_unknown: u64,
    /// Calls that missed the client's deadline, or whose request did not end in time.
    pub deadlines_exceeded: u64,
    /// Non-gRPC requests for an unknown path, rejected with 404, 405 or 415.
    pub not_grpc: u64,
    pub plain: u64,
}

pub struct Codec {
    pub http2: http2::Core,
    pub counters: GrpcCounters,
    pub(super) limits: Limits,
    pub(super) now_ms: u64,
    pub(super) body_bytes: usize,
    pub(super) inflated: Vec<u8>,
    /// Scratch buffer for encoding the header blocks of error responses.
    pub(super) block: Vec<u8>,
    /// The encoded headers of a response whose messages may be compressed.
    pub(super) gzip_head: Vec<u8>,
    /// Reusable message buffers. They stay boxed because `Call::partial` holds a box.
    #[allow(clippy::vec_box)]
    pool: Vec<Box<PartialMessage>>,
}

impl Codec {
    pub fn new(limits: Limits) -> Self {
        // The response headers and their order match Nacos'.
        let head = [
            (":status", "200"),
            ("content-type", "application/grpc"),
            ("grpc-encoding", "identity"),
            ("grpc-accept-encoding", "gzip"),
        ];

        let mut gzip_head = Vec::new();
        encode::write_status(&mut gzip_head, "200");
        encode::write_literal(&mut gzip_head, b"content-type", b"application/grpc");
        encode::write_literal(&mut gzip_head, b"grpc-encoding", b"gzip");
        encode::write_literal(&mut gzip_head, b"grpc-accept-encoding", b"gzip");

        Self {
            http2: http2::Core::new(limits.http2, &head, &[("grpc-status", "0")]),
            counters: GrpcCounters::default(),
            limits,
            now_ms: 0,
            body_bytes: 0,
            inflated: Vec::new(),
            block: Vec::new(),
            gzip_head,
            pool: Vec::new(),
        }
    }

    /// Sets the current time. [`Connection::receive`](super::Connection::receive) and deadline
    /// checks set it too, so call this only before a send that follows neither.
    pub fn set_now(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
        self.http2.now_ms = now_ms as u32;
    }

    pub fn buffered_request_bytes(&self) -> usize {
        self.body_bytes
    }

    pub(super) fn take_buffer(&mut self) -> Box<PartialMessage> {
        let mut buffer = self.pool.pop().unwrap_or_default();
        buffer.started_ms = self.http2.now_ms;
        buffer
    }

    pub(super) fn recycle_buffer(&mut self, mut buffer: Box<PartialMessage>) {
        let small = buffer.bytes.capacity() <= SPARE_BUFFER_BYTES_MAX;
        if small && self.pool.len() < SPARE_BUFFERS_MAX {
            buffer.bytes.clear();
            (buffer.total_bytes, buffer.upload) = (0, UploadGuard::default());
            self.pool.push(buffer);
        }
    }
}
