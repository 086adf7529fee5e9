//! Limits of gRPC calls, and what happens when they are exceeded.

use crate::http2;

/// Maximum message size, compressed or not, as in Nacos. Larger ones fail with RESOURCE_EXHAUSTED.
pub const MESSAGE_BYTES_MAX: usize = 10_485_760;
/// Maximum buffered request bytes per connection: one message of maximum size and some smaller
/// ones. Further requests fail with RESOURCE_EXHAUSTED.
pub const CONNECTION_BODY_BYTES_MAX: usize = 16 << 20;
/// Maximum buffered request bytes per core: 24 messages of maximum size, with a fifth of the total
/// reserved for small messages. Further requests fail with RESOURCE_EXHAUSTED.
pub const CORE_BODY_BYTES_MAX: usize = 320 << 20;
/// Time limit for receiving a unary request or one message of a stream; enough for the largest
/// message at 170 KB/s. Slower requests fail with DEADLINE_EXCEEDED.
pub const REQUEST_MS: u32 = 60_000;
/// Maximum length of `grpc-message` before percent-encoding. Clients limit the header size.
pub const STATUS_TEXT_BYTES_MAX: usize = 1_024;
/// The longest `grpc-timeout` that is enforced: one day. A longer timeout means no deadline.
pub const TIMEOUT_MS_MAX: u64 = 86_400_000;
/// Maximum number of message buffers that a core keeps for reuse.
pub const SPARE_BUFFERS_MAX: usize = 64;
pub const SPARE_BUFFER_BYTES_MAX: usize = 4_096;
/// The capacity of the decompression buffer that is kept between messages.
pub const INFLATED_BYTES_KEPT: usize = 65_536;

const _: () = assert!(CONNECTION_BODY_BYTES_MAX > MESSAGE_BYTES_MAX);
const _: () = assert!(CORE_BODY_BYTES_MAX >= CONNECTION_BODY_BYTES_MAX);

/// A path that serves plain HTTP `GET`, for load balancer health checks and protocol testers.
#[derive(Debug, Clone)]
pub struct PlainHttpPath {
    pub path: Vec<u8>,
    pub body: bytes::Bytes,
}

/// The configurable limits. Each field's default and description is the constant of the same name.
#[derive(Debug, Clone)]
pub struct Limits {
    pub http2: http2::Limits,
    pub message_bytes_max: usize,
    pub connection_body_bytes_max: usize,
    pub core_body_bytes_max: usize,
    pub request_ms: u32,
    /// Whether responses may be compressed for calls that accept gzip.
    pub gzip_responses: bool,
    pub plain_paths: Vec<PlainHttpPath>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            http2: http2::Limits::default(),
            message_bytes_max: MESSAGE_BYTES_MAX,
            connection_body_bytes_max: CONNECTION_BODY_BYTES_MAX,
            core_body_bytes_max: CORE_BODY_BYTES_MAX,
            request_ms: REQUEST_MS,
            gzip_responses: false,
            plain_paths: Vec::new(),
        }
    }
}
