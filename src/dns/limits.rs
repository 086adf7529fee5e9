//! All limits of DNS. Those of "a core" count on each core by itself.

use std::time::Duration;

/// The longest answer over UDP, bytes: it fits one packet on every usual path. A longer one is cut
/// and marked, and the client asks again over TCP.
pub const DATAGRAM_BYTES_MAX: usize = 1_232;

/// The same for clients that do not say what they can take (RFC 1035 2.3.4).
pub const PLAIN_BYTES_MAX: usize = 512;

/// The longest query, bytes. Longer ones are malformed over UDP, and end a connection.
pub const QUERY_BYTES_MAX: usize = 1_232;

/// The longest answer over TCP, bytes. Of a longer list it has a part, chosen by weight.
pub const STREAM_BYTES_MAX: usize = 65_535;

/// Datagrams read before other tasks of the core may run.
pub const DATAGRAMS_IN_A_ROW_MAX: usize = 64;

/// Connections of a core. Further ones are closed at once.
pub const CONNECTIONS_MAX: usize = 256;

/// Queries of a connection; then it is closed.
pub const QUERIES_PER_CONNECTION_MAX: usize = 10_000;

/// How long a connection may take for a whole query, or to read an answer.
pub const IDLE: Duration = Duration::from_secs(10);

/// Names that a core knows. A further one takes the place of one that was not asked for lately.
/// Each occupies a call of the shard ([`nacre_node::reactor::limits::CALLS_UNDER_WAY_MAX`]).
pub const NAMES_MAX: usize = 4_096;

/// Places looked at to find one that can be given up.
pub const PLACES_TRIED_MAX: usize = 64;

/// Queries of a core that wait for a state or for another server. Further ones fail.
pub const WAITING_MAX: usize = 1_024;

/// The CNAME targets of one service that a query waits for. Further ones get their addresses once
/// they are cached.
pub const ALIAS_TARGETS_MAX: usize = 16;

/// How long a query waits for a state.
pub const PATIENCE: Duration = Duration::from_secs(2);

/// The default timeout of an upstream server, after which the next one is queried.
pub const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);

/// Servers that other names are asked from.
pub const UPSTREAMS_MAX: usize = 3;

/// Datagrams a second with which a core refuses strangers; beyond it, it is silent.
pub const REFUSED_A_SECOND_MAX: u32 = 100;

/// How often a name that is known is looked up again: another service may have the same label.
pub const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// A name that nobody asked for in so many of these times is forgotten.
pub const QUIET_TIMES_MAX: u8 = 6;

/// How long it is remembered that a name stands for no service, ms.
pub const ABSENT_MS: u64 = 1_000;

/// The same after a failure, ms.
pub const FAILED_MS: u64 = 100;

/// Bounds of the time that others may keep an answer, seconds. Within them it is a tenth of the
/// time since the service changed.
pub const TTL_MIN_S: u32 = 1;
pub const TTL_MAX_S: u32 = 30;

/// The same for an answer without addresses.
pub const NEGATIVE_TTL_S: u32 = 5;

/// Least time between two log lines about names that stand for several services, ms.
pub const LOG_EVERY_MS: u64 = 60_000;

/// Lists of more bytes are read beside the core.
pub const READ_HERE_BYTES_MAX: usize = 128 * 1_024;
