//! Timeouts and size limits of health checks.

/// Milliseconds to establish a connection, as in Nacos.
pub const CONNECT_MS: u64 = 500;

/// Timeout for the response to a GET, measured from the connect, as in Nacos. Slowly arriving bytes
/// do not extend it.
pub const RESPONSE_MS: u64 = 500;

/// Timeout of a gRPC check in milliseconds, including the connection.
pub const GRPC_MS: u64 = 5_000;

/// Replace [`CONNECT_MS`] and [`RESPONSE_MS`] in a check that an instance's metadata requests.
pub const OPT_IN_CONNECT_MS: u64 = 2_000;
pub const OPT_IN_RESPONSE_MS: u64 = 3_000;

/// Timeout of a database check after connecting: 500 ms each for login and command, as in Nacos.
pub const QUERY_MS: u64 = 1_000;

/// Maximum bytes that a database health check reads. A longer result set counts as healthy.
pub const QUERY_RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// Maximum bytes read of a gRPC response. A typical one has a few hundred.
pub const GRPC_RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// Maximum bytes read of an HTTP response. Only the first line matters; the rest is read so that
/// the peer's write does not fail.
pub const RESPONSE_BYTES_MAX: usize = 64 * 1024;

pub const READ_CHUNK_BYTES: usize = 1_024;

/// How long a core reuses the addresses of a host name.
pub const NAME_TTL_MS: u64 = 10_000;

/// How long a core reuses a failed lookup. It is shorter than the default interval of checks, so
/// that a single failure does not make an instance unhealthy.
pub const FAILURE_TTL_MS: u64 = 1_000;

/// Maximum host names that a core caches. A full cache is emptied.
pub const CACHED_NAMES_MAX: usize = 16_384;

/// Maximum concurrent lookups for health checks in the process, each on its own thread. Beyond it a
/// check is not sent, so that slow name servers leave lookups for the links between nodes.
pub const LOOKUPS_MAX: usize = 32;

/// Maximum addresses of a host name that one check tries.
pub const ADDRESSES_PER_NAME_MAX: usize = 4;
