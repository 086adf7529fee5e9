//! All limits of this module, with their units, rationales and behaviour when reached.

use std::time::Duration;

/// Commands that may wait to be written. 16,384 is the combined capacity of all queues into one
/// core. More are rejected with [`ProposeError::Full`](super::ProposeError::Full).
pub const QUEUE_ITEMS_MAX: usize = 16_384;

/// Maximum size of queued commands: 0.5 s of writes at 128 MiB/s. More are rejected as `Full`.
pub const QUEUE_BYTES_MAX: usize = 64 << 20;

/// Maximum commands per log entry. openraft's 20 µs per entry are negligible when shared by this
/// many; more would only delay the last replies of a batch.
pub const BATCH_COMMANDS_MAX: usize = 1 << POSITION_BITS;

/// The low bits of a command's position, which hold its offset within its log entry.
pub const POSITION_BITS: u32 = 10;

/// Maximum bytes of commands per log entry, unless a single command is larger.
pub const BATCH_BYTES_MAX: usize = 1 << 20;

/// Maximum command size: the largest config in a request (10 MiB) plus its envelope. A larger one
/// is rejected with [`ProposeError::TooLarge`](super::ProposeError::TooLarge).
pub const COMMAND_BYTES_MAX: usize = 12 << 20;

/// Commands applied before yielding to the core's other tasks: 128 µs at 2 µs each.
pub const APPLY_SLICE_COMMANDS: usize = 64;

/// Commands applied during a replay before the result is published and replies are sent.
pub const PUBLISH_COMMANDS_MAX: usize = 1_024;

/// A checkpoint is written after this many commands.
pub const CHECKPOINT_COMMANDS: u64 = 4_096;

/// A checkpoint is written when the pending records reach this many bytes.
pub const CHECKPOINT_BYTES: usize = 8 << 20;

/// A checkpoint is written after this time, if anything has changed.
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum bytes of records pending while a checkpoint is being written. Above this, applying
/// pauses, so that a slow disk causes backpressure instead of memory growth.
pub const CHECKPOINT_WAITING_BYTES_MAX: usize = 32 << 20;

/// Pending records and the retained log are each capped at the memory limit divided by this. While
/// a member catches up, the log may take twice as much.
pub const MEMORY_SHARE_DIVISOR: u64 = 16;

/// Log entries kept after a checkpoint, for members that are behind.
pub const LOG_KEEP_ENTRIES: u64 = 10_000;

/// Bytes of log entries kept after a checkpoint, unless `LOG_KEEP_ENTRIES` is reached first.
pub const LOG_KEEP_BYTES: u64 = 32 << 20;

/// Bytes of entries kept while a responding member needs them, such as one that is receiving a
/// snapshot. Without them it would need another snapshot, and might never catch up.
pub const LOG_KEEP_CATCH_UP_BYTES: u64 = 256 << 20;

/// Bytes of log entries kept in a single-member group. Bounds how much a startup must read.
pub const LOG_KEEP_STANDALONE_BYTES: u64 = 1 << 20;

/// Bytes of applied log entries kept in memory, for members that are slightly behind.
pub const LOG_CACHE_BYTES: usize = 4 << 20;

/// Bytes of entries sent to a member in one message, unless a single entry is larger.
pub const LOG_READ_BYTES_MAX: usize = 4 << 20;

/// Capacity that the log's write buffer keeps between commits: twice a typical batch of 64 × 1 KiB.
pub const LOG_BUFFER_BYTES: usize = 128 << 10;

/// Maximum unused slots kept in the log file: as many as are written between two checkpoints. Fewer
/// in tests, so that they cover the release of slots.
pub const LOG_FREE_SLOTS_MAX: usize = if cfg!(test) { 1 } else { 8 };

/// Time without work after which a storage thread does its maintenance.
pub const STORAGE_IDLE: Duration = Duration::from_millis(100);

/// Maximum unfinished jobs per storage thread. Further callers wait.
pub const STORAGE_JOBS_MAX: usize = 64;

