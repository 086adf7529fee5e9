//! The limits of the DNS server. Per-core limits apply to each core separately.

use std::time::Duration;

/// Maximum UDP response size, chosen to fit in one packet on common network paths. Longer responses
/// are truncated, and the client retries over TCP.
pub const DATAGRAM_BYTES_MAX: usize = 1_232;

/// The longest UDP response to a client without EDNS (RFC 1035 2.3.4).
pub const NO_EDNS_BYTES_MAX: usize = 512;

/// Maximum query size. A longer one is malformed over UDP, and closes a TCP connection.
pub const QUERY_BYTES_MAX: usize = 1_232;

/// Maximum TCP response size. A longer record list is cut to a subset, chosen by weight.
pub const TCP_RESPONSE_BYTES_MAX: usize = 65_535;

/// Maximum datagrams read before yielding to the core's other tasks.
pub const DATAGRAM_BATCH_MAX: usize = 64;

/// Maximum TCP connections per core. Further ones are closed immediately.
pub const CONNECTIONS_MAX: usize = 256;

/// A TCP connection is closed after this many queries.
pub const QUERIES_PER_CONNECTION_MAX: usize = 10_000;

/// Timeout for receiving a whole query, or for writing a response.
pub const IO_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum cached names per core. When the cache is full, a name without recent queries is evicted.
/// Each name occupies one shard call ([`nacre_node::reactor::limits::CALLS_IN_FLIGHT_MAX`]).
pub const NAMES_MAX: usize = 4_096;

pub const EVICTION_PROBES_MAX: usize = 64;

/// Maximum queries per core that wait for a lookup or an upstream server. Further ones fail.
pub const DEFERRED_MAX: usize = 1_024;

/// Maximum CNAME targets per service whose lookup a query waits for. Addresses of further targets
/// are returned once they are cached.
pub const ALIAS_TARGETS_MAX: usize = 16;

pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The default timeout of an upstream server, after which the next one is queried.
pub const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);

pub const UPSTREAMS_MAX: usize = 3;

/// Maximum REFUSED datagrams to disallowed clients per second and core; further queries are
/// dropped.
pub const REFUSED_PER_SECOND_MAX: u32 = 100;

/// Interval at which a cached name is looked up again, to detect a new service with the same label.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// A name is evicted after this many refreshes without a query.
pub const IDLE_REFRESHES_MAX: u8 = 6;

pub const ABSENT_CACHE_MS: u64 = 1_000;

pub const FAILED_CACHE_MS: u64 = 100;

/// Minimum record TTL, in seconds. The TTL is a tenth of the time since the service changed,
/// clamped to this value and [`TTL_MAX_S`].
pub const TTL_MIN_S: u32 = 1;
pub const TTL_MAX_S: u32 = 30;

pub const NEGATIVE_TTL_S: u32 = 5;

/// Minimum interval between log lines about name collisions, ms.
pub const LOG_INTERVAL_MS: u64 = 60_000;

/// Instance lists above this size are parsed on a blocking thread, not on the core.
pub const INLINE_PARSE_BYTES_MAX: usize = 128 * 1_024;
