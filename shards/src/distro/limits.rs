//! Limits of core links and late members. Other Distro limits are in [`crate::limits`].

/// Maximum changes that wait for one peer, at 56 bytes each. A link has the share of its slots, but
/// at least the minimum. On overflow it is closed, and the reopened link repairs what differs.
pub const PEER_CHANGES_MAX: usize = 1 << 19;
pub const LINK_CHANGES_MIN: usize = 1 << 15;

/// After a message of only moves, further moves wait this long, unless they reach this number.
/// The peers still list those instances, and one message for many is cheaper and is compressed.
pub const MOVE_BATCH_MS: u64 = 20;
pub const MOVES_HELD_MAX: usize = 64;

/// Maximum concurrent link handshakes of one node: half of the peer port's handshake limit.
pub const LINK_HANDSHAKES_MAX: usize = 16;

/// Heartbeat interval of the control connection, which is otherwise idle once core links are used.
pub const LINK_HEARTBEAT_MS: u64 = 1_000;

/// Time allowed for a member to open its core links after announcing that it uses them.
pub const LINKS_OPEN_MS: u64 = 3_000;

/// How long a connected member's core links may be down or failing before this is reported. Longer
/// than [`SYNC_MS_MAX`](crate::limits::SYNC_MS_MAX), the time that a repair may take.
pub const LINKS_DOWN_REPORT_MS: u64 = 15_000;

/// How long a member's instances may be missing before this node reports its lists as incomplete
/// and stops running health checks. Exceeds the maximum age of a peer's status report.
pub const INCOMPLETE_REPORT_MS: u64 = 3_000;

/// How long a member's instances may be missing here before this node reports itself not ready.
pub const INCOMPLETE_UNREADY_MS: u64 = 10_000;

/// How long a peer must have had complete instance lists before it takes over this node's clients.
pub const REPLACEMENT_STABLE_MS: u64 = 5_000;

/// Longest interruption (a lost probe or a stall) that does not restart the timers of how long a
/// member has been missing or a node has had complete instance lists.
pub const INTERRUPTION_MS_MAX: u64 = 3_000;

/// How long a voter must be better connected than the leader before leadership is transferred. With
/// this delay and one probe timeout, writes resume within 10 s.
pub const LEADER_TRANSFER_MS: u64 = 2_000;

/// The reconnect grace period, as a multiple of the time for which the node was isolated.
pub const RECONNECT_GRACE_FACTOR: u64 = 10;

/// If a peer's revision (a timestamp) is this far ahead of the local clock, a clock is wrong.
pub const REVISION_LEAP_MS: u64 = 5_000;

/// Maximum heartbeats in one message of a core link. The peer executes them in one step.
pub const LINK_CALL_BATCH_MAX: usize = 256;

/// Time after which a heartbeat on a core link is sent on the control connection instead. With that
/// connection's timeout, it stays below the 3 s for which clients wait.
pub const LINK_CALL_TIMEOUT_MS: u64 = 500;

/// How long a member still counts as late after it has caught up. Its links reopen meanwhile, and
/// each of its HTTP clients sends another heartbeat.
pub const LATE_HOLD_MS: u64 = 5_000;

/// How long a member must be late before the others take over its heartbeats and health checks. A
/// burst must not move them, because each move is replicated.
pub const LATE_HANDOVER_MS: u64 = 3_000;

/// How long a leader must be late before it hands over to a member that is on time.
pub const LATE_LEADER_MS: u64 = 6_000;

/// After a stall this long, a node discards the changes that it has queued for its peers: its
/// clients, which wait for 3 s, may have moved. After a shorter one, a repair would only add load.
pub const STALE_QUEUE_MS: u64 = 2_000;
