//! Limits of health checks, with their units and reasons.

/// Milliseconds to establish a connection, as in Nacos.
pub const CONNECT_MS: u64 = 500;

/// Milliseconds from then until the answer to a GET must be complete, as in Nacos. Slowly arriving
/// bytes do not extend it.
pub const ANSWER_MS: u64 = 500;

/// Milliseconds in which a gRPC check must be answered, its connection included.
pub const GRPC_MS: u64 = 5_000;

/// Milliseconds from the connection to a database until its command must be answered: 500 for the
/// login and 500 for the command, as in Nacos.
pub const QUERY_MS: u64 = 1_000;

/// Maximum bytes read from a database. A longer list of rows counts as an answer.
pub const QUERY_ANSWER_BYTES_MAX: usize = 64 * 1024;

/// Maximum bytes read of an answer over gRPC. One has some hundred.
pub const GRPC_ANSWER_BYTES_MAX: usize = 64 * 1024;

/// Maximum bytes read of an answer. Only the first line matters; the rest is read so that the
/// peer's write does not fail.
pub const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// Bytes read at a time.
pub const READ_BYTES: usize = 1_024;
