//! The bounds of each wait for a client. The times that SDKs need are in [`nacre_types::absence`].

use crate::limits::{DISTRO_COMPARE_MS, MEMBER_TIMEOUT_MS};

/// No instance is retained for longer, except on an isolated node.
pub const RETENTION_MS_MAX: u64 = 900_000;

/// No lease is extended by more, and neither is any wait because of another member's overload.
pub const EXTENSION_MS_MAX: u64 = 180_000;

/// A retention is reported from this age on. It exceeds the 3 min for which an unreachable member's
/// instances stay, by the time that their removal takes.
pub const RETENTION_REPORT_MS: u64 = 190_000;

/// The most by which short delays extend a retention or a heartbeat timeout. A client gets through
/// them, so this only covers the few round trips of one reconnect.
pub const SHORT_DELAYS_MS_MAX: u64 = 8_000;

/// The same for a lease, whose renewal also needs a commit.
pub const SHORT_LEASE_DELAYS_MS_MAX: u64 = 10_000;

/// Milliseconds of retention per instance whose client has yet to reconnect. Assumes that a cluster
/// accepts at least 1,000 reconnecting clients per second.
pub const RECONNECT_MS_PER_CLIENT: u64 = 1;

/// From this many instances of a departed node on, they stay while their clients keep returning.
pub const RECONNECTING_MIN: u32 = 100;

/// Time allowed for an HTTP client's instances to be replicated from the node that it has moved to.
/// If the link from that node is broken, this node marks its lists incomplete within this time.
pub const HANDOVER_MS: u64 = MEMBER_TIMEOUT_MS + DISTRO_COMPARE_MS;
