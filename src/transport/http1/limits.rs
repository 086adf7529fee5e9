//! Limits of the HTTP/1 server of one core, and what happens when one is reached.

/// Maximum connections per core. Further connections are accepted, closed immediately and counted.
/// A Nacos 1.x client opens one or two; gRPC clients use their own port.
pub const CONNECTIONS_MAX: usize = 16_384;

/// Connections per core accepted even over the memory budget, so that probes and deletions work.
pub const UNCHECKED_CONNECTIONS: usize = 256;

/// Maximum size of a request head. A larger one gets 431 and the connection is closed. Nacos has
/// the same limit, because its clients put long lists into the query. (The target alone is limited
/// to 65,534 bytes: the `http` crate rejects longer ones with 414.)
pub const HEAD_BYTES_MAX: usize = 512 * 1024;

/// Maximum total size of the unfinished heads per core. A connection that would exceed it is closed
/// and counted. Enough for 32 of the longest heads, or 16,384 of 1 KiB.
pub const HEAD_BYTES_CORE_MAX: usize = 16 * 1024 * 1024;

/// Time limit for a request head, from the start of the connection or of the head. On expiry the
/// connection is closed and counted. Trickling bytes does not extend the limit.
pub const HEAD_SECONDS: u16 = 10;

/// Idle timeout after a response. Includes the time that the client takes to read the response.
pub const IDLE_SECONDS: u16 = 60;

/// Time limit from a request's head to its response, including reading the body.
pub const RESPONSE_SECONDS: u16 = 60;

/// Time that a client has to read the error for a rejected request head; it may send up to
/// `LINGER_BYTES_MAX` meanwhile. Closing earlier could lose the error text.
pub const LINGER_SECONDS: u16 = 5;
pub const LINGER_BYTES_MAX: usize = 1024 * 1024;

/// Size of the receive buffer that a core's connections share, so that idle ones need none.
pub const READ_BYTES: usize = 8 * 1024;

/// Connections accepted in a row before other tasks of the core run.
pub const ACCEPT_BATCH_MAX: usize = 64;

/// Milliseconds to wait after an accept failed for lack of file descriptors or memory.
pub const ACCEPT_RETRY_MS: u64 = 100;

/// Seconds that a stopping server waits for unfinished responses.
pub const DRAIN_SECONDS: u16 = 5;

const _: () = assert!(HEAD_BYTES_MAX <= HEAD_BYTES_CORE_MAX);
// The budget must fit one typical unfinished head per connection.
const _: () = assert!(CONNECTIONS_MAX * USUAL_HEAD_BYTES <= HEAD_BYTES_CORE_MAX);

/// The largest request head expected from real Nacos 1.x clients.
const USUAL_HEAD_BYTES: usize = 1_024;

/// Maximum bytes of buffered request bodies per core: room for twenty configs of maximum size, with
/// one fifth reserved for small bodies. A request that would exceed it gets 503 and is counted.
pub const BODY_BYTES_CORE_MAX: usize = 320 * 1024 * 1024;

/// Minimum size of a response to be compressed: see `gzip::compress_if_accepted`.
pub const GZIP_BYTES_MIN: usize = 16 * 1024;

/// Nice value of a core's helper thread: a tenth of the weight of the core's own thread.
pub const HELPER_NICE: i32 = 10;