/// Memory that redb may use for cached pages of one file, in bytes. Its default is 1 GiB. The state
/// is in memory already, so the cache only has to hold the upper pages of redb's trees (1 MiB at
/// 64,000 configs) and the part of a checkpoint that is being written. Records are written in key
/// order, so no written page is needed again.
pub const STORE_CACHE_BYTES: usize = 4 << 20;

/// Free memory is returned to the system after this many commands, once their checkpoint is
/// written. The allocator would otherwise keep the blocks that they used.
pub const RELEASE_MEMORY_COMMANDS: u64 = CHECKPOINT_COMMANDS / 4;

/// After this many appended bytes, the log thread returns free memory when it is next idle.
pub const RELEASE_MEMORY_LOG_BYTES: usize = 1 << 20;

/// Bytes of records in one snapshot chunk, unless a single record is larger.
pub const CHUNK_BYTES: usize = 1 << 20;

/// State digests kept for lagging members. One that lags further is compared after catching up.
pub const DIGESTS_KEPT: usize = 16;

/// Timeout of a query for a member's version or state digest. The query is repeated later.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a linearizable read waits for a leader, its quorum and this node's state machine. Then
/// it is rejected. Clients wait 3 s for a response, and a rejection is delayed by 1 s.
pub const READ_INDEX_TIMEOUT: Duration = Duration::from_millis(1_800);

/// Concurrent snapshot reads: one for each member of a large group. More are rejected.
pub const SNAPSHOT_READERS_MAX: usize = 16;

/// Free space below which writes are rejected, in bytes: enough for two checkpoints and the log
/// between them. `nacre.store.reserve-bytes` overrides it.
pub const RESERVE_BYTES: u64 = 64 << 20;

/// Minimum free bytes before writes resume after a full disk. Free space must also be a quarter
/// above the reserve, so that the state does not flap.
pub const REOPEN_FREE_BYTES_MIN: u64 = 8 << 20;

/// How often free space is checked, and whether a read-only node can accept writes again.
pub const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// Backoff before retrying a member that does not respond; the last delay is repeated.
pub const MEMBER_BACKOFF: &str = "50ms 100ms 200ms 200ms 200ms";

/// Timeout of one step of sending a snapshot, in milliseconds: a chunk, or the final installation.
/// After a timeout the transfer restarts.
pub const SNAPSHOT_STEP_MS: u64 = 120_000;

/// Interval of checking whether a pending write can still succeed.
pub const LEADER_POLL: Duration = Duration::from_millis(100);

/// Pause before the next attempt to find the leader.
pub const LEADER_RETRY: Duration = Duration::from_millis(25);

/// Timeout of a small request to another member, and of a membership change.
pub const RPC_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of a small write while a quorum responds. It may be queued behind the largest command on
/// a slow link. After the timeout its outcome is unknown.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// The slowest supported link, 128 kbit/s. Timeouts grow with a request's size at this rate.
pub const LINK_BYTES_PER_SECOND_MIN: u64 = 16_000;

/// Larger requests use the bulk connection, so that heartbeats and votes do not queue behind them:
/// 13 ms at 10 Mbit/s.
pub const CONTROL_BYTES_MAX: usize = 16 << 10;

/// Polling interval during a leadership transfer or membership change.
pub const TRANSFER_POLL: Duration = Duration::from_millis(2);

/// Maximum members (voters and learners), and maximum pending invitations. More are rejected.
pub const NODES_MAX: usize = 64;

/// Messages queued between openraft's tasks; further senders wait.
pub const RAFT_CHANNEL_ITEMS: u64 = 1_024;

pub const ADDRESS_BYTES_MAX: usize = 512;

const _: () = assert!(BATCH_BYTES_MAX <= COMMAND_BYTES_MAX && COMMAND_BYTES_MAX <= QUEUE_BYTES_MAX);
const _: () = assert!(CHECKPOINT_BYTES < CHECKPOINT_WAITING_BYTES_MAX, "or applying always waits");
