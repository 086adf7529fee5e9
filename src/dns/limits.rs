//! The limits of the DNS server. Per-core limits apply to each core separately.

use std::time::Duration;

/// Maximum UDP response size, to fit one packet. Longer ones are truncated, forcing a TCP retry.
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

pub const QUERIES_PER_CONNECTION_MAX: usize = 10_000;

/// Timeout for receiving a whole query, or for writing a response.
pub const IO_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum cached names per core. When the cache is full, a name without recent queries is evicted.
/// Each name occupies one shard call ([`nacre_node::reactor::limits::CALLS_IN_FLIGHT_MAX`]).
pub const NAMES_MAX: usize = 4_096;

pub const EVICTION_PROBES_MAX: usize = 64;

/// Maximum queries per core that wait for a lookup or an upstream server. Further ones fail.
pub const DEFERRED_MAX: usize = 1_024;

/// Maximum number of a service's CNAME targets that a query waits to have resolved. The addresses
/// of any further targets are included in responses only once they are cached.
pub const ALIAS_TARGETS_MAX: usize = 16;

pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The default timeout of an upstream server, after which the next one is queried.
pub const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);

pub const UPSTREAMS_MAX: usize = 3;

/// Maximum REFUSED responses per second and core to disallowed clients. Excess queries are dropped.
pub const REFUSED_PER_SECOND_MAX: u32 = 100;

/// How often a cached name is resolved again, to detect a new service with the same DNS label.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// A name is evicted after this many refreshes without a query.
pub const IDLE_REFRESHES_MAX: u8 = 6;

/// A name has a consumer, and so can have an outage, once its queries are this far apart.
pub const CONSUMER_AFTER_MS: u64 = 5_000;

pub const ABSENT_CACHE_MS: u64 = 1_000;

pub const FAILED_CACHE_MS: u64 = 100;

/// Minimum record TTL, in seconds. The TTL is a tenth of the time since the service changed,
/// clamped to this value and [`TTL_MAX_S`].
pub const TTL_MIN_S: u32 = 1;
pub const TTL_MAX_S: u32 = 30;

pub const NEGATIVE_TTL_S: u32 = 5;

/// Minimum interval between log lines about DNS name collisions.
pub const LOG_INTERVAL_MS: u64 = 60_000;

/// Instance lists above this size are parsed on a blocking thread, not on the core.
pub const INLINE_PARSE_BYTES_MAX: usize = 128 * 1_024;
