//! The limits of core links and of returning clients. The other limits of replication are in
//! [`crate::limits`].

use crate::limits::{DISTRO_COMPARE_MS, MEMBER_TIMEOUT_MS};

/// Bytes of changes that may wait for one link, if its share of
/// [`FEED_BYTES_MAX`](crate::limits::FEED_BYTES_MAX) is less: two messages. Beyond it the link is
/// closed, and its successor repairs the slots that differ.
pub const LINK_QUEUE_BYTES_MIN: usize = 2 << 20;

/// Changes of one core that may coalesce while all its links are busy. More are encoded and queued.
pub const LINK_COALESCED_MAX: usize = 1_024;

/// Links of one node that are being connected: half of the handshakes that a peer port accepts.
/// Further links wait.
pub const LINK_HANDSHAKES_MAX: usize = 16;

/// Milliseconds between heartbeats on the control connection, which carries no digests.
pub const LINK_HEARTBEAT_MS: u64 = 1_000;

/// Milliseconds in which a member opens its links after it has announced them.
pub const LINKS_OPEN_MS: u64 = 3_000;

/// Milliseconds for which the links of a connected member may be down or failing before that is
/// reported. Longer than [`SYNC_MS_MAX`](crate::limits::SYNC_MS_MAX), which a repair may take.
pub const LINKS_DOWN_REPORT_MS: u64 = 15_000;

/// Milliseconds of retention for each publication whose client has yet to return. It assumes that
/// a cluster accepts at least 1,000 returning clients per second.
pub const RETURN_MS: u64 = 1;

/// Minimum number of retained publications for which retention is extended while their clients
/// return.
pub const RETURNING_MIN: u32 = 100;

/// Milliseconds after which returning clients no longer extend a retention.
pub const RETURN_WAIT_MS_MAX: u64 = 900_000;

/// Milliseconds for which a member's instances may be missing before this node reports that, and
/// gives up its health checks. Longer than the age of a peer's report.
pub const INCOMPLETE_REPORT_MS: u64 = 3_000;

/// Milliseconds for which a member's instances may be missing before this node is not ready.
pub const INCOMPLETE_UNREADY_MS: u64 = 10_000;

/// Milliseconds for which another node must have been complete to take over this node's clients.
pub const REPLACEMENT_MS: u64 = 5_000;

/// Milliseconds for which a lost probe or a stall may hide a missing member or a complete node
/// without restarting the times above.
pub const INTERRUPTION_MS: u64 = 3_000;

/// Milliseconds for which a voter must have more links than the leader to replace it. With the
/// timeout of a probe, writes resume within 10 s.
pub const LEADER_TRANSFER_MS: u64 = 2_000;

/// Milliseconds after the return of a quorum in which nothing expires yet, at most.
pub const RECONNECT_GRACE_MS: u64 = 15_000;

/// The reconnect grace period, as a multiple of the time for which the node was isolated.
pub const RECONNECT_GRACE_FACTOR: u64 = 10;

/// Milliseconds in which an HTTP client that has left one node arrives from another. If that node's
/// link has broken, the view stops being complete within this time.
pub const HANDOVER_MS: u64 = MEMBER_TIMEOUT_MS + DISTRO_COMPARE_MS;

/// A peer's revision that is ahead of the clock by more than this stems from a wrong clock.
pub const REVISION_LEAP_MS: u64 = 5_000;

/// Milliseconds between sweeps for the idle HTTP clients of a departed node.
pub const IDLE_SWEEP_MS: u64 = 2_000;
