//! The limits of DNS. Per-core limits apply to each core separately.

use std::time::Duration;

/// The longest UDP response, bytes: it fits one packet on every usual path. A longer one is
/// truncated, and the client retries over TCP.
pub const DATAGRAM_BYTES_MAX: usize = 1_232;

/// The longest UDP response to a client without EDNS (RFC 1035 2.3.4).
pub const PLAIN_BYTES_MAX: usize = 512;

/// The longest query, bytes. Longer ones are malformed over UDP, and close a TCP connection.
pub const QUERY_BYTES_MAX: usize = 1_232;

/// The longest TCP response, bytes. A longer list is cut to a subset, chosen by weight.
pub const STREAM_BYTES_MAX: usize = 65_535;

/// Datagrams read before other tasks of the core may run.
pub const DATAGRAM_BATCH_MAX: usize = 64;

/// Connections per core. Further ones are closed immediately.
pub const CONNECTIONS_MAX: usize = 256;

/// Queries per connection, after which it is closed.
pub const QUERIES_PER_CONNECTION_MAX: usize = 10_000;

/// Timeout for receiving a whole query, or for writing a response.
pub const IO_TIMEOUT: Duration = Duration::from_secs(10);

/// Cached names per core. A further one evicts one that was not queried recently. Each occupies a
/// shard call ([`nacre_node::reactor::limits::CALLS_IN_FLIGHT_MAX`]).
pub const NAMES_MAX: usize = 4_096;

/// Entries that are inspected to find one to evict.
pub const EVICTION_PROBES_MAX: usize = 64;

/// Queries per core that wait for a lookup or for an upstream server. Further ones fail.
pub const DEFERRED_MAX: usize = 1_024;

/// The CNAME targets of one service that a query waits for. Further ones get their addresses once
/// they are cached.
pub const ALIAS_TARGETS_MAX: usize = 16;

/// How long a query waits for a lookup.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The default timeout of an upstream server, after which the next one is queried.
pub const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);

/// Upstream servers, for names outside the zone.
pub const UPSTREAMS_MAX: usize = 3;

/// REFUSED datagrams per second and core to disallowed clients; further queries are dropped.
pub const REFUSED_PER_SECOND_MAX: u32 = 100;

/// How often a cached name is looked up again: another service may have the same label.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// A name is evicted after this many refreshes without a query.
pub const IDLE_REFRESHES_MAX: u8 = 6;

/// How long the absence of a service is cached, ms.
pub const ABSENT_MS: u64 = 1_000;

/// How long a failed lookup is cached, ms.
pub const FAILED_MS: u64 = 100;

/// Bounds of a record's TTL, seconds. Within them it is a tenth of the time since the service
/// changed.
pub const TTL_MIN_S: u32 = 1;
pub const TTL_MAX_S: u32 = 30;

/// The TTL of a negative response, seconds.
pub const NEGATIVE_TTL_S: u32 = 5;

/// Minimum interval between log lines about name collisions, ms.
pub const LOG_INTERVAL_MS: u64 = 60_000;

/// Larger lists are parsed on a blocking thread, not on the core.
pub const INLINE_PARSE_BYTES_MAX: usize = 128 * 1_024;
